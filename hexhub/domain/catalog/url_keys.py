"""API keys embedded in URLs. Each reads the feed or the badge of one package."""

from __future__ import annotations

from datetime import datetime

from cluster import Transaction
from hexhub.domain.accounts import viewers
from hexhub.domain.auth import keys
from hexhub.domain.catalog import packages
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid, NotFound
from hexhub.schema import PUBLIC, Account, Key, Permission
from hexhub.schema.access_types import find_domain


def create(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    kind: str,
    secret_hash: str,
    now: datetime,
) -> Key:
    """Create a feed or badge key for a package that the user can see. Raises NotFound, Invalid.

    The key belongs to the user, and is revoked when the user leaves the package's organization.
    """
    if origin.actor.user is None:
        raise NotFound
    packages.find(tx, viewers.authenticated(origin.actor), repository, name)
    domain = find_domain(kind)
    if domain not in ("feed", "badge"):
        raise Invalid({"kind": "must be feed or badge"})
    about = name if repository == PUBLIC else f"{repository}-{name}"
    given = (Permission(domain=domain, resource=f"{repository}/{name}"),)
    owner = Account.format_user(origin.actor.user.username)
    return keys.add(tx, origin, owner, f"{kind}-{about}", given, None, secret_hash, now)
