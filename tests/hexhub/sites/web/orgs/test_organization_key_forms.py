"""An organization's Keys tab: key creators and the admin permission."""

from __future__ import annotations

import re

import pytest

from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub

PASSWORD = "correct horse battery"
TAB = "/orgs/acme?show=keys"


@pytest.fixture
async def browser(hub: TestHub) -> Browser:
    """The browser of mara, who administers acme; tomas writes there."""
    mara = await hub.user("mara", password=PASSWORD)
    await hub.user("tomas")
    await hub.organization("acme", mara, tomas="write")
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


async def test_a_form_grants_and_withdraws_a_keys_admin_permission(
    hub: TestHub, browser: Browser
) -> None:
    created = await browser.send(TAB, "/orgs/acme/keys", key="ci", may="write")
    (secret,) = set(re.findall(r"\b[0-9a-f]{32}\b", created.text))
    key = Person(hub, "acme", secret)
    role = "/api/orgs/acme/members/tomas"
    assert (await key.post(role, {"role": "read"})).status == 403
    form = "/orgs/acme/keys/administration"
    for may, status in (("yes", 200), ("", 403)):
        page = await browser.open(TAB)
        assert 'API keys <span class="count">1</span>' in page.text
        assert ("Grant admin permission" in page.text) == (may == "yes")
        assert (await browser.submit(page, form, key="ci", may=may)).location == TAB
        assert (await key.post(role, {"role": "read"})).status == status


async def test_keys_created_by_a_removed_member_are_flagged(hub: TestHub, browser: Browser) -> None:
    tomas = await hub.key("tomas", "api")
    fetching = [{"domain": "repository", "resource": "acme"}]
    created = await tomas.post("/api/orgs/acme/keys", {"name": "build", "permissions": fetching})
    assert created.status == 201
    page = await browser.open(TAB)
    assert "no longer a member" not in page.text
    gone = await browser.send("/orgs/acme?show=members", "/orgs/acme/members/tomas", role="")
    assert gone.location == TAB
    assert "no longer a member" in (await browser.open(TAB)).text


async def test_the_tab_stops_counting_at_a_limit(browser, monkeypatch):
    monkeypatch.setattr("hexhub.sites.web.orgs.organization_header.KEYS_COUNTED_MAX", 1)
    for name, count in (("ci", "1"), ("deploy", "1+")):
        await browser.send(TAB, "/orgs/acme/keys", key=name, may="write")
        assert f'API keys <span class="count">{count}</span>' in (await browser.open(TAB)).text
