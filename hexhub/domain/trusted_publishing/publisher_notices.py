"""Warns about a change of trusted publishers that probably misses its purpose."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING

from hexhub.domain.accounts import grants, publisher_authority, stopped_publishers
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core import change_notices, managed_items
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.domain.trusted_publishing import ci_claims, config_values
from hexhub.schema import Publisher

if TYPE_CHECKING:
    from cluster import Transaction, View

REF_PATTERN = re.compile(r"[\s*?\[,]")


def report_addition(tx: Transaction, row: Publisher) -> None:
    """Warn about an intended wildcard, and about publishers that bypass the new restrictions."""
    if any("*" in value for value in row.claims.values()):
        text = "A claim matches only its exact value: `*` is not a wildcard."
        change_notices.add(tx, ChangeNotice(NoticeKind.LITERAL_CLAIM, text))
    elif REF_PATTERN.search(row.claims.get("ref", "")):
        text = "The claim `ref` matches one branch or tag, not a pattern or a list."
        change_notices.add(tx, ChangeNotice(NoticeKind.LITERAL_CLAIM, text))
    # After the commit, because an apply removes the publisher that this one replaces.
    change_notices.add(tx, Lookup(NoticeKind.BROADER_PUBLISHER, partial(_find_broader, added=row)))


def report_repetition(tx: Transaction, row: Publisher) -> None:
    """Note that an addition changed nothing, because it does not reset the pinned IDs."""
    text = f"This publisher already exists as {row.id}, and is unchanged."
    step = "To accept a recreated source repository, remove it first." if row.pinned else ""
    change_notices.add(tx, ChangeNotice(NoticeKind.EXISTING_PUBLISHER, text, step, level="note"))


def report_remaining(
    tx: Transaction, row: Publisher, now: datetime, fetched: str | None = None
) -> None:
    """Name the publishers that still admit the jobs of `row`, or let them fetch from `fetched`."""
    find = partial(_find_remaining, ended=row, now=now, fetched=fetched)
    change_notices.add(tx, Lookup(NoticeKind.REMAINING_PUBLISHER, find))


def report_removal(tx: Transaction, row: Publisher) -> None:
    """Warn if the next apply would restore the publisher, or if publishing needs it."""
    package = (row.repository, row.package)
    change_notices.add(tx, Lookup(NoticeKind.LAST_PUBLISHER, _find_lockout, package))
    if managed_items.get_managed(tx, "publisher", config_values.name_of(row)):
        step = (
            "Delete that entry. An apply can restore it if the entry names its owner and grantors."
        )
        notice = ChangeNotice(NoticeKind.MANAGED_ITEM, "hub.yaml manages this publisher.", step)
        change_notices.add(tx, notice)


def report_problems(tx: Transaction, row: Publisher, now: datetime) -> None:
    """Warn if a new or reassigned publisher cannot publish or fetch."""
    if notice := stopped_publishers.describe(tx, row, now):
        change_notices.add(tx, notice)


def _find_lockout(view: View, repository: str, package: str) -> Iterator[ChangeNotice]:
    is_required = publishing_rules.trusted_only(view, repository, package)
    if is_required and not any(view.scan(Publisher, repository, package)):
        yield ChangeNotice(
            NoticeKind.LAST_PUBLISHER,
            f"{repository}/{package} accepts releases only from trusted publishers, "
            "and this is the last one.",
            "Publishing will fail until you add a publisher or allow owners to publish.",
        )


def _find_broader(view: View, added: Publisher) -> Iterator[ChangeNotice]:
    for row in view.scan(Publisher, added.repository, added.package):
        if row.issuer == added.issuer and _covers(row, added) and not _covers(added, row):
            grant = grants.from_publisher(view, row)
            yield ChangeNotice(
                NoticeKind.BROADER_PUBLISHER,
                f"A broader publisher still matches jobs without the new restrictions: {grant.name}.",
                f"To remove it, run: {grant.command}",
            )


def _find_remaining(
    view: View, ended: Publisher, now: datetime, fetched: str | None
) -> Iterator[ChangeNotice]:
    for row in publisher_authority.scan(view, ended.repository, ended.package):
        if row.issuer != ended.issuer or not _covers(row, ended):
            continue
        if publisher_authority.owner_problem(view, row, now) or (
            fetched and publisher_authority.fetch_problem(view, row, fetched, now)
        ):
            continue
        grant = (
            grants.from_fetch_access(row, fetched) if fetched else grants.from_publisher(view, row)
        )
        is_replacement = row.id > ended.id and row.created_by != ended.created_by
        yield ChangeNotice(
            NoticeKind.REMAINING_PUBLISHER,
            f"The same jobs still have access through another publisher: {grant.name}.",
            f"To end that access too, run: {grant.command}",
            level="note" if is_replacement else "warning",
        )


def _covers(broad: Publisher, narrow: Publisher) -> bool:
    return ci_claims.covers(broad.kind, _expected(broad), _expected(narrow))


def _expected(row: Publisher) -> ci_claims.ExpectedClaims:
    return ci_claims.ExpectedClaims(row.claims, row.workflow, row.environment, row.pinned)
