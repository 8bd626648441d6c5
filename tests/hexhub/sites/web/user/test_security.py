"""Setting up two-factor authentication, recovery codes, switching it off."""

from __future__ import annotations

import html
import re

import pyotp
import pytest

from hexhub.formats.crypto import one_time_password
from hexhub.schema import Mail, TwoFactor
from tests.hexhub import grants
from tests.hexhub.browser import Browser, Page
from tests.hexhub.cli.commands import RemoteNode
from tests.hexhub.grants import MIX, code, second_factor
from tests.hexhub.hubs import Person, TestHub

PASSWORD = "a good password"


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    """A user with a password."""
    return await hub.user("mara", password=PASSWORD)


@pytest.fixture
async def browser(hub: TestHub, mara: Person) -> Browser:
    """Mara's browser, signed in."""
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


def _secret(page: Page) -> str:
    (found,) = set(re.findall(r"<code>((?:[A-Z2-7]{4} ?){8})</code>", page.text))
    return str(found).replace(" ", "")


def _recovery(page: Page) -> list[str]:
    return re.findall(r"\b[a-z2-7]{4}-[a-z2-7]{4}-[a-z2-7]{4}\b", page.text)


async def _set_up(hub: TestHub, browser: Browser) -> tuple[str, list[str]]:
    begun = await browser.send("/dashboard/security", "/dashboard/security/begin")
    page = await browser.get(begun.location)
    secret = _secret(page)
    done = await browser.submit(page, "/dashboard/security/confirm", code=code(hub, secret))
    assert done.status == 200
    return secret, _recovery(done)


async def test_two_factor_enrollment_uses_a_qr_code_and_a_confirmation(
    hub: TestHub, browser: Browser
) -> None:
    begun = await browser.send("/dashboard/security", "/dashboard/security/begin")
    page = await browser.get(begun.location)
    assert "<svg" in page.text
    secret = _secret(page)
    rejected = await browser.submit(page, "/dashboard/security/confirm", code="000000")
    assert rejected.status == 422
    assert _secret(rejected) == secret
    assert (await Browser(hub).sign_in("mara", PASSWORD)).status == 303, "not on yet"
    done = await browser.submit(page, "/dashboard/security/confirm", code=code(hub, secret))
    assert len(set(_recovery(done))) == 10
    assert "<strong>enabled</strong>" in (await browser.get("/dashboard/security")).text
    half = await Browser(hub).sign_in("mara", PASSWORD)
    assert half.status == 200


async def test_the_secret_is_sealed_in_the_tables_and_shown_no_more(
    hub: TestHub, browser: Browser
) -> None:
    secret, codes = await _set_up(hub, browser)
    with hub.hub.store.view() as view:
        (row,) = view.scan(TwoFactor)
        emails = [mail.template for mail in view.scan(Mail)]
    assert secret.encode() not in row.secret
    assert not set(codes) & set(row.recovery_hashes)
    assert emails[-1] == "two_factor_enabled"
    assert (await browser.get("/dashboard/security/setup")).location == "/dashboard/security"


async def test_a_recovery_code_signs_in_once(hub: TestHub, browser: Browser) -> None:
    _, codes = await _set_up(hub, browser)
    for typed, status in ((codes[0].upper().replace("-", " "), 303), (codes[0], 401)):
        other = Browser(hub)
        half = await other.sign_in("mara", PASSWORD)
        assert (await other.submit(half, "/login/code", code=typed)).status == status
    assert "9 recovery codes left" in (await browser.get("/dashboard/security")).text


async def test_new_recovery_codes_void_the_former(hub: TestHub, browser: Browser) -> None:
    _, codes = await _set_up(hub, browser)
    fresh = _recovery(await browser.send("/dashboard/security", "/dashboard/security/recovery"))
    assert not set(fresh) & set(codes)
    for typed, status in ((codes[1], 401), (fresh[1], 303)):
        other = Browser(hub)
        half = await other.sign_in("mara", PASSWORD)
        assert (await other.submit(half, "/login/code", code=typed)).status == status


async def test_disabling_two_factor_requires_a_valid_code(hub: TestHub, browser: Browser) -> None:
    secret = await second_factor(hub, "mara")
    rejected = await browser.send("/dashboard/security", "/dashboard/security/off", code="000000")
    assert rejected.status == 422
    done = await browser.send(
        "/dashboard/security", "/dashboard/security/off", code=code(hub, secret)
    )
    assert done.status == 303
    assert (await Browser(hub).sign_in("mara", PASSWORD)).status == 303


async def test_an_enabled_second_factor_cannot_be_replaced(hub: TestHub, browser: Browser) -> None:
    """Whoever borrows the browser must not be able to swap the secret."""
    page = await browser.get("/dashboard/security")
    await second_factor(hub, "mara")
    assert (await browser.submit(page, "/dashboard/security/begin")).status == 422
    token = page.form("/dashboard/security/begin").fields["csrf"]
    await browser.post("/dashboard/security/confirm", {"csrf": token, "code": "000000"})
    assert (await browser.get("/dashboard/security")).text.count("<strong>enabled</strong>") == 1


def test_the_provisioning_uri_is_a_valid_totp_uri() -> None:

    secret = pyotp.random_base32()
    address = one_time_password.provisioning_uri(secret, "mara", "HexHub localhost")
    parsed = pyotp.parse_uri(address)
    assert isinstance(parsed, pyotp.TOTP)
    assert (parsed.secret, parsed.name, parsed.issuer) == (secret, "mara", "HexHub localhost")


async def _enroll_and_return(hub: TestHub, browser: Browser, refused: Page) -> Page:
    begun = await browser.send(refused.location, "/dashboard/security/begin")
    if begun.location.startswith("/login/confirm"):
        confirmed = await browser.send(begun.location, "/login/confirm", password=PASSWORD)
        begun = await browser.send(confirmed.location, "/dashboard/security/begin")
    page = await browser.send(begun.location, "/dashboard/security/confirm", code="000000")
    done = await browser.submit(page, "/dashboard/security/confirm", code=code(hub, _secret(page)))
    return await browser.open(html.unescape(re.findall(r'href="([^"]+)">I saved', done.text)[0]))


@pytest.mark.parametrize("idle_s", [0, 7200])
async def test_required_enrollment_returns_to_the_form(hub, browser, mara, idle_s):
    hub.hub.access_settings.require_two_factor = True
    await hub.organization("acme", mara)
    await hub.user("olaf")
    hub.clock.advance(idle_s)
    url, action = "/orgs/acme?show=members&page=1", "/orgs/acme/members"
    refused = await browser.send(url, action, who="olaf", role="admin")
    page = await _enroll_and_return(hub, browser, refused)
    assert (page.address, page.form(action).fields["who"]) == (url, "olaf")
    assert (await mara.get("/api/orgs/acme/members/olaf")).status == 404
    await browser.submit(page, action, role="admin")
    assert (await mara.get("/api/orgs/acme/members/olaf")).status == 200


async def test_approving_a_device_leads_through_required_enrollment(hub, browser):
    hub.hub.access_settings.require_two_factor = True
    request, action = {"client_id": MIX, "scope": "api:read"}, "/oauth/device/authorize"
    device = (await hub.nobody.post("/api/oauth/device_authorization", request)).value
    entered = await browser.send("/oauth/device", "/oauth/device", user_code=device["user_code"])
    refused = await browser.send(entered.location, action, decision="approve")
    page = await _enroll_and_return(hub, browser, refused)
    assert page.address == entered.location
    assert (await browser.submit(page, action, decision="approve")).status == 200


async def test_enrollment_returns_only_to_this_hub(hub, browser):
    hub.hub.access_settings.require_two_factor = True
    refused = await browser.send("/dashboard", "/dashboard/profile", origin_page="//other.example")
    assert refused.location == "/dashboard/security?return=/dashboard"
    page = await browser.get("/dashboard/security?return=//other.example")
    assert page.form("/dashboard/security/begin").fields["return"] == "/dashboard/security"


async def test_administrators_can_list_users_without_two_factor(hub, mara):
    root = await hub.user("root", password=PASSWORD, admin=True, permissions=("admin",))
    await second_factor(hub, "mara")
    browser = Browser(hub)
    await browser.sign_in("root", PASSWORD)
    listed = await RemoteNode(hub, hub.folder, root.authorization)("user", "list", "--without-2fa")
    for text in (listed.out, (await browser.get("/admin/users?two_factor=off")).text):
        assert ("root@" in text, "mara@" in text) == (True, False)


async def test_denying_a_device_requires_no_enrollment(hub, browser):
    hub.hub.access_settings.require_two_factor = True
    started, action = await grants.device(hub, "api:read"), "/oauth/device/authorize"
    await browser.send(f"{action}?user_code={started['user_code']}", action, decision="deny")
    assert (await grants.poll(hub, started["device_code"])).value["error"] == "access_denied"


@pytest.mark.parametrize("sends_link", [True, False])
async def test_only_resending_a_verification_link_requires_no_enrollment(hub, browser, sends_link):
    settings, page = hub.hub.access_settings, "/dashboard/emails"
    settings.confirm_addresses = True
    await browser.send(page, page, email="second@example.org")
    settings.require_two_factor, settings.confirm_addresses = True, sends_link
    resent = await browser.send(page, f"{page}/resend")
    assert resent.location.startswith(f"{page}?sent=" if sends_link else "/dashboard/security")
    assert (await browser.send(page, f"{page}/remove")).location.startswith("/dashboard/security")


async def test_enabling_two_factor_ends_the_other_browser_sessions(hub, browser):
    other = Browser(hub)
    await other.sign_in("mara", PASSWORD)
    await _set_up(hub, browser)
    assert [(await each.get("/dashboard")).status for each in (browser, other)] == [200, 303]
