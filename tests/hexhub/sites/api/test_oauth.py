"""OAuth as specified in docs/contributing/protocol/api.md#oauth, and invalid tokens."""

from __future__ import annotations

import base64
import hashlib
import json
import re
from datetime import timedelta
from typing import Any
from unittest.mock import patch
from urllib.parse import urlencode

import pytest

from cluster import DiskFull, DiskReadOnly, Store
from hexhub.domain.accounts import permissions, sessions, users
from hexhub.domain.auth import authorization_codes, device_codes, oauth_clients
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.crypto.access_token import Claims, TokenKey
from hexhub.schema import DeviceCode, Membership, OauthClient, Session, Token
from tests.hexhub import grants
from tests.hexhub.grants import (
    DEVICE,
    GLEAM,
    MIX,
    approve,
    authorize_device,
    bearer,
    device,
    poll,
    refresh,
)
from tests.hexhub.hubs import Person, Response, TestHub
from tests.hexhub.packages import package

pytestmark = pytest.mark.extended

CONFIDENTIAL = "00000000-0000-4000-8000-000000000001"
APP = "https://app.example/back"
VERIFIER = "v" * 43
CHALLENGE = (
    base64.urlsafe_b64encode(hashlib.sha256(VERIFIER.encode()).digest()).rstrip(b"=").decode()
)


def refused(response: Response, status: int, code: str, description: str) -> None:
    assert response.status == status
    assert response.value == {"error": code, "error_description": description}


# Device authorization


async def test_device_authorization_returns_codes_and_verification_urls(hub: TestHub) -> None:
    authorization = await device(hub)
    assert re.fullmatch(r"[A-Za-z0-9_\-]{32}", authorization["device_code"])
    assert re.fullmatch(r"[2-9BCDFGHJKLMNPQRSTVWXYZ]{8}", authorization["user_code"])
    assert authorization["verification_uri"] == f"{hub.hub.url}/oauth/device"
    assert authorization["verification_uri_complete"].endswith(
        f"/oauth/device?user_code={authorization['user_code']}"
    )
    assert (authorization["expires_in"], authorization["interval"]) == (600, 5)


async def test_device_authorization_accepts_form_and_erlang_bodies(hub: TestHub) -> None:
    fields = {"client_id": MIX, "scope": "api repositories"}
    form = await hub.nobody.request(
        "POST",
        "/api/oauth/device_authorization",
        data=urlencode(fields).encode(),
        headers={"Content-Type": "application/x-www-form-urlencoded"},
    )
    term = await hub.nobody.post("/api/oauth/device_authorization", erlang=fields)
    assert (form.status, term.status) == (200, 200)
    assert term.headers["Content-Type"].startswith("application/vnd.hex+erlang")
    assert set(term.value) == set(form.value)


@pytest.mark.parametrize(
    ("fields", "status", "code", "description"),
    [
        ({}, 401, "invalid_client", "Missing client_id"),
        ({"client_id": 7}, 401, "invalid_client", "Missing client_id"),
        ({"client_id": "not a uuid"}, 401, "invalid_client", "Invalid client"),
        ({"client_id": CONFIDENTIAL}, 401, "invalid_client", "Invalid client"),
        ({"client_id": GLEAM, "scope": "repositories"}, 400, "invalid_scope", "Invalid scope"),
        ({"client_id": MIX, "scope": "api:admin"}, 400, "invalid_scope", "Invalid scope"),
        ({"client_id": MIX, "scope": ["api"]}, 400, "invalid_scope", "Invalid scope"),
    ],
)
async def test_an_invalid_device_authorization_request_is_refused(
    hub: TestHub, fields: Any, status: int, code: str, description: str
) -> None:
    refused(
        await hub.nobody.post("/api/oauth/device_authorization", fields), status, code, description
    )


async def test_a_client_without_the_device_grant_is_unauthorized(hub: TestHub) -> None:
    await hub.hub.store.transact(
        oauth_clients.put,
        OPERATOR,
        OauthClient(client_id=CONFIDENTIAL, name="web", grants=(oauth_clients.CODE,)),
        hub.hub.now(),
    )
    refused(
        await hub.nobody.post("/api/oauth/device_authorization", {"client_id": CONFIDENTIAL}),
        400,
        "unauthorized_client",
        "Client not authorized for this grant type",
    )


async def test_the_name_of_a_device_becomes_one_printable_line(hub: TestHub) -> None:
    await hub.nobody.post(
        "/api/oauth/device_authorization",
        {"client_id": MIX, "scope": "api", "name": "lap\r\nBcc: all\x1b[2J\u202etop" + "x" * 500},
    )
    with hub.hub.store.view() as view:
        (row,) = view.scan(DeviceCode)
    assert row.name.startswith("lapBcc: all[2Jtop")
    assert len(row.name) <= 128


# Polling


async def test_polling_returns_pending_until_approval_and_then_tokens(
    hub: TestHub, mara: Person
) -> None:
    authorization = await device(hub)
    refused(
        await poll(hub, authorization["device_code"]),
        400,
        "authorization_pending",
        "Authorization pending",
    )
    await approve(hub, "mara", authorization["user_code"])
    response = await poll(hub, authorization["device_code"])
    assert response.status == 200
    assert response.value["token_type"] == "bearer"
    assert response.value["expires_in"] == 1800
    assert response.value["scope"] == "api:read api:write repository:hexpm"
    assert response.value["refresh_token"]


async def test_polling_a_denied_device_code_is_403(hub: TestHub, mara: Person) -> None:
    authorization = await device(hub)
    await hub.hub.store.transact(
        device_codes.deny, authorization["user_code"], "mara", hub.hub.now()
    )
    refused(
        await poll(hub, authorization["device_code"]),
        403,
        "access_denied",
        "Authorization denied by user",
    )


async def test_a_code_expires_even_when_it_was_approved(hub: TestHub, mara: Person) -> None:
    waiting, approved = await device(hub), await device(hub)
    await approve(hub, "mara", approved["user_code"])
    hub.clock.ahead = timedelta(seconds=601)
    for requested in (waiting, approved):
        refused(
            await poll(hub, requested["device_code"]),
            400,
            "expired_token",
            "Device code has expired",
        )


@pytest.mark.parametrize("code", ["x" * 32, None, 5, ["x"], "", "a\0b"])
async def test_an_unknown_or_missing_code_is_an_invalid_grant(hub: TestHub, code: object) -> None:
    refused(await poll(hub, code), 400, "invalid_grant", "Invalid device code")


async def test_a_code_belongs_to_its_client(hub: TestHub, mara: Person) -> None:
    authorization = await device(hub)
    refused(
        await poll(hub, authorization["device_code"], GLEAM),
        401,
        "invalid_client",
        "Invalid client",
    )


async def test_a_second_poll_gives_fresh_tokens_and_ends_the_first(
    hub: TestHub, mara: Person
) -> None:
    authorization = await device(hub)
    await approve(hub, "mara", authorization["user_code"])
    first = (await poll(hub, authorization["device_code"])).value
    second = (await poll(hub, authorization["device_code"])).value
    assert (await bearer(hub, "mara", first).get("/api/users/me")).status == 401
    assert (await bearer(hub, "mara", second).get("/api/users/me")).status == 200


# Access tokens


async def test_an_access_token_is_limited_to_its_scopes(hub: TestHub, mara: Person) -> None:
    await hub.organization("forest", mara)
    await hub.organization("other", await hub.user("nils"))
    tokens = await authorize_device(hub, "mara")
    me = bearer(hub, "mara", tokens)
    assert tokens["scope"] == "api:read api:write repository:hexpm repository:forest"
    assert (await me.get("/api/users/me")).value["username"] == "mara"
    assert (await me.get("/repos/forest/names")).status == 200
    assert (await me.get("/repo/repos/forest/names")).status == 200
    assert (await me.get("/repos/other/names")).status == 404
    assert (await me.get("/api/auth?domain=repository&resource=forest")).status == 204
    assert (await me.get("/api/auth?domain=api&resource=write")).status == 204
    assert (await me.get("/api/auth?domain=docs&resource=forest")).status == 401


async def test_api_and_repository_scopes_are_enforced_separately(
    hub: TestHub, mara: Person
) -> None:
    await hub.organization("forest", mara)
    me = bearer(hub, "mara", await authorize_device(hub, "mara", "api:read"))
    response = await me.post("/api/keys", {"name": "laptop"})
    assert (response.status, response.value["message"]) == (401, permissions.READS_ONLY)
    assert (await me.get("/repos/forest/names")).status == 404
    only = bearer(hub, "mara", await authorize_device(hub, "mara", "repositories"))
    assert (await only.get("/api/users/me")).status == 401
    assert (await only.get("/repos/forest/names")).status == 200


async def test_a_token_loses_a_repository_with_the_membership(hub: TestHub, mara: Person) -> None:
    await hub.user("nils")
    await hub.organization("forest", mara, nils="read")
    nils = bearer(hub, "nils", await authorize_device(hub, "nils"))
    assert (await nils.get("/repos/forest/names")).status == 200
    await hub.hub.store.transact(
        lambda tx: tx.delete(Membership(organization="forest", username="nils", role="read"))
    )
    assert (await nils.get("/repos/forest/names")).status == 404


async def test_an_access_token_ends_after_half_an_hour(hub: TestHub, mara: Person) -> None:
    me = bearer(hub, "mara", await authorize_device(hub, "mara"))
    hub.clock.ahead = timedelta(seconds=1790)
    assert (await me.get("/api/users/me")).status == 200
    hub.clock.ahead = timedelta(seconds=1801)
    response = await me.get("/api/users/me")
    assert (response.status, response.value["message"]) == (401, "invalid API key")
    assert "token_expired" not in response.headers["WWW-Authenticate"]


def _unsigned(token: str) -> str:
    def part(value: object) -> str:
        return base64.urlsafe_b64encode(json.dumps(value).encode()).rstrip(b"=").decode()

    return f"{part({'alg': 'none', 'typ': 'JWT'})}.{token.split('.')[1]}."


async def test_a_slow_clock_accepts_a_new_token(hub: TestHub, mara: Person) -> None:
    await hub.organization("acme", mara)
    await mara.publish(package("core"), repository="acme")
    token = (await authorize_device(hub, "mara"))["access_token"]
    hub.clock.advance(-300)
    for path in ("/api/users/me", "/repo/repos/acme/packages/core"):
        assert (await Person(hub, "mara", f"Bearer {token}").get(path)).status == 200


async def test_forged_and_foreign_tokens_are_rejected(hub: TestHub, mara: Person) -> None:
    tokens = await authorize_device(hub, "mara")
    now = hub.hub.now()
    with hub.hub.store.view() as view:
        (row,) = view.scan(Token)
    good = Claims("user:mara", row.jti, ("api:read",), now + timedelta(hours=1))
    head, body, signature = tokens["access_token"].split(".")
    forged = [
        TokenKey(b"another root secret").sign(good, now),
        hub.hub.keys.token_key.sign(Claims("user:nils", row.jti, (), good.expires_at), now),
        hub.hub.keys.token_key.sign(Claims("user:mara", "unknown", (), good.expires_at), now),
        f"{head}.{body[:-2]}AA.{signature}",
        f"{head}.{body}.{signature[:-4]}AAAA",
        _unsigned(tokens["access_token"]),
        tokens["refresh_token"],
        "..",
        "a.b.c",
        tokens["access_token"] + "x" * 5000,
    ]
    for token in forged:
        response = await Person(hub, "mara", f"Bearer {token}").get("/api/users/me")
        assert response.status == 401, token
        assert response.value["message"] == "invalid API key"
    # Signed by this hub for this user and row: what the claims say of scopes gives nothing.
    wide = hub.hub.keys.token_key.sign(
        Claims("user:mara", row.jti, ("repository:other",), good.expires_at), now
    )
    await hub.organization("other", await hub.user("nils"))
    assert (await Person(hub, "mara", f"Bearer {wide}").get("/repos/other/names")).status == 404


async def test_bearer_is_case_sensitive_and_takes_a_key_too(hub: TestHub, mara: Person) -> None:
    tokens = await authorize_device(hub, "mara")
    small = Person(hub, "mara", f"bearer {tokens['access_token']}")
    assert (await small.get("/api/users/me")).status == 401
    assert (
        await Person(hub, "mara", f"Bearer {mara.authorization}").get("/api/users/me")
    ).status == 200


# Refresh


async def test_a_refresh_issues_new_tokens_and_revokes_the_old_ones(
    hub: TestHub, mara: Person
) -> None:
    old = await authorize_device(hub, "mara")
    new = await refresh(hub, old["refresh_token"])
    assert new.status == 200
    assert new.value["refresh_token"] != old["refresh_token"]
    assert (await bearer(hub, "mara", old).get("/api/users/me")).status == 401
    assert (await bearer(hub, "mara", new.value).get("/api/users/me")).status == 200
    refused(
        await refresh(hub, old["refresh_token"]),
        400,
        "invalid_grant",
        "Refresh token has been revoked",
    )


async def test_a_refresh_sees_new_memberships(hub: TestHub, mara: Person) -> None:
    old = await authorize_device(hub, "mara")
    await hub.organization("forest", mara)
    new = await refresh(hub, old["refresh_token"])
    assert new.value["scope"] == "api:read api:write repository:hexpm repository:forest"


async def test_refreshing_does_not_extend_the_thirty_days(hub: TestHub, mara: Person) -> None:
    tokens = await authorize_device(hub, "mara")
    hub.clock.ahead = timedelta(days=29)
    tokens = (await refresh(hub, tokens["refresh_token"])).value
    hub.clock.ahead = timedelta(days=30, seconds=1)
    refused(
        await refresh(hub, tokens["refresh_token"]),
        400,
        "invalid_grant",
        "Refresh token has expired",
    )


async def test_other_refresh_tokens_are_refused_with_400(hub: TestHub, mara: Person) -> None:
    tokens = await authorize_device(hub, "mara")
    refused(await refresh(hub, None), 400, "invalid_grant", "Missing refresh token")
    refused(await refresh(hub, {"a": 1}), 400, "invalid_grant", "Missing refresh token")
    for invalid in ("x", tokens["access_token"], tokens["refresh_token"][:-5]):
        refused(await refresh(hub, invalid), 400, "invalid_grant", "Invalid refresh token")
    refused(
        await refresh(hub, tokens["refresh_token"], GLEAM),
        400,
        "invalid_grant",
        "Invalid refresh token",
    )
    refused(
        await refresh(hub, tokens["refresh_token"], "nope"), 401, "invalid_client", "Invalid client"
    )


# Client credentials


async def _exchange(hub: TestHub, secret: object, scope: object) -> Response:
    return await hub.nobody.post(
        "/api/oauth/token",
        {
            "grant_type": "client_credentials",
            "client_id": MIX,
            "client_secret": secret,
            "scope": scope,
            "name": "ci",
        },
    )


@pytest.mark.parametrize(
    ("permissions", "requested", "given"),
    [
        (("api",), "api", "api"),
        (("api",), "api:read api:write", "api:read api:write"),
        (("api:write",), "api:write api:read", "api:write api:read"),
        (("api:write",), "api", None),
        (("api:read",), "api:read", "api:read"),
        (("api:read",), "api:write", None),
        (("repository:forest",), "repository:forest", "repository:forest"),
        (("repository:forest",), "repositories", "repository:forest"),
        (("repository:forest",), "repository:other", None),
        (("repositories",), "repositories", "repository:hexpm repository:forest"),
        (("repositories",), "repository:forest", "repository:forest"),
        (("repositories",), "repository:other", None),
        (("repositories",), "api:read", None),
        (("api",), "repositories", ""),
        (("api",), "", ""),
        (("api",), "repository:forest", None),
    ],
)
async def test_a_key_exchange_grants_only_scopes_within_its_permissions(
    hub: TestHub, mara: Person, permissions: tuple[str, ...], requested: str, given: str | None
) -> None:
    await hub.organization("forest", mara)
    await hub.organization("other", await hub.user("nils"))
    key = await hub.key("mara", *permissions)
    response = await _exchange(hub, key.authorization, requested)
    if given is None:
        refused(response, 400, "invalid_scope", "Requested scopes exceed API key permissions")
    else:
        assert response.status == 200
        assert response.value["scope"] == given
        assert "refresh_token" not in response.value


async def test_a_key_of_an_organization_opens_only_its_own_repository(
    hub: TestHub, mara: Person
) -> None:
    await hub.organization("forest", mara)
    await hub.organization("other", mara)
    key = await hub.key("forest", "repository:forest", organization=True)
    response = await _exchange(hub, key.authorization, "repositories")
    assert response.value["scope"] == "repository:forest"
    forest = Person(hub, "forest", f"Bearer {response.value['access_token']}")
    assert (await forest.get("/repos/forest/names")).status == 200
    assert (await forest.get("/repos/other/names")).status == 404


async def test_an_exchange_needs_a_live_key(hub: TestHub, mara: Person) -> None:
    refused(
        await _exchange(hub, None, "api"),
        400,
        "invalid_request",
        "Missing or invalid client_secret",
    )
    refused(await _exchange(hub, "0" * 32, "api"), 401, "invalid_client", "Invalid API key")
    revoked = await hub.key("mara", "api")
    await revoked.delete("/api/keys/test-2")
    refused(
        await _exchange(hub, revoked.authorization, "api"), 401, "invalid_client", "Invalid API key"
    )


async def test_an_exchanged_token_ends_with_its_key(hub: TestHub, mara: Person) -> None:
    key = await hub.key("mara", "api")
    tokens = (await _exchange(hub, key.authorization, "api")).value
    token = bearer(hub, "mara", tokens)
    assert (await token.get("/api/users/me")).status == 200
    await mara.delete("/api/keys/test-2")
    assert (await token.get("/api/users/me")).status == 401


async def test_key_exchanges_do_not_evict_sessions(hub: TestHub, mara: Person) -> None:
    tokens = await authorize_device(hub, "mara")
    for _ in range(8):
        await _exchange(hub, mara.authorization, "api")
    assert (await bearer(hub, "mara", tokens).get("/api/users/me")).status == 200


# Authorization code


async def _code(hub: TestHub, **fields: object) -> Response:
    return await hub.nobody.post(
        "/api/oauth/token",
        {
            "grant_type": "authorization_code",
            "client_id": CONFIDENTIAL,
            "client_secret": "application secret",
            "code": "the code",
            "redirect_uri": APP,
            "code_verifier": VERIFIER,
        }
        | fields,
    )


@pytest.fixture
async def application(hub: TestHub, mara: Person) -> None:
    """A confidential client, and a code that mara gave it."""
    client = OauthClient(
        client_id=CONFIDENTIAL,
        name="web",
        secret_hash=hub.hub.secret_hash("application secret"),
        grants=(oauth_clients.CODE, oauth_clients.REFRESH),
        redirect_uris=(APP,),
        scopes=("api:read",),
    )
    await hub.hub.store.transact(oauth_clients.put, OPERATOR, client, hub.hub.now())
    await hub.hub.store.transact(
        authorization_codes.create,
        hub.hub.secret_hash("the code"),
        client,
        "mara",
        ("api:read",),
        APP,
        CHALLENGE,
        hub.hub.now(),
    )


@pytest.mark.usefixtures("application")
async def test_a_code_is_redeemed_once(hub: TestHub) -> None:
    response = await _code(hub)
    assert response.status == 200
    assert (await bearer(hub, "mara", response.value).get("/api/users/me")).status == 200
    refused(await _code(hub), 400, "invalid_grant", "Authorization code expired or already used")


@pytest.mark.usefixtures("application")
@pytest.mark.parametrize(
    ("fields", "status", "code", "description"),
    [
        ({"code": None}, 400, "invalid_grant", "Missing authorization code"),
        ({"code": "another"}, 400, "invalid_grant", "Invalid authorization code"),
        ({"redirect_uri": f"{APP}/"}, 400, "invalid_grant", "Redirect URI mismatch"),
        ({"redirect_uri": None}, 400, "invalid_grant", "Redirect URI mismatch"),
        (
            {"code_verifier": None},
            400,
            "invalid_grant",
            "Missing required parameter: code_verifier",
        ),
        ({"code_verifier": "w" * 43}, 400, "invalid_grant", "Invalid code verifier"),
        ({"code_verifier": "é" * 43}, 400, "invalid_grant", "Invalid code verifier"),
        ({"client_secret": "wrong"}, 401, "invalid_client", "Invalid client credentials"),
        ({"client_secret": None}, 401, "invalid_client", "Invalid client credentials"),
    ],
)
async def test_an_invalid_authorization_code_request_is_refused(
    hub: TestHub, fields: Any, status: int, code: str, description: str
) -> None:
    refused(await _code(hub, **fields), status, code, description)


@pytest.mark.usefixtures("application")
async def test_a_code_expires(hub: TestHub) -> None:
    hub.clock.ahead = timedelta(seconds=601)
    refused(await _code(hub), 400, "invalid_grant", "Authorization code expired or already used")


# The grant itself, and revocation


@pytest.mark.parametrize("grant", [None, "password", 5, ["refresh_token"], {"a": "b"}])
async def test_an_unknown_grant_is_unsupported(hub: TestHub, grant: object) -> None:
    response = await hub.nobody.post("/api/oauth/token", {"grant_type": grant, "client_id": MIX})
    assert (response.status, response.value["error"]) == (400, "unsupported_grant_type")


@pytest.mark.parametrize("which", ["access_token", "refresh_token"])
async def test_revoking_either_token_revokes_both(hub: TestHub, mara: Person, which: str) -> None:
    tokens = await authorize_device(hub, "mara")
    response = await hub.nobody.post(
        "/api/oauth/revoke", {"token": tokens[which], "client_id": MIX}
    )
    assert (response.status, response.body) == (200, b"")
    assert "Content-Type" not in response.headers
    assert (await bearer(hub, "mara", tokens).get("/api/users/me")).status == 401
    assert (await refresh(hub, tokens["refresh_token"])).value["error"] == "invalid_grant"
    with hub.hub.store.view() as view:
        assert view.count(Session) == 1


async def test_an_invalid_revocation_returns_200_and_revokes_nothing(
    hub: TestHub, mara: Person
) -> None:
    tokens = await authorize_device(hub, "mara")
    for fields in (
        {"token": tokens["access_token"], "client_id": GLEAM},
        {"token": "nonsense", "client_id": MIX},
        {"token": ["a"], "client_id": MIX},
        {"token": tokens["access_token"]},
        {},
    ):
        assert (await hub.nobody.post("/api/oauth/revoke", fields)).status == 200
    assert (await bearer(hub, "mara", tokens).get("/api/users/me")).status == 200


async def test_a_script_exchanges_a_key_and_revokes_the_token_without_a_client_id(hub, mara):
    secret = (await hub.key("mara", "api")).authorization
    fields = {"grant_type": "client_credentials", "client_secret": secret, "scope": "api:read"}
    tokens = (await hub.nobody.post("/api/oauth/token", fields)).value
    script = bearer(hub, "mara", tokens)

    await hub.nobody.post("/api/oauth/revoke", {"token": secret})  # the key itself stays valid
    assert (await script.get("/api/users/me")).status == 200
    await hub.nobody.post("/api/oauth/revoke", {"token": tokens["access_token"]})
    assert (await script.get("/api/users/me")).status == 401


async def test_revoking_by_hash_ends_the_session(hub: TestHub, mara: Person) -> None:
    tokens, other = await authorize_device(hub, "mara"), await authorize_device(hub, "mara")
    digest = hashlib.sha256(tokens["refresh_token"].encode()).hexdigest()
    for token_hash in ("0" * 64, "nonsense", None, 5):
        response = await hub.nobody.post("/api/oauth/revoke_by_hash", {"token_hash": token_hash})
        assert (response.status, response.body) == (200, b"")
    assert (await bearer(hub, "mara", tokens).get("/api/users/me")).status == 200
    await hub.nobody.post("/api/oauth/revoke_by_hash", {"token_hash": digest.upper()})
    assert (await bearer(hub, "mara", tokens).get("/api/users/me")).status == 401
    assert (await bearer(hub, "mara", other).get("/api/users/me")).status == 200


# Sessions


async def test_a_sixth_session_evicts_the_least_recently_used(hub: TestHub, mara: Person) -> None:
    all_tokens = []
    for _ in range(5):
        all_tokens.append(await authorize_device(hub, "mara"))
        hub.clock.ahead += timedelta(seconds=1)
    hub.clock.ahead += timedelta(minutes=6)
    assert (await bearer(hub, "mara", all_tokens[0]).get("/api/users/me")).status == 200
    await hub.hub.counters.flush()
    await authorize_device(hub, "mara")
    statuses = [
        (await bearer(hub, "mara", tokens).get("/api/users/me")).status for tokens in all_tokens
    ]
    assert statuses == [200, 401, 200, 200, 200]


async def test_a_disabled_user_loses_every_session_token_and_code(
    hub: TestHub, mara: Person
) -> None:
    tokens = await authorize_device(hub, "mara")
    approved = await device(hub)
    await approve(hub, "mara", approved["user_code"])
    exchanged = (await _exchange(hub, mara.authorization, "api")).value
    await hub.hub.store.transact(users.disable, OPERATOR, "mara", hub.hub.now())
    await hub.hub.store.transact(users.enable, OPERATOR, "mara", hub.hub.now())
    assert (await bearer(hub, "mara", tokens).get("/api/users/me")).status == 401
    assert (await bearer(hub, "mara", exchanged).get("/api/users/me")).status == 401
    assert (await refresh(hub, tokens["refresh_token"])).value["error"] == "invalid_grant"
    refused(await poll(hub, approved["device_code"]), 400, "invalid_grant", "Invalid device code")
    with hub.hub.store.view() as view:
        assert sessions.live(view, "user:mara", hub.hub.now()) == []


# Wrong types


WRONG: tuple[object, ...] = (
    None,
    True,
    5,
    -1.5,
    10**30,
    "",
    "a\0b",
    [],
    [["x"]],
    {},
    {"a": {}},
    "x" * 70_000,
    "é\u202e\x7f",
)
FIELDS = (
    "grant_type",
    "client_id",
    "client_secret",
    "device_code",
    "refresh_token",
    "code",
    "redirect_uri",
    "code_verifier",
    "scope",
    "name",
)


@pytest.mark.parametrize(
    "grant", [DEVICE, "refresh_token", "client_credentials", "authorization_code"]
)
async def test_wrong_types_in_every_field_are_an_oauth_error(hub: TestHub, grant: str) -> None:
    for field in FIELDS:
        for invalid in WRONG:
            fields = {"grant_type": grant, "client_id": MIX} | {field: invalid}
            response = await hub.nobody.post("/api/oauth/token", fields)
            assert 400 <= response.status < 500, (field, invalid)
            assert set(response.value) == {"error", "error_description"}
    assert hub.faults == []


async def test_wrong_types_in_a_device_authorization_are_an_oauth_error(hub: TestHub) -> None:
    for field in ("client_id", "scope"):
        for invalid in WRONG:
            response = await hub.nobody.post(
                "/api/oauth/device_authorization", {"client_id": MIX} | {field: invalid}
            )
            assert response.status in (200, 400, 401), (field, invalid)
            if response.status != 200:
                assert set(response.value) == {"error", "error_description"}
            else:
                assert (field, invalid) in {("scope", None), ("scope", "")}
    for invalid in WRONG:
        response = await hub.nobody.post(
            "/api/oauth/device_authorization", {"client_id": MIX, "name": invalid}
        )
        assert response.status == 200
    assert hub.faults == []


@pytest.mark.parametrize("error", [DiskFull, DiskReadOnly])
async def test_a_key_is_exchanged_for_downloads_while_the_disk_rejects_writes(hub, mara, error):
    await hub.organization("acme", mara)
    await mara.publish(package("core"), repository="acme")
    request = {
        "grant_type": "client_credentials",
        "client_id": MIX,
        "client_secret": mara.authorization,
    }
    with patch.object(Store, "_require_room", side_effect=error("no writes")):
        tokens = await grants.exchange(hub, mara, "repositories")
        assert (await hub.nobody.post("/api/oauth/token", request | {"scope": "api"})).status == 503
    client = grants.bearer(hub, "mara", tokens)
    assert (await client.get("/repos/acme/tarballs/core-1.0.0.tar")).status == 200

    assert (await mara.delete("/api/keys/test")).status in (200, 204)
    assert (await client.get("/repos/acme/tarballs/core-1.0.0.tar")).status != 200
