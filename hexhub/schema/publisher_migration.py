"""Derives the owner, grantors and pinned IDs of a publisher that an earlier release stored."""

from __future__ import annotations

from datetime import UTC, datetime

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.schema.accounts import Membership, Organization, User
from hexhub.schema.audit import AuditRecord
from hexhub.schema.base import PUBLIC
from hexhub.schema.credentials import Key
from hexhub.schema.packages import Owner
from hexhub.schema.sso import SsoBlock
from hexhub.schema.trusted_publishing import NO_GRANTOR, Publisher, to_grantor


def store_authority(tx: Transaction) -> None:
    """Store every publisher's owner and grantors."""
    for row in list(tx.scan(Publisher)):
        tx.put(derive_authority(tx, row))


def pin_unused(tx: Transaction) -> None:
    """Give unused publishers their source's IDs, because a deleted repository runs no more jobs.

    The IDs differ if a repository was recreated. The package's own then apply, or else the newest.
    """
    rows = sorted(tx.scan(Publisher), key=lambda row: row.created_at)
    used = [row for row in rows if row.pinned]
    by_package = {(e.issuer, e.about, e.repository, e.package): e.pinned for e in used}
    by_source = {(e.issuer, e.about): e.pinned for e in used}
    for row in rows:
        source = row.issuer, row.about
        pins = by_package.get((*source, row.repository, row.package)) or by_source.get(source)
        if pins and not row.pinned:
            tx.put(replace(row, pinned=pins))


def derive_authority(view: View, row: Publisher) -> Publisher:
    """Return the publisher with the result of 0.11.0, except that a suspended owner remains."""
    owner = _derive_owner(view, row) if row.repository == PUBLIC else row.acts_for
    key = find_key_used(view, row.created_by, row.created_at)
    return replace(
        row,
        acts_for=owner,
        ignores_sso_block=owner.startswith("user:") and owner != row.created_by,
        grantors={name: _derive_grantor(row, owner, key, name) for name in row.fetches},
    )


def find_key_used(view: View, owner: str, moment: datetime) -> Key | None:
    """The stored key with which `owner` made a change at this moment, according to the audit log."""
    timestamp = moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    record = next(view.scan(AuditRecord, timestamp, owner), None)
    if record is None or record.key is None:
        return None
    # The name of a revoked key can be reused.
    named = (key for key in view.find(Key, "owner", owner, record.key) if key.created_at <= moment)
    return max(named, key=lambda key: key.created_at, default=None)


def _derive_owner(view: View, row: Publisher) -> str:
    def is_active(account: str) -> bool:
        user = view.get(User, account.partition(":")[2])
        return user is not None and not user.disabled

    stored = row.acts_for
    if stored.startswith("org:") or (stored and not is_active(stored)):
        return stored
    owners = list(view.scan(Owner, PUBLIC, row.package))
    full = [f"user:{each.username}" for each in owners if each.level == "full"]
    organization = next((e.username for e in owners if view.get(Organization, e.username)), None)
    if organization is None:
        if row.created_by in full:
            return row.created_by
        return stored or next(filter(is_active, full), full[0] if full else "")
    if not stored:
        return f"org:{organization}"
    # Earlier releases completed a transfer only at the next job.
    name = stored.partition(":")[2]
    member = view.get(Membership, organization, name)
    is_blocked = stored == row.created_by and view.get(SsoBlock, name) is not None
    follows = stored not in full and member and member.role == "admin" and not is_blocked
    return f"org:{organization}" if follows else stored


def _derive_grantor(row: Publisher, owner: str, key: Key | None, repository: str) -> str:
    held = {(each.domain, each.resource) for each in key.permissions} if key else set()
    privileged = row.privileged or any(domain == "hub" for domain, _ in held)
    # The first releases accepted a publisher without checking the key that added it.
    sufficient = {
        ("repositories", None),
        ("repository", repository),
        ("organization", repository),
        ("api", None),
        ("api", "write"),
    }
    if key and not privileged and not held & sufficient:
        return NO_GRANTOR
    if owner == f"org:{repository}":
        return owner
    return to_grantor(row.created_by, repository, privileged=privileged)
