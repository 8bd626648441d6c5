"""The one list of stored secrets and rules that confer access.

Offboarding, its event and email, `hexhub user access` and `hexhub doctor` all read `KINDS`. A test
rejects a stored secret that is missing from it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from enum import Enum, auto
from typing import Any, TypeAlias

from cluster import View
from hexhub.domain.accounts import effective_credentials, grants
from hexhub.domain.accounts.grants import HUB, Grant
from hexhub.domain.core import scim_token
from hexhub.schema import PUBLIC, Account, Hook, Invitation, Key, Link, OauthClient, Publisher


class OnOffboarding(Enum):
    """What happens to a grant when its creator is offboarded."""

    ENDS = auto()
    """It signs in only its creator, and stops working with the account."""
    CANCELED = auto()
    REPORTED = auto()
    """It keeps working, because builds or other users depend on it."""


ENDS, CANCELED, REPORTED = OnOffboarding

Found: TypeAlias = Iterator[tuple[Grant, Any]]
"""Grants, each with its row."""


@dataclass(frozen=True, slots=True)
class Query:
    """Selects the active grants of one creator or all, in one organization or all."""

    now: datetime
    username: str | None = None
    organization: str | None = None


@dataclass(frozen=True, slots=True)
class GrantKind:
    """`secrets` and `creator` are `table.field`, or `settings.NAME`.

    `find` lists the grants, and may skip those that the query excludes.
    """

    secrets: tuple[str, ...]
    creator: str
    on_offboarding: OnOffboarding
    find: Callable[[View, Query], Found] | None = None


@dataclass(frozen=True, slots=True)
class Entry:
    """A stored grant."""

    grant: Grant
    on_offboarding: OnOffboarding
    row: Any


def _keys(view: View, query: Query) -> Found:
    """Organization keys, and personal keys that an administrator created for another user."""
    for stored in _candidate_keys(view, query):
        if stored.provenance is not None:
            continue  # a job's key depends on its publisher
        if Account(stored.owner).org or stored.grantor is not None:
            key = effective_credentials.key(view, stored)
            if not key.revoked(query.now):
                yield grants.from_key(key), key


def _candidate_keys(view: View, query: Query) -> Iterable[Key]:
    """Offboarding reads an index: CI jobs leave many keys, and each new one would be a conflict."""
    if query.username is None:
        return view.scan(Key)
    found = view.find(Key, "grant", Account.format_user(query.username))
    return sorted(found, key=lambda key: (key.owner, key.name))


def _publishers(view: View, query: Query) -> Found:
    return ((grants.from_publisher(view, row), row) for row in _candidate_publishers(view, query))


def _candidate_publishers(view: View, query: Query) -> Iterable[Publisher]:
    if query.username is None:
        scopes = ((query.organization,), (PUBLIC,)) if query.organization else ((),)
        return (row for scope in scopes for row in view.scan(Publisher, *scope))
    grantors = (Account.format_user(query.username), "org")
    found = (row for grantor in grantors for row in view.find(Publisher, "grant", grantor))
    return sorted(found, key=lambda row: (row.repository, row.package, row.id))


def _webhooks(view: View, query: Query) -> Found:
    rows = view.scan(Hook, query.organization) if query.organization else view.scan(Hook)
    return ((grants.from_webhook(view, row), row) for row in rows)


def _invitations(view: View, query: Query) -> Found:
    rows = (
        view.scan(Invitation, query.organization) if query.organization else view.scan(Invitation)
    )
    return ((grants.from_invitation(view, row), row) for row in rows)


def _password_links(view: View, query: Query) -> Found:
    for row in () if query.organization else view.scan(Link):
        if row.created_by and row.created_at and row.expires_at > query.now:
            command = f"hexhub user sign-out {row.username}"
            name = f"for {row.username}"
            yield Grant("password link", HUB, name, row.created_by, row.created_at, command), row


def _scim_token(view: View, query: Query) -> Found:
    if not query.organization and (row := scim_token.current(view)) is not None:
        command = "hexhub sso scim-token"
        yield Grant("token", HUB, "SCIM", row.created_by, row.created_at, command), row


def _oauth_clients(view: View, query: Query) -> Found:
    for row in () if query.organization else view.scan(OauthClient):
        command = f"hexhub client remove {row.client_id}"
        created_at = row.created_at or scim_token.UNKNOWN_TIME
        yield Grant("OAuth client", HUB, row.name, row.created_by, created_at, command), row


KINDS = (
    GrantKind(("keys.verifier",), "keys.made_by", REPORTED, _keys),
    GrantKind((), "publishers.created_by", REPORTED, _publishers),
    GrantKind(("hooks.url", "hooks.secrets"), "hooks.made_by", REPORTED, _webhooks),
    GrantKind(("invitations.token_hash",), "invitations.created_by", CANCELED, _invitations),
    GrantKind(("links.token_hash",), "links.created_by", CANCELED, _password_links),
    # Revoking it would stop the directory from deprovisioning the next user.
    GrantKind(("settings.scim_token",), f"settings.{scim_token.CREATOR}", REPORTED, _scim_token),
    GrantKind(("oauth_clients.secret_hash",), "oauth_clients.created_by", REPORTED, _oauth_clients),
    GrantKind(("keys.verifier",), "keys.owner", ENDS),
    GrantKind(("links.token_hash",), "links.username", ENDS),
    GrantKind(("users.password_hash",), "users.username", ENDS),
    GrantKind(("two_factors.secret", "two_factors.recovery_hashes"), "two_factors.username", ENDS),
    GrantKind(("identities.refresh_token",), "identities.username", ENDS),
    GrantKind(("sessions.verifier",), "sessions.owner", ENDS),
    GrantKind(("tokens.refresh_hash",), "tokens.owner", ENDS),
    GrantKind(
        ("device_codes.code_hash", "device_codes.nonce", "device_codes.token"),
        "device_codes.owner",
        ENDS,
    ),
    GrantKind(("authorization_codes.code_hash",), "authorization_codes.owner", ENDS),
)


def _search(view: View, query: Query) -> Iterator[Entry]:
    for kind in KINDS:
        for grant, row in kind.find(view, query) if kind.find else ():
            by_user = query.username in (None, Account(grant.created_by).user)
            if by_user and query.organization in (None, grant.organization):
                yield Entry(grant, kind.on_offboarding, row)


def entries(view: View, now: datetime) -> Iterator[Entry]:
    """Yield all grants that can outlive their creator's access. This reads every key."""
    return _search(view, Query(now))


def created_by(
    view: View, username: str, now: datetime, organization: str | None = None
) -> list[Entry]:
    """Return the entries that a user created, in one organization or all."""
    return list(_search(view, Query(now, username, organization)))
