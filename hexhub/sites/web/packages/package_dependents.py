"""Finds the packages and projects that depend on a package and are visible to the caller."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from hexhub.actions.projects import projects_json
from hexhub.domain.accounts import organizations
from hexhub.domain.catalog import packages
from hexhub.http.call import Call
from hexhub.schema import Requirement
from hexhub.services.search import PackageSummary, Query
from hexhub.sites.shared.catalog.visible_lists import VisibleLists

if TYPE_CHECKING:
    from cluster import View

TIMEOUT_S = 0.2
"""How long a page waits for the count, since the catalog may still be loading after startup."""


@dataclass(frozen=True, slots=True)
class Dependant:
    """A dependent package. `requirement` is None if only its older releases depend on this one."""

    listed: PackageSummary
    requirement: Requirement | None


async def find(call: Call, repository: str, name: str) -> Sequence[PackageSummary]:
    """List packages with any release that depends on this one, most downloaded first."""
    wanted = Query(depends=f"{repository}/{name}".lower())
    return await VisibleLists(call).packages_with_today(wanted, "recent_downloads")


async def count(call: Call, repository: str, name: str) -> int | None:
    """Count dependent packages. Returns None on timeout."""
    try:
        async with asyncio.timeout(TIMEOUT_S):
            return len(await find(call, repository, name))
    except TimeoutError:
        return None


async def projects(call: Call, repository: str, name: str) -> list[dict[str, Any]]:
    """List the project branches in the user's organizations that lock this package."""
    person = call.actor.user
    if person is None:
        return []
    with call.hub.store.view() as view:
        joined = [each.name for each in organizations.of_user(view, person.username)]
    return await projects_json.find_usages(call.hub, joined, [(repository, name)]) if joined else []


def with_requirements(
    view: View, call: Call, found: Sequence[PackageSummary], repository: str, name: str
) -> list[Dependant]:
    """Pair each dependent package with the requirement in its latest release."""
    return [Dependant(each, _requirement(view, call, each, repository, name)) for each in found]


def _requirement(
    view: View, call: Call, each: PackageSummary, repository: str, name: str
) -> Requirement | None:
    newest = each.stable or each.latest
    release = packages.get_visible_release(view, call.viewer, *each.key, newest) if newest else None
    requirements = release.requirements if release else ()
    return next(
        (one for one in requirements if (one.repository, one.package) == (repository, name)), None
    )
