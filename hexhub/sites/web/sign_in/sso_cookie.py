"""The state of an SSO sign-in in progress, in an encrypted cookie that every node can read.

Nothing is stored on the server until the provider has authenticated the user.
"""

from __future__ import annotations

import base64
import secrets
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import TypeVar

import msgspec
from aiohttp.web import StreamResponse

from hexhub.domain.core import encryption
from hexhub.domain.sso import identities
from hexhub.domain.sso.groups_claim import UNKNOWN
from hexhub.errors import Malformed
from hexhub.formats.crypto import sealed
from hexhub.http.call import Call
from hexhub.hub import Hub
from hexhub.schema import PendingSignUp
from hexhub.services.oidc.sso_client import AuthorizationRequest, ProviderUser

LIFETIME = timedelta(minutes=10)
SIGN_UP = "pending sign-up"


@dataclass(frozen=True, slots=True)
class PendingSignIn:
    """A sign-in awaiting the provider's callback.

    `again` marks reauthentication. `trial` marks an administrator's test sign-in.
    """

    attempt: AuthorizationRequest
    back: str
    again: bool
    at: datetime
    trial: bool = False


@dataclass(frozen=True, slots=True)
class UnlinkedIdentity:
    """An authenticated identity that is not yet linked to an account."""

    person: ProviderUser
    back: str
    at: datetime
    key: bytes = b""
    """Decrypts the `PendingSignUp`. Empty in a cookie that release 0.1 issued."""


T = TypeVar("T", PendingSignIn, UnlinkedIdentity)


def _name(hub: Hub) -> str:
    return "__Host-hexhub-sso" if hub.url.startswith("https://") else "hexhub-sso"


def save(call: Call, response: StreamResponse, value: PendingSignIn | UnlinkedIdentity) -> None:
    """Encrypt the state into the cookie, replacing any previous state."""
    plain, nonce = msgspec.json.encode(value), secrets.token_bytes(12)
    wrapped = sealed.wrap(call.hub.keys.root, _purpose(type(value)), plain, nonce)
    text = base64.urlsafe_b64encode(wrapped).decode()
    _set(call, response, text, int(LIFETIME.total_seconds()))


async def save_sign_up(call: Call, response: StreamResponse, newcomer: UnlinkedIdentity) -> None:
    """Store the refresh token and groups on the server, since a cookie holds only 4 KB."""
    person, key = newcomer.person, secrets.token_bytes(32)
    nonce = secrets.token_bytes(sealed.NONCE_SIZE)
    row = PendingSignUp(
        id=identities.id_of(person.issuer, person.subject),
        data=sealed.wrap(key, SIGN_UP, msgspec.json.encode(person), nonce),
        expires_at=newcomer.at + LIFETIME,
    )
    await call.hub.store.transact(identities.begin_sign_up, row)
    short = replace(person, refresh_token=None, groups=UNKNOWN)
    save(call, response, replace(newcomer, person=short, key=key))


def load_sign_up(call: Call) -> UnlinkedIdentity | None:
    """Return this browser's pending sign-up, unless it has expired or was completed."""
    newcomer = read(call, UnlinkedIdentity)
    if newcomer is None or not newcomer.key:
        return newcomer
    person = newcomer.person
    with call.hub.store.view() as view:
        row = view.get(PendingSignUp, identities.id_of(person.issuer, person.subject))
    plain = encryption.decrypt(newcomer.key, SIGN_UP, row.data) if row else None
    return (
        replace(newcomer, person=msgspec.json.decode(plain, type=ProviderUser)) if plain else None
    )


def read(call: Call, kind: type[T]) -> T | None:
    """Decrypt the cookie. Returns None if it is invalid, expired or of another kind."""
    text = call.request.cookies.get(_name(call.hub), "")
    try:
        wrapped = base64.urlsafe_b64decode(text.encode())
        plain = sealed.unwrap(call.hub.keys.root, _purpose(kind), wrapped)
        value = msgspec.json.decode(plain, type=kind)
    except (Malformed, ValueError, msgspec.MsgspecError):
        return None
    return value if call.now - value.at < LIFETIME else None


def clear(call: Call, response: StreamResponse) -> None:
    """Delete the single-use cookie, unless this response sets a new one."""
    if _name(call.hub) not in response.cookies:
        _set(call, response, "", 0)


def _purpose(kind: type[object]) -> str:
    # Nodes of every release must use these exact strings to decrypt each other's cookies.
    if kind is PendingSignIn:
        return "sign-in at the provider: Begun"
    return "sign-in at the provider: Newcomer"


def _set(call: Call, response: StreamResponse, value: str, seconds: int) -> None:
    response.set_cookie(
        _name(call.hub),
        value,
        max_age=seconds,
        path="/",
        httponly=True,
        samesite="Lax",
        secure=call.hub.url.startswith("https://"),
    )
