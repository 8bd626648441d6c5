"""Serializes projects for the API and web UI."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict
from typing import Any
from urllib.parse import quote

from cluster import View
from hexhub.actions.projects import latest_versions, lock_reports
from hexhub.actions.projects.lock_reports import LockReport
from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.projects import projects, refs
from hexhub.formats.packages.version import Requirement
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, DayFindings, Organization, ProjectFindings, ProjectLock
from hexhub.services.repositories.outage_readiness import MissingDependency

LEVELS = ("critical", "high", "medium", "low")
TURN = 200
"""The number of projects to process before yielding to the event loop."""


def page_path(lock: ProjectLock) -> str:
    """The path of a branch's page."""
    return f"/orgs/{lock.organization}/projects/{lock.project}?ref={quote(lock.ref, safe='')}"


def serialize_branch(hub: Hub, lock: ProjectLock) -> dict[str, Any]:
    """Serialize a branch's identity, timestamps and URLs."""
    path = f"/orgs/{lock.organization}/projects/{lock.project}"
    ref = f"ref={quote(lock.ref, safe='')}"
    return {
        "organization": lock.organization,
        "project": lock.project,
        "ref": lock.ref,
        "ref_type": refs.type_of(lock),
        "uploaded_at": lock.uploaded_at,
        "changed_at": lock.changed_at,
        "html_url": f"{hub.url}{page_path(lock)}",
        "sbom_url": f"{hub.api_url}{path}/sbom?{ref}",
    }


def severities(days: Sequence[DayFindings]) -> dict[str, int]:
    """Count releases by finding severity, as of the latest check."""
    return {level: getattr(days[-1], level) if days else 0 for level in LEVELS}


def visible_days(
    lock: ProjectLock, row: ProjectFindings | None, in_scope: Callable[[str], bool]
) -> Sequence[DayFindings]:
    """Return the daily counts, with other organizations' packages only if all are visible."""
    if row is None:
        return ()
    return row.days if all(map(in_scope, lock.sees)) else row.own_days


def highest_severity(counts: dict[str, int]) -> str | None:
    """Return the highest severity with a nonzero count."""
    return next((level for level in LEVELS if counts[level]), None)


async def overview(
    hub: Hub, organization: str, in_scope: Callable[[str], bool]
) -> list[dict[str, Any]]:
    """List projects with the latest findings of their main branch, most severe first."""
    with hub.store.view() as view:
        found = projects.of_organization(view, organization)
        rows = {(row.project, row.ref): row for row in view.scan(ProjectFindings, organization)}
    listed = []
    for n, (name, locks) in enumerate(found.items(), 1):
        main, row = locks[0], rows.get((name, locks[0].ref))
        counts = severities(visible_days(main, row, in_scope))
        is_partial = bool(main.unreadable) or not all(map(in_scope, main.sees))
        listed.append(
            serialize_branch(hub, main)
            | {
                "refs": [lock.ref for lock in locks],
                "packages": main.packages,
                "worst": highest_severity(counts),
                "findings": counts,
                "incomplete": row is None or row.incomplete or is_partial,
                "ready_for_outage": bool(row and row.is_ready) and not is_partial,
                "checked_at": row.checked_at if row else None,
            }
        )
        if n % TURN == 0:
            await asyncio.sleep(0)
    order = (*LEVELS, None)
    return sorted(listed, key=lambda each: (order.index(each["worst"]), each["project"]))


def count_unready(view: View) -> dict[str, int]:
    """Count the hub's projects, and those whose main branch is not known to be ready for an outage."""
    rows = [
        view.get(ProjectFindings, each.name, name, locks[0].ref)
        for each in view.scan(Organization)
        for name, locks in projects.of_organization(view, each.name).items()
    ]
    return {"total": len(rows), "not_ready": sum(not (row and row.is_ready) for row in rows)}


async def search(
    hub: Hub,
    viewer: Viewer,
    in_scope: Callable[[str], bool],
    organizations: Sequence[str],
    typed: str,
    requirement: Requirement | None,
    *,
    only_outdated: bool,
) -> list[dict[str, Any]]:
    """List the branches that use `REPOSITORY/NAME`, or a bare name in any readable repository."""
    repository, _, name = typed.rpartition("/")
    repositories = [repository.lower()]
    if not repository:
        with hub.store.view() as view:
            repositories = [PUBLIC, *viewers.repositories(view, viewer)]
        repositories += [each.row.name for each in hub.upstreams if in_scope(each.row.organization)]
    # hex.pm once allowed capitals.
    names = {(each, spelled) for each in repositories for spelled in (name, name.lower())}
    found = await find_usages(hub, organizations, names, requirement)
    used = [(each["repository"], each["package"], each["version"]) for each in found]
    latest = await latest_versions.find(hub, viewer, in_scope, used)
    for each, locked in zip(found, used, strict=True):
        each |= _updates(latest[locked])
    return [each for each in found if each["outdated"] or not only_outdated]


def _updates(latest: latest_versions.Latest) -> dict[str, Any]:
    return {"latest_version": latest.version, "outdated": latest.is_newer}


async def find_usages(
    hub: Hub,
    organizations: Sequence[str],
    names: Iterable[tuple[str, str]],
    requirement: Requirement | None = None,
) -> list[dict[str, Any]]:
    """List the project branches in these organizations that use one of these packages."""

    def read(view: View) -> list[dict[str, Any]]:
        return [
            serialize_branch(hub, lock)
            | {"repository": repository, "package": package, "version": row.version}
            for repository, package in sorted(names)
            for lock, row in projects.locks_using(view, repository, package, requirement)
            if lock.organization in organizations
        ]

    found = await table_scans.read_in_thread(hub.store, read)
    return sorted(found, key=lambda each: (each["organization"], each["project"], each["ref"]))


async def serialize_details(
    hub: Hub,
    viewer: Viewer,
    lock: ProjectLock,
    report: LockReport,
    missing: Sequence[MissingDependency],
    in_scope: Callable[[str], bool],
) -> dict[str, Any]:
    """Serialize a branch with its findings, dependencies, lock file changes and history."""
    locked = [
        (each.release.organization, each.release.name, each.release.version)
        for each in report.releases
    ]
    latest = await latest_versions.find(hub, viewer, in_scope, locked, report.releases)
    with hub.store.view() as view:
        row = view.get(ProjectFindings, lock.organization, lock.project, lock.ref)
        names = [each.ref for each in projects.branches(view, lock.organization, lock.project)]
    return (
        serialize_branch(hub, lock)
        | await lock_reports.as_json(report)
        | {
            "refs": names,
            "ready_for_outage": not missing,
            "missing": await time_slices.gather(map(asdict, missing)),
            "dependencies": await time_slices.gather(
                {"repository": repository, "package": name, "version": version}
                | _updates(latest[repository, name, version])
                for repository, name, version in locked
            ),
            "changes": [
                {"package": each.package, "before": each.before, "after": each.after}
                for each in lock.changes
            ],
            "history": [
                {"day": day.day} | {level: getattr(day, level) for level in LEVELS}
                for day in visible_days(lock, row, in_scope)
            ],
        }
    )
