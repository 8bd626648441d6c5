"""Removes permissions from the keys and tokens of a former member or hub administrator."""

from __future__ import annotations

from datetime import datetime

from cluster import Transaction
from hexhub.domain.accounts import bulk_revocation, sessions
from hexhub.domain.accounts.effective_credentials import ADMIN, ORGANIZATION
from hexhub.domain.core.actors import CLI_CLIENT_ID
from hexhub.domain.core.audit import Origin
from hexhub.schema import Account, Link, Session


def revoke_organization_access(
    tx: Transaction, origin: Origin, username: str, organization: str, now: datetime
) -> None:
    """Permanently remove an organization's permissions from a user's keys and tokens.

    Every request checks membership anyway. This prevents an old, possibly leaked key from working
    again if the user rejoins. A key with no remaining permission is revoked.
    """
    owner = Account.format_user(username)
    bulk_revocation.revoke(tx, owner, ORGANIZATION, now, resource=organization, origin=origin)


def revoke_admin_access(tx: Transaction, origin: Origin, username: str, now: datetime) -> None:
    """Permanently revoke a demoted user's admin permissions, so that a promotion restores none."""
    owner = Account.format_user(username)
    bulk_revocation.revoke(tx, owner, ADMIN, now, origin=origin)
    for link in [link for link in tx.scan(Link) if link.created_by == owner]:
        tx.delete(link)
    for session in list(tx.find(Session, "owner", owner)):
        if session.client == CLI_CLIENT_ID:
            sessions.revoke(tx, origin, owner, session.id, now)
