"""Trusted publishing: exchanges a CI job's OIDC token for a short-lived API key."""

from __future__ import annotations

import hashlib
from datetime import UTC, datetime

from aiohttp.web import Response, StreamResponse

from hexhub.domain.trusted_publishing import ci_claims, issuers, job_scopes, publishers
from hexhub.domain.trusted_publishing.publishers import Granted, NotGranted
from hexhub.errors import BadRequest, Forbidden, NotFound, OauthRefused
from hexhub.formats.configuration.rate_limits import AUTH
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Permission, SpentToken
from hexhub.services.oidc import openid
from hexhub.services.oidc.openid import BadToken, IssuerUnavailable
from hexhub.sites.api import access, rate_limiting
from hexhub.sites.api.pipeline import api

routes = Routes(api, group=AUTH)

TOKEN_TYPES = (
    "urn:ietf:params:oauth:token-type:jwt",
    "urn:ietf:params:oauth:token-type:id_token",
)
ACCESS_TOKEN = "urn:ietf:params:oauth:token-type:access_token"
NO_STORE = {"Cache-Control": "no-store", "Pragma": "no-cache"}


@routes.get("/oidc/audience", allow=access.OPEN)
@routes.get("/trusted-publishing/audience", allow=access.OPEN)
async def audience(call: Call) -> StreamResponse:
    """Return the audience that a job's OIDC token must have.

    Hex expects `hexpm` by default, but a token for that audience would also be valid at hex.pm.
    """
    return responses.plain(call, {"audience": call.hub.url})


@routes.post("/trusted-publishing/token", allow=access.OPEN)
async def token(call: Call) -> StreamResponse:
    """Exchange a CI job's OIDC token for a publishing key."""
    presented = call.body.get("jwt")
    if not isinstance(presented, str) or not presented:
        raise BadRequest('jwt is missing: send {"jwt": "the token of your CI job"}')
    secret, granted = await _exchange(call, presented)
    response = responses.plain(
        call,
        {
            "token": secret,
            "expires_at": granted.key.revoke_at,
            "packages": list(granted.packages),
        },
    )
    response.headers.update(NO_STORE)
    return response


@routes.delete("/trusted-publishing/token", allow=access.CREDENTIAL)
async def revoke_key(call: Call) -> StreamResponse:
    """Revoke the caller's key, when its job is done."""
    key = call.actor.key
    if key is None or key.provenance is None:
        raise NotFound("this key was not issued by trusted publishing")
    await call.hub.store.transact(publishers.revoke_job_key, call.origin, key, call.now)
    return responses.empty()


async def handle_token_exchange(call: Call) -> Response:
    """Issue a publishing key through OAuth 2.0 Token Exchange (RFC 8693). Raises OauthRefused."""
    presented, kind = call.parameter("subject_token"), call.parameter("subject_token_type")
    if not isinstance(presented, str) or kind not in TOKEN_TYPES:
        raise OauthRefused("invalid_request", "subject_token must be the token (JWT) of a CI job")
    return await _oauth_response(call, presented)


async def handle_jwt_bearer(call: Call) -> Response:
    """Issue a key for one scope (RFC 7523), for Hex's workload identity. Raises OauthRefused."""
    presented = call.parameter("assertion")
    if not isinstance(presented, str) or not presented:
        raise OauthRefused("invalid_request", "assertion must be the token (JWT) of a CI job")
    return await _oauth_response(call, presented, job_scopes.parse(call.parameter("scope")))


async def _oauth_response(call: Call, presented: str, only: Permission | None = None) -> Response:
    try:
        secret, _ = await _exchange(call, presented, only)
    except (BadRequest, Forbidden) as error:
        raise OauthRefused("invalid_grant", str(error)) from None
    response = responses.plain(
        call,
        {
            "access_token": secret,
            "issued_token_type": ACCESS_TOKEN,
            "token_type": "bearer",
            "expires_in": int(publishers.KEY_LIFETIME.total_seconds()),
        },
    )
    response.headers.update(NO_STORE)
    return response


async def _exchange(
    call: Call, presented: str, only: Permission | None = None
) -> tuple[str, Granted]:
    """Verify the token and issue a key. Raises BadRequest, Forbidden, TooManyRequests, Unavailable."""
    # A refusal is audited, so it must be limited before it is known to be one.
    rate_limiting.require_address_allowance(call)
    hub, repository = call.hub, call.parameter("repository")
    if repository is not None and not isinstance(repository, str):
        raise BadRequest("repository must be the name of an organization, or hexpm")
    try:
        name = openid.unverified_issuer(presented)
        with hub.store.view() as view:
            issuer = issuers.by_url(view, name)
        if issuer is None:
            raise BadToken("the token's issuer is not trusted; ask an administrator to add it")
        claims = await hub.auth.issuers.get(issuer.url).verify(presented, hub.url)
    except BadToken as error:
        raise BadRequest(str(error)) from None
    except IssuerUnavailable as error:
        # Omit the issuer's URL, because the caller is not authenticated.
        raise IssuerUnavailable(
            f"the issuer {issuer.name if issuer else ''} is unavailable"
        ) from error
    source = ci_claims.identity(issuer.kind, claims) or ""
    rate_limiting.count_job_exchange(call, f"{issuer.name}:{source}")
    secret = hub.new_secret()
    try:
        outcome = await hub.store.transact(
            publishers.exchange,
            call.origin,
            issuer,
            claims,
            _spent(issuer.url, presented, claims),
            hub.secret_hash(secret),
            call.now,
            repository,
            only,
        )
    except publishers.AlreadyUsed as error:
        raise BadRequest(str(error)) from None
    if isinstance(outcome, NotGranted):
        raise Forbidden(outcome.why)
    return secret, outcome


def _spent(issuer: str, presented: str, claims: openid.Claims) -> SpentToken:
    """Build the record that prevents replay of a token.

    Uses `jti`, or else the signed part, because one signature has several encodings.
    """
    own = claims.get("jti")
    known = f"jti {own}" if isinstance(own, str) and own else presented.rpartition(".")[0]
    ends = claims["exp"] + openid.CLOCK_SKEW_MAX.total_seconds()
    return SpentToken(
        id=hashlib.sha256(f"{issuer}\n{known}".encode()).hexdigest(),
        expires_at=datetime.fromtimestamp(min(ends, 32_503_680_000), UTC),
    )
