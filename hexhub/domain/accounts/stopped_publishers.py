"""Reports which trusted publishers stop, and which continue, when an account loses access."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from functools import partial
from typing import Any, TypeAlias, cast

from cluster import Record, Transaction, View
from hexhub.domain.accounts import grants, job_publishers, publisher_authority
from hexhub.domain.accounts.grants import HUB
from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.schema import PUBLIC, Account, Membership, Owner, Publisher, User, schema
from hexhub.schema.trusted_publishing import NO_GRANTOR

KIND, REMAINING = NoticeKind.STOPPED_PUBLISHER, NoticeKind.REMAINING_PUBLISHER
SOURCES = (User, Membership, Owner)
"""The tables whose changes can stop a publisher, other than by acting on it by name."""
PUBLISH = ""
"""In a set of repositories, the access to the publisher's own package."""
EarlierRows: TypeAlias = Mapping[tuple[type[Record], tuple[str, ...]], Record | None]


def describe(
    view: View, row: Publisher, now: datetime, readers: str | None = None
) -> ChangeNotice | None:
    """Return the warning for a publisher that cannot publish or fetch."""
    problems = "; and ".join(publisher_authority.find_problems(view, row, now))
    if not problems:
        return None
    grant = grants.from_publisher(view, row)
    return ChangeNotice(
        KIND,
        f"The publisher {grant.name} {problems}.",
        f"A hub administrator can remove it with `{grant.command}`, or restart it with: "
        f"{restart_command(view, row, now)}",
        administrators_of=readers,
    )


def restart_command(view: View, row: Publisher, now: datetime) -> str:
    """Return the command that resolves a publisher's problems."""
    revoked = next((name for name, each in row.grantors.items() if each == NO_GRANTOR), None)
    # Restarting a publisher must not renew a revoked grant in passing.
    fetch = None if publisher_authority.owner_problem(view, row, now) else revoked
    return publisher_authority.reassign_command(view, row, now, fetch)


def report_changes(tx: Transaction, now: datetime) -> None:
    """Name each publisher that this transaction stops. The store calls it for every transaction."""
    if not any(_removes_access(*change) for change in tx.changed_rows(SOURCES)):
        return
    earlier = {
        (type(old or new), _key_of(old or new)): old
        for old, new in tx.changed_rows((*SOURCES, Publisher))
    }
    change_notices.add(tx, Lookup(KIND, partial(_find_stopped, earlier=earlier, now=now)))


def _removes_access(old: Record | None, new: Record | None) -> bool:
    if isinstance(old, User) and isinstance(new, User):
        return (old.disabled, old.admin) != (new.disabled, new.admin)
    return old is not None and old != new


def _key_of(row: Record) -> tuple[str, ...]:
    return tuple(getattr(row, name) for name in schema.of(type(row)).key)


class _EarlierView:
    """A view in which `get` returns the rows from before a transaction."""

    def __init__(self, view: View, earlier: EarlierRows) -> None:
        self._view, self._earlier = view, earlier

    def get(self, record: type[Record], *key: str) -> Record | None:
        if (record, key) in self._earlier:
            return self._earlier[record, key]
        return self._view.get(record, *key)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._view, name)


def _find_stopped(view: View, earlier: EarlierRows, now: datetime) -> Iterator[ChangeNotice]:
    before = cast(View, _EarlierView(view, earlier))
    # No index has the grantors, and a reassignment or hub.yaml can name others than the creator.
    for row in view.scan(Publisher):
        old = before.get(Publisher, row.repository, row.package, row.id)
        if old is None or not (lost := _access(before, old, now) - _access(view, row, now)):
            continue
        if notice := describe(view, row, now, _select_readers(row, lost, earlier)):
            yield notice


def _access(view: View, row: Publisher, now: datetime) -> set[str]:
    """Return the repositories that a publisher's jobs can fetch from, and PUBLISH."""
    if publisher_authority.owner_problem(view, row, now):
        return set()
    problem = partial(publisher_authority.fetch_problem, view, row)
    return {PUBLISH, *(name for name in row.fetches if not problem(name, now))}


def _select_readers(row: Publisher, lost: set[str], earlier: EarlierRows) -> str | None:
    """The caller may read about a package whose owners they changed, or about their organization."""
    if not any(record is User for record, _ in earlier):
        package = (row.repository, row.package)
        if any(record is Owner and key[:2] == package for record, key in earlier):
            return None
    changed = {key[0] for record, key in earlier if record is Membership}
    return min(changed & lost, default=HUB)


def report_package(
    tx: Transaction, repository: str, package: str, now: datetime, readers: str | None = None
) -> None:
    """Name the publishers that keep working for a package that lost an owner."""
    change_notices.add(
        tx, Lookup(REMAINING, _find_for_package, (repository, package, now, readers))
    )


def report_user(tx: Transaction, username: str, organization: str | None, now: datetime) -> None:
    """Name the publishers of an offboarded user, and of that user's packages, that keep working."""
    change_notices.add(tx, Lookup(REMAINING, _find_for_user, (username, organization, now)))


def report_deleted_owner(tx: Transaction, owned: Iterable[Owner], now: datetime) -> None:
    """Like `report_package`, for packages whose owner rows are deleted by the commit."""
    for row in owned:
        report_package(tx, row.repository, row.package, now, HUB)


def _find_for_package(
    view: View, repository: str, package: str, now: datetime, readers: str | None = None
) -> Iterator[ChangeNotice]:
    for row in job_publishers.list_covering(view, repository, package):
        if PUBLISH in _access(view, row, now):
            yield _describe_working(view, row, readers)


def _find_for_user(
    view: View, username: str, organization: str | None, now: datetime
) -> Iterator[ChangeNotice]:
    readers = organization or HUB
    for owned in view.find(Owner, "user", username, *filter(None, [organization])):
        yield from _find_for_package(view, owned.repository, owned.package, now, readers)
    if organization is None:
        return
    for row in view.scan(Publisher, PUBLIC):
        if Account(row.acts_for).user == username and organization in _access(view, row, now):
            grant = grants.from_fetch_access(row, organization)
            text = f"The publisher {grant.name} acts for {username}, and can still fetch from {organization}."
            step = f"To revoke that, run: {grant.command}"
            yield ChangeNotice(REMAINING, text, step, administrators_of=readers)


def _describe_working(view: View, row: Publisher, readers: str | None) -> ChangeNotice:
    grant, owner = grants.from_publisher(view, row), Account(row.acts_for).name
    text = f"The publisher {grant.name} keeps working, because it acts for {owner}."
    return ChangeNotice(REMAINING, text, f"To remove it, run: {grant.command}", "note", readers)
