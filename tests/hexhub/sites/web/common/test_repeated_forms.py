"""Repeated sign-in steps, interrupted forms of other accounts, and recovery codes."""

import asyncio
import re
from functools import partial

import pytest

from hexhub.domain.accounts import suspension, two_factor, users
from hexhub.domain.core.audit import OPERATOR
from hexhub.http import otp
from hexhub.schema import AuditRecord, Hook, Session, TwoFactor
from hexhub.sites.web.common import interrupted_forms, repeated_forms
from tests.hexhub import grants, hubs
from tests.hexhub.browser import Browser
from tests.hexhub.sites.web.orgs import invitation_links

PASSWORD = "a good password"
NEW = {"username": "nia", "email": "nia@example.org", "password": PASSWORD}
NOT_SAVED = "Your change is not saved yet"
CODES = [f"aaaa-bbbb-ccc{letter}" for letter in "abcdefgh"]


@pytest.fixture
async def hub(tmp_path):
    async with hubs.running(tmp_path, registration="open") as running:
        yield running
        assert not running.faults, running.faults[0]


def rows(hub, table):
    with hub.hub.store.view() as view:
        return list(view.scan(table))


async def signed_in(hub, name="mara", **more):
    await hub.user(name, password=PASSWORD, **more)
    browser = Browser(hub)
    await browser.sign_in(name, PASSWORD)
    return browser


async def enroll(hub):
    secret = await grants.second_factor(hub, "mara")
    hashes = tuple(otp.recovery_hash(hub.hub, each) for each in CODES)
    await hub.hub.store.transact(
        two_factor.rotate_recovery_codes, OPERATOR, "mara", hashes, hub.hub.now()
    )
    return secret


async def password_link(root, name):
    return find_link(await root.send("/admin/users", f"/admin/users/{name}/link"))


def find_link(page):
    return re.search(r"/password/new\?[^<\s]*", page.text)[0].replace("&amp;", "&")


@pytest.mark.parametrize(
    "action", ["/first-run", "/invitation", "/login/code", "/password/new", "/signup"]
)
async def test_a_repeated_sign_in_step_creates_one_session(hub, action):
    browser, fields = Browser(hub), NEW
    if action == "/first-run":
        page = await browser.get(f"/first-run?token={hub.hub.first_run_token}")
    elif action == "/invitation":
        await hub.organization("acme", await hub.user("mara"))
        page = await browser.get(await invitation_links.link_for(hub))
    elif action == "/login/code":
        await hub.user("mara", password=PASSWORD)
        fields = {"code": grants.code(hub, await enroll(hub))}
        page = await browser.sign_in("mara", PASSWORD)
    elif action == "/password/new":
        page = await browser.get(await password_link(await signed_in(hub, admin=True), "mara"))
    else:
        page = await browser.get(action)
    twin, before = Browser(hub), set(rows(hub, Session))
    twin.cookies = dict(browser.cookies)
    first, second = await asyncio.gather(
        *(each.submit(page, action, **fields) for each in (browser, twin))
    )
    if "hexhub" in twin.cookies:
        browser, twin, first, second = twin, browser, second, first
    assert (first.status, second.location, "hexhub" in twin.cookies) == (303, "/login", False)
    assert "already submitted" in (await twin.get("/login")).text
    assert (await browser.submit(page, action, **fields)).location == "/dashboard"
    assert len(set(rows(hub, Session)) - before) == 1


async def test_a_secret_cannot_be_reloaded_after_a_sign_out(hub):
    browser = await signed_in(hub)
    page, cookies = await browser.get("/dashboard/keys"), dict(browser.cookies)
    assert (await browser.submit(page, "/dashboard/keys", name="ci", api="read")).status == 200
    await browser.submit(page, "/logout")
    assert (await browser.submit(page, "/logout")).location == "/"
    browser.cookies = cookies
    again = await browser.submit(page, "/dashboard/keys", name="ci", api="read")
    assert again.location == "/login"
    assert interrupted_forms.COOKIE not in browser.cookies


async def test_an_interrupted_form_is_not_offered_to_another_account(hub):
    browser = await signed_in(hub)
    await hub.user("tomas", password=PASSWORD)
    page, cookies = await browser.get("/orgs"), dict(browser.cookies)
    await browser.submit(page, "/logout")
    browser.cookies = cookies
    await browser.submit(page, "/orgs", name="north")
    await browser.sign_in("tomas", PASSWORD)
    assert "north" not in (await browser.get("/orgs")).text
    assert interrupted_forms.COOKIE not in browser.cookies


async def test_every_tab_is_offered_again_and_a_large_form_is_reported(hub):
    browser = await signed_in(hub, admin=True)
    page = await browser.get("/admin/names")
    hub.clock.advance(3601)
    large = "".join(hub.hub.new_token() for _ in range(200))
    await browser.submit(page, "/admin/names/allow", name=large)
    for pattern in ("one_*", "two_*", "two_*"):
        prompt = await browser.submit(page, "/admin/names/reserve", pattern=pattern)
    assert "one_" not in browser.cookies[interrupted_forms.COOKIE]
    done = await browser.send(prompt.location, "/login/confirm", password=PASSWORD)
    text = (await browser.get(done.location)).text
    assert (text.count(NOT_SAVED), text.count("submit it again")) == (3, 1)
    assert "one_*" in text


async def test_recovery_codes_replace_a_lost_phone(hub):
    await hub.user("mara", password=PASSWORD)
    await enroll(hub)
    for code in CODES[:-1]:  # more than the limit of failed attempts
        browser = Browser(hub)
        page = await browser.sign_in("mara", PASSWORD)
        assert 'inputmode="numeric"' not in page.text
        assert (
            await browser.submit(page, "/login/code", code=code.replace("-", " "))
        ).status == 303
    used = [row for row in rows(hub, AuditRecord) if row.action == "security.use_recovery_code"]
    assert [row.user for row in used] == ["mara"] * 7
    for code, status in ((CODES[0], 422), (CODES[-1], 303)):
        page = await browser.send("/dashboard/security", "/dashboard/security/off", code=code)
        assert page.status == status
    assert rows(hub, TwoFactor) == []


async def test_the_code_prompt_explains_a_wrong_recovery_code_and_its_own_expiry(hub):
    await hub.user("mara", password=PASSWORD)
    await enroll(hub)
    browser = Browser(hub)
    prompt = await browser.sign_in("mara", PASSWORD)
    wrong = await browser.submit(prompt, "/login/code", code="zzzz-zzzz-zzzz")
    assert "recovery code is invalid or has been used" in wrong.text
    hub.clock.advance(601)
    late = await browser.submit(prompt, "/login/code", code=CODES[0])
    assert ("has expired" in late.text, "password" in late.form("/login").fields) == (True, True)


async def test_only_an_administrator_cancels_a_password_link(hub):
    root = await signed_in(hub, admin=True)
    await hub.user("tomas")
    link = await password_link(root, "tomas")
    await Browser(hub).send("/password/reset", "/password/reset", username="tomas")
    assert (await Browser(hub).get(link)).status == 200
    older = await root.get("/admin/users")
    await hub.hub.store.transact(suspension.suspend, OPERATOR, "tomas", hub.hub.now())
    page = await root.submit(older, "/admin/users/tomas/link", "target")
    assert "is suspended" in (await Browser(hub).get(find_link(page))).text
    assert "/admin/users/tomas/link" not in (await root.get("/admin/users")).text


@pytest.mark.parametrize("loss", ["admin", "role", "membership"])
async def test_a_secret_cannot_be_reloaded_after_its_permission_has_ended(hub, loss):
    boss = await hub.user("boss", admin=True)
    await hub.organization("acme", boss)
    browser = await signed_in(hub, admin=loss == "admin")
    await boss.post("/api/orgs/acme/members", {"name": "mara", "role": "admin"})
    url = "/admin/webhooks" if loss == "admin" else "/orgs/acme/webhooks"
    reload = partial(browser.submit, await browser.get(url), url, url="https://ci.example.org/hook")
    first = await reload()
    await hub.organization("north", await hub.user("tomas"))
    await browser.send("/orgs", "/orgs", name="south")
    assert (first.status, first.text) == (200, (await reload()).text)

    if loss == "admin":
        await hub.hub.store.transact(users.set_admin, OPERATOR, "mara", False, hub.hub.now())
    elif loss == "role":
        await boss.post("/api/orgs/acme/members/mara", {"role": "read"})
    else:
        await boss.delete("/api/orgs/acme/members/mara")
    assert (await reload()).status == 303
    assert len(rows(hub, Hook)) == 1


async def test_retained_responses_expire_and_are_bounded(hub, monkeypatch):
    monkeypatch.setattr(repeated_forms, "_results", results := {})
    browser, url = await signed_in(hub), "/dashboard/keys"
    reload = partial(browser.submit, await browser.get(url), url, name="ci", api="read")
    first = await reload()
    monkeypatch.setattr(repeated_forms, "RESULTS_MAX", 3)
    for number in range(5):
        hub.clock.advance(61)
        await browser.send("/orgs", "/orgs", name=f"team{number}")
    assert len(results) == 2
    assert (await reload()).text == first.text
    for number in range(5):
        await browser.send(url, url, name=f"key{number}", api="read")
    assert len(results) == 3


async def test_a_sign_out_discards_an_interrupted_form(hub):
    browser = await signed_in(hub)
    page = await browser.get("/dashboard/keys")
    hub.clock.advance(3601)
    prompt = await browser.submit(page, "/dashboard/keys", name="abandoned", api="read")
    assert interrupted_forms.COOKIE in browser.cookies
    await browser.send(prompt.location, "/logout")
    assert interrupted_forms.COOKIE not in browser.cookies


async def test_an_interrupted_invitation_does_not_retain_its_secret(tmp_path):
    async with hubs.running(tmp_path, hexhub_require_two_factor="true") as hub:
        await hub.organization("acme", await hub.user("boss"))
        link = await invitation_links.link_for(hub)
        browser = await signed_in(hub)
        assert "/dashboard/security" in (await browser.send(link, "/invitation")).location
        text = (await browser.get("/dashboard")).text
        assert NOT_SAVED in text
        assert link.partition("key=")[2] not in text


async def test_the_enrollment_code_does_not_sign_in(hub):
    browser = await signed_in(hub)
    begun = await browser.send("/dashboard/security", "/dashboard/security/begin")
    code = grants.code(hub, otp.decrypt_secret(hub.hub, rows(hub, TwoFactor)[0]))
    assert (
        await browser.send(begun.location, "/dashboard/security/confirm", code=code)
    ).status == 200
    other = Browser(hub)
    page = await other.submit(await other.sign_in("mara", PASSWORD), "/login/code", code=code)
    assert (page.status, "hexhub" in other.cookies) == (401, False)
