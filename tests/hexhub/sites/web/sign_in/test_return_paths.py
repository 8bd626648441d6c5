"""Every way to sign in returns to the requested page, and never to another site."""

from __future__ import annotations

import html
import re
from urllib.parse import parse_qsl, quote, urlsplit

import pytest

from hexhub.schema import Mail
from hexhub.sites import web
from tests.hexhub import grants, hubs
from tests.hexhub.browser import Browser, Page
from tests.support import provider
from tests.support.packages import tarball

PASSWORD = "correct horse battery"
PRIVATE = "/packages/acme/ledger?show=versions&page=1"


@pytest.fixture
async def sso():
    async with provider.providing() as running:
        yield running


@pytest.fixture
async def hub(tmp_path, sso):
    # No email is delivered: this hub runs no background tasks.
    settings = {"registration": "open", "smtp_url": "smtp://127.0.0.1:1"} | provider.settings(sso)
    async with hubs.running(tmp_path, **settings) as running:
        sso.now = running.clock.now
        mara = await running.user("mara", password=PASSWORD)
        await running.organization("acme", mara)
        await mara.publish(tarball("ledger", "1.0.0", {"README.md": b"x"}), repository="acme")
        yield running
        assert not running.faults, running.faults[0]


def links(page: Page, text: str) -> list[str]:
    return [
        html.unescape(url) for url in re.findall(rf'href="([^"]*)"[^>]*>\s*{text}\s*<', page.text)
    ]


async def follow(browser: Browser, page: Page, text: str) -> Page:
    return await browser.get(links(page, text)[0])


async def sign_in_page(browser: Browser, address: str = PRIVATE) -> Page:
    return await follow(browser, await browser.get(address), "Sign in")


def emailed(hub, template: str) -> str:
    with hub.hub.store.view() as view:
        link = next(row.values["link"] for row in view.scan(Mail) if row.template == template)
    return link.removeprefix(hub.hub.url)


async def test_a_private_page_offers_a_sign_in_that_returns_to_it(hub):
    browser = Browser(hub)
    page = await browser.get(PRIVATE)
    assert (page.status, page.answer.headers["Cache-Control"]) == (404, "no-store")
    assert links(page, "Sign in") == [f"/login?return={quote(PRIVATE)}"] * 2  # header and body
    form = await sign_in_page(browser)
    form = await browser.submit(form, "/login", username="mara", password="wrong")
    assert links(form, "Sign in") == [f"/login?return={quote(PRIVATE)}"]
    done = await browser.submit(form, "/login", username="mara", password=PASSWORD)
    assert done.location == PRIVATE
    assert (await browser.get(PRIVATE)).status == 200
    missing = await browser.get("/packages/acme/missing")
    assert not links(missing, "Sign in")
    assert "not signed in" not in missing.text


async def test_one_visitor_does_not_get_the_return_path_of_another(hub):
    for address in ("/packages?search=private_name", "/packages"):
        page = await Browser(hub).get(address)
        assert links(page, "Sign in") == [f"/login?return={quote(address)}"]
    assert "private_name" not in page.text


async def test_two_factor_sign_in_returns_to_the_requested_page(hub):
    browser, secret = Browser(hub), await grants.second_factor(hub, "mara")
    form = await sign_in_page(browser)
    form = await browser.submit(form, "/login", username="mara", password=PASSWORD)
    form = await browser.submit(form, "/login/code", code="wrong")
    expired = await browser.submit(form, "/login/code", ticket="expired", code="000000")
    assert set(links(expired, "Sign in")) == {f"/login?return={quote(PRIVATE)}"}
    done = await browser.submit(form, "/login/code", code=grants.code(hub, secret))
    assert done.location == PRIVATE


@pytest.mark.parametrize("name", ["nils", "mara"], ids=["new account", "taken username"])
async def test_sso_sign_in_returns_to_the_requested_page(hub, sso, name):
    browser = Browser(hub)
    sso.person = {"sub": "2", "preferred_username": name, "email": "nils@acme.example"}
    away = await follow(browser, await sign_in_page(browser), "Sign in with Acme")
    done = await browser.get(sso.visit(away.location).removeprefix(hub.hub.url))
    if name == "mara":
        form = await browser.get(done.location)
        assert links(form, "Sign in") == [f"/login?return={quote(PRIVATE)}"]
        done = await browser.submit(form, "/login/sso/account", username="nils")
    assert done.location == PRIVATE


async def test_sign_up_returns_to_the_requested_page(hub):
    browser = Browser(hub)
    form = await follow(browser, await sign_in_page(browser), "Create an account")
    assert links(form, "I already have an account") == [f"/login?return={quote(PRIVATE)}"]
    form = await browser.submit(form, "/signup", username="nils", password="short")
    account = {"username": "nils", "email": "nils@example.org", "password": PASSWORD}
    assert (await browser.submit(form, "/signup", **account)).location == PRIVATE


@pytest.mark.parametrize("same_browser", [True, False])
async def test_a_reset_link_returns_only_in_the_browser_that_requested_it(hub, same_browser):
    browser = Browser(hub)
    form = await follow(browser, await sign_in_page(browser), r"Forgot your password\?")
    await browser.submit(form, "/password/reset", username="mara")
    link = emailed(hub, "password_reset")
    assert "ledger" not in link
    opener = browser if same_browser else Browser(hub)
    done = await opener.send(link, "/password/new", password="another long password")
    assert done.location == (PRIVATE if same_browser else "/dashboard")
    assert "hexhub-return" not in opener.cookies


@pytest.mark.parametrize("target", ["//example.org", "https://example.org", "/\\example.org"])
async def test_no_entry_returns_to_another_site(hub, target):
    browser = Browser(hub)
    for path in ("/login", "/signup", "/password/reset"):
        page = await browser.get(f"{path}?return={quote(target)}")
        assert page.form(path).fields["return"] == "/dashboard"
        assert links(page, "Sign in") == ["/login"]
    await browser.submit(page, "/password/reset", username="mara", **{"return": target})
    assert "hexhub-return" not in browser.cookies
    browser.cookies["hexhub-return"] = target
    done = await browser.send(emailed(hub, "password_reset"), "/password/new", password=PASSWORD)
    assert done.location == "/dashboard"
    account = {"username": "nils", "email": "nils@example.org", "password": PASSWORD}
    done = await Browser(hub).send("/signup", "/signup", **account, **{"return": target})
    assert done.location == "/setup"


async def test_a_return_path_with_a_control_character_or_excess_length_is_ignored(hub):
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    # Browsers delete tabs and line breaks from a URL, which would leave `//example.org`.
    for target in ("/\t/example.org", "/\r\n/example.org", "/" + "a" * 2048):
        assert (await browser.get(f"/login?return={quote(target)}")).location == "/dashboard"


async def test_sign_in_links_do_not_repeat_a_secret(hub):
    for address in (
        "/email/verify?key=s3cret",
        "/email/verify?%6bey=s3cret",
        "/password/new?username=mara&key=s3cret",
        "/first-run?token=s3cret",
        "/feeds/packages/acme/ledger.xml?key=s3cret",
    ):
        page = await Browser(hub).get(address)
        assert set(links(page, "Sign in")) == {"/login"}, address


@pytest.mark.extended
async def test_a_form_whose_session_ended_returns_to_a_page(hub):
    """The return path must have a GET route, although the form's action often has none."""
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    csrf = (await browser.get("/dashboard")).form("/logout").fields["csrf"]
    ended = dict(browser.cookies)
    await browser.post("/logout", {"csrf": csrf})
    routes = list(web.routes())
    pages = [
        re.sub(r"\{\w+\}", "[^/]+", route.pattern)
        for route in routes
        if route.method == "GET" and "*" not in route.pattern
    ]
    for route in routes:
        if route.method == "POST" and route.allow.credentials:
            browser.cookies = dict(ended)
            path = re.sub(r"\{\w+\}", "x", route.pattern)
            sent = await browser.post(path, {"csrf": csrf, "return": "/orgs"})
            back = (await browser.get(sent.location)).form("/login").fields["return"]
            assert any(re.fullmatch(page, urlsplit(back).path) for page in pages), (path, back)
            assert back == "/orgs" or not path.startswith("/login/confirm")


async def test_reauthentication_returns_to_the_selected_repository(hub):
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    hub.clock.ahead = 60 * hub.minute
    sent = await browser.send("/setup?repository=hexpm", "/setup/key")
    done = await browser.send(sent.location, "/login/confirm", password=PASSWORD)
    assert (await browser.open(done.location)).address == "/setup?repository=hexpm"


async def test_reauthentication_returns_to_the_consent_request(hub):
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    csrf = (await browser.get("/dashboard")).form("/logout").fields
    hub.clock.ahead = 60 * hub.minute
    for action, page, fields in (
        ("/oauth/device/authorize", "/oauth/device", {"user_code": "BCDFGHJK"}),
        ("/oauth/authorize", "/oauth/authorize", {"client_id": "app", "state": "a&b c"}),
    ):
        form = await browser.get((await browser.post(action, csrf | fields)).location)
        back = urlsplit(form.form("/login/confirm").fields["return"])
        assert (back.path, dict(parse_qsl(back.query))) == (page, fields)


async def test_a_signed_in_user_completes_a_reset_with_the_second_factor(hub):
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    secret = await grants.second_factor(hub, "mara")
    await browser.send(
        f"/password/reset?return={quote(PRIVATE)}", "/password/reset", username="mara"
    )
    form = await browser.send(emailed(hub, "password_reset"), "/password/new", password=PASSWORD)
    assert "/logout" not in [each.action for each in form.forms()]
    assert links(form, "Sign in") == [f"/login?return={quote(PRIVATE)}"]
    assert (await browser.submit(form, "/login/code", code="wrong")).status == 401
    assert (await browser.get("/dashboard")).location.startswith("/login?")
    done = await browser.submit(form, "/login/code", code=grants.code(hub, secret))
    assert done.location == PRIVATE
