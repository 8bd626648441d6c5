"""Warnings and notes about a change, for the caller who made it.

A notice belongs to one run of a transaction, so a retried, refused or previewed run delivers none.
`sites/shared/accounts/request_notices.py` renders them.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import partial
from typing import TYPE_CHECKING, Literal, TypeVar

from hexhub.schema import AuditRecord

if TYPE_CHECKING:
    from cluster import Transaction, View

RECORDS_MAX = 200
REPORT_SIZE_MAX = 64 * 1024
T = TypeVar("T")


class NoticeKind(Enum):
    """The subject of a notice."""

    AMBIGUOUS_NUMBER = auto()
    APPROVAL_LOCKOUT = auto()
    BROADER_PUBLISHER = auto()
    CANCELED_INVITATION = auto()
    ENDED_SESSIONS = auto()
    EXHAUSTED_QUOTA = auto()
    EXISTING_PUBLISHER = auto()
    LAST_PUBLISHER = auto()
    LIMITED_EXPIRY = auto()
    LITERAL_CLAIM = auto()
    MANAGED_ITEM = auto()
    MISSING_DEPENDENCY = auto()
    OMITTED = auto()
    ORPHANED_PACKAGE = auto()
    REMAINING_GRANT = auto()
    REMAINING_OWNERSHIP = auto()
    REMAINING_PUBLISHER = auto()
    REMAINING_SUSPENSION = auto()
    REMOVED_NAME = auto()
    RENAMED_KEY = auto()
    REPLACED_ITEM = auto()
    RULE_EFFECT = auto()
    SELF_DEMOTION = auto()
    SIMILAR_KEY = auto()
    SSO_LOCKOUT = auto()
    SSO_READMISSION = auto()
    STOPPED_PUBLISHER = auto()
    TOO_FEW_APPROVERS = auto()
    UNMANAGED_ITEM = auto()
    WITHHELD_PACKAGE = auto()


LOCKOUTS = (
    NoticeKind.APPROVAL_LOCKOUT,
    NoticeKind.EXHAUSTED_QUOTA,
    NoticeKind.LAST_PUBLISHER,
    NoticeKind.SELF_DEMOTION,
    NoticeKind.SSO_LOCKOUT,
    NoticeKind.SSO_READMISSION,
)
REMAINING_ACCESS = (
    NoticeKind.REMAINING_GRANT,
    NoticeKind.REMAINING_OWNERSHIP,
    NoticeKind.REMAINING_PUBLISHER,
)


@dataclass(frozen=True, slots=True)
class ChangeNotice:
    """A side effect of a change, or access that remains. Correct use causes only notes."""

    kind: NoticeKind
    text: str
    next_step: str = ""
    """If it has a command, that comes last, so that it can be copied."""
    level: Literal["warning", "note"] = "warning"
    administrators_of: str | None = None
    """Limits the readers to the administrators of the hub (""), or also of this organization."""

    @property
    def message(self) -> str:
        """The text and the next step, in one line."""
        return " ".join(f"{self.text} {self.next_step}".strip().splitlines())


@dataclass(frozen=True, slots=True)
class Lookup:
    """Finds notices after the commit, so that its reads cause no conflict and have no size limit."""

    kind: NoticeKind
    find: Callable[..., Iterable[ChangeNotice]]
    args: tuple[Hashable, ...] = ()
    """Passed after the view. Equal lookups run once, however many items an apply changes."""


@dataclass(slots=True)
class Collector:
    """Receives the notices and the first audit records that one task commits."""

    task: object
    current_task: Callable[[], object]
    entries: list[ChangeNotice | Lookup] = field(default_factory=list)
    records: list[AuditRecord] = field(default_factory=list)


_collector: ContextVar[Collector | None] = ContextVar("change_notices", default=None)


def add(tx: Transaction, entry: ChangeNotice | Lookup) -> None:
    """Deliver a notice to the caller if this run of the transaction commits."""
    tx.after_commit(partial(_deliver, entry))


def note_replaced(
    tx: Transaction, item: str, describe: Callable[[T], Iterable[str]], before: T | None, after: T
) -> None:
    """Report the settings that an item loses when it is replaced. `describe` lists them.

    hub.yaml passes `quiet` to the callers, because its plan already lists each change.
    """
    retained = set(describe(after))
    lost = [each for each in describe(before) if each not in retained] if before else []
    if lost:
        text = f"This replaced {item}, which had: {'; '.join(lost)[:1000]}."
        add(tx, ChangeNotice(NoticeKind.REPLACED_ITEM, text, level="note"))


def warn(kind: NoticeKind, *texts: str) -> None:
    """Deliver warnings after a commit, if they depend on more than one transaction can read."""
    for text in texts:
        _deliver(ChangeNotice(kind, text))


def track(tx: Transaction, record: AuditRecord) -> None:
    """Deliver an audit record, which shows whether the caller changed an item of hub.yaml."""
    tx.after_commit(partial(_deliver, record))


def _deliver(entry: ChangeNotice | Lookup | AuditRecord) -> None:
    if (collector := current()) is None:
        return
    if not isinstance(entry, AuditRecord):
        collector.entries.append(entry)
    elif len(collector.records) < RECORDS_MAX:
        collector.records.append(entry)


@contextmanager
def collecting(current_task: Callable[[], object]) -> Iterator[Collector]:
    """Collect the notices of this task. An enclosing collector does not receive them.

    Pass `asyncio.current_task`, which the domain layer cannot import.
    """
    collector = Collector(current_task(), current_task)
    token = _collector.set(collector)
    try:
        yield collector
    finally:
        _collector.reset(token)


def current() -> Collector | None:
    """Return this task's collector. A task inherits its creator's context, but not this."""
    collector = _collector.get()
    return collector if collector and collector.task is collector.current_task() else None


def resolve(view: View, entries: Iterable[ChangeNotice | Lookup]) -> list[ChangeNotice]:
    """Run the lookups, and return each notice once, with the warnings and remaining access first."""
    found = (
        notice
        for entry in dict.fromkeys(entries)
        for notice in (entry.find(view, *entry.args) if isinstance(entry, Lookup) else (entry,))
    )
    return sorted(
        dict.fromkeys(found),
        key=lambda each: (each.level != "warning", each.kind not in REMAINING_ACCESS),
    )


def preview_lockouts(tx: Transaction) -> list[ChangeNotice]:
    """Return the lockouts that a commit would cause. The lookups read `tx`, so discard it."""
    calls = (each for each in tx.commit_callbacks if isinstance(each, partial))
    entries = (each.args[0] for each in calls if each.func is _deliver)
    notices = (each for each in entries if not isinstance(each, AuditRecord))
    return resolve(tx, (each for each in notices if each.kind in LOCKOUTS))


def limit_report(notices: Sequence[ChangeNotice]) -> list[ChangeNotice]:
    """Shorten the notices of a response body. Access that remains is never omitted."""
    remaining = [each for each in notices if each.kind in REMAINING_ACCESS]
    others = [each for each in notices if each.kind not in REMAINING_ACCESS]
    return [*remaining, *limit(others, REPORT_SIZE_MAX)]


def limit(
    notices: Sequence[ChangeNotice], size: int, measure: Callable[[str], int] = len
) -> list[ChangeNotice]:
    """Return the notices that fit, and count the others. A truncated command could do harm."""
    for at, notice in enumerate(notices):
        size -= measure(notice.message)
        if size < 0:
            text = f"Further notices that are not shown: {len(notices) - at}."
            omitted = {each.kind for each in notices[at:]}
            step = ""
            if not omitted.isdisjoint(REMAINING_ACCESS):
                step = "A hub administrator can list the remaining access with `hexhub user access`, or: hexhub doctor"
            elif NoticeKind.STOPPED_PUBLISHER in omitted:
                step = "A hub administrator can list the stopped publishers with: hexhub doctor"
            return [*notices[:at], ChangeNotice(NoticeKind.OMITTED, text, step, notice.level)]
    return list(notices)
