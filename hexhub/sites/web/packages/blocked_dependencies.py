"""Finds the direct dependencies of a release for which rules block every matching version."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from hexhub.actions.catalog import visible_releases
from hexhub.domain.catalog import packages
from hexhub.domain.rules.release_rules import Blocked, Verdict
from hexhub.errors import Malformed, NotFound
from hexhub.formats.packages import version
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Release, Requirement


class BlockedDependency(NamedTuple):
    """A requirement, its newest matching version, and the reason why that version is blocked."""

    requirement: Requirement
    version: str
    verdict: Verdict


async def find(call: Call, release: Release) -> list[BlockedDependency]:
    """Check the required dependencies that the caller may see. No upstream request is sent."""
    candidates = []
    for requirement in release.requirements:
        if not requirement.optional:
            versions, blocked = await _versions(call, requirement.repository, requirement.package)
            if blocked:
                candidates.append((requirement, versions, blocked))
    if not candidates:
        return []
    # A dependency can have thousands of releases, so this runs off the event loop.
    found = await asyncio.to_thread(lambda: [_check(*each) for each in candidates])
    return [each for each in found if each is not None]


async def _versions(call: Call, repository: str, name: str) -> tuple[Sequence[str], Blocked]:
    """Return a dependency's versions, newest first, and the blocked ones."""
    hub = call.hub
    if not hub.registry.filtered.rules.for_repository(repository).rules:
        return [], {}
    with hub.store.view() as view:
        is_visible = packages.get(view, call.viewer, repository, name) is not None
    if repository != PUBLIC and is_visible:
        blocked = await hub.registry.filtered.blocked(repository, name)
        if not blocked:
            return [], {}
        releases = await visible_releases.hosted_releases(hub, call.viewer, repository, name)
        return [each.version for each in releases.all], blocked
    if repository == PUBLIC and hub.mirror is not None:
        with suppress(NotFound):  # a hosted or reserved name, which upstream rules do not affect
            hub.mirror.names.require_public(name)
            known = await hub.mirror.releases.cached_package(name)
            verdicts = await hub.mirror.verdicts.of_package(known, download=False)
            if known.entry is not None and not verdicts.unchecked:
                return [each.version for each in reversed(known.entry.releases)], verdicts.blocked
    return [], {}


def _check(
    requirement: Requirement, versions: Sequence[str], blocked: Blocked
) -> BlockedDependency | None:
    newest = None
    with suppress(Malformed):
        wanted = version.Requirement.parse(requirement.requirement)
        for each in versions:
            if wanted.matches(version.Version.parse(each)):
                if each not in blocked:
                    return None
                newest = newest or BlockedDependency(requirement, each, blocked[each])
        return newest
    return None
