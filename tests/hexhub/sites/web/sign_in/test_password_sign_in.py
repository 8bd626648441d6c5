"""With PASSWORD_SIGN_IN=false, users sign in through SSO and passwords are rejected."""

from __future__ import annotations

from datetime import timedelta

import pytest

from hexhub.schema import Mail, User
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.grants import code, second_factor
from tests.hexhub.sites.web.sign_in.sign_in_links import link_for
from tests.support import provider as providers

PASSWORD = "a good password"


@pytest.fixture
async def acme():
    async with providers.providing() as provider:
        yield provider


@pytest.fixture
async def hub(tmp_path, acme):
    settings = providers.settings(acme) | {
        "password_sign_in": "false",
        "registration": "open",
        "smtp_url": "smtp://127.0.0.1:1",
    }
    async with hubs.running(tmp_path, **settings) as running:
        acme.now = running.clock.now
        yield running
        assert not running.faults, running.faults[0]


@pytest.fixture
def browser(hub):
    return Browser(hub)


async def visit(browser, acme, address="/login/sso"):
    page = await browser.get(address)
    return await browser.get(acme.visit(page.location).removeprefix(browser.hub.hub.url))


async def test_sso_only_mode_disables_all_password_forms(hub, acme, browser):
    await hub.user("lena", password=PASSWORD)
    page = await browser.get("/login?return=/orgs")
    assert "Sign in with Acme" in page.text
    assert 'type="password"' not in page.text
    # Whoever still has the form of before gets nowhere with it.
    await browser.get("/login")
    csrf = hub.hub.secret_hash(f"form {browser.cookies['hexhub-visitor']}")
    fields = {"csrf": csrf, "username": "lena", "password": PASSWORD}
    refused = await browser.post("/login", fields)
    assert refused.status == 403
    assert "Password sign-in is disabled" in refused.text
    assert (await browser.get("/dashboard")).status == 303
    assert (await browser.post("/password/reset", fields)).status == 403
    assert (await browser.get("/password/reset")).location == "/login"
    assert (await browser.get("/signup")).status == 404
    await visit(browser, acme)
    assert "/dashboard/password" not in (await browser.get("/dashboard")).text
    assert (await browser.get("/dashboard/password")).status == 404


async def test_basic_authentication_accepts_keys_but_not_passwords(hub):
    lena = await hub.user("lena", password=PASSWORD)
    refused = await hub.basic("lena", PASSWORD).get("/api/users/me")
    assert refused.status == 401
    assert refused.value["message"].startswith("Password sign-in is disabled on this hub.")
    assert refused.headers["WWW-Authenticate"].startswith("Bearer")
    assert (await hub.basic("lena", lena.authorization).get("/api/users/me")).status == 200
    assert (await lena.get("/api/users/me")).status == 200
    await hub.disable("lena")
    revoked = await hub.basic("lena", lena.authorization).get("/api/users/me")
    assert revoked.value["message"] == "API key revoked"
    assert (await hub.nobody.post("/api/users/lena/reset")).status == 403
    new = {"username": "otto", "email": "otto@example.org", "password": PASSWORD}
    assert (await hub.nobody.post("/api/users", new)).status == 403


async def test_the_link_of_the_operator_signs_in_once(hub, browser):
    await hub.user("lena")
    address = await link_for(hub, "lena")
    page = await browser.get(address)
    assert 'type="password"' not in page.text
    assert (await browser.submit(page, "/login/link")).location == "/dashboard"
    assert "lena" in (await browser.get("/dashboard")).text
    assert (await browser.get("/dashboard/delete")).status == 200
    assert (await Browser(hub).get(address)).status == 404
    assert (await Browser(hub).submit(page, "/login/link")).location == "/login"
    assert (await Browser(hub).submit(page, "/login/link", once="new")).status == 403
    # It takes the place of the password, not of the second factor.
    secret = await second_factor(hub, "lena")
    other = Browser(hub)
    half = await other.send(await link_for(hub, "lena"), "/login/link")
    assert (await other.get("/dashboard")).status == 303
    assert (await other.submit(half, "/login/code", code=code(hub, secret))).status == 303


async def test_an_emailed_link_reauthenticates_when_the_provider_cannot(hub, acme, browser):
    acme.asks_again = False
    acme.person |= {"email_verified": True}
    await visit(browser, acme)
    page = await browser.open("/dashboard/delete")
    sent = await browser.submit(page, "/login/confirm/mail")
    assert "Check your email" in sent.text
    with hub.hub.store.view() as view:
        (mail,) = [row for row in view.scan(Mail) if row.template == "confirm_sign_in"]
    assert mail.to == "mara@acme.example"
    address = mail.values["link"].removeprefix(hub.hub.url)
    # Nobody else is let in by it, and opening it is not enough.
    acme.person |= {"sub": "2", "preferred_username": "lena", "email": "lena@acme.example"}
    lena = Browser(hub)
    await visit(lena, acme)
    assert (await lena.send(address, "/login/confirm/link")).status == 404
    page = await browser.get(address)
    assert (await browser.get("/dashboard/delete")).status == 303
    page = await browser.submit(page, "/login/confirm/link")
    assert (page.status, page.location) == (303, "/dashboard/delete")
    assert (await browser.get("/dashboard/delete")).status == 200
    assert (await browser.get(address)).status == 404
    hub.clock.ahead += timedelta(hours=2)
    assert (await browser.get("/dashboard/delete")).status == 303


async def test_an_account_without_a_password_can_be_deleted_by_its_owner(hub, acme, browser):
    await visit(browser, acme)
    page = await browser.get("/dashboard/delete")
    assert 'type="password"' not in page.text
    assert (await browser.submit(page, "/dashboard/delete", username="mara")).location == "/"
    with hub.hub.store.view() as view:
        assert not list(view.scan(User))


async def test_a_user_cannot_unlink_their_only_sign_in_method(hub, acme, browser):
    await visit(browser, acme)
    page = await browser.get("/dashboard/sso")
    assert "/dashboard/sso/unlink" not in [form.action for form in page.forms()]
    page = await browser.post("/dashboard/sso/unlink", page.form("/logout").fields)
    assert page.status == 422
    assert "Only an administrator can unlink this account" in page.text


async def test_the_first_administrator_needs_no_password(hub, browser):
    page = await browser.get(f"/first-run?token={hub.hub.first_run_token}")
    assert 'type="password"' not in page.text
    done = await browser.submit(page, "/first-run", username="mara", email="mara@example.org")
    assert done.status == 303
    assert "Administration" in (await browser.get("/dashboard")).text
