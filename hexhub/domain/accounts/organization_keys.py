"""The creators of organization keys, and the migration of keys from the first release.

In the first release, every organization key with API write access could also administer the
organization. That now requires the `organization` permission. The creator and recent use of older
keys are recovered once from the audit log.

Administration needs its own permission because a key can outlive its creator's membership. Members
with the write role can create only repository keys. `Key.made_by` records the creator.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import effective_credentials
from hexhub.domain.core import audit, audit_params
from hexhub.domain.core.audit import Origin
from hexhub.formats.text.shell import quote_argument
from hexhub.schema import Account, AuditRecord, Key, Organization

NO_ADMINISTRATOR = (
    "this key does not administer the organization; an administrator can grant that with "
    "`hexhub key grant NAME --org ORGANIZATION organization` or on the page of the organization"
)
RECENT_USE = timedelta(days=90)
ADMINISTRATION = ("organization.member.", "billing.", "policy.", "owner.", "key.")
"""Prefixes of the audit actions that require this permission."""


def creator_of(origin: Origin) -> str:
    """Return the creator to record on a new key, or `Account.UNKNOWN` if it is an organization."""
    return Account.UNKNOWN if Account(origin.creator).org else origin.creator


def narrowed_keys(view: View, now: datetime) -> list[Key]:
    """Return the active keys that recently administered an organization and no longer can."""
    found = (
        key
        for row in view.scan(Organization)
        for key in effective_credentials.active_keys(view, Account.format_org(row.name), now)
        if key.narrowed
    )
    return sorted(found, key=lambda key: (key.owner, key.name))


def grant_command(key: Key) -> str:
    """Return the command that lets a key administer its organization."""
    organization = Account(key.owner).name
    return f"hexhub key grant {quote_argument(key.name)} --org {organization} organization"


@dataclass(frozen=True, slots=True)
class KeyHistory:
    """A key's history from the audit log. `administered` includes possible use through a token."""

    made_by: str
    administered: bool


class AuditReader:
    """Recovers the history of keys from the audit log, which must be read oldest first."""

    def __init__(self, keys: Iterable[Key], now: datetime) -> None:
        self._keys = {(key.owner, key.name): key for key in keys}
        self._since = _moment(now - RECENT_USE)
        self._makers: dict[tuple[str, str], tuple[object, str]] = {}
        """The ID and creator of the newest key, by owner and name."""
        self._administered: set[str] = set()
        self._by_token: dict[str, str] = {}
        """The last administrative use of a token, by owner. The log does not name its key."""

    def read(self, records: Iterable[AuditRecord]) -> None:
        """Collect key creations and administrative key uses from a batch of audit records."""
        for row in records:
            if Account(row.by).org and row.action.startswith(ADMINISTRATION):
                self._record_use(row)
            if row.action == "key.generate":
                self._record_creation(row)

    def _record_use(self, row: AuditRecord) -> None:
        key = self._keys.get((row.by, row.key or ""))
        if key is None and (row.key or "").startswith("oauth:") and row.moment >= self._since:
            self._by_token[row.by] = max(row.moment, self._by_token.get(row.by, ""))
        if key is not None and row.moment >= max(self._since, _moment(key.created_at)):
            self._administered.add(key.lookup)

    def _may_have(self, key: Key) -> bool:
        """Whether the key may have been exchanged for a token that administered."""
        writes = any(
            given.domain == "api" and given.resource in (None, "write") for given in key.permissions
        )
        return writes and self._by_token.get(key.owner, "") >= _moment(key.created_at)

    def _record_creation(self, row: AuditRecord) -> None:
        organization = row.params.get("organization")
        if not isinstance(organization, dict):
            return
        by = row.by
        if Account(by).org:  # created with another key, so inherit that key's creator
            by = self._makers.get((by, row.key or ""), (None, Account.UNKNOWN))[1]
        place = (Account.format_org(str(organization.get("name"))), str(row.params.get("name")))
        self._makers[place] = (row.params.get("id"), by)

    def histories(self) -> dict[str, KeyHistory]:
        """Return each key's history by lookup, after all records were read."""
        found = {}
        for place, key in self._keys.items():
            id_, by = self._makers.get(place, (None, Account.UNKNOWN))
            creator = by if id_ == audit.subject_id(key.created_at) else Account.UNKNOWN
            administered = key.lookup in self._administered or self._may_have(key)
            found[key.lookup] = KeyHistory(creator, administered)
        return found


def record_history(tx: Transaction, past: dict[str, KeyHistory], now: datetime) -> list[Key]:
    """Backfill each key's creator. Audits and returns the keys that lost administration."""
    limited = []
    for lookup, known in past.items():
        key = tx.get(Key, lookup)
        if key is None or key.made_by is not None:
            continue
        permitted = any(given.domain == "organization" for given in key.permissions)
        key = msgspec.structs.replace(
            key, made_by=known.made_by, narrowed=known.administered and not permitted
        )
        tx.put(key)
        if key.narrowed:
            limited.append(key)
            params = audit_params.key(key) | {"allow_again": grant_command(key)}
            organization = Account(key.owner).name
            audit.record(tx, audit.OPERATOR, "key.limit", params, now, organization=organization)
    return limited


def _moment(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
