"""Maps CI logins to accounts, to identify the user who started a CI run.

Only an administrator's mapping identifies a starter. Users choose their own usernames, handles,
email addresses and SSO links, and could attribute a run to a second account.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import users
from hexhub.domain.core import audit
from hexhub.domain.core.audit import Origin
from hexhub.domain.sso import identities
from hexhub.domain.trusted_publishing import issuers
from hexhub.errors import Invalid, NotFound
from hexhub.schema import CiLogin, Provenance, User, digest

LOGIN_SIZE_MAX = 255


def _normalize(login: str) -> str | None:
    login = login.strip().casefold()
    return login if login.isprintable() and 0 < len(login.encode()) <= LOGIN_SIZE_MAX else None


def list_all(view: View, issuer: str) -> list[CiLogin]:
    """Return the mappings of an issuer, by login. Raises NotFound."""
    return list(view.scan(CiLogin, digest(issuers.find(view, issuer).url)))


def put(
    tx: Transaction, origin: Origin, issuer: str, login: str, username: str, now: datetime
) -> CiLogin:
    """Map a login to an account, replacing any earlier mapping. Raises NotFound, Invalid."""
    url, name = issuers.find(tx, issuer).url, _normalize(login)
    if name is None:
        raise Invalid({"login": f"must be 1 to {LOGIN_SIZE_MAX} printable characters"})
    if not username.isprintable() or (user := tx.get(User, username.lower()[:255])) is None:
        raise NotFound(f"no user {username[:100]}: hexhub user list shows them")
    row = CiLogin(
        issuer=digest(url),
        login=name,
        username=user.username,
        created_by=origin.creator,
        created_at=now,
    )
    tx.put(row)
    _record(tx, origin, "issuer.map", issuer, row, now)
    return row


def remove(tx: Transaction, origin: Origin, issuer: str, login: str, now: datetime) -> CiLogin:
    """Remove a mapping. Raises NotFound."""
    url, name = issuers.find(tx, issuer).url, _normalize(login)
    row = tx.get(CiLogin, digest(url), name) if name else None
    if row is None:
        raise NotFound(f"this login is not mapped: hexhub issuer logins {issuer} shows them")
    tx.delete(row)
    _record(tx, origin, "issuer.unmap", issuer, row, now)
    return row


def _record(
    tx: Transaction, origin: Origin, action: str, issuer: str, row: CiLogin, now: datetime
) -> None:
    params = {"name": issuer, "login": row.login, "username": row.username}
    audit.record(tx, origin, action, params, now)


def find(view: View, run: Provenance) -> CiLogin | None:
    """Return the mapping of a run's starter. A pinned user ID outranks a login, which can change."""
    issuer, login = digest(run.issuer or ""), _normalize(run.started_by or "")
    row = view.get(CiLogin, issuer, login) if login else None
    if row is not None and row.pinned_id == run.started_by_id:
        return row
    if run.started_by_id is not None:
        for other in view.scan(CiLogin, issuer):
            if other.pinned_id == run.started_by_id:
                return other
    return row if row is not None and row.pinned_id is None else None


def pin(tx: Transaction, row: CiLogin, run: Provenance) -> None:
    """Store the CI system's user ID at a mapping's first use."""
    if row.pinned_id is None and run.started_by_id is not None:
        tx.put(msgspec.structs.replace(row, pinned_id=run.started_by_id))


def likely_starters(view: View, run: Provenance, candidates: Iterable[str]) -> set[str]:
    """Return the users whose own settings match a run's starter. They cannot approve either."""
    found = {name for name in candidates if matches_profile(view.get(User, name), run.started_by)}
    address = _normalize(run.started_by_email or "")
    if address and (user := users.find_by_address(view, address)):
        found.add(user.username)
    if run.issuer and run.started_by_id:  # GitLab may also be the SSO provider
        identity = identities.find(view, run.issuer, run.started_by_id)
        found |= {identity.username} if identity else set()
    return found


def matches_profile(user: User | None, login: str | None) -> bool:
    """Whether a CI login equals the username or one of the profile handles."""
    if user is None or login is None:
        return False
    handles = (handle.rstrip("/").rpartition("/")[2] for handle in user.handles.values())
    return login.casefold() in {each.casefold() for each in (user.username, *handles)}
