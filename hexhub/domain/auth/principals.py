"""Resolves a key or an access token to its principal.

A derived credential is checked against its source on every request. It never has a permission that
the source has lost, and it inherits the users accountable for the source. New grants record
`Origin.creator`. A password or browser session has all of the user's permissions except `admin`.

A personal credential raises SsoRequired while the SSO requirement blocks its account.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime

from cluster import View
from hexhub.domain.accounts import (
    effective_credentials,
    grants,
    job_publishers,
    publisher_authority,
    sso_confirmation,
)
from hexhub.domain.auth import job_keys
from hexhub.domain.core.actors import Actor, JobGrant
from hexhub.schema import Account, Key, Organization, Session, Token, User


def of_key(view: View, rows: list[Key], now: datetime) -> Actor | None:
    """The principal of a secret, given `job_keys.rows_of_secret`; None if it grants nothing."""
    job: list[JobGrant] = []
    for key in rows:
        owner = None if key.revoked(now) else _active_owner(view, key.owner, key)
        if owner is None:
            continue
        if key.provenance is None:
            return _confirmed(view, owner, now)
        job += _job_grants(view, owner, key, now)
    if not job:
        return None
    return replace(job[0].owner, job=tuple(job), creators=tuple(grant.creator for grant in job))


def of_token(view: View, token: Token, now: datetime) -> Actor | None:
    """The principal of an access token; None if the token or its source is no longer valid."""
    token = effective_credentials.token(view, token)
    if token.revoked_at is not None or token.expires_at <= now:
        return None
    if token.key is not None:
        source = of_key(view, job_keys.rows_of_secret(view, token.key), now)
    else:
        session = view.get(Session, token.session) if token.session else None
        source = _active_owner(view, token.owner) if session and session.expires_at > now else None
        source = source and _confirmed(view, source, now)
    return replace(source, key=None, token=token, exchanged_key=source.key) if source else None


def of_user(view: View, user: User, now: datetime) -> Actor:
    """The principal of an active user's verified password or browser session."""
    return _confirmed(view, Actor(user=user), now)


def _confirmed(view: View, actor: Actor, now: datetime) -> Actor:
    if actor.user is not None:
        sso_confirmation.require(view, actor.user.username, now)
    return actor


def _active_owner(view: View, owner: str, key: Key | None = None) -> Actor | None:
    account = Account(owner)
    creators = (key.made_by,) if key and key.made_by else ()
    if name := account.org:
        exists = view.get(Organization, name) is not None
        return Actor(organization=name, key=key, creators=creators) if exists else None
    user = view.get(User, account.name)
    return Actor(user=user, key=key, creators=creators) if user and not user.disabled else None


def _job_grants(view: View, owner: Actor, key: Key, now: datetime) -> list[JobGrant]:
    issued, event = set(key.permissions), key.restricted_event
    rows = job_publishers.publishers_of(view, key)
    return [
        JobGrant(
            row.repository,
            row.package,
            row.id,
            tuple(
                job_publishers.select_issued(job_keys.permissions_of(view, row, event, now), issued)
            ),
            grants.creator(view, row.created_by, row.created_at),
            owner,
            job_keys.event_problem(row, event),
        )
        for row in rows
        if publisher_authority.owner_problem(view, row, now) is None
    ]
