"""Pages for upstream packages."""

from __future__ import annotations

import re
from datetime import timedelta
from pathlib import Path

import pytest

from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.advisories import osv
from tests.hexhub.browser import Browser
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.mirrors import Pair, mirroring
from tests.support.packages import Requirement, tarball

pytestmark = pytest.mark.extended

PASSWORD = "a good password"


@pytest.fixture
async def pine(pair: Pair) -> Pair:
    """An upstream with a package, and a hub that mirrors it."""
    for version in ("1.0.0", "1.1.0"):
        await pair.publish("pine", version)
    return pair


async def test_an_upstream_package_page_is_served_during_an_outage(pine: Pair) -> None:
    browser = Browser(pine.hub)
    page = await browser.get("/packages/pine")
    assert page.status == 200
    assert ">from 127.0.0.1<" in page.text
    assert "1.1.0" in page.text
    assert "/packages/pine/1.0.0" in (await browser.get("/packages/pine?show=versions")).text
    pine.between.fault = "reset"
    pine.hub.clock.ahead = timedelta(days=9)
    assert "1.1.0" in (await browser.get("/packages/pine")).text


async def test_an_upstream_dependency_links_to_its_page_on_the_hub(
    tmp_path: Path, upstream_keys: tuple[Path, Path]
) -> None:
    async with mirroring(tmp_path, upstream_keys, dependency_check="upstream") as pair:
        await pair.publish("pine", "1.0.0")
        olaf = await pair.hub.user("olaf")
        needs = {"pine": Requirement("~> 1.0")}
        created = await olaf.publish(tarball("cone", "1.0.0", {"a": b"a"}, requirements=needs))
        assert created.status == 201, created.body
        page = await Browser(pair.hub).get("/packages/cone?show=dependencies")
        assert 'href="/packages/pine"' in page.text


async def test_anonymous_visitors_can_browse_only_cached_upstream_files(pine: Pair) -> None:
    passer_by, reader = Browser(pine.hub), Browser(pine.hub)
    await pine.hub.user("reader", password=PASSWORD)
    await reader.sign_in("reader", PASSWORD)
    files = "/packages/pine/1.0.0/files"
    assert (await passer_by.get(files)).status == 404
    page = await reader.get(files)
    assert page.status == 200, page.text[-1800:]
    assert "README.md" in (await passer_by.get(files)).text
    await reader.get("/packages/pine/1.1.0/files")
    assert (await passer_by.get("/diff/pine/1.0.0..1.1.0")).status == 200


async def test_an_unknown_upstream_package_version_or_tab_is_404(pine: Pair) -> None:
    browser = Browser(pine.hub)
    for path in ("/packages/nothing", "/packages/pine/9.9.9", "/packages/pine?show=audit"):
        assert (await browser.get(path)).status == 404, path


async def test_the_advisories_tab_shows_upstream_advisories(pair: Pair) -> None:
    for version in ("1.0.0", "1.1.0", "1.2.0"):
        await pair.publish("acorn", version)
    entry, upstream = osv.read(advisory(summary="Tags <leak>")), pair.upstream.hub
    await upstream.store.transact(advisories.put, OPERATOR, [entry], upstream.now())
    page = (await Browser(pair.hub).get("/packages/acorn/1.0.0?show=advisories")).text
    text = " ".join(re.sub("<[^>]*>", " ", page).split())
    assert (
        "high 7.5 Tags &lt;leak&gt; Affected 1.0.0 to 1.1.0 includes 1.0.0 Fixed in 1.2.0" in text
    )


@pytest.mark.parametrize("document", ["README", "changelog"])
async def test_a_cached_release_without_a_document_is_not_called_uncached(pair, document):
    await pair.publish("bare", "1.0.0", {"lib/bare.ex": b""})
    browser, path = Browser(pair.hub), f"/packages/bare?show={document.lower()}"
    assert "not cached yet" in (await browser.get(path)).text
    assert (await pair.get("/tarballs/bare-1.0.0.tar")).status == 200
    assert f"No {document}" in (await browser.get(path)).text
