"""A subscription URL grants access to only one package's feed or badge."""

from __future__ import annotations

import re
from pathlib import Path
from xml.etree import ElementTree

import pytest

from hexhub.domain.accounts import organizations
from hexhub.domain.core.audit import OPERATOR
from hexhub.schema import Key
from tests.hexhub import hubs
from tests.hexhub.browser import Browser, Page
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import crafted, metadata, package

PASSWORD = "a good password"
ADDRESS = re.compile(r"(/[a-z/.]+)\?key=([0-9a-f]{32})")


@pytest.fixture
async def browser(hub: TestHub) -> Browser:
    """The browser of tomas, who reads the packages of `acme` and no more."""
    mara = await hub.user("mara")
    await hub.user("tomas", password=PASSWORD)
    await hub.organization("acme", mara, tomas="read")
    for name in ("core", "other"):
        assert (await mara.publish(package(name, "1.2.0"), repository="acme")).status == 201
    browser = Browser(hub)
    await browser.sign_in("tomas", PASSWORD)
    return browser


async def create_subscription(
    browser: Browser, kind: str, page: str = "/packages/acme/core"
) -> tuple[str, str]:
    """The path and the key of an address that the package's page made."""
    form = page.replace("/packages/", "/follow/" if page.count("/") > 2 else "/follow/hexpm/")
    response = await browser.send(page, form, kind=kind)
    assert response.status == 200
    found = ADDRESS.search(response.text)
    assert found is not None
    return found[1], found[2]


async def test_a_readme_shows_the_badge_of_a_private_package(
    hub: TestHub, browser: Browser
) -> None:
    path, key = await create_subscription(browser, "badge")
    assert path == "/packages/acme/core/badge.svg"
    assert (await hub.nobody.get(path)).status == 404

    response = await hub.nobody.get(f"{path}?key={key}")

    assert (response.status, response.headers["Content-Type"]) == (200, "image/svg+xml")
    assert b"v1.2.0" in response.body
    assert response.headers["Cache-Control"].startswith("private")
    assert response.headers["Referrer-Policy"] == "no-referrer"
    other = await hub.nobody.get(f"{path}?show=license&key={key}")
    assert b"license" in other.body


async def test_a_feed_reader_follows_a_private_package(hub: TestHub, browser: Browser) -> None:
    path, key = await create_subscription(browser, "feed")
    assert path == "/feeds/packages/acme/core.xml"

    response = await hub.nobody.get(f"{path}?key={key}")

    assert (response.status, response.headers["Referrer-Policy"]) == (200, "no-referrer")
    assert response.headers["Cache-Control"].startswith("private")
    links = ElementTree.fromstring(response.body).findall("{http://www.w3.org/2005/Atom}link")
    assert [link.get("rel") for link in links] == ["alternate"]
    assert key.encode() not in response.body


async def test_a_badge_or_feed_key_grants_no_other_access(hub: TestHub, browser: Browser) -> None:
    _, badge = await create_subscription(browser, "badge")
    _, feed = await create_subscription(browser, "feed")
    for key, path in (
        (badge, "/feeds/packages/acme/core.xml"),
        (badge, "/packages/acme/other/badge.svg"),
        (feed, "/packages/acme/core/badge.svg"),
        (feed, "/feeds/packages/acme/other.xml"),
        (feed, "/packages/acme/core"),
        (feed, "/packages/acme/core/1.2.0/files"),
    ):
        response = await hub.nobody.get(f"{path}?key={key}", Accept="text/html")
        assert response.status == 404, path
        assert b"tomas" not in response.body
    assert b"core" not in (await hub.nobody.get(f"/feeds/releases.xml?key={feed}")).body
    for key in (badge, feed):
        for path in ("/api/users/me", "/api/packages", "/api/repos/acme/packages/core"):
            assert (await hub.nobody.get(path, Authorization=key)).status == 401, path
        assert (await hub.nobody.get("/repos/acme/names", Authorization=key)).status != 200


async def test_an_api_key_is_not_accepted_in_a_url(hub: TestHub, browser: Browser) -> None:
    mara = await hub.user("vera")
    await mara.publish(package("open"))
    assert (
        await hub.nobody.get(f"/packages/open/badge.svg?key={mara.authorization}")
    ).status == 404


async def test_a_badge_key_is_listed_and_revoked_on_the_dashboard(
    hub: TestHub, browser: Browser
) -> None:
    path, key = await create_subscription(browser, "badge")
    page = await browser.get("/dashboard/keys")
    assert "badge-acme-core" in page.text
    assert key not in page.text

    await browser.submit(page, "/dashboard/keys/revoke")

    assert (await hub.nobody.get(f"{path}?key={key}")).status == 404


async def test_leaving_the_organization_revokes_a_feed_key(hub: TestHub, browser: Browser) -> None:
    path, key = await create_subscription(browser, "feed")
    await hub.hub.store.transact(
        organizations.remove_member, OPERATOR, "acme", "tomas", hub.hub.now()
    )
    assert (await hub.nobody.get(f"{path}?key={key}")).status == 404
    with hub.hub.store.view() as view:
        keys = [row for row in view.scan(Key) if row.name.startswith("feed")]
    assert [row.revoked(hub.hub.now()) for row in keys] == [True]


async def test_subscription_keys_are_absent_from_logs_and_metrics(
    hub: TestHub, browser: Browser, capfd: pytest.CaptureFixture[str]
) -> None:
    path, key = await create_subscription(browser, "badge")
    await hub.nobody.get(f"{path}?key={key}")
    await hub.nobody.get(f"/feeds/packages/acme/core.xml?key={key}")
    metrics = await hub.nobody.get("/metrics")
    output = capfd.readouterr()
    assert key not in output.out + output.err + metrics.body.decode()


async def test_non_members_cannot_create_a_subscription_key(hub: TestHub, browser: Browser) -> None:
    await hub.user("eve", password=PASSWORD)
    eve = Browser(hub)
    page: Page = await eve.sign_in("eve", PASSWORD)
    page = await eve.open("/dashboard")
    csrf = page.form("/dashboard/profile").fields["csrf"]
    response = await eve.post("/follow/acme/core", {"csrf": csrf, "kind": "feed"})
    assert response.status == 404


async def test_a_closed_hub_serves_a_public_badge_only_with_its_key(
    tmp_path: Path,
) -> None:
    async with hubs.running(tmp_path, anonymous_read="false") as hub:
        mara: Person = await hub.user("mara", password=PASSWORD)
        await mara.publish(package("ecto"))
        browser = Browser(hub)
        await browser.sign_in("mara", PASSWORD)
        path, key = await create_subscription(browser, "badge", "/packages/ecto")
        assert (await hub.nobody.get(path)).status == 303
        assert (await hub.nobody.get(f"{path}?key={key}")).status == 200
        assert (await hub.nobody.get(f"{path}?key={'0' * 32}")).status == 404


async def test_characters_that_xml_forbids_reach_no_feed(hub: TestHub) -> None:
    mara = await hub.user("mara")
    archive = crafted(metadata("odd", description="a\x0b\x1b\ufffe\uffff b"))
    assert (await mara.publish(archive)).status == 201
    for path in ("/feeds/packages/odd.xml", "/feeds/releases.xml"):
        body = (await hub.nobody.get(path)).body
        ElementTree.fromstring(body)
        assert "\u241b" in body.decode()
