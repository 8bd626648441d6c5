"""Filters, pages and exports the audit log of the hub, an organization or a user."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import asdict, dataclass, field
from datetime import date
from itertools import islice
from urllib.parse import urlencode

import msgspec

from hexhub.domain.core import audit, events
from hexhub.errors import BadRequest, Malformed
from hexhub.formats.packages.version import Requirement, Version
from hexhub.formats.text.spreadsheet import csv_line
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.schema import Account, AuditRecord
from hexhub.sites.web.common import audit_values, pages

Scope = tuple[str, str] | None
"""An index of the audit table and its value, or None for the whole hub."""

BATCH = 100
SCANNED_MAX = 20_000
"""The number of records that one page examines. Its Older link continues the search."""
EXPORT_CHUNK_SIZE = 64 * 1024
CONTENT_TYPES = {"csv": "text/csv; charset=utf-8", "jsonl": "application/x-ndjson"}
COLUMNS = ("time", "actor", "action", "target", "details", "organization", "key", "ip")
ACTIONS = sorted({*events.CHANGES, *(f"{kind.partition('.')[0]}.*" for kind in events.CHANGES)})


@dataclass(frozen=True, slots=True)
class Filter:
    """The filter form. Dates are in UTC and inclusive."""

    q: str
    actor: str
    action: str
    since: str
    until: str

    @classmethod
    def of(cls, call: Call) -> Filter:
        """Build an audit log filter from the request's query parameters."""
        names = ("q", "actor", "action", "since", "until")
        return cls(*(call.query.get(name, "").strip().lower()[:200] for name in names))

    def errors(self) -> dict[str, str]:
        """Error messages by field."""
        errors = {
            name: "Enter a date as YYYY-MM-DD."
            for name, value in (("since", self.since), ("until", self.until))
            if value and not _is_date(value)
        }
        if not errors and self.until and self.until < self.since:
            errors["until"] = "The end date must not precede the start date."
        if self.action and self.action not in ACTIONS:
            errors["action"] = "Choose an action from the list."
        return errors

    def matches(self, record: AuditRecord) -> bool:
        """Apply every condition except the dates, which bound the scan."""
        if not self._has_actor_and_action(record):
            return False
        # The target omits the public repository, which `hexpm/NAME` needs.
        identity = record.credential or "", record.key_name or "", audit_values.package(record)
        if self._names_rule(record) or self.q in audit_values.evicted_packages(record):
            return True
        return not self.q or any(
            self.q in each.lower() for each in (*_cells(record)[1:], *identity)
        )

    def _names_rule(self, record: AuditRecord) -> bool:
        """Match `[REPOSITORY/]NAME [VERSION]` with the package and requirement of a rule."""
        if not (rule := record.params.get("rule")):
            return False
        package, _, version = self.q.partition(" ")
        repository, _, name = package.rpartition("/")
        words = str(rule).lower().split()
        if name not in words or repository not in ("", record.params.get("repository")):
            return False
        requirement = " ".join(str(rule).split()[words.index(name) + 1 :])
        try:
            return not version or Requirement.parse(requirement or ">= 0.0.0-0").matches(
                Version.parse(version)
            )
        except Malformed:
            return False

    def may_miss(self, record: AuditRecord) -> bool:
        """Whether a search for a credential could omit a record that predates identities."""
        if not (self.q and record.key) or record.credential or record.by == Account.OPERATOR:
            return False
        is_unnamed = record.key.startswith("oauth:") or self.q.startswith(("key:", "publisher:"))
        return is_unnamed and self._has_actor_and_action(record)

    def _has_actor_and_action(self, record: AuditRecord) -> bool:
        actions = "", record.action, f"{record.action.partition('.')[0]}.*"
        return self.action in actions and self.actor in ("", record.by, audit_values.actor(record))


@dataclass(slots=True)
class Results:
    """One page of matching records. `older` is the cursor of the next page."""

    filter: Filter
    errors: dict[str, str]
    is_first: bool
    rows: list[AuditRecord] = field(default_factory=list)
    older: str = ""
    unidentified: int = 0
    """The number of omitted records for which `Filter.may_miss` is true."""
    actions = ACTIONS

    def query(self, **extra: str) -> str:
        """A query string that preserves the filter."""
        return urlencode(
            {name: text for name, text in (extra | asdict(self.filter)).items() if text}
        )


def _is_date(text: str) -> bool:
    try:
        return date.fromisoformat(text).isoformat() == text
    except ValueError:
        return False


async def _scan(
    call: Call, scope: Scope, wanted: Filter, cursor: tuple[str, ...] = ()
) -> AsyncIterator[AuditRecord]:
    """Yield the records in the date range, newest first, without blocking the event loop."""
    end = (f"{wanted.until or date.max}T24",)
    cursor = min(cursor or end, end)
    while True:
        with call.hub.store.view() as view:
            if scope is None:
                rows = view.scan(AuditRecord, after=cursor, reverse=True)
            else:
                rows = view.find(AuditRecord, *scope, after=(scope[1], *cursor), reverse=True)
            batch = list(islice(rows, BATCH))
        for record in batch:
            if record.moment < wanted.since:
                return
            yield record
        if len(batch) < BATCH:
            return
        cursor = _key(batch[-1])
        await asyncio.sleep(0)


def _key(record: AuditRecord) -> tuple[str, str, str]:
    return record.moment, record.by, record.n


async def search(call: Call, scope: Scope) -> Results:
    """Return one page of the audit records that match the request's filter.

    The caller must have authorized `scope`.
    """
    wanted, before = Filter.of(call), call.query.get("before", "")[:300]
    cursor = tuple(before.split(" ")) if before.count(" ") == 2 else ()
    skip = (pages.page_number(call) - 1) * audit.PER_PAGE
    results = Results(wanted, wanted.errors(), is_first=not (cursor or skip))
    if results.errors:
        return results
    scanned = 0
    async for record in _scan(call, scope, wanted, cursor):
        if len(results.rows) == audit.PER_PAGE or scanned == SCANNED_MAX:
            results.older = " ".join(cursor)
            break
        scanned, cursor = scanned + 1, _key(record)
        if not wanted.matches(record):
            results.unidentified += wanted.may_miss(record)
            continue
        if skip:
            skip -= 1
        else:
            results.rows.append(record)
    return results


async def export(call: Call, scope: Scope) -> Streamed:
    """Stream every matching record as a download. Raises BadRequest."""
    wanted, extension = Filter.of(call), call.query["export"]
    if extension not in CONTENT_TYPES:
        raise BadRequest("The export format must be csv or jsonl.")
    if errors := wanted.errors():
        raise BadRequest(" ".join(errors.values()))
    headers = {
        "Content-Type": CONTENT_TYPES[extension],
        "Content-Disposition": f'attachment; filename="audit-log-{call.now.date()}.{extension}"',
    }
    return Streamed(200, pages.HEADERS | headers, _export_chunks(call, scope, wanted, extension))


async def _export_chunks(
    call: Call, scope: Scope, wanted: Filter, extension: str
) -> AsyncIterator[bytes]:
    # Excel needs the byte order mark to detect UTF-8.
    chunk = bytearray(b"\xef\xbb\xbf" + csv_line(COLUMNS) if extension == "csv" else b"")
    async for record in _scan(call, scope, wanted):
        if wanted.matches(record):
            chunk += csv_line(_cells(record)) if extension == "csv" else _json_line(record)
        if len(chunk) >= EXPORT_CHUNK_SIZE:
            yield bytes(chunk)
            chunk.clear()
    yield bytes(chunk)


def _cells(record: AuditRecord) -> tuple[str, ...]:
    return (
        record.moment,
        audit_values.actor(record),
        record.action,
        audit_values.target(record),
        audit_values.details(record),
        record.organization or "",
        record.key or "",
        record.ip,
    )


def _json_line(record: AuditRecord) -> bytes:
    columns = dict(zip(COLUMNS, _cells(record), strict=True))
    identity = {"credential": record.credential, "key_name": record.key_name}
    return msgspec.json.encode({**columns, **identity, "params": record.params}) + b"\n"
