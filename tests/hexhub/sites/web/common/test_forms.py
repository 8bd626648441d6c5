"""Forms lose nothing: after an error, after a session has ended, and when they are sent twice."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub

PASSWORD = "correct horse battery"


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    mara = await hub.user("mara", password=PASSWORD)
    await hub.user("tomas", password=PASSWORD)
    await hub.organization("acme", mara, tomas="read")
    return mara


@pytest.fixture
async def browser(hub: TestHub, mara: Person) -> Browser:
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


async def test_a_form_sent_after_the_session_ended_comes_back_filled(
    hub: TestHub, browser: Browser
) -> None:
    page = await browser.get("/orgs")
    cookies = dict(browser.cookies)
    await browser.send("/dashboard", "/logout")
    browser.cookies = cookies
    sent = await browser.submit(page, "/orgs", name="north")
    assert (sent.status, sent.location) == (303, "/login?return=/orgs")
    login = await browser.get(sent.location)
    assert "You were signed out." in login.text
    signed = await browser.submit(login, "/login", username="mara", password=PASSWORD)
    back = await browser.open(signed.location)
    assert back.form("/orgs").fields["name"] == "north"
    await browser.submit(await browser.get("/orgs"), "/orgs")
    assert (await browser.get("/orgs")).form("/orgs").fields["name"] == ""


async def test_a_cross_site_form_does_not_save_its_input(hub: TestHub, mara: Person) -> None:
    stranger = Browser(hub)
    sent = await stranger.post("/orgs", {"name": "north", "csrf": "0" * 64})
    assert sent.status == 403
    assert "hexhub-typed" not in stranger.cookies


@pytest.mark.parametrize("stored", ["x", "eJw=", "%", "W10=", "a" * 5000])
async def test_a_malformed_saved_form_cookie_is_ignored(browser: Browser, stored: str) -> None:
    browser.cookies["hexhub-typed"] = stored
    assert (await browser.get("/orgs")).status == 200


async def test_resubmitting_the_key_form_returns_the_same_key(
    browser: Browser, mara: Person
) -> None:
    form = (await browser.get("/dashboard/keys")).form("/dashboard/keys").fields
    fields = form | {"name": "laptop", "api": "read"}
    first, second = [await browser.post("/dashboard/keys", fields) for _ in range(2)]
    assert "laptop-2" not in second.text
    secrets = [page.text.partition('New API key">')[2][:32] for page in (first, second)]
    assert secrets[0] == secrets[1]
    other = await browser.post("/dashboard/keys", fields | {"name": "ci"})
    assert secrets[0] not in other.text
    await browser.post("/dashboard/keys/revoke", {"csrf": form["csrf"], "name": "laptop"})
    await browser.post("/dashboard/keys", fields)
    assert [
        key["name"] for key in (await mara.get("/api/keys")).value if "lap" in key["name"]
    ] == []


async def test_the_only_organization_administrator_cannot_leave(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    members = "/orgs/acme?show=members"
    page = await browser.get(members)
    left = await browser.post(
        "/orgs/acme/members/mara", page.form("/orgs/acme/members").fields | {"role": ""}
    )
    assert left.status == 422
    assert "An organization needs an administrator." in left.text
    assert (await mara.delete("/api/orgs/acme/members/mara")).status == 422
    await browser.send(members, "/orgs/acme/members/tomas", role="admin")
    left = await browser.submit(await browser.get(members), "/orgs/acme/members/mara", role="")
    assert left.location == "/orgs"
    assert "You left acme." in (await browser.get(left.location)).text


async def test_a_sibling_host_cannot_prefill_a_form(tmp_path: Path) -> None:
    """Over HTTPS, another host can set any cookie for the domain, except one named `__Host-`."""
    async with hubs.running(tmp_path, hexhub_url="https://hub.example.org") as hub:
        await hub.user("mara", password=PASSWORD)
        browser = Browser(hub)
        await browser.sign_in("mara", PASSWORD)
        page, session = await browser.get("/orgs"), dict(browser.cookies)
        await browser.send("/dashboard", "/logout")
        browser.cookies = session
        await browser.submit(page, "/orgs", name="north")
        saved = browser.cookies.pop("__Host-hexhub-typed")
        await browser.sign_in("mara", PASSWORD)
        for cookie, prefilled in (("hexhub-typed", ""), ("__Host-hexhub-typed", "north")):
            browser.cookies[cookie] = saved
            assert (await browser.get("/orgs")).form("/orgs").fields["name"] == prefilled
        await browser.send("/orgs", "/orgs")
        assert "__Host-hexhub-typed" not in browser.cookies
