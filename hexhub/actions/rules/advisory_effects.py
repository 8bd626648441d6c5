"""Reports the known releases that imported advisories affect."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable

from hexhub.actions.catalog import typed_packages
from hexhub.domain.accounts import viewers
from hexhub.domain.catalog import advisories
from hexhub.domain.catalog.typed_packages import Target
from hexhub.domain.core.typed_names import MATCHED_MAX
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.hub import Hub
from hexhub.schema import Advisory


async def describe(hub: Hub, ids: Iterable[str]) -> dict[str, list[str] | None]:
    """Return the first affected releases by ID; None for a withdrawn advisory."""
    found: dict[str, list[str] | None] = {}
    for id in ids:
        with hub.store.view() as view:
            row = view.get(Advisory, id)
        if row is not None:
            found[id] = None if row.withdrawn_at else await _affected_releases(hub, row)
    return found


async def _affected_releases(hub: Hub, row: Advisory) -> list[str]:
    found: list[str] = []
    for package in row.packages:
        repository, _, name = package.partition("/")
        mirror = hub.upstreams.mirror(repository)
        is_mirrored = mirror is not None and mirror.names.source(name) is PackageSource.UPSTREAM
        target = Target(repository, name, is_mirrored)
        versions = await typed_packages.versions_of(hub, viewers.UNRESTRICTED, target)
        found += await asyncio.to_thread(_select, row, target, versions)
        if len(found) >= MATCHED_MAX:
            break
    return found[:MATCHED_MAX]


def _select(row: Advisory, target: Target, versions: list[str]) -> list[str]:
    return [
        f"{target} {each}"
        for each in versions
        if advisories.may_affect(row, target.repository, target.name, each)
    ]
