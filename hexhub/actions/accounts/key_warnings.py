"""Warns about the dependencies that a new or changed key cannot fetch."""

from __future__ import annotations

import asyncio
from contextlib import suppress

from hexhub.domain.accounts import permissions
from hexhub.domain.catalog import packages
from hexhub.domain.core import change_notices
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.change_notices import NoticeKind
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import Malformed
from hexhub.formats.packages import version
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Key, Release, Requirement


async def warn_of_missing_dependencies(hub: Hub, key: Key) -> None:
    """Warn about each dependency that the packages' latest releases need and lack.

    They are never added automatically, because a publisher could then widen the key.
    """
    named = permissions.named_packages(Actor(key=key))
    pending: list[tuple[str, str, str | None]] = [(*package, None) for package in named]
    covered, followed = set(named), set()
    while pending:
        repository, name, requirement = pending.pop(0)
        releases = await hub.releases.get(repository, name)
        release = await asyncio.to_thread(_select_release, releases.all, requirement)
        if release is None or (repository, name, release.version) in followed:
            continue
        followed.add((repository, name, release.version))
        for needed in release.requirements:
            dependency = (needed.repository, needed.package)
            if needed.repository != PUBLIC and dependency not in covered:
                covered.add(dependency)
                text = await _describe(hub, repository, name, needed)
                change_notices.warn(NoticeKind.MISSING_DEPENDENCY, text)
            if needed.repository == repository:
                pending.append((*dependency, needed.requirement))


def _select_release(newest_first: list[Release], requirement: str | None) -> Release | None:
    """Return the latest release that matches the requirement, or else the latest of all."""
    if requirement is not None:
        with suppress(Malformed):
            matches = version.Requirement.parse(requirement).matches
            found = [each for each in newest_first if matches(version.Version.parse(each.version))]
            return packages.latest(found or newest_first)
    return packages.latest(newest_first)


async def _describe(hub: Hub, repository: str, name: str, needed: Requirement) -> str:
    dependency = f"{needed.repository}/{needed.package}"
    kind = "an optional" if needed.optional else "a"
    text = f"The key cannot fetch {dependency}, {kind} dependency of {repository}/{name}."
    if needed.repository != repository:
        return f"{text} A vendor's packages need the fetch preset."
    if await _is_public(hub, needed.package):
        text += f" rebar3 would install the public package {needed.package} instead."
    return f"{text} It needs the permission fetch:{dependency}."


async def _is_public(hub: Hub, name: str) -> bool:
    if hub.source_of(PUBLIC, name) is PackageSource.UPSTREAM:
        return True
    return (await hub.releases.get(PUBLIC, name)).latest is not None
