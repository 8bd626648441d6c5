"""A hub that mirrors shows what it cached, instead of calling itself empty."""

from __future__ import annotations

from tests.hexhub.browser import Browser
from tests.hexhub.mirrors import Pair


async def test_the_home_page_and_lists_show_cached_upstream_packages(pair: Pair) -> None:
    for name in ("pine", "pinecone", "oak"):
        await pair.publish(name, "1.0.0")
    assert (await pair.hub.nobody.get("/tarballs/pine-1.0.0.tar")).status == 200
    assert pair.hub.hub.mirror is not None
    await pair.hub.hub.mirror.index.wait_until_stored("tarballs/pine-1.0.0.tar")
    await pair.hub.hub.mirror.index.flush()
    reader = Browser(pair.hub)
    for address in ("/", "/packages"):
        page = (await reader.get(address)).text
        assert 'href="/packages/pine"' in page, address
        assert page.count(">A package of the end-to-end tests</p>") == 1, address
        assert 'href="/packages/oak"' not in page, address
    found = (await reader.get("/packages?search=pine")).text
    assert found.index('href="/packages/pine"') < found.index('href="/packages/pinecone"')
    assert 'href="/packages/oak"' not in found
