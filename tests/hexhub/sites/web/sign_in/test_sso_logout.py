"""Back-channel logout: token validation and session revocation."""

from __future__ import annotations

import pytest
from joserfc.jwk import RSAKey

from hexhub.services.oidc.openid import LOGOUT
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.grants import code, second_factor
from tests.support import provider as providers
from tests.support.provider import CLIENT

FORM = {"Content-Type": "application/x-www-form-urlencoded"}


@pytest.fixture
async def acme():
    async with providers.providing() as provider:
        yield provider


@pytest.fixture
async def hub(tmp_path, acme):
    async with hubs.running(tmp_path, **providers.settings(acme)) as running:
        acme.now = running.clock.now
        yield running
        assert not running.faults, running.faults[0]


async def sign_in(hub, acme, session=None):
    """A browser that signed in by this session at the provider."""
    acme.override = {"sid": session}
    browser = Browser(hub)
    page = await browser.get("/login/sso")
    page = await browser.get(acme.visit(page.location).removeprefix(hub.hub.url))
    assert page.status == 303, page.text
    return browser


async def is_signed_in(browser):
    return (await browser.get("/dashboard")).status == 200


def token(acme, **claims):
    """A logout token, right unless `claims` say otherwise."""
    token_claims = {"sub": "1", "jti": "1", "events": {LOGOUT: {}}} | claims
    return acme.sign(CLIENT, now=acme.now().timestamp(), **token_claims)


async def log_out(hub, text):
    body = f"logout_token={text}".encode()
    return await hub.nobody.post("/login/sso/logout", data=body, headers=FORM)


async def test_a_logout_revokes_one_or_all_sessions_but_no_keys(hub, acme):
    one, two = await sign_in(hub, acme, "A"), await sign_in(hub, acme, "B")
    nameless = await sign_in(hub, acme)
    mara = await hub.key("mara", "api")
    done = await log_out(hub, token(acme, sid="A"))
    assert (done.status, done.headers["Cache-Control"]) == (200, "no-store")
    assert [await is_signed_in(each) for each in (one, two, nameless)] == [False, True, False]
    assert (await log_out(hub, token(acme, sub=None, sid="B", jti="2"))).status == 200
    assert not await is_signed_in(two)
    both = [await sign_in(hub, acme, "C"), await sign_in(hub, acme, "D")]
    assert (await log_out(hub, token(acme, jti="3"))).status == 200
    assert [await is_signed_in(each) for each in both] == [False, False]
    assert (await mara.get("/api/users/me")).status == 200


async def test_a_logout_for_another_user_or_session_has_no_effect(hub, acme):
    browser = await sign_in(hub, acme, "A")
    assert (await log_out(hub, token(acme, sub="2"))).status == 200
    assert (await log_out(hub, token(acme, sid="B", jti="2"))).status == 200
    assert await is_signed_in(browser)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("claims", "message"),
    [
        ({"events": None}, "not a logout token"),
        ({"events": {"http://schemas.example/other": {}}}, "not a logout token"),
        ({"events": {LOGOUT: "yes"}}, "not a logout token"),
        ({"nonce": "x"}, "an ID token cannot be used"),
        ({"sub": None}, "no subject or session"),
        ({"sub": ["1"]}, "must be non-empty strings"),
        ({"jti": None}, "has no ID"),
        ({"iat": None}, "no issue time"),
        ({"exp": None}, "never expires"),
        ({"exp": 1000}, "has expired"),
        ({"aud": "another"}, "is not for hub"),
        ({"iss": "https://other.example"}, "from another issuer"),
    ],
)
async def test_an_invalid_logout_token_is_rejected(hub, acme, claims, message):
    browser = await sign_in(hub, acme)
    refused = await log_out(hub, token(acme, **claims))
    assert refused.status == 400
    assert refused.value["error"] == "invalid_request"
    assert message in refused.value["error_description"]
    assert await is_signed_in(browser)


async def test_forged_and_replayed_logout_tokens_are_rejected(hub, acme):
    browser = await sign_in(hub, acme)
    forged = acme.sign(
        CLIENT,
        key=RSAKey.generate_key(2048, {"kid": acme.key.kid}),
        now=acme.now().timestamp(),
        sub="1",
        jti="9",
        events={LOGOUT: {}},
    )
    for text in (forged, "eyJhbGciOiJub25lIn0.eyJzdWIiOiIxIn0.", "", "%00"):
        assert (await log_out(hub, text)).status == 400
    assert await is_signed_in(browser)
    good = token(acme)
    assert (await log_out(hub, good)).status == 200
    browser = await sign_in(hub, acme)
    assert (await log_out(hub, good)).status == 400
    assert await is_signed_in(browser)


async def test_a_logout_revokes_a_two_factor_session(hub, acme):
    await sign_in(hub, acme)
    secret = await second_factor(hub, "mara")
    acme.override = {"sid": "A"}
    browser = Browser(hub)
    page = await browser.get("/login/sso")
    page = await browser.get(acme.visit(page.location).removeprefix(hub.hub.url))
    await browser.submit(page, "/login/code", code=code(hub, secret))
    assert await is_signed_in(browser)
    assert (await log_out(hub, token(acme, sid="A"))).status == 200
    assert not await is_signed_in(browser)


async def test_back_channel_logout_is_404_without_a_provider(tmp_path):
    async with hubs.running(tmp_path) as hub:
        assert (await log_out(hub, "x")).status == 404
