"""An index of an earlier format is rebuilt while the node serves requests."""

import asyncio
import sqlite3
from contextlib import closing

from hexhub.sites.shared.content.scoped_search import INCOMPLETE
from hexhub.storage.unpacked import PackCache
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.services.search.searching import call_tool, publish_docs, releases_in, search_page


async def test_results_are_marked_incomplete_until_the_index_is_rebuilt(tmp_path, monkeypatch):
    async with hubs.running(tmp_path) as hub:
        await publish_docs(await hub.user("mara"), "oak")
        await hub.hub.search.docs.wait_until_indexed()
    with closing(sqlite3.connect(tmp_path / "data/search/docs.sqlite3")) as connection:
        connection.execute("pragma user_version = 1")
    proceed, get = asyncio.Event(), PackCache.get

    async def get_later(*arguments):
        await proceed.wait()
        return await get(*arguments)

    monkeypatch.setattr(PackCache, "get", get_later)
    async with hubs.running(tmp_path) as hub:
        assert INCOMPLETE in await search_page(Browser(hub), "q=kindling")
        assert INCOMPLETE in await call_tool(hub.nobody)
        proceed.set()
        await hub.hub.search.docs.wait_until_indexed()
        page = await search_page(Browser(hub), "q=kindling")
        assert (releases_in(page), INCOMPLETE in page) == (["oak/1.0.0"], False)
