"""Signing out, interrupted forms, reloaded secrets and confirmations, with a second tab."""

import asyncio
import html
import re
from functools import partial

import pytest

from hexhub.domain.accounts import sessions
from hexhub.domain.auth import keys
from hexhub.domain.core.audit import OPERATOR
from hexhub.schema import Hook, Key, Membership, Organization, Release, ReservedName, Session
from hexhub.sites.web.common import repeated_forms, targets
from tests.hexhub import grants, hubs
from tests.hexhub.browser import FORM, Browser
from tests.hexhub.hubs import Person
from tests.hexhub.packages import package

PASSWORD = "a good password"
NOT_SAVED = "Your change is not saved yet"
KEYS, SECURITY, MANAGE = "/dashboard/keys", "/dashboard/security", "/packages/acme/core?show=manage"


def rows(hub, table):
    with hub.hub.store.view() as view:
        return list(view.scan(table))


@pytest.fixture
async def mara(hub):
    person = await hub.user("mara", password=PASSWORD, admin=True)
    await hub.user("tomas", password=PASSWORD)
    await hub.organization("acme", person, tomas="admin")
    return person


@pytest.fixture
async def browser(hub, mara):
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


async def sign_in_again(browser, name="mara"):
    await browser.send("/dashboard", "/logout")
    await browser.sign_in(name, PASSWORD)


@pytest.mark.parametrize("meanwhile", ["mara", "tomas", "revoked", "signed out"])
async def test_an_older_tab_signs_out(hub, browser, meanwhile):
    older = await browser.get("/dashboard")
    if meanwhile == "revoked":
        await hub.hub.store.transact(sessions.sign_out, OPERATOR, "mara", hub.hub.now())
    elif meanwhile == "signed out":
        await browser.submit(older, "/logout")
    else:
        await sign_in_again(browser, meanwhile)
    assert (await browser.submit(older, "/logout")).location == "/"
    assert ("hexhub" in browser.cookies, rows(hub, Session)) == (False, [])


@pytest.mark.parametrize("site", ["cross-site", "same-site"])
async def test_another_site_cannot_sign_out(hub, browser, site):
    headers = {"Cookie": f"hexhub={browser.cookies['hexhub']}", "Sec-Fetch-Site": site}
    response = await Person(hub, None, None).request(
        "POST", "/logout", data=b"account=x&csrf=x", headers=headers | {"Content-Type": FORM}
    )
    assert (response.status, len(rows(hub, Session))) == (403, 1)


async def test_over_https_a_sign_out_without_its_origin_needs_the_token(tmp_path):
    async with hubs.running(tmp_path, hexhub_url="https://hub.example.org") as hub:
        await hub.user("mara", password=PASSWORD)
        browser = Browser(hub)  # it sends no Sec-Fetch-Site
        await browser.sign_in("mara", PASSWORD)
        refused = await browser.post("/logout", {"account": "x", "csrf": "x"})
        assert (refused.status, len(rows(hub, Session))) == (403, 1)
        await browser.send("/dashboard", "/logout")
        assert rows(hub, Session) == []


async def test_a_sign_in_in_another_tab_loses_no_input(hub, browser):
    older = await browser.get("/orgs")
    await sign_in_again(browser)
    offer = await browser.open((await browser.submit(older, "/orgs", name="north")).location)
    assert (NOT_SAVED in offer.text, len(rows(hub, Organization))) == (True, 1)
    await browser.submit(offer, "/orgs")
    assert [row.name for row in rows(hub, Organization)] == ["acme", "north"]


async def test_a_form_is_not_applied_for_the_account_that_signed_in_meanwhile(hub, browser):
    older = await browser.get("/orgs")
    await sign_in_again(browser, "tomas")
    assert (await browser.submit(older, "/orgs", name="north")).status == 403
    assert NOT_SAVED not in (await browser.get("/orgs")).text


async def test_an_older_sign_in_page_continues_to_its_target(hub, mara):
    browser = Browser(hub)
    older = await browser.get("/login?return=/orgs")
    await browser.sign_in("mara", PASSWORD)
    sent = await browser.submit(older, "/login", username="mara", password=PASSWORD)
    assert sent.location == "/orgs"
    assert "signed in as mara in another tab" in (await browser.get("/orgs")).text


async def test_an_offer_stays_until_it_is_saved_or_discarded(hub, browser):
    tabs = [await browser.get("/admin/names") for _ in range(3)]
    hub.clock.advance(3601)
    for tab, pattern in zip(tabs, ("one_*", "two_*", "three_*"), strict=True):
        prompt = await browser.submit(tab, "/admin/names/reserve", pattern=pattern)
    await browser.send(prompt.location, "/login/confirm", password=PASSWORD)
    await browser.get("/admin/names")
    await browser.send("/admin/names", "/admin/names/reserve")
    page = await browser.get("/admin/names")
    assert page.text.count(NOT_SAVED) == 2
    page = await browser.get(html.unescape(re.findall(r'href="([^"]*discard=\w+)"', page.text)[0]))
    assert page.text.count(NOT_SAVED) == 1
    await browser.send("/admin/names", "/admin/names/reserve")
    assert NOT_SAVED not in (await browser.get("/admin/names")).text
    assert [row.pattern for row in rows(hub, ReservedName)] == ["one_*", "three_*"]


async def test_a_target_that_changes_during_the_request_is_not_overwritten(
    hub, browser, monkeypatch
):
    await browser.send(KEYS, KEYS, name="laptop", api="read")
    page = await browser.get(KEYS)
    (form,) = [
        each
        for each in page.forms()
        if each.action.endswith("/revoke") and each.fields.get("name") == "laptop"
    ]
    store, transact = hub.hub.store, hub.hub.store.transact

    async def rotate_first(work, *arguments, **options):
        monkeypatch.setattr(store, "transact", transact)
        await asyncio.create_task(rotate())
        return await transact(work, *arguments, **options)

    async def rotate():
        await transact(keys.revoke, OPERATOR, "user:mara", "laptop", hub.hub.now())
        secret, wanted = hub.hub.secret_hash("new"), [{"domain": "api", "resource": "read"}]
        await transact(
            keys.create, OPERATOR, "user:mara", "laptop", wanted, None, secret, hub.hub.now()
        )

    monkeypatch.setattr(store, "transact", rotate_first)
    hub.clock.stop()
    refused = await browser.post(form.action, form.fields)
    assert targets.DELETED in (await browser.get(refused.location)).text
    assert [row.name for row in rows(hub, Key) if row.revoke_at is None].count("laptop") == 1


async def test_revoking_checks_only_the_identity(hub, mara, browser):
    older = await browser.get("/orgs/acme?show=members")
    await mara.post("/api/orgs/acme/members/tomas", {"role": "read"})
    form = [each for each in older.forms() if each.action.endswith("/tomas")][-1]
    await browser.post(form.action, form.fields)
    assert [row.username for row in rows(hub, Membership)] == ["mara"]


async def test_a_former_member_learns_nothing_from_an_old_page(hub, mara):
    tomas, action = Browser(hub), "/orgs/acme/policies/delete"
    await tomas.sign_in("tomas", PASSWORD)
    await mara.put("/api/orgs/acme/policies/strict", {"visibility": "private"})
    older = await tomas.get("/orgs/acme?show=policies")
    await mara.delete("/api/orgs/acme/members/tomas")
    assert (await tomas.submit(older, action)).status == 404
    await mara.delete("/api/orgs/acme/policies/strict")
    assert (await tomas.submit(older, action)).status == 404


@pytest.mark.parametrize("kind", ["key", "codes", "webhook", "link", "invitation"])
async def test_a_reload_does_not_show_a_dead_secret(hub, browser, kind):
    page, action, fields = {
        "key": (KEYS, KEYS, {"name": "laptop", "api": "read"}),
        "codes": (SECURITY, f"{SECURITY}/recovery", {}),
        "webhook": ("/admin/webhooks", "/admin/webhooks", {"url": "https://ci.example.org/a"}),
        "link": ("/admin/users", "/admin/users/tomas/link", {}),
        "invitation": ("/orgs/acme/invitations",) * 2
        + ({"email": "nia@example.org", "role": "read"},),
    }[kind]
    await grants.second_factor(hub, "mara")
    reload = partial(browser.submit, await browser.get(page), action, **fields)
    first = await reload()
    assert "reload it for up to an hour" in first.text
    assert (await reload()).text == first.text

    if kind == "key":
        await browser.send(KEYS, f"{KEYS}/revoke-all")
    elif kind == "webhook":
        url = f"/admin/webhooks/{rows(hub, Hook)[0].id}"
        await browser.send(url, url, act="secret")
    else:
        assert (await browser.send(page, action, **fields, act="again")).status == 200
    assert repeated_forms.DEAD_SECRET in (await browser.get((await reload()).location)).text


async def test_retiring_all_versions_asks_with_their_number(hub, mara, browser):
    def retired():
        return [row.version for row in rows(hub, Release) if row.retirement]

    action = "/manage/acme/core/retire"
    for version in ("1.0.0", "1.1.0"):
        await mara.publish(package("core", version), repository="acme")
    question = await browser.send(MANAGE, action, version="all", reason="deprecated")
    assert ("Retire 2 releases" in question.text, retired()) == (True, [])
    await mara.publish(package("core", "1.2.0"), repository="acme")
    question = await browser.submit(question, action)
    assert ("Retire 3 releases" in question.text, retired()) == (True, [])
    done = await browser.open((await browser.submit(question, action)).location)
    assert ("3 releases retired." in done.text, len(retired())) == (True, 3)


async def test_a_second_webhook_for_a_url_needs_a_confirmation(hub, browser):
    add = partial(
        browser.send, "/admin/webhooks", "/admin/webhooks", url="https://ci.example.org/a"
    )
    await add()
    question = await add()
    assert (question.status, len(rows(hub, Hook))) == (422, 1)
    await browser.submit(question, "/admin/webhooks", url="https://ci.example.org/a")
    assert len(rows(hub, Hook)) == 2


async def test_typing_an_interrupted_change_again_withdraws_its_offer(browser):
    older = await browser.get("/orgs")
    await sign_in_again(browser)
    await browser.submit(older, "/orgs", name="north")
    assert NOT_SAVED in (await browser.get("/packages")).text
    own_form = re.findall(
        r'name="once" value="([^"]+)"', (page := await browser.get("/orgs")).text
    )[-1]
    await browser.submit(page, "/orgs", name="north", once=own_form)
    assert NOT_SAVED not in (await browser.get("/packages")).text


async def test_no_page_repeats_the_url_of_a_webhook(hub, browser):
    hooks, url = "/orgs/acme/webhooks", "https://ci.example.org/hook/T0KEN-of-the-channel"
    older = await browser.get(hooks)
    await sign_in_again(browser)
    offer = await browser.open((await browser.submit(older, hooks, url=url)).location)
    assert (NOT_SAVED in offer.text, url in offer.text) == (True, False)
    await browser.submit(offer, hooks, url=url)
    question = await browser.send(hooks, hooks, url=url)
    assert ("Add another webhook" in question.text, url in question.text) == (True, False)
    await browser.submit(question, hooks, url=url)
    assert len(rows(hub, Hook)) == 2
