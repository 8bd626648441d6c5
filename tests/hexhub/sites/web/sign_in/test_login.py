"""Password sign-in: sessions, lockouts, CSRF, two-factor codes and redirects."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path

import pytest
from argon2 import PasswordHasher

from hexhub.domain.accounts import users
from hexhub.domain.core.audit import OPERATOR
from hexhub.schema import Session
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.grants import code, second_factor
from tests.hexhub.hubs import Person, TestHub

pytestmark = pytest.mark.extended

PASSWORD = "a good password"


@pytest.fixture
def browser(hub: TestHub) -> Browser:
    return Browser(hub)


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    """A user with a password."""
    return await hub.user("mara", password=PASSWORD)


async def test_a_correct_password_signs_in(browser: Browser, mara: Person) -> None:
    page = await browser.sign_in("mara", PASSWORD)
    assert (page.status, page.location) == (303, "/dashboard")
    assert "mara" in (await browser.get("/dashboard")).text


async def test_a_verified_email_can_replace_the_username(browser: Browser, mara: Person) -> None:
    assert (await browser.sign_in("Mara@Example.org", PASSWORD)).status == 303


async def test_the_session_cookie_is_httponly_and_samesite(browser: Browser, mara: Person) -> None:
    await browser.sign_in("mara", PASSWORD)
    (cookie,) = browser.set_cookies
    assert cookie.startswith("hexhub=")
    assert "HttpOnly" in cookie
    assert "SameSite=Lax" in cookie
    assert "Path=/" in cookie
    assert "Secure" not in cookie


async def test_the_session_cookie_is_secure_and_host_prefixed_with_https(tmp_path: Path) -> None:
    async with hubs.running(tmp_path, hexhub_url="https://hub.example") as hub:
        await hub.user("mara", password=PASSWORD)
        browser = Browser(hub)
        await browser.sign_in("mara", PASSWORD)
        (cookie,) = browser.set_cookies
        assert cookie.startswith("__Host-hexhub=")
        assert "Secure" in cookie


async def test_a_stored_session_row_cannot_be_used_as_a_cookie(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    await browser.sign_in("mara", PASSWORD)
    with hub.hub.store.view() as view:
        (session,) = view.scan(Session)
    assert browser.cookies["hexhub"] not in (session.id, session.verifier)
    stolen = Browser(hub)
    stolen.cookies["hexhub"] = session.id + session.verifier
    assert (await stolen.get("/dashboard")).status == 303


async def test_signing_in_replaces_the_previous_session(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    await browser.sign_in("mara", PASSWORD)
    planted = dict(browser.cookies)
    page = await browser.get("/login?return=/dashboard/keys")
    assert page.location == "/dashboard/keys"
    victim = Browser(hub)
    victim.cookies = dict(planted)
    token = (await victim.get("/dashboard")).form("/logout").fields["csrf"]
    fields = {"csrf": token, "username": "mara", "password": PASSWORD}
    await victim.post("/login", fields)
    assert victim.cookies["hexhub"] != planted["hexhub"]
    assert (await browser.get("/dashboard")).status == 303


@pytest.mark.parametrize("name", ["mara", "nobody", "a\0b", "x" * 3000, "é@é"])
async def test_a_wrong_password_has_the_same_error_for_every_username(
    browser: Browser, mara: Person, name: str
) -> None:
    page = await browser.sign_in(name, "wrong")
    assert page.status == 401
    assert "Invalid username or password" in page.text


async def test_a_disabled_account_gets_the_generic_sign_in_error(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    await hub.hub.store.transact(users.disable, OPERATOR, "mara", hub.hub.now())
    page = await browser.sign_in("mara", PASSWORD)
    assert page.status == 401
    assert "Invalid username or password" in page.text


async def test_disabling_an_account_revokes_its_session(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    await browser.sign_in("mara", PASSWORD)
    await hub.hub.store.transact(users.disable, OPERATOR, "mara", hub.hub.now())
    await hub.hub.store.transact(users.enable, OPERATOR, "mara", hub.hub.now())
    assert (await browser.get("/dashboard")).location.startswith("/login")


async def test_ten_failed_sign_ins_cause_a_15_minute_lockout(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    for _ in range(10):
        assert (await browser.sign_in("mara", "wrong")).status == 401
    assert (await browser.sign_in("mara", PASSWORD)).status == 429
    assert (await hub.basic("mara", PASSWORD).get("/api/users/me")).status == 429
    hub.clock.ahead = timedelta(minutes=15, seconds=1)
    assert (await browser.sign_in("mara", PASSWORD)).status == 303


async def test_another_users_sign_in_does_not_reset_the_failure_count(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    await hub.user("nils", password="another password")
    for _ in range(9):
        await browser.sign_in("mara", "wrong")
    await Browser(hub).sign_in("nils", "another password")
    assert (await browser.sign_in("mara", "wrong")).status == 401
    assert (await browser.sign_in("mara", "wrong")).status == 429


async def test_basic_authentication_failures_count_toward_the_lockout(
    hub: TestHub, mara: Person
) -> None:
    for _ in range(10):
        assert (await hub.basic("mara", "wrong").get("/api/users/me")).status == 401
    assert (await hub.basic("mara", PASSWORD).get("/api/users/me")).status == 429


# Where it leads


@pytest.mark.parametrize(
    "elsewhere",
    [
        "https://evil.example/",
        "//evil.example",
        "/\\evil.example",
        "\\\\evil.example",
        "/\t/evil.example",
        "/ok\r\nSet-Cookie: a=b",
        "javascript:alert(1)",
        "",
        "dashboard",
        "/é",
        "/" + "x" * 3000,
    ],
)
async def test_sign_in_ignores_an_external_return_url(
    browser: Browser, mara: Person, elsewhere: str
) -> None:
    page = await browser.open("/login")
    fields = page.form("/login").fields | {
        "username": "mara",
        "password": PASSWORD,
        "return": elsewhere,
    }
    done = await browser.post("/login", fields)
    assert (done.status, done.location) == (303, "/dashboard")
    assert "a" not in browser.cookies


async def test_sign_in_returns_to_the_requested_page(browser: Browser, mara: Person) -> None:
    page = await browser.get("/oauth/device?user_code=BCDF2345&x=%26")
    assert page.location == "/login?return=/oauth/device%3Fuser_code%3DBCDF2345%26x%3D%2526"
    signed = await browser.submit(
        await browser.get(page.location), "/login", username="mara", password=PASSWORD
    )
    assert signed.location == "/oauth/device?user_code=BCDF2345&x=%26"


# Forms of others


async def test_a_form_without_a_valid_csrf_token_is_403(browser: Browser, mara: Person) -> None:
    page = await browser.open("/login")
    for proof in ({}, {"csrf": ""}, {"csrf": "0" * 64}, {"csrf": "é"}):
        response = await browser.post("/login", {"username": "mara", "password": PASSWORD} | proof)
        assert response.status == 403
    assert page.form("/login").fields["csrf"]


async def test_the_csrf_token_of_another_browser_is_rejected(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    own = (await browser.open("/login")).form("/login").fields["csrf"]
    other = Browser(hub)
    await other.open("/login")
    response = await other.post("/login", {"csrf": own, "username": "mara", "password": PASSWORD})
    assert response.status == 403


async def test_a_form_without_a_cookie_is_403(hub: TestHub, mara: Person) -> None:
    response = await Browser(hub).post(
        "/login", {"csrf": "", "username": "mara", "password": PASSWORD}
    )
    assert response.status == 403


async def test_signing_in_invalidates_the_anonymous_csrf_token(
    browser: Browser, mara: Person
) -> None:
    before = (await browser.open("/login")).form("/login").fields["csrf"]
    await browser.sign_in("mara", PASSWORD)
    assert (await browser.post("/logout", {"csrf": before})).status == 403


# Signing out


async def test_signing_out_ends_the_session_on_the_server(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    await browser.sign_in("mara", PASSWORD)
    stored = dict(browser.cookies)
    page = await browser.send("/dashboard", "/logout")
    assert page.location == "/"
    assert "hexhub" not in browser.cookies
    browser.cookies = stored
    assert (await browser.get("/dashboard")).status == 303


async def test_a_session_ends_after_thirty_days(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    await browser.sign_in("mara", PASSWORD)
    hub.clock.ahead = timedelta(days=30, seconds=1)
    assert (await browser.get("/dashboard")).status == 303


# The second factor


async def test_two_factor_sign_in_requires_a_code_after_the_password(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    secret = await second_factor(hub, "mara")
    half = await browser.sign_in("mara", PASSWORD)
    assert half.status == 200
    assert (await browser.get("/dashboard")).status == 303
    rejected = await browser.submit(half, "/login/code", code="000000")
    assert rejected.status == 401
    done = await browser.submit(half, "/login/code", code=code(hub, secret))
    assert (done.status, done.location) == (303, "/dashboard")
    again = await Browser(hub).post("/login/code", half.form("/login/code").fields)
    assert again.status == 403


async def test_a_two_factor_code_cannot_be_reused(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    secret = await second_factor(hub, "mara")
    first, second = code(hub, secret), code(hub, secret, 1)
    got = []
    for typed in (first, first, second, second):
        other = Browser(hub)
        half = await other.sign_in("mara", PASSWORD)
        got.append((await other.submit(half, "/login/code", code=typed)).status)
    assert got == [303, 401, 303, 401]


async def test_a_two_factor_ticket_works_once_and_expires_in_ten_minutes(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    secret = await second_factor(hub, "mara")
    used = await browser.sign_in("mara", PASSWORD)
    await browser.submit(used, "/login/code", code=code(hub, secret))
    other = Browser(hub)
    late = await other.sign_in("mara", PASSWORD)
    fields = late.form("/login/code").fields | {
        "ticket": used.form("/login/code").fields["ticket"],
        "code": code(hub, secret),
    }
    assert (await other.post("/login/code", fields)).status == 403
    hub.clock.ahead = timedelta(minutes=10, seconds=1)
    assert (await other.submit(late, "/login/code", code=code(hub, secret))).status == 403
    assert "hexhub" not in other.cookies


async def test_two_factor_guesses_are_rate_limited(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    secret = await second_factor(hub, "mara")
    half = await browser.sign_in("mara", PASSWORD)
    for _ in range(5):
        assert (await browser.submit(half, "/login/code", code="000000")).status == 401
    assert (await browser.submit(half, "/login/code", code=code(hub, secret))).status == 429


# Confirming


async def test_sensitive_pages_require_reauthentication_after_an_hour(
    hub: TestHub, browser: Browser, mara: Person
) -> None:
    await browser.sign_in("mara", PASSWORD)
    assert (await browser.get("/oauth/device")).status == 200
    hub.clock.ahead = timedelta(hours=1, seconds=1)
    page = await browser.get("/oauth/device")
    assert page.location == "/login/confirm?return=/oauth/device"
    response = await browser.get(page.location)
    assert (await browser.submit(response, "/login/confirm", password="wrong")).status == 401
    done = await browser.submit(response, "/login/confirm", password=PASSWORD)
    assert done.location == "/oauth/device"
    assert (await browser.get("/oauth/device")).status == 200


# What an attacker could measure


async def test_an_unknown_user_costs_the_same_password_check(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    await hub.user("nils")  # who has no password
    checked: list[str] = []
    verify = PasswordHasher.verify

    def counted(self: PasswordHasher, stored: str, password: str) -> bool:
        checked.append(stored.split("$")[3])
        return verify(self, stored, password)

    monkeypatch.setattr(PasswordHasher, "verify", counted)
    for name in ("mara", "nils", "nobody", "nobody@example.org"):
        await Browser(hub).sign_in(name, "wrong")
        await hub.basic(name, "wrong").get("/api/users/me")
    assert len(checked) == 8
    assert len(set(checked)) == 1, "each check has the same cost parameters"
