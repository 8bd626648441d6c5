"""Package search covers the descriptions and licenses of cached upstream packages."""

import re
from unittest.mock import patch

import pytest

from hexhub.actions.catalog import cached_metadata, cached_search
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import upstream_names
from hexhub.errors import Unavailable
from tests.hexhub.browser import Browser
from tests.hexhub.services.search.searching import call_tool
from tests.support.packages import tarball
from tests.support.polling import PATIENCE_S


@pytest.fixture
async def browser(pair):
    pair.hub.clock.timings.search_wait_s = PATIENCE_S
    await pair.publish("http_cache", "1.0.0")
    mirror = pair.hub.hub.mirror
    for name, text in (("paint", "Syntax highlighter"), ("store_s3", "Stores JSON")):
        await pair.author.publish(tarball(name, "1.0.0", {"a": b"a"}, description=text))
        await mirror.require_stored((await mirror.tarball(name, "1.0.0")).row)
    await mirror.flush()
    return Browser(pair.hub)


async def find_names(browser, text):
    page = await browser.get(f"/packages?search={text}")
    return re.findall(r'href="/packages/(\w+)"', page.text)


async def test_cached_packages_match_by_name_description_and_license(pair, browser):
    for text, names in {
        "highlighters": ["paint"],
        "description:json": ["store_s3"],
        "description:paint": [],
        "license:apache": ["paint", "store_s3"],
        "license:apache S3": ["store_s3"],
        "license:MIT": [],
        "json owner:mara": [],
        "http-cache": ["http_cache"],
    }.items():
        assert await find_names(browser, text) == names, text
    assert '"title":"paint"' in (await browser.get("/search.json?q=highlighter")).text
    pair.between.fault = "503"
    found = await call_tool(pair.mara, "search_packages", query="highlighter")
    assert "- paint (hex.pm): Syntax highlighter" in found
    hub = pair.hub.hub
    await hub.store.transact(upstream_names.reserve, OPERATOR, "pain*", hub.now())
    assert await find_names(browser, "highlighter") == []


async def test_unreadable_descriptions_are_reported_and_read_again(browser):
    with patch.object(cached_metadata, "_read", side_effect=Unavailable("storage is down")):
        assert cached_search.INCOMPLETE in (await browser.get("/packages?search=json")).text
    assert await find_names(browser, "json") == ["store_s3"]
