"""Reports which cached upstream packages a change to the name rules withholds.

Builds depend on a cached package, so forms ask for confirmation, and commands name it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from fnmatch import fnmatchcase

from hexhub.actions.catalog import typed_packages
from hexhub.derived import time_slices
from hexhub.domain.accounts import viewers
from hexhub.domain.catalog.typed_packages import Intent
from hexhub.domain.core import change_notices
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import NoticeKind
from hexhub.domain.core.typed_names import Match, with_suggestions
from hexhub.domain.rules import package_sources, upstream_names
from hexhub.domain.rules.package_sources import Claims, PackageSource
from hexhub.hub import Hub
from hexhub.schema import PUBLIC

ENTRIES = "packages/"


async def default_winner(hub: Hub, repository: str, name: str) -> str:
    """Return `wins` for an exception without one. An organization's never changes public URLs."""
    if repository == PUBLIC or hub.mirror is None:
        return "own"
    clash = await hub.mirror.names.check_collision(name)
    claims = _claims(hub, name)
    if repository in claims.exceptions:
        return claims.exceptions[repository]
    # Unless the upstream is known to have the name, it must stay protected from an imitation.
    return "upstream" if claims.source is PackageSource.UPSTREAM and clash == "exists" else "own"


def overriding(hub: Hub, repository: str, name: str) -> list[str]:
    """Return the other repositories whose exception keeps the upstream's package in place."""
    exceptions = _claims(hub, name).exceptions
    return [each for each, wins in exceptions.items() if wins == "upstream" and each != repository]


def withheld_by_exception(hub: Hub, repository: str, name: str, wins: str) -> list[str]:
    """Return the name if an exception withholds it, now or when the package is published."""
    before = _claims(hub, name)
    after = replace(before, exceptions={**before.exceptions, repository: wins}, protected=True)
    return _if_withheld(hub, before, after) if wins == "own" else []


def withheld_by_removal(hub: Hub, repository: str, name: str) -> list[str]:
    """Return the name if removing an exception withholds it."""
    before = _claims(hub, name)
    others = {each: wins for each, wins in before.exceptions.items() if each != repository}
    return _if_withheld(hub, before, replace(before, exceptions=others))


async def withheld_by_reservation(hub: Hub, pattern: str) -> list[str]:
    """Return the names that a valid pattern withholds."""
    return (await withheld_by_reservations(hub, [pattern]))[pattern]


async def withheld_by_reservations(hub: Hub, patterns: Sequence[str]) -> dict[str, list[str]]:
    """Return the names that each pattern withholds, reading the cache index once."""
    cached, withheld = await _cached_names(hub) if patterns else [], {}
    for pattern in patterns:
        names = [name for name in cached if fnmatchcase(name.lower(), pattern)]
        found = await time_slices.read(hub.store, names, package_sources.claims)
        withheld[pattern] = [c.name for c in found if _withholds(c, replace(c, protected=True))]
        await asyncio.sleep(0)
    return withheld


async def reserve(
    hub: Hub, origin: Origin, pattern: str, withholds: Sequence[str], now: datetime
) -> Match:
    """Reserve a valid pattern, and warn if it probably misses a cached package."""
    await hub.store.transact(upstream_names.reserve, origin, pattern, now)
    match = Match([f"{PUBLIC}/{name}" for name in withholds])
    (found,) = await typed_packages.resolve_all(
        hub, viewers.UNRESTRICTED, [(PUBLIC, pattern, Intent.SEARCH_OR_BLOCK)]
    )
    # A reservation usually precedes its package, so only a near miss is worth a warning.
    if not withholds and (likely := [each for each in found.suggestions if each.is_mirrored]):
        match.suggestions += map(str, likely)
        text = with_suggestions("The reservation withholds no cached package", likely)
        change_notices.warn(NoticeKind.RULE_EFFECT, text)
    return match


async def withheld(hub: Hub) -> list[str]:
    """Return the cached upstream packages that are not served."""
    names = await _cached_names(hub)
    return sorted(hub.mirror.names.withheld_among(names)) if hub.mirror else []


def _claims(hub: Hub, name: str) -> Claims:
    with hub.store.view() as view:
        return package_sources.claims(view, name)


def _withholds(before: Claims, after: Claims) -> bool:
    return before.source is PackageSource.UPSTREAM and after.source is not PackageSource.UPSTREAM


def _if_withheld(hub: Hub, before: Claims, after: Claims) -> list[str]:
    is_cached = hub.mirror is not None and hub.mirror.cached.is_requested(ENTRIES + before.name)
    return [before.name] if is_cached and _withholds(before, after) else []


async def _cached_names(hub: Hub) -> list[str]:
    return await hub.mirror.totals.requested(ENTRIES) if hub.mirror else []
