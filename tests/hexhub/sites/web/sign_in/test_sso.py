"""SSO sign-in with a loopback provider."""

from __future__ import annotations

import re
from dataclasses import replace
from datetime import timedelta

import pytest
import structlog
from joserfc import jwt
from joserfc.jwk import RSAKey
from msgspec import structs

from hexhub.backup import reencryption
from hexhub.domain.accounts import emails, organizations, pending_members, suspension, users
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import accounts
from hexhub.schema import Email, Identity, Key, Membership, User
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.grants import code, second_factor
from tests.hexhub.sites.web.sign_in.sso_flow import callback_path, visit
from tests.support import provider as providers

PASSWORD = "a good password"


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


@pytest.fixture
def browser(hub):
    return Browser(hub)


def rows(hub, record):
    with hub.hub.store.view() as view:
        return list(view.scan(record))


async def test_the_pending_cookie_survives_the_redirect_from_another_site(browser):
    """The browser tests cannot detect `Strict`, because their provider is on the hub's host."""
    await browser.get("/login/sso")
    assert browser.set_cookies
    for cookie in browser.set_cookies:
        assert {"HttpOnly", "SameSite=Lax"} <= set(cookie.split("; "))


async def test_the_first_sign_in_creates_an_account_that_later_ones_reuse(hub, acme, browser):
    page = await browser.get("/login?return=/orgs")
    assert "Sign in with Acme" in page.text
    page = await visit(browser, acme, "/login/sso?return=/orgs")
    assert (page.status, page.location) == (303, "/orgs")
    assert "mara" in (await browser.get("/dashboard")).text
    assert acme.asked_for["code_challenge_method"] == "S256"
    assert "prompt" not in acme.asked_for
    (user,) = rows(hub, User)
    assert (user.username, user.password_hash) == ("mara", None)
    assert user.primary.address == "mara@acme.example"
    # The name is others' to give: the subject decides.
    acme.person |= {"preferred_username": "mara.lee", "email": "new@acme.example"}
    other = Browser(hub)
    await visit(other, acme)
    assert "mara" in (await other.get("/dashboard")).text
    assert [row.username for row in rows(hub, User)] == ["mara"]
    assert [row.name for row in rows(hub, Identity)] == ["mara.lee"]


async def test_a_node_with_a_rotated_secret_creates_no_account(hub, acme, browser):
    await reencryption.rotate(hub.hub.store, hub.hub.keys.root, b"n" * 64)
    assert (await visit(browser, acme)).status == 503
    assert rows(hub, User) == rows(hub, Identity) == []


async def test_claims_are_read_from_userinfo(hub, acme, browser):
    acme.in_userinfo = ("preferred_username", "email")
    assert (await visit(browser, acme)).location == "/setup"
    assert [row.username for row in rows(hub, User)] == ["mara"]


async def test_only_its_owner_can_link_an_existing_account(hub, acme, browser):
    await hub.user("mara", password=PASSWORD, address="mara@acme.example")
    page = await visit(browser, acme, "/login/sso?return=/orgs")
    assert page.location == "/login/sso/account"
    assert (await browser.get("/dashboard")).status == 303
    page = await browser.submit(
        await browser.get("/login?return=/login/sso/link"),
        "/login",
        username="mara",
        password=PASSWORD,
    )
    assert page.location == "/login/sso/link"
    assert not rows(hub, Identity)
    page = await browser.send("/login/sso/link", "/login/sso/link")
    assert (page.status, page.location) == (303, "/orgs")
    again = Browser(hub)
    assert (await visit(again, acme)).location == "/dashboard"
    assert "mara" in (await again.get("/dashboard")).text
    # Somebody else with the same name and address at the provider gets nothing of it.
    acme.person |= {"sub": "2"}
    assert (await visit(Browser(hub), acme)).location == "/login/sso/account"


async def test_a_user_with_an_invalid_provider_username_chooses_another(hub, acme, browser):
    acme.person |= {"preferred_username": "Q"}
    assert (await visit(browser, acme)).location == "/login/sso/account"
    page = await browser.send("/login/sso/account", "/login/sso/account", username="x")
    assert page.status == 422
    assert "at least 3 characters" in page.text
    page = await browser.submit(page, "/login/sso/account", username="quinn")
    assert (page.status, page.location) == (303, "/setup")
    assert [row.username for row in rows(hub, Identity)] == ["quinn"]


async def test_sso_sign_in_requires_an_enrolled_second_factor(hub, acme, browser):
    await visit(browser, acme)
    secret = await second_factor(hub, "mara")
    other = Browser(hub)
    page = await visit(other, acme, "/login/sso?return=/orgs")
    assert (await other.get("/dashboard")).status == 303
    page = await other.submit(page, "/login/code", code=code(hub, secret))
    assert (page.status, page.location) == (303, "/orgs")


async def test_sensitive_pages_reauthenticate_at_the_provider(hub, acme, browser):
    await visit(browser, acme)
    assert (await browser.get("/dashboard/delete")).status == 200
    hub.clock.ahead += timedelta(hours=2)
    page = await browser.open("/dashboard/delete")
    assert "Sign in with Acme again" in page.text
    assert "Password for mara" not in page.text
    again = "/login/sso?again&return=/dashboard/delete"
    # One that does not ask proves nothing, nor does somebody else.
    acme.override = {"auth_time": int(hub.clock.now().timestamp()) - 3600}
    page = await visit(browser, acme, again)
    assert page.status == 401
    assert "did not ask you to reauthenticate" in page.text
    assert (acme.asked_for["prompt"], acme.asked_for["max_age"]) == ("login", "60")
    acme.override = {"sub": "2"}
    assert (await visit(browser, acme, again)).status == 401
    assert (await browser.get("/dashboard/delete")).status == 303
    acme.override = {}
    assert (await visit(browser, acme, again)).location == "/dashboard/delete"
    assert (await browser.get("/dashboard/delete")).status == 200


async def test_a_form_is_offered_again_after_reauthentication(hub, acme, browser):
    await visit(browser, acme)
    page, keys = await browser.get("/dashboard/keys"), "/dashboard/keys"
    hub.clock.advance(3601)
    prompt = await browser.submit(page, keys, name="laptop", preset="fetch")
    assert (await browser.get(prompt.location)).status == 200
    done = await visit(browser, acme, f"/login/sso?again&return={keys}")
    offer = await browser.get(done.location)
    assert ("not saved yet" in offer.text, rows(hub, Key)) == (True, [])
    await browser.submit(offer, keys)
    assert [key.name for key in rows(hub, Key)] == ["laptop"]


async def test_a_second_factor_reauthenticates_when_auth_time_is_missing(hub, acme, browser):
    acme.asks_again = False
    await visit(browser, acme)
    assert (await browser.get("/dashboard/delete")).status == 303
    assert (await browser.get("/dashboard")).status == 200
    secret = await second_factor(hub, "mara")
    page = await browser.open("/dashboard/delete")
    rejected = await browser.submit(page, "/login/confirm/code", code="000000")
    assert rejected.status == 401
    page = await browser.submit(page, "/login/confirm/code", code=code(hub, secret))
    assert page.status == 303
    assert (await browser.get("/dashboard/delete")).status == 200


@pytest.mark.parametrize("claims", [{}, {"auth_time": 0}])
async def test_a_round_trip_confirms_only_a_first_credential(hub, acme, browser, claims):
    acme.asks_again, acme.override, keys = False, claims, "/dashboard/keys"
    await visit(browser, acme)
    await hub.hub.store.transact(users.set_admin, OPERATOR, "mara", True, hub.hub.now())
    assert (await browser.send(keys, keys, name="a", preset="fetch")).status == 303

    await visit(browser, acme, "/login/sso?again")

    assert (await browser.send(keys, keys, name="a", preset="fetch")).status == 200
    assert (await browser.get("/oauth/device")).status == 200
    for fields in ({"preset": "publish"}, {"preset": "custom", "admin": "admin:read"}):
        assert "/login/confirm" in (await browser.send(keys, keys, name="b", **fields)).location
    assert "Set up two-factor" in (await browser.open("/dashboard/delete")).text
    begun = await browser.send("/dashboard/security", "/dashboard/security/begin")
    assert (await browser.get(begun.location)).status == 200
    hub.clock.advance(3600)
    assert (await browser.get("/oauth/device")).status == 303


@pytest.mark.parametrize("method", ["2FA", "email"])
async def test_a_round_trip_does_not_replace_another_method(
    hub, acme, browser, monkeypatch, method
):
    acme.asks_again = False
    await visit(browser, acme)
    if method == "2FA":
        await second_factor(hub, "mara")
    else:
        monkeypatch.setattr(type(hub.hub.sender), "enabled", True)
    assert (await visit(browser, acme, "/login/sso?again")).status == 401


async def test_an_account_is_linked_and_unlinked_from_its_own_page(hub, acme, browser):
    await hub.user("lena", password=PASSWORD)
    await browser.sign_in("lena", PASSWORD)
    assert "Link account" in (await browser.get("/dashboard/sso")).text
    page = await visit(browser, acme, "/login/sso?return=/dashboard/sso")
    assert page.location == "/login/sso/link"
    await browser.send("/login/sso/link", "/login/sso/link")
    page = await browser.get("/dashboard/sso")
    assert "<strong>mara</strong>" in page.text
    # The same person cannot open a second account.
    await hub.user("otto", password=PASSWORD)
    otto = Browser(hub)
    await otto.sign_in("otto", PASSWORD)
    refused = await visit(otto, acme, "/login/sso?return=/dashboard/sso")
    assert refused.status == 409
    assert "is linked to lena." in refused.text
    await browser.submit(page, "/dashboard/sso/unlink")
    assert not rows(hub, Identity)
    assert (await browser.get("/dashboard")).status == 303


async def test_a_user_without_a_password_cannot_unlink_sso(hub, acme, browser):
    await visit(browser, acme)
    page = await browser.get("/dashboard/sso")
    assert "/dashboard/sso/unlink" not in [form.action for form in page.forms()]
    page = await browser.post("/dashboard/sso/unlink", page.form("/logout").fields)
    assert page.status == 422
    assert "Set a password first" in page.text
    assert rows(hub, Identity)


async def test_a_disabled_account_cannot_sign_in_through_sso(hub, acme, browser):
    await visit(browser, acme)
    await hub.disable("mara")
    page = await visit(browser, acme)
    assert page.status == 403
    assert "account on this hub is disabled" in page.text


async def test_a_callback_with_another_browsers_state_is_rejected(hub, acme, browser):
    page = await browser.get("/login/sso")
    address = callback_path(hub, acme, page)
    page = await Browser(hub).get(address)
    assert page.status == 400
    assert "started in another browser" in page.text
    page = await browser.get(address.replace("state=", "state=x"))
    assert page.status == 400
    assert not rows(hub, User)


async def test_an_authorization_code_cannot_be_replayed(hub, acme, browser):
    page = await browser.get("/login/sso")
    address, stored = callback_path(hub, acme, page), dict(browser.cookies)
    assert (await browser.get(address)).status == 303
    thief = Browser(hub)
    thief.cookies = stored
    page = await thief.get(address)
    assert page.status == 401
    assert "already used" in page.text


async def test_invalid_authorization_codes_are_rate_limited(hub, acme, browser):
    for status in (*[401] * 10, 429):
        page = await browser.get("/login/sso")
        state = acme.visit(page.location).partition("state=")[2].partition("&")[0]
        page = await browser.get(f"/login/sso/callback?code=%ED%A0%80&state={state}")
        assert page.status == status


async def test_malformed_callbacks_cause_no_server_error(hub, acme, browser):
    for query in ("", "?state=%00", "?state=%ED%A0%80&code=x", "?error=%0a<b>", "?state=&state="):
        await browser.get("/login/sso")
        assert (await browser.get(f"/login/sso/callback{query}")).status in (400, 404)
    browser.cookies["hexhub-sso"] = "AAAA"
    assert (await browser.get("/login/sso/callback?state=x")).status == 400


OTHER = RSAKey.generate_key(2048, {"kid": "first"})


def forged(alg):
    def make(acme):
        token_claims = {"iss": acme.url, "aud": "hub", "sub": "1", "exp": 9999999999, "nonce": "x"}
        return jwt.encode({"alg": alg, "kid": "first"}, token_claims, OTHER, algorithms=[alg])

    return make


@pytest.mark.extended
@pytest.mark.parametrize(
    ("override", "message"),
    [
        ({"nonce": "another"}, "belongs to another sign-in"),
        ({"aud": "another"}, "is not for hub"),
        ({"iss": "https://other.example"}, "from another issuer"),
        ({"exp": 1000}, "clocks of Acme and this hub differ"),
        ({"iat": 9999999999}, "clocks of Acme and this hub differ"),
        ({"azp": "another"}, "issued to another client"),
        ({"sub": None}, "no valid subject"),
        ({"sub": ["1"]}, "no valid subject"),
    ],
)
async def test_an_id_token_with_invalid_claims_is_rejected(hub, acme, browser, override, message):
    acme.override = override
    page = await visit(browser, acme)
    assert page.status == 401
    assert message in page.text
    assert (await browser.get("/dashboard")).status == 303
    assert not rows(hub, User)


async def test_a_forged_or_unsigned_id_token_is_rejected(hub, acme, browser):
    acme.token = forged("RS256")(acme)
    assert "not signed by a key of this issuer" in (await visit(browser, acme)).text
    acme.token = "eyJhbGciOiJub25lIn0.eyJzdWIiOiIxIn0."
    assert (await visit(browser, acme)).status == 401
    assert not rows(hub, User)


async def test_provider_errors_are_explained_and_logged_without_secrets(hub, acme, browser):
    with structlog.testing.capture_logs() as lines:
        acme.secret = "rotated"
        page = await visit(browser, acme)
        assert page.status == 401
        assert "Acme rejected this hub&#39;s client credentials" in page.text
        assert "HEXHUB_OIDC_CLIENT_SECRET" in lines[-1]["cause"]
        acme.error = "access_denied"
        page = await visit(browser, acme)
        assert "Acme denied the sign-in" in page.text
        assert "access_denied" in lines[-1]["cause"]
        acme.error, acme.away = None, True
        page = await visit(browser, acme)
        assert page.status == 503
        assert "use your password" in page.text
    assert providers.SECRET not in str(lines)
    assert "mara" not in str(lines)


async def test_clock_skew_against_the_provider_is_reported(hub, acme, browser):
    """The provider's answers tell its time: here that of this machine, which the hub has left behind."""
    acme.now = lambda: hub.clock.now() - hub.clock.ahead
    for minutes, sides in ((10, "behind"), (-10, "ahead of")):
        hub.clock.ahead = timedelta(minutes=minutes)
        with structlog.testing.capture_logs() as lines:
            page = await visit(browser, acme)
        assert page.status == 401
        assert "clocks of Acme and this hub differ" in page.text
        assert re.fullmatch(
            rf"the provider's clock is (599|600|601) s {sides} this node's",
            lines[-1]["cause"],
        ), lines


async def test_password_sign_in_works_during_a_provider_outage(hub, acme, browser):
    acme.away = True
    await hub.user("lena", password=PASSWORD)
    assert (await browser.get("/login/sso")).status == 503
    assert (await browser.sign_in("lena", PASSWORD)).status == 303


async def test_sso_sign_in_returns_to_device_authorization(hub, acme, browser):
    """What `mix hex.user auth` opens."""
    page = await browser.get("/oauth/device?user_code=ABCD-EFGH")
    assert page.status == 303
    wanted = page.location.partition("return=")[2]
    page = await visit(browser, acme, f"/login/sso?return={wanted}")
    assert page.location.startswith("/oauth/device?user_code=")


async def test_deleting_an_account_deletes_its_sso_identity(hub, acme, browser):
    await visit(browser, acme)
    await hub.hub.store.revoke(accounts.delete, OPERATOR, "mara", hub.hub.now())
    assert not rows(hub, Identity)


async def test_sso_routes_are_404_without_a_provider(tmp_path):
    async with hubs.running(tmp_path) as hub:
        browser = Browser(hub)
        assert "Sign in with" not in (await browser.get("/login")).text
        for path in ("/login/sso", "/login/sso/callback", "/login/sso/account"):
            assert (await browser.get(path)).status == 404


async def test_an_invitation_offers_sso_before_a_password(hub, acme):
    owner = await hub.user("petra")
    await hub.organization("shop", owner)
    invited = await owner.post("/api/orgs/shop/invitations", {"email": "mara@acme.example"})
    link = re.findall(r'/invitation\?key=[^"]+', invited.body.decode())[0]
    browser = Browser(hub)
    before_form = (await browser.get(link)).text.partition('action="/invitation"')[0]
    started = await browser.get(re.findall(r'href="(/login/sso[^"]+)', before_form)[0])
    returned = await browser.get(acme.visit(started.location).removeprefix(hub.hub.url))
    assert "Join as mara" in (await browser.open(returned.location)).text


async def test_a_listed_address_that_the_provider_does_not_verify_can_sign_in(hub, acme, browser):
    transact, now = hub.hub.store.transact, hub.hub.now()
    await transact(organizations.create, OPERATOR, "acme", None, now)
    await transact(pending_members.add_pending, OPERATOR, "acme", "mara@acme.example", "write", now)
    acme.person |= {"email_verified": None}
    await visit(browser, acme)
    assert (await browser.get("/dashboard")).status == 200
    assert (rows(hub, Membership), rows(hub, User)[0].verified) == ([], False)
    await transact(emails.mark_verified, OPERATOR, "mara", None, now, proven=True)
    assert [row.role for row in rows(hub, Membership)] == ["write"]


async def set_unverified_address(hub, username, address):
    def change(tx):
        typed = (Email(address=address, primary=True),)
        tx.put(structs.replace(tx.get(User, username), emails=typed))

    await hub.hub.store.transact(change)


@pytest.mark.parametrize("uses_sso", [True, False])
async def test_an_address_that_a_suspended_user_typed_does_not_lock_its_owner_out(
    hub, acme, browser, uses_sso
):
    root = await hub.user("root", admin=True, permissions=("admin",))
    if uses_sso:
        acme.person |= {"preferred_username": "olaf", "email": "olaf@acme.example"}
        await visit(Browser(hub), acme)
    else:
        await hub.user("olaf", password="a good password")
    await set_unverified_address(hub, "olaf", "mara@acme.example")
    await hub.hub.store.transact(suspension.suspend, OPERATOR, "olaf", hub.hub.now())
    async with providers.providing() as new:
        sso, new.now = hub.hub.auth.sso, hub.clock.now
        sso.settings = replace(sso.settings, issuer=new.url)
        await root.post("/api/admin/sso/move", {"new_provider": True})
        page = await visit(browser, new)
        if uses_sso:
            assert page.status == 403
            with hub.hub.store.view() as view:
                shown = sso.failures.latest(view, hub.hub.now())[0]
            assert (shown.username, "create an account for" in shown.cause) == ("olaf", True)
            owner = {
                "name": "mara",
                "email": "mara@acme.example",
                "password": "a good password",
            }
            assert (await root.post("/api/admin/users", owner)).status == 201
            assert (await visit(browser, new)).location == "/login/sso/account"
            await browser.sign_in("mara", owner["password"])
            await browser.send("/login/sso/link", "/login/sso/link")
        assert "mara" in [row.username for row in rows(hub, Identity)]
        assert (await browser.get("/dashboard")).status == 200


@pytest.mark.parametrize("unverified", [None, "mara@acme.example"])
async def test_a_suspension_survives_a_new_provider(hub, acme, browser, unverified):
    root = await hub.user("root", admin=True, permissions=("admin",))
    await visit(Browser(hub), acme)
    if unverified:
        await set_unverified_address(hub, "mara", unverified)
    await hub.hub.store.transact(suspension.suspend, OPERATOR, "mara", hub.hub.now())
    async with providers.providing() as new:
        sso, new.now = hub.hub.auth.sso, hub.clock.now
        sso.settings = replace(sso.settings, issuer=new.url)
        moved = await root.post("/api/admin/sso/move", {"new_provider": True})
        assert "new provider: mara." in moved.value["warnings"][0]
        page = await visit(browser, new)
        assert (page.status, "suspended account" in page.text) == (403, True)
        assert (await browser.get("/login/sso/account")).location == "/login"
    assert [user.username for user in rows(hub, User)] == ["mara", "root"]
