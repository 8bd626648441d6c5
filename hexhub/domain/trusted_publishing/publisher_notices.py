"""Warns about a change of trusted publishers that probably misses its purpose."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING

from hexhub.domain.accounts import grants, job_publishers, publisher_authority, stopped_publishers
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core import change_notices, managed_items, name_patterns
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.domain.trusted_publishing import ci_claims, config_values
from hexhub.schema import Package, Publisher, PublishingRules

if TYPE_CHECKING:
    from cluster import Transaction, View

REF_PATTERN = re.compile(r"[\s*?\[,]")


def report_addition(tx: Transaction, row: Publisher) -> None:
    """Warn about an intended wildcard, and about restrictions that a broader publisher bypasses."""
    if any("*" in value for value in row.claims.values()):
        text = "A claim matches only its exact value: `*` is not a wildcard."
        change_notices.add(tx, ChangeNotice(NoticeKind.LITERAL_CLAIM, text))
    elif REF_PATTERN.search(row.claims.get("ref", "")):
        text = "The claim `ref` matches one branch or tag, not a pattern or a list."
        change_notices.add(tx, ChangeNotice(NoticeKind.LITERAL_CLAIM, text))
    # After the commit, because an apply removes the publisher that this one replaces.
    change_notices.add(tx, Lookup(NoticeKind.BROADER_PUBLISHER, partial(_find_broader, added=row)))


def report_restriction(tx: Transaction, repository: str, package: str) -> None:
    """Name the patterns that bypass the publishers of a restricted package."""
    lookup = Lookup(NoticeKind.BROADER_PUBLISHER, _find_bypasses, (repository, package))
    change_notices.add(tx, lookup)


def report_repetition(tx: Transaction, row: Publisher) -> None:
    """Note that an addition changed nothing, because it does not reset the pinned IDs."""
    text = f"This publisher already exists as {row.id}, and is unchanged."
    advice = "To accept a recreated repository, first remove all of its publishers."
    step = advice if row.pinned else ""
    change_notices.add(tx, ChangeNotice(NoticeKind.EXISTING_PUBLISHER, text, step, level="note"))


def report_remaining(
    tx: Transaction, row: Publisher, now: datetime, *, fetched: str | None = None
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


def _find_lockout(view: View, repository: str, target: str) -> Iterator[ChangeNotice]:
    names = {target}
    if name_patterns.is_pattern(target):
        names = {row.name for row in view.scan(Package, repository) if row.trusted_only}
        names |= {row.package for row in view.scan(PublishingRules, repository)}
    for package in sorted(name for name in names if name_patterns.covers(target, name)):
        is_required = publishing_rules.trusted_only(view, repository, package)
        if is_required and not job_publishers.list_covering(view, repository, package):
            yield ChangeNotice(
                NoticeKind.LAST_PUBLISHER,
                f"{repository}/{package} accepts releases only from trusted publishers, "
                "and this is the last one.",
                "Publishing will fail until you add a publisher or allow owners to publish.",
            )


def _find_broader(view: View, added: Publisher) -> Iterator[ChangeNotice]:
    is_pattern = name_patterns.is_pattern(added.package)
    for row in job_publishers.list_overlapping(view, added.repository, added.package):
        grant = grants.from_publisher(view, row)
        has_added_packages = name_patterns.covers(row.package, added.package)
        admits_added_jobs = row.issuer == added.issuer and _covers(row, added)
        is_narrower_pattern = is_pattern and row.package != added.package
        is_restricted = is_narrower_pattern or not _covers(added, row)
        if has_added_packages and admits_added_jobs and is_restricted:
            yield ChangeNotice(
                NoticeKind.BROADER_PUBLISHER,
                f"A broader publisher still matches jobs without the new restrictions: {grant.name}.",
                f"To remove it, run: {grant.command}",
            )
        elif is_pattern and not admits_added_jobs:
            # Tightening a pattern, or adding a second source for it, bypasses nothing.
            is_looser = row.issuer == added.issuer and _covers(added, row)
            if is_looser or not has_added_packages:
                yield ChangeNotice(
                    NoticeKind.BROADER_PUBLISHER,
                    f"The publisher for {added.repository}/{added.package} bypasses a stricter "
                    f"one: {grant.name}.",
                    "To prevent that, replace it with a longer prefix or the same restrictions.",
                )
        elif not is_pattern and not admits_added_jobs:
            yield from _describe_bypass(view, row, [added])


def _find_bypasses(view: View, repository: str, package: str) -> Iterator[ChangeNotice]:
    rows = job_publishers.list_covering(view, repository, package)
    if named := [row for row in rows if row.package == package]:
        for row in rows:
            yield from _describe_bypass(view, row, named)


def _describe_bypass(view: View, row: Publisher, named: list[Publisher]) -> Iterator[ChangeNotice]:
    """Warn about a pattern that admits jobs which a package's own publishers do not."""
    is_admitted = any(each.issuer == row.issuer and _covers(each, row) for each in named)
    if name_patterns.is_pattern(row.package) and not is_admitted:
        yield ChangeNotice(
            NoticeKind.BROADER_PUBLISHER,
            f"Other jobs can also publish {row.repository}/{named[0].package}, through a pattern: "
            f"{grants.from_publisher(view, row).name}.",
            "To prevent that, replace the pattern with a prefix that the package's name lacks.",
        )


def _find_remaining(
    view: View, ended: Publisher, now: datetime, fetched: str | None
) -> Iterator[ChangeNotice]:
    # A job's key combines the permissions of all matching publishers, also those of other packages.
    for row in view.find(Publisher, "job", ended.issuer, ended.about):
        if not ci_claims.overlaps(row.kind, _expected(row), _expected(ended)):
            continue
        if publisher_authority.owner_problem(view, row, now):
            continue
        is_same_package = row.repository == ended.repository and (
            name_patterns.covers(row.package, ended.package)
            or name_patterns.covers(ended.package, row.package)
        )
        is_covered = _covers(row, ended)
        is_changed = (row.created_by, row.package) != (ended.created_by, ended.package)
        is_replacement = is_same_package and row.id > ended.id and is_changed
        # A removal is expected to leave a stricter publisher, and those of other packages.
        is_expected = is_replacement or not (fetched or (is_same_package and is_covered))
        if is_same_package and not fetched:
            remaining = [grants.from_publisher(view, row)]
        else:
            remaining = [
                grants.from_fetch_access(row, name)
                for name in ([fetched] if fetched else ended.fetches)
                if not publisher_authority.fetch_problem(view, row, name, now)
            ]
        for grant in remaining:
            jobs = "The same jobs" if is_covered else "Some of the same jobs"
            access = "have access" if is_same_package else f"fetch from {grant.organization}"
            yield ChangeNotice(
                NoticeKind.REMAINING_PUBLISHER,
                f"{jobs} still {access} through another publisher: {grant.name}.",
                f"To end that access too, run: {grant.command}",
                level="note" if is_expected else "warning",
                administrators_of=None if is_same_package else grant.organization,
            )


def _covers(broad: Publisher, narrow: Publisher) -> bool:
    return ci_claims.covers(broad.kind, _expected(broad), _expected(narrow))


def _expected(row: Publisher) -> ci_claims.ExpectedClaims:
    return ci_claims.ExpectedClaims(row.claims, row.workflow, row.environment, row.pinned)
