"""The audit log. Every change writes a record in its own transaction.

Each record includes the hash of the previous one, so tampering is detectable. Computing that hash
in the writing transaction would make all changes conflict on the end of the chain. Records are
therefore written unsealed, and the leader (`services/integrity/audit_chain.py`) numbers and hashes them about
once a second. Sealing reads only rows that no other transaction modifies, so it never conflicts.
Until then, only the Raft log protects a record.

A sealed record is never changed or deleted, and only this module writes the table.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from itertools import islice
from typing import Any

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import change_notices, events, numbering
from hexhub.domain.core.actors import NOBODY, Actor
from hexhub.domain.core.budget import Budget
from hexhub.domain.core.credential_sources import identity_of
from hexhub.domain.core.governance import governing_organization
from hexhub.errors import Malformed
from hexhub.schema import Account, AuditRecord, Author, Package, User

BATCH_MAX = 200
PER_PAGE = 100
USER_AGENT_LENGTH_MAX = 255
PARAMS_SIZE_MAX = 64 * 1024
"""In bytes. Larger params are stored without their `meta` fields."""

GENESIS = bytes(32)
"""The previous hash of the first record."""

Params = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Origin:
    """The actor and client that requested a change."""

    actor: Actor = NOBODY
    ip: str = ""
    user_agent: str = ""
    operator: bool = False
    """Whether the change has operator authority.

    This covers the admin socket, the node's environment, the node itself, and a hub administrator
    who applies hub.yaml or uses the admin API.
    """
    credential: str | None = None
    """The name of a credential that belongs to no actor, such as the SCIM token."""
    stored_identity: tuple[str | None, str | None] | None = None
    """The result of `identify` for the request that started a batched operation."""

    @property
    def by(self) -> str:
        """The author of the change: `user:NAME`, `org:NAME`, `operator` or `nobody`."""
        if self.actor.user is not None:
            return Account.format_user(self.actor.user.username)
        if self.operator:
            return Account.OPERATOR
        organization = self.actor.organization
        return Account.format_org(organization) if organization else Account.ANONYMOUS

    @property
    def creator(self) -> str:
        """The creator of a new grant: `by`, or the creator of the organization key used."""
        if self.operator or self.actor.organization is None:
            return self.by
        key = self.actor.key
        return (key.made_by if key else next(iter(self.actor.creators), None)) or self.by

    def identify(self) -> tuple[str | None, str | None]:
        """Return the credential's identity and, for a token, the name of its key."""
        key = self.actor.exchanged_key
        return self.stored_identity or (identity_of(self.actor), key.name if key else None)

    def to_author(self) -> Author:
        """Return the part to store for the audit records of later batches."""
        return Author(
            user=self.actor.user.username if self.actor.user else None,
            organization=self.actor.organization,
            operator=self.operator,
            credential=self.credential or _credential(self.actor),
            identity=self.identify(),
            ip=self.ip,
            user_agent=self.user_agent[:USER_AGENT_LENGTH_MAX],
        )

    @classmethod
    def from_author(cls, author: Author, now: datetime) -> Origin:
        """Return an origin for audit records only. Its user has no permissions or may be deleted."""
        user = User(username=author.user, created_at=now, updated_at=now) if author.user else None
        actor = Actor(user=user, organization=author.organization)
        return cls(
            actor, author.ip, author.user_agent, author.operator, author.credential, author.identity
        )


OPERATOR = Origin(operator=True)


def record(
    tx: Transaction,
    origin: Origin,
    action: str,
    params: Params,
    now: datetime,
    *,
    user: str | None = None,
    organization: str | None = None,
    package: Package | None = None,
) -> AuditRecord:
    """Record a change and queue it for webhooks. docs/reference/events.md lists actions and params.

    The record appears in the logs of the acting user (or `user`, before sign-in), of the affected
    or acting organization, and of the package. A package's governing organization is the default:
    pass `organization` if the change has already deleted the package's owners.
    """
    if package is not None and organization is None:
        organization = governing_organization(tx, package.repository, package.name)
    if user and origin.actor.user and user != origin.actor.user.username:
        params = params | {"target_user": user}  # the `user` field names the actor
    moment = events.format_timestamp(now)
    credential, key_name = origin.identify()
    row = AuditRecord(
        moment=moment,
        by=origin.by,
        n=numbering.next_free(tx, AuditRecord, moment, origin.by),
        action=action,
        params=_bounded(params),
        user=origin.actor.user.username if origin.actor.user else user,
        organization=organization or origin.actor.organization,
        package=subject(package) if package else None,
        key=origin.credential or _credential(origin.actor),
        credential=credential,
        key_name=key_name,
        ip=origin.ip,
        user_agent=origin.user_agent[:USER_AGENT_LENGTH_MAX],
    )
    tx.put(row)
    events.queue(tx, row)
    change_notices.track(tx, row)
    return row


def _credential(actor: Actor) -> str | None:
    """The credential: the name of a key, or the client of an access token."""
    if actor.key is not None:
        return actor.key.name
    return f"oauth:{actor.token.client}" if actor.token else None


def subject_id(created_at: datetime) -> int:
    """The `id` of a subject in params: the microsecond in which it was created."""
    return int(created_at.timestamp() * 1_000_000)


def subject(package: Package) -> str:
    """Return a package's audit key. It survives a move, and differs if the name is reused."""
    return f"{package.name}/{subject_id(package.created_at)}"


def _bounded(params: Params) -> Params:
    if len(msgspec.msgpack.encode(params)) <= PARAMS_SIZE_MAX:
        return params
    return {
        name: {field: part for field, part in value.items() if field != "meta"}
        if isinstance(value, dict)
        else value
        for name, value in params.items()
    }


def of_package(
    view: View, package: Package, page: int, wanted: Callable[[AuditRecord], bool]
) -> list[AuditRecord]:
    """One page of the wanted changes of a package, newest first."""
    found = filter(wanted, view.find(AuditRecord, "package", subject(package), reverse=True))
    return list(islice(found, (page - 1) * PER_PAGE, page * PER_PAGE))


def unsealed_keys(view: View, count: int = BATCH_MAX) -> list[tuple[str, str, str]]:
    """Return the keys of records that are not in the hash chain yet."""
    return [(row.moment, row.by, row.n) for row in islice(view.find(AuditRecord, "waiting"), count)]


def seal(tx: Transaction, keys: list[tuple[str, str, str]]) -> int:
    """Append as many of these records to the hash chain as fit in a batch. Returns their number."""
    last = next(tx.find(AuditRecord, "chain", reverse=True), None)
    place, previous = (last.place, last.hash) if last else (0, GENESIS)
    sealed = 0
    for key in Budget(tx).take(keys):
        row = tx.get(AuditRecord, *key)
        if row is None or row.place is not None:
            continue
        if sealed and len(msgspec.msgpack.encode(row.params)) > PARAMS_SIZE_MAX:
            break  # such a record may need a whole transaction
        assert place is not None
        assert previous is not None
        place += 1
        row = msgspec.structs.replace(row, place=place, previous=previous)
        row = msgspec.structs.replace(row, hash=digest(row))
        tx.put(row)
        previous, sealed = row.hash, sealed + 1
    return sealed


def chain(view: View, *, after: int = 0, since: datetime | None = None) -> Iterator[AuditRecord]:
    """Yield the sealed records in chain order, after position `after`.

    With `since`, start at the first record from that time on. Later records follow without gaps, so
    that their hashes can be verified.
    """
    moment = events.format_timestamp(since) if since else ""
    began, place = after > 0, after
    for row in view.find(AuditRecord, "chain", after=(f"{after:012d}",)):
        if row.place != place + 1:
            return
        began = began or row.moment >= moment
        if began:
            yield row
        place += 1


def export_record(row: AuditRecord) -> Params:
    """Return a record for export: the hashed fields and the hash."""
    return _hashed_fields(row) | {"hash": row.hash.hex() if row.hash else None}


def standard_fields(record: Mapping[str, Any]) -> Params:
    """Return an exported record's `place`, `moment` and `by` under standard names.

    An export has them only on request: verifiers of earlier releases hash every field.
    """
    by = record.get("by")
    return {
        "position": record.get("place"),
        "timestamp": record.get("moment"),
        "actor": "anonymous" if by == Account.ANONYMOUS else by,
    }


def digest(row: AuditRecord) -> bytes:
    """Return the SHA-256 of the record as compact JSON with sorted keys, without `hash`."""
    return hashlib.sha256(msgspec.json.encode(_hashed_fields(row), order="sorted")).digest()


def _hashed_fields(row: AuditRecord) -> Params:
    # Omitting these when unset preserves the hashes of earlier records.
    added = {"credential": row.credential, "key_name": row.key_name}
    return {
        "place": row.place,
        "previous": row.previous.hex() if row.previous else None,
        "moment": row.moment,
        "by": row.by,
        "n": row.n,
        "action": row.action,
        "params": row.params,
        "user": row.user,
        "organization": row.organization,
        "package": row.package,
        "key": row.key,
        "ip": row.ip,
        "user_agent": row.user_agent,
    } | {name: value for name, value in added.items() if value}


def verify(lines: Iterator[Mapping[str, Any]]) -> int:
    """Check an export. Returns the number of records. Raises Malformed at the first invalid one."""
    count, previous = 0, None
    for line in lines:
        # A standard field is exempt only while it repeats a hashed one, so a change is detected.
        exempt = {name for name, value in standard_fields(line).items() if line.get(name) == value}
        covered = {name: line[name] for name in line.keys() - exempt - {"hash"}}
        found = hashlib.sha256(msgspec.json.encode(covered, order="sorted")).hexdigest()
        if found != line.get("hash"):
            raise Malformed(f"record {line.get('place')} was changed")
        if previous is not None and line.get("previous") != previous:
            raise Malformed(f"records are missing before record {line.get('place')}")
        count, previous = count + 1, found
    return count
