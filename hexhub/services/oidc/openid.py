"""OpenID Connect discovery, signing keys and token verification.

An issuer is contacted on first use, so an outage cannot prevent startup. Its cached metadata and
keys remain in use while it is unavailable.
"""

from __future__ import annotations

import asyncio
import warnings
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec
from aiohttp import ClientError
from cachetools import LRUCache
from joserfc import jws
from joserfc.errors import JoseError
from joserfc.jwk import ECKey, OKPKey, RSAKey

from hexhub.errors import Malformed, Unavailable
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.runtime.outbound.http_client import Client, NotAllowed, TooLarge

ALGORITHMS = (
    *("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"),
    *("ES256", "ES384", "ES512", "EdDSA", "Ed25519"),
)
"""Asymmetric algorithms only. `none` and shared-secret algorithms do not prove the issuer."""
CLOCK_SKEW_MAX = timedelta(seconds=60)
TOKEN_LENGTH_MAX = 16 * 1024
DOCUMENT_SIZE_MAX = 512 * 1024
DOCUMENT_TTL = timedelta(hours=1)
KEY_RELOAD_INTERVAL = timedelta(minutes=1)
"""The minimum interval between key reloads, since anyone can send an unknown key ID."""
RETRY_DELAY = timedelta(seconds=5)
"""How long a failure is cached, so that requests do not queue for an unavailable issuer."""

LOGOUT = "http://schemas.openid.net/event/backchannel-logout"
"""The event type of a logout token."""

Claims = dict[str, Any]
PublicKey = RSAKey | ECKey | OKPKey


class BadToken(Malformed):
    """An invalid token. The message never includes the token's contents."""


class TokenTimeError(BadToken):
    """An expired or not yet valid token. For a newly issued token, this indicates clock skew."""


class IssuerUnavailable(Unavailable):
    """The issuer is unreachable or returned an invalid response."""


@dataclass(frozen=True, slots=True)
class Discovery:
    """An issuer's discovery document. Unsupported endpoints are None."""

    issuer: str
    jwks_uri: str
    authorization_endpoint: str | None
    token_endpoint: str | None
    userinfo_endpoint: str | None
    end_session_endpoint: str | None
    scopes: tuple[str, ...]
    secret_in_body: bool = False
    """Whether the token endpoint supports `client_secret_post` but not `client_secret_basic`."""


@dataclass(frozen=True, slots=True)
class Logout:
    """A logout token, which identifies a user, a session or both."""

    subject: str | None
    session: str | None
    token_id: str
    until: datetime
    """The token's expiry. Replays must be rejected until then."""


class Issuer:
    """An issuer with its cached metadata and keys. `name` is its exact issuer identifier."""

    def __init__(self, name: str, client: Client, now: Callable[[], datetime]) -> None:
        self.name = name
        self._client = client
        self._now = now
        self._lock = asyncio.Lock()
        self._discovery: Discovery | None = None
        self._discovered_at: datetime | None = None
        self._keys: tuple[PublicKey, ...] = ()
        self._keys_at: datetime | None = None
        self._failed: tuple[datetime, IssuerUnavailable] | None = None

    async def discovery(self) -> Discovery:
        """Return the discovery document. Raises IssuerUnavailable only if none is cached."""
        async with self._lock:
            return await self._discover()

    async def verify(self, token: str, audience: str, length_max: int = TOKEN_LENGTH_MAX) -> Claims:
        """Verify a token for `audience` and return its claims.

        Raises BadToken, IssuerUnavailable.
        """
        header = _header(token, length_max)
        keys = await self._keys_for(header.get("kid"))
        claims = _verify_signature(token, header, keys)
        _check(claims, self.name, audience, self._now())
        return claims

    async def check(self) -> int:
        """Reload the metadata and keys, and return the key count. Raises IssuerUnavailable."""
        async with self._lock:
            self._discovered_at = self._failed = None
            found = await self._discover()
            self._keys, self._keys_at = _keys(await self._json(found.jwks_uri)), self._now()
            return len(self._keys)

    async def _discover(self) -> Discovery:
        known, at = self._discovery, self._discovered_at
        if known and at and self._now() - at < DOCUMENT_TTL:
            return known
        address = self.name.rstrip("/") + "/.well-known/openid-configuration"
        try:
            self._discovery = _discovery(await self._json(address), self.name)
        except IssuerUnavailable:
            if known is None:
                raise
            return known
        self._discovered_at = self._now()
        return self._discovery

    async def _keys_for(self, key_id: object) -> tuple[PublicKey, ...]:
        """Return the signing keys, reloading them if they are stale or `key_id` is unknown."""
        async with self._lock:
            known, now = self._keys, self._now()
            if known and self._keys_at is not None:
                stale = now - self._keys_at >= DOCUMENT_TTL
                unknown = key_id is not None and not any(key.kid == key_id for key in known)
                if not (stale or unknown) or now - self._keys_at < KEY_RELOAD_INTERVAL:
                    return known
            try:
                found = await self._json((await self._discover()).jwks_uri)
                self._keys = _keys(found)
            except IssuerUnavailable:
                if not known:
                    raise
                return known
            self._keys_at = now
            return self._keys

    async def _json(self, address: str) -> Mapping[str, Any]:
        if self._failed and self._now() - self._failed[0] < RETRY_DELAY:
            raise self._failed[1]
        try:
            status, body = await self._client.get(address, DOCUMENT_SIZE_MAX)
            if status != 200:
                raise IssuerUnavailable(f"{address} returned {status}")
            return msgspec.json.decode(body, type=dict[str, Any])
        except IssuerUnavailable as error:
            away = error
        except DECODE_ERRORS:
            away = IssuerUnavailable(f"{address} did not return a JSON object")
        except (ClientError, OSError, ValueError, NotAllowed, TooLarge) as error:
            words = (str(error) or type(error).__name__).splitlines()[0][:200]
            away = IssuerUnavailable(f"{self.name} is unreachable: {words}")
        self._failed = (self._now(), away)
        raise away


def _discovery(found: Mapping[str, Any], name: str) -> Discovery:
    """Parse a discovery document. Its issuer must match exactly, to prevent impersonation."""

    def text(field: str) -> str | None:
        value = found.get(field)
        return value if isinstance(value, str) and value else None

    if found.get("issuer") != name:
        raise IssuerUnavailable(
            f"{name} identifies as {found.get('issuer')!r}: set that as the issuer"
        )
    jwks_uri = text("jwks_uri")
    if jwks_uri is None:
        raise IssuerUnavailable(f"{name} advertises no jwks_uri")
    scopes = found.get("scopes_supported")
    ways = found.get("token_endpoint_auth_methods_supported")
    return Discovery(
        issuer=name,
        jwks_uri=jwks_uri,
        authorization_endpoint=text("authorization_endpoint"),
        token_endpoint=text("token_endpoint"),
        userinfo_endpoint=text("userinfo_endpoint"),
        end_session_endpoint=text("end_session_endpoint"),
        scopes=tuple(each for each in scopes if isinstance(each, str))
        if isinstance(scopes, list)
        else (),
        secret_in_body=isinstance(ways, list)
        and "client_secret_post" in ways
        and "client_secret_basic" not in ways,
    )


def _keys(found: Mapping[str, Any]) -> tuple[PublicKey, ...]:
    """Parse the signing keys in a JWKS, skipping invalid ones."""
    keys: list[PublicKey] = []
    for each in found.get("keys") or ():
        if not isinstance(each, dict) or each.get("use", "sig") != "sig":
            continue
        try:
            match each.get("kty"):
                case "RSA":
                    keys.append(RSAKey.import_key(each))
                case "EC":
                    keys.append(ECKey.import_key(each))
                case "OKP":
                    keys.append(OKPKey.import_key(each))
        except (JoseError, ValueError, TypeError, KeyError):
            continue
    if not keys:
        raise IssuerUnavailable("the issuer publishes no usable signing key")
    return tuple(keys)


def _registry(token: str) -> jws.JWSRegistry:
    """Ignore unknown header parameters unless they are critical (RFC 7515 §4)."""
    registry = jws.JWSRegistry(algorithms=ALGORITHMS, strict_check_header=False)
    # A header may hold a certificate chain. `_header` limits the length of the whole token.
    registry.max_header_length = len(token)
    return registry


def _header(token: str, length_max: int = TOKEN_LENGTH_MAX) -> Mapping[str, Any]:
    if len(token) > length_max:
        raise BadToken("the token is too long")
    try:
        header = jws.extract_compact(token.encode(), registry=_registry(token)).headers()
    except (JoseError, ValueError, TypeError, RecursionError) as error:
        raise BadToken("the token is not a signed JWT") from error
    if header.get("alg") not in ALGORITHMS:
        raise BadToken("the token is not signed with a public key algorithm")
    return header


def _verify_signature(token: str, header: Mapping[str, Any], keys: tuple[PublicKey, ...]) -> Claims:
    """Verify the signature and return the claims. A key's `alg` restricts its use."""
    algorithm, key_id = header["alg"], header.get("kid")
    for key in keys:
        if None not in (key_id, key.kid) and key.kid != key_id:
            continue
        if key.alg not in (None, algorithm):
            continue
        try:
            with warnings.catch_warnings():
                # The library deprecates the name EdDSA in favor of Ed25519, but issuers still use it.
                warnings.simplefilter("ignore")
                found = jws.deserialize_compact(token, key, registry=_registry(token))
            return msgspec.json.decode(found.payload, type=Claims)
        except DECODE_ERRORS:
            raise BadToken("the token's payload is not a JSON object") from None
        except (JoseError, ValueError, TypeError):
            continue
    raise BadToken("the token is not signed by a key of this issuer")


def _check(claims: Claims, issuer: str, audience: str, now: datetime) -> None:
    """Validate the issuer, audience and validity period. Raises BadToken."""
    if claims.get("iss") != issuer:
        raise BadToken("the token is from another issuer")
    named = claims.get("aud")
    if audience not in (named if isinstance(named, list) else [named]):
        raise BadToken(f"the token is not for {audience}: request this audience")
    moment, spare = now.timestamp(), CLOCK_SKEW_MAX.total_seconds()
    times = {name: claims.get(name) for name in ("exp", "nbf", "iat")}
    if any(
        isinstance(value, bool) or not isinstance(value, int | float | None)
        for value in times.values()
    ):
        raise BadToken("the token's exp, nbf and iat must be numbers")
    if times["exp"] is None:
        raise BadToken("the token never expires")
    if times["exp"] + spare <= moment:
        raise TokenTimeError("the token has expired; request a new one or check for clock skew")
    if max(times["nbf"] or 0, times["iat"] or 0) - spare > moment:
        raise TokenTimeError("the token is not valid yet; check for clock skew")


class Issuers:
    """A bounded cache of issuers that share an HTTP client."""

    KNOWN_MAX = 200

    def __init__(self, client: Client, now: Callable[[], datetime]) -> None:
        self.now = now
        self._client = client
        self._known: LRUCache[str, Issuer] = LRUCache(self.KNOWN_MAX)

    def get(self, name: str) -> Issuer:
        """Return the cached issuer with this identifier, creating it if needed."""
        if name not in self._known:
            self._known[name] = Issuer(name, self._client, self.now)
        return self._known[name]

    async def close(self) -> None:
        """Close the outbound HTTP connections."""
        await self._client.close()


def parse_logout(claims: Claims) -> Logout:
    """Parse the claims of a logout token that passed `Issuer.verify`. Raises BadToken.

    OpenID Connect Back-Channel Logout 1.0, §2.4 and §2.6.
    """
    events = claims.get("events")
    if not isinstance(events, dict) or not isinstance(events.get(LOGOUT), dict):
        raise BadToken("the token is not a logout token (events)")
    if "nonce" in claims:
        raise BadToken("an ID token cannot be used for logout (nonce)")
    if claims.get("iat") is None:
        raise BadToken("the token has no issue time (iat)")
    identifiers = {name: claims.get(name) for name in ("sub", "sid", "jti")}
    if any(
        value is not None and (not isinstance(value, str) or not value)
        for value in identifiers.values()
    ):
        raise BadToken("the token's sub, sid and jti must be non-empty strings")
    if identifiers["jti"] is None:
        raise BadToken("the token has no ID (jti)")
    if identifiers["sub"] is None and identifiers["sid"] is None:
        raise BadToken("the token has no subject or session (sub or sid)")
    try:
        until = datetime.fromtimestamp(claims["exp"], UTC) + CLOCK_SKEW_MAX
    except (ValueError, OverflowError, OSError) as error:
        raise BadToken("the token's expiry is out of range (exp)") from error
    return Logout(identifiers["sub"], identifiers["sid"], str(identifiers["jti"]), until)


def unverified_issuer(token: str) -> str:
    """Return a token's `iss` claim without verifying it. Raises BadToken."""
    _header(token)
    try:
        claims = msgspec.json.decode(
            jws.extract_compact(token.encode(), registry=_registry(token)).payload, type=Claims
        )
    except (*DECODE_ERRORS, JoseError, ValueError) as error:
        raise BadToken("the token's payload is not a JSON object") from error
    name = claims.get("iss")
    if not isinstance(name, str):
        raise BadToken("the token has no issuer (iss)")
    return name
