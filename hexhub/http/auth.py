"""Authenticates a request from its `Authorization` header."""

from __future__ import annotations

import base64
import hmac
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import datetime

from cluster import NoLeader, View
from hexhub.derived import invalidation
from hexhub.derived.change_counters import EVERYTHING, slot_for
from hexhub.domain.accounts import permissions, publisher_authority, sso_confirmation, users
from hexhub.domain.auth import downloaders, job_keys, principals, tokens
from hexhub.domain.core.actors import NOBODY, Actor
from hexhub.domain.core.credential_sources import identity_of
from hexhub.errors import (
    BadRequest,
    Forbidden,
    Malformed,
    NotFound,
    SsoRequired,
    TooManyRequests,
    Unauthenticated,
)
from hexhub.formats.git.git_names import NETRC_LOGIN
from hexhub.http import client_workarounds, otp, request_log, stale_permissions
from hexhub.http.call import Call
from hexhub.http.response_cache.cache import Grant
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Key, Membership, Session, Token, User
from hexhub.schema.access_types import Domain
from hexhub.services.limits.failed_attempts import SIGN_IN

GRANT_TTL_S = 60.0
"""How long a permission may be cached while the rows that grant it are unchanged."""

INVALID_KEY = "invalid API key"
BASIC_OFF = "Basic authentication is disabled. Update your client to use OAuth or an API key."
PASSWORDS_OFF = "Password sign-in is disabled on this hub."


class RevokedKey(Unauthenticated):
    """A revoked key, sent by its holder."""


class RejectedToken(Unauthenticated):
    """A rejected bearer token, from a client that can renew it or ask for a new sign-in."""

    def __init__(self, message: str) -> None:
        super().__init__(message, 'Bearer realm="hex", error="invalid_token"')


def header(call: Call) -> str | None:
    """Return the `Authorization` header, or None if it is missing or repeated."""
    values = call.request.headers.getall("Authorization", [])
    return values[0] if len(values) == 1 else None


async def sync_permissions(call: Call) -> None:
    """Catch up with the leader before checking a credential or making a change.

    Every earlier revocation on any member then applies. Reads skip the round trip while this
    node's lease is valid. Without a leader, packages and pages are served with the last known
    permissions for the duration of HEXHUB_STALE_RIGHTS. Raises NoLeader.
    """
    if (_is_read(call) and call.hub.node.lease_valid()) or use_stale_permissions(call):
        return
    try:
        await call.hub.store.barrier()
    except NoLeader:
        # A lease expires before the node detects its partition.
        if not use_stale_permissions(call):
            raise


def use_stale_permissions(call: Call) -> bool:
    """Mark the request as unconfirmed and return True, if it may proceed without a leader."""
    call.unconfirmed = call.hub.node.allows_stale_reads() and (
        stale_permissions.may_read(call.route.pattern)
        or stale_permissions.is_repository_check(call)
        if _is_read(call)
        else stale_permissions.is_key_exchange(call)
    )
    return call.unconfirmed


def _is_read(call: Call) -> bool:
    return call.route.method == "GET" or stale_permissions.is_git_fetch(call)


def unknown_credential_error(call: Call, refusal: Unauthenticated) -> Exception:
    """Return the error for a credential that this node does not know.

    Without a leader the credential may be new, and clients discard a rejected one.
    """
    return NoLeader("cannot verify an unknown credential") if call.unconfirmed else refusal


def cache_grant(call: Call, actor: Actor, action: str, repository: str) -> Grant | None:
    """Return a grant that lets the response cache reuse a repository-wide permission check.

    Call it right after the check, with no `await` in between.
    The grant expires with the credential, when a row that grants the permission changes, and within
    a minute, so that the credential's last use is recorded. Returns None for a password.
    """
    if repository != PUBLIC and permissions.is_restricted(actor):
        return None  # it would also cover the packages that other callers have cached
    hub, rows = call.hub, []
    ends: list[float | None] = [call.now.timestamp() + GRANT_TTL_S]
    with hub.store.view() as view:
        for row in _credential_rows(view, actor):
            rows.append(
                invalidation.row_slot(type(row), row.jti if isinstance(row, Token) else _id(row))
            )
            end = row.revoke_at if isinstance(row, Key) else row.expires_at
            ends.append(end.timestamp() if end else None)
        if not rows:
            return None
        downloader = downloaders.identify(view, actor, repository)
        owners = (actor, *(grant.owner for grant in actor.job))
        names = {each.user.username for each in owners if each.user}
        grantors = publisher_authority.list_job_grantors(view, actor, repository)
        deadlines = [sso_confirmation.deadline(view, name) for name in names | grantors]
        markers = (sso_confirmation.find_marker(view, name) for name in grantors)
        deadlines += (marker.lasting_at for marker in markers if marker)
        # A job that passed the check despite a block does not depend on that user.
        ends += (each.timestamp() for each in deadlines if each and call.now < each)
    if actor.user is not None:
        rows.append(invalidation.row_slot(Membership, repository, actor.user.username))
    for grant in actor.job:
        rows += (
            slot_for(grant.repository, grant.package),  # the publisher and the package's owners
            invalidation.row_slot(Key, grant.owner.key_lookup or ""),
        )
    rows += (invalidation.row_slot(Membership, repository, name) for name in grantors)
    return Grant(
        scope=f"{action} {repository}",
        stamp=hub.topics.counters.stamp((EVERYTHING, *rows)),
        until=min(end for end in ends if end is not None),
        actor=actor.name,
        downloader=downloader,
        log_fields=request_log.credential_fields(actor.key_name, identity_of(actor)),
    )


def _credential_rows(view: View, actor: Actor) -> Iterator[Key | Token | Session]:
    """Yield the presented credential, and the key or session that it was issued for."""
    if actor.key is not None:
        yield actor.key
    if actor.token is not None:
        yield actor.token
        key = view.get(Key, actor.token.key) if actor.token.key else None
        session = view.get(Session, actor.token.session) if actor.token.session else None
        yield from (row for row in (key, session) if row is not None)


def _id(row: Key | Session) -> str:
    return row.lookup if isinstance(row, Key) else row.id


async def authenticate(call: Call) -> Actor:
    """The actor of an API request. Raises Unauthenticated for an invalid credential."""
    value = header(call)
    if value is None:
        return NOBODY
    if value.startswith("Basic "):
        return await _basic(call, value.removeprefix("Basic "))
    return await _key_or_token_actor(call, value)


async def repository_actor(call: Call) -> Actor:
    """The actor on a repository path: a raw key, `Bearer` with a key, or Basic with one.

    Raises Unauthenticated. Repository paths show only a RejectedToken.
    """
    value = header(call)
    if value is None:
        return NOBODY
    if value.startswith("Basic "):
        return await _look_up(call, key_actor, _credentials(value.removeprefix("Basic "))[1])
    return await _key_or_token_actor(call, value)


def identify_sender(call: Call) -> Actor:
    """Resolve a credential that the route does not require, without waiting or failing.

    The local tables may be stale, so the result must not authorize anything.
    """
    value = header(call) or ""
    try:
        if value.startswith("Basic "):
            return key_actor(call, _credentials(value.removeprefix("Basic "))[1])
        return _secret_actor(call, value)
    except (Unauthenticated, SsoRequired, NoLeader):
        return NOBODY


async def _key_or_token_actor(call: Call, value: str) -> Actor:
    try:
        return await _look_up(call, _secret_actor, value)
    except Unauthenticated as error:
        # Hex sends API keys without the prefix, and a CI job's key with it.
        if value.startswith("Bearer ") and client_workarounds.renews_tokens(call.user_agent):
            raise RejectedToken(str(error)) from None
        raise


async def _look_up(call: Call, resolve: Callable[[Call, str], Actor], secret: str) -> Actor:
    """Resolve a credential. A replica catches up before it rejects one, which may be new."""
    try:
        return resolve(call, secret)
    except (Unauthenticated, SsoRequired) as error:
        node = call.hub.node
        if isinstance(error, RevokedKey) or not (node.replica and node.lease_valid()):
            raise
    await call.hub.store.barrier()
    return resolve(call, secret)


def _secret_actor(call: Call, value: str) -> Actor:
    """Authenticate a `Bearer` access token, or a key with or without that prefix.

    Only tokens contain two dots.
    """
    secret = value.removeprefix("Bearer ").strip()
    if value.startswith("Bearer ") and secret.count(".") == 2:
        return token_actor(call, secret)
    return key_actor(call, secret)


def token_actor(call: Call, token: str) -> Actor:
    """Authenticate an access token. Raises Unauthenticated, with one message for every cause."""
    hub = call.hub
    try:
        claims = hub.keys.token_key.read(token, call.now)
    except Malformed:
        raise Unauthenticated(INVALID_KEY) from None
    with hub.store.view() as view:
        actor = tokens.actor(view, claims, call.now)
        known = view.get(Token, claims.jti) is not None
    if actor is None or actor.token is None:
        refusal = Unauthenticated(INVALID_KEY)
        raise refusal if known else unknown_credential_error(call, refusal)
    if actor.token.session is not None:
        hub.counters.session_use(actor.token.session, call.now, call.ip, call.user_agent)
    call.sender = actor
    return actor


def key_actor(call: Call, secret: str) -> Actor:
    """The owner of a key. Raises Unauthenticated for an unknown or revoked one.

    Feed and badge keys are rejected, because anyone who sees their URL has them.
    """
    actor = _key_owner(call, secret)
    if actor.key is not None and permissions.is_url_key(actor.key):
        raise Unauthenticated(INVALID_KEY)
    return actor


def url_key_actor(call: Call, secret: str, kind: Domain, package: str) -> Actor:
    """Authenticate a key embedded in the feed or badge URL of `repository/name`.

    Raises Unauthenticated for every other key.
    """
    actor = _key_owner(call, secret)
    if actor.key is None or not permissions.is_url_key(actor.key):
        raise Unauthenticated(INVALID_KEY)
    if not permissions.allows(actor, kind, package):
        raise Unauthenticated(INVALID_KEY)
    return actor


def _key_owner(call: Call, secret: str) -> Actor:
    hub = call.hub
    with hub.store.view() as view:
        rows = _key_rows(view, hub, secret)
        if not rows:
            raise unknown_credential_error(call, Unauthenticated(INVALID_KEY))
        call.rejected_key = f"{rows[0].owner}/{rows[0].name}"
        actor = principals.of_key(view, rows, call.now)
    if actor is None or actor.key is None:
        raise RevokedKey(_inactive_key_message(rows[0], call.now))
    call.rejected_key = None
    if len(rows) == 1:  # a job's IP address is not disclosed to every owner that names the job
        hub.counters.key_use(actor.key, call.now, call.ip, call.user_agent)
    call.sender = actor
    return actor


def find_key(call: Call, secret: str) -> Key | None:
    """Return the key with this secret, whatever its state. The result authorizes nothing."""
    with call.hub.store.view() as view:
        return next(iter(_key_rows(view, call.hub, secret)), None)


def _inactive_key_message(key: Key, now: datetime) -> str:
    """Return the error message for a revoked or expired key."""
    end = key.revoke_at
    if end is None or not key.updated_at < end <= now:
        return permissions.REVOKED_KEY
    return f"API key expired on {end:%Y-%m-%d at %H:%M} UTC"


def _key_rows(view: View, hub: Hub, secret: str) -> list[Key]:
    digest = hub.secret_hash(secret)
    rows = job_keys.rows_of_secret(view, digest[:32])
    return [key for key in rows if hmac.compare_digest(key.verifier, digest[32:])]


async def _basic(call: Call, encoded: str) -> Actor:
    # Mix adds Git's .netrc entry to its anonymous requests, including those of the device flow.
    with suppress(Unauthenticated):
        if _credentials(encoded)[0] == NETRC_LOGIN:
            return NOBODY
    if not call.hub.basic_auth:
        raise Unauthenticated(BASIC_OFF, 'Bearer realm="hex"')
    name, password = _credentials(encoded)
    if not call.hub.password_sign_in:
        return _key_by_basic(call, password)
    user = await verify_password(call, name, password)
    if user is None:
        raise unknown_credential_error(
            call, Unauthenticated("invalid username and password combination")
        )
    if user.disabled:
        raise BadRequest("account is disabled")
    otp.check_basic(call, user)
    with call.hub.store.view() as view:
        return principals.of_user(view, user, call.now)


def _key_by_basic(call: Call, secret: str) -> Actor:
    """Authenticate a key that is sent as the Basic password, as from a netrc file."""
    try:
        return key_actor(call, secret)
    except RevokedKey:
        raise
    except Unauthenticated:
        message = f"{PASSWORDS_OFF} Use mix hex.user auth or an API key."
        raise Unauthenticated(message, 'Bearer realm="hex"') from None


async def verify_password(call: Call, name: str, password: str) -> User | None:
    """Return the user with this name (or verified email) and password, even if disabled.

    Takes the same time for an unknown name. Raises TooManyRequests after ten failures, and
    Forbidden if password sign-in is disabled.
    """
    if not call.hub.password_sign_in:
        raise Forbidden(PASSWORDS_OFF)
    _require_attempts_left(call)
    user = _user(call.hub, name)
    stored = user.password_hash if user else None
    matches = await call.hub.auth.passwords.matches(stored, password)
    _require_attempts_left(call)  # concurrent guesses all pass the first check
    if matches and user is not None:
        return user
    call.hub.auth.attempts.record_failure(SIGN_IN, call.ip, call.now)
    return None


def _require_attempts_left(call: Call) -> None:
    if call.hub.auth.attempts.is_exhausted(SIGN_IN, call.ip, call.now):
        raise TooManyRequests("Too many failed sign-ins. Please try again later.")


def _credentials(encoded: str) -> tuple[str, str]:
    try:
        name, colon, password = base64.b64decode(encoded, validate=True).decode().partition(":")
    except ValueError:
        colon = ""
    if not colon:
        raise Unauthenticated("invalid authentication information")
    return name, password


def _user(hub: Hub, name: str) -> User | None:
    if "\0" in name:
        return None
    with hub.store.view() as view:
        if "@" in name:
            return users.find_by_address(view, name)
        try:
            return users.find(view, name)
        except NotFound:
            return None
