"""Reports which trusted publishers stop, and which continue, when an account loses access."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.accounts import grants, publisher_authority
from hexhub.domain.accounts.grants import HUB
from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.schema import Owner, Publisher
from hexhub.schema.trusted_publishing import NO_GRANTOR

KIND = NoticeKind.STOPPED_PUBLISHER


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


def report_package(tx: Transaction, repository: str, package: str, now: datetime) -> None:
    """Name every publisher of a package that lost an owner."""
    change_notices.add(tx, Lookup(KIND, _find_for_package, (repository, package, now)))


def report_user(tx: Transaction, username: str, organization: str | None, now: datetime) -> None:
    """Name the publishers of an offboarded user's packages, and those that depend on the user."""
    change_notices.add(tx, Lookup(KIND, _find_for_user, (username, organization, now)))


def report_deleted_owner(tx: Transaction, owned: Iterable[Owner], now: datetime) -> None:
    """Name the publishers of these packages, whose owner rows are deleted by the commit."""
    for row in owned:
        change_notices.add(
            tx, Lookup(KIND, _find_for_package, (row.repository, row.package, now, HUB))
        )


def _find_for_package(
    view: View, repository: str, package: str, now: datetime, readers: str | None = None
) -> Iterator[ChangeNotice]:
    for row in view.scan(Publisher, repository, package):
        yield describe(view, row, now, readers) or _describe_working(view, row, readers)


def _find_for_user(
    view: View, username: str, organization: str | None, now: datetime
) -> Iterator[ChangeNotice]:
    readers = organization or HUB
    for owned in view.find(Owner, "user", username, *filter(None, [organization])):
        yield from _find_for_package(view, owned.repository, owned.package, now, readers)
    # No index has the grantors, and a reassignment or hub.yaml can name others than the creator.
    for row in view.scan(Publisher):
        if organization not in (None, *row.fetches):
            continue
        if username not in publisher_authority.list_users(row):
            continue
        if notice := describe(view, row, now, readers):
            yield notice
        elif organization and row.acts_for == f"user:{username}":
            grant = grants.from_fetch_access(row, organization)
            text = f"The publisher {grant.name} acts for {username}, and can still fetch from {organization}."
            yield ChangeNotice(
                KIND, text, f"To revoke that, run: {grant.command}", administrators_of=readers
            )


def _describe_working(view: View, row: Publisher, readers: str | None) -> ChangeNotice:
    grant, owner = grants.from_publisher(view, row), publisher_authority.to_name(row.acts_for)
    text = f"The publisher {grant.name} keeps working, because it acts for {owner}."
    return ChangeNotice(KIND, text, f"To remove it, run: {grant.command}", "note", readers)
