"""Detects new findings in project lock files, and notifies users and webhooks.

Each user receives at most one digest email a day. Later findings wait for the next digest.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Container, Iterable, Sequence
from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import permissions, viewers
from hexhub.domain.core import events, mail_queue
from hexhub.domain.core.actors import Actor
from hexhub.domain.projects import projects, refs
from hexhub.domain.projects.lock_findings import (
    LEVELS,
    NO_ACCESS,
    NO_UPSTREAM,
    OTHER_REPOSITORY,
    OUTAGE,
    UNCONFIRMED,
    CheckedRelease,
    Finding,
)
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.schema import (
    PUBLIC,
    Account,
    DayFindings,
    Membership,
    Organization,
    ProjectDigest,
    ProjectFindings,
    ProjectLock,
    User,
)

MAIL_EVERY = timedelta(days=1)
DAYS_MAX = 120
LINES_MAX = 50
EVENT_FINDINGS_MAX = 50
KNOWN_MAX = 2000
NOTIFIED_KINDS = frozenset(
    {"advisory", "checksum", "retired", "rule", "license", "removed", "withheld"}
)
"""A cooldown expires automatically, and an unknown release is nothing new."""
MORE_TAGS = " and others"
LINE_ORGANIZATIONS = re.compile(r"([^/]+)/\S+ \(.*?\): (?:([^/ ]+)/)?")
"""Matches the organizations of the project and of a private package in `format_finding`."""


def _finding_keys(result: CheckedRelease, finding: Finding) -> list[str]:
    """The key that identifies a finding within a lock file, then the keys of its aliases."""
    return [f"{finding.kind} {id} {_release_key(result)}" for id in (finding.id, *finding.aliases)]


def _release_key(result: CheckedRelease) -> str:
    return f"{result.release.organization}/{result.release.name} {result.release.version}"


def daily_counts(results: Iterable[CheckedRelease], now: datetime) -> DayFindings:
    """Count today's releases with findings, by their highest severity."""
    counts = Counter(each.worst for each in results if each.worst)
    return DayFindings(
        day=now.date().isoformat(),
        **{level: counts[level] for level in ("critical", "high", "medium", "low")},
    )


def _with_day(
    days: tuple[DayFindings, ...], latest: DayFindings, outage: bool
) -> tuple[DayFindings, ...]:
    if outage and days:
        counts = {level: max(getattr(day, level) for day in (latest, days[-1])) for level in LEVELS}
        latest = DayFindings(day=latest.day, **counts)
    return (*(day for day in days if day.day != latest.day), latest)[-DAYS_MAX:]


def _is_for_all_members(view: View, lock: ProjectLock, result: CheckedRelease) -> bool:
    repository = permissions.governing_repository(view, result.release.organization)
    return repository in (PUBLIC, lock.organization)


def record_findings(
    tx: Transaction,
    lock: ProjectLock,
    results: Sequence[CheckedRelease],
    now: datetime,
    is_ready: bool | None = None,
) -> list[tuple[CheckedRelease, Finding]]:
    """Store the result of a check and return the new findings.

    An upstream outage neither clears earlier findings nor lowers the counts.
    """
    before = tx.get(ProjectFindings, lock.organization, lock.project, lock.ref)
    known = set(before.known if before else ())
    found = [(each, one) for each in results for one in each.findings if one.kind in NOTIFIED_KINDS]
    unchecked = {_release_key(each) for each in results if each.not_checked == OUTAGE}
    # An uploader without access must not make the next one repeat an alert.
    hidden = (each for each in results if each.not_checked in (NO_ACCESS, OTHER_REPOSITORY))
    unknown = unchecked | set(map(_release_key, hidden))
    retained = {name for name in known if " ".join(name.split(" ")[-2:]) in unknown}
    named = {_finding_keys(each, one)[0]: (each, one) for each, one in found}
    days = _with_day(before.days if before else (), daily_counts(results, now), bool(unchecked))
    own_days: tuple[DayFindings, ...] = ()
    if lock.sees:
        own = (each for each in results if each.worst and _is_for_all_members(tx, lock, each))
        own_days = _with_day(
            before.own_days if before else (), daily_counts(own, now), bool(unchecked)
        )
    tx.put(
        ProjectFindings(
            organization=lock.organization,
            project=lock.project,
            ref=lock.ref,
            known=tuple(sorted(retained | named.keys()))[:KNOWN_MAX],
            days=days,
            own_days=own_days,
            incomplete=any(
                each.not_checked in (OUTAGE, UNCONFIRMED, NO_UPSTREAM) for each in results
            ),
            is_ready=is_ready,
            checked_at=now,
        )
    )
    return [each for each in named.values() if known.isdisjoint(_finding_keys(*each))]


def record_and_notify(
    tx: Transaction,
    lock: ProjectLock,
    results: Sequence[CheckedRelease],
    administrators: Sequence[str],
    now: datetime,
    added: Container[LockedRelease] = (),
    *,
    is_ready: bool | None = None,
) -> None:
    """Store the result of checking a lock file, and send alerts for new findings.

    The caller lists the organization's `administrators` once for all of its projects. Releases
    that an upload `added` cause no alert, because its response reports them.
    """
    current = tx.get(ProjectLock, lock.organization, lock.project, lock.ref)
    if current is None or current.upload != lock.upload:
        return  # A newer upload replaced the lock file, and was checked separately.
    if tx.get(Organization, lock.organization) is None:
        return  # A write would conflict with the batches that delete the organization's projects.
    found = record_findings(tx, lock, results, now, is_ready)
    if new_findings := [pair for pair in found if pair[0].release not in added]:
        add_to_digests(tx, current, new_findings, administrators, now)
        _announce(tx, lock, new_findings, now)


def _announce(
    tx: Transaction,
    lock: ProjectLock,
    new_findings: Sequence[tuple[CheckedRelease, Finding]],
    now: datetime,
) -> None:
    """Notify webhooks, omitting the private packages of other organizations."""
    known = [
        {
            "repository": result.release.organization,
            "package": result.release.name,
            "version": result.release.version,
            "kind": finding.kind,
            "severity": finding.severity,
            "id": finding.id,
            "text": finding.text[:500],
            "clean_version": result.clean,
        }
        for result, finding in new_findings
        if _is_for_all_members(tx, lock, result)
    ]
    if known:
        first = known[0]
        data = {
            "project": f"{lock.organization}/{lock.project}",
            "ref": lock.ref,
            "finding": f"{first['package']} {first['version']}: {first['text']}",
            "findings": known[:EVENT_FINDINGS_MAX],
        }
        events.announce(tx, "project.affected", data, now, organization=lock.organization)


def recipients(
    view: View, lock: ProjectLock, administrators: Sequence[str], now: datetime
) -> list[str]:
    """Return the organization's administrators and, except for an old tag, the last uploader."""
    rows = (view.get(Membership, lock.organization, name) for name in administrators)
    found = [row.username for row in rows if row is not None and row.role == "admin"]
    name = Account(lock.uploaded_by).user
    is_old_tag = refs.is_tag(lock) and lock.uploaded_at + projects.STALE_AFTER <= now
    if name and not is_old_tag and view.get(Membership, lock.organization, name) is not None:
        found.append(name)
    return list(dict.fromkeys(found))


def format_finding(lock: ProjectLock, result: CheckedRelease, finding: Finding) -> str:
    """Format a finding as one line of a digest email."""
    each = result.release
    name = each.name if each.organization == PUBLIC else f"{each.organization}/{each.name}"
    what = f"{finding.id}, {finding.text}" if finding.kind == "advisory" else finding.text
    fix = f"; {result.clean} is clean" if result.clean else ""
    where = f"{lock.organization}/{lock.project} ({lock.ref})"
    return f"{where}: {name} {each.version}: {what} ({finding.severity}){fix}"


def add_to_digests(
    tx: Transaction,
    lock: ProjectLock,
    new_findings: Sequence[tuple[CheckedRelease, Finding]],
    administrators: Sequence[str],
    now: datetime,
) -> None:
    """Add findings to the next digest of each recipient who can see the package."""
    for username in recipients(tx, lock, administrators, now):
        user = tx.get(User, username)
        if user is None:
            continue
        viewer = viewers.authenticated(Actor(user=user))
        lines = [
            format_finding(lock, result, finding)
            for result, finding in new_findings
            if viewers.may_see(
                tx,
                viewer,
                permissions.governing_repository(tx, result.release.organization),
                result.release.name,
            )
        ]
        if not lines:
            continue
        row = tx.get(ProjectDigest, username) or ProjectDigest(username=username)
        waiting = _merge_lines(row.waiting, lines, refs.is_tag(lock))
        more = row.more + max(0, len(waiting) - LINES_MAX)
        tx.put(msgspec.structs.replace(row, waiting=waiting[:LINES_MAX], more=more))


def _merge_lines(waiting: Sequence[str], lines: Sequence[str], is_tag: bool) -> tuple[str, ...]:
    """Tags accumulate, so a tag joins the line that has the same project and finding."""
    merged = list(waiting)
    for line in (each for each in lines if each not in waiting):
        start, end = line.partition(" (")[0] + " (", "): " + line.partition("): ")[2]
        same = [n for n, each in enumerate(merged) if each.startswith(start) and each.endswith(end)]
        if is_tag and same:
            where = merged[same[0]].removesuffix(end).removesuffix(MORE_TAGS)
            merged[same[0]] = where + MORE_TAGS + end
        else:
            merged.append(line)
    return tuple(merged)


def users_due_for_digest(view: View, now: datetime) -> list[str]:
    """Return the users with pending findings and no digest in the last day."""
    return [row.username for row in view.scan(ProjectDigest) if _is_due(row, now)]


def _is_due(row: ProjectDigest, now: datetime) -> bool:
    return bool(row.waiting) and (row.sent_at is None or row.sent_at + MAIL_EVERY <= now)


def _organizations_of(view: View, line: str) -> tuple[str, ...]:
    found = LINE_ORGANIZATIONS.match(line)
    names = found.groups(PUBLIC) if found else ()
    return tuple(permissions.governing_repository(view, name) for name in names)


def _may_read(view: View, username: str, line: str) -> bool:
    """Whether the user still has access to a finding, which can wait a day for its digest."""
    names = _organizations_of(view, line)
    viewer = viewers.authenticated(Actor(user=view.get(User, username)))
    return bool(names) and all(viewers.may_see(view, viewer, name, None) for name in names)


def send_digests(tx: Transaction, usernames: Iterable[str], now: datetime) -> None:
    """Queue the digest emails that are due."""
    for username in usernames:
        row = tx.get(ProjectDigest, username)
        if row is None or not _is_due(row, now):
            continue
        readable = [line for line in row.waiting if _may_read(tx, username, line)]
        if not readable:
            tx.put(ProjectDigest(username=username, sent_at=row.sent_at))
            continue
        lines = {f"line{n:02d}": each for n, each in enumerate(readable)}
        lines |= {"line99": f"and {row.more} more"} if row.more else {}
        about = {name for line in readable for name in _organizations_of(tx, line)}
        mail_queue.queue_for_users(tx, [username], "project_affected", lines, now, about=about)
        tx.put(ProjectDigest(username=username, sent_at=now))
