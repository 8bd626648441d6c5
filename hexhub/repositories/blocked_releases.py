"""Determines which releases of a package the registry omits, and caches the result for pages."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TypeAlias

from cachetools import LRUCache

from hexhub.derived.single_flight import SingleFlight
from hexhub.domain.rules.release_rules import RuleSet, Verdict
from hexhub.formats import registry as wire

Blocked: TypeAlias = Mapping[str, Verdict]
"""The reason for each omitted version."""

VERDICTS_MAX = 50_000
"""The cache size, in releases. A single package may exceed it."""

NOT_CACHED = Verdict(True, why="the mirror is offline and has not cached this release")
DEPENDENCY_NOT_CACHED = Verdict(
    True, why="the mirror is offline and has not cached a dependency of this release"
)
LICENSE_UNAVAILABLE = Verdict(
    True, why="the upstream is unavailable, so the license rules cannot be checked yet"
)
UPSTREAM_PREFERRED = Verdict(True, why="clients receive the upstream package of the same name")


def evaluate(
    package: wire.RegistryPackage,
    rules: RuleSet,
    now: datetime,
    facts: wire.RegistryPackage | None = None,
) -> dict[str, Verdict]:
    """Return the releases that rules block, in the package's order.

    Rules are evaluated against `facts` if given, else `package`.
    """
    known = facts or package
    # Rules search a package's releases linearly, so each evaluation gets only its own.
    alone = {each.version: (each,) for each in reversed(known.releases)}
    blocked = {}
    for release in package.releases:
        entry = replace(known, releases=alone.get(release.version, ()))
        verdict = rules.evaluate(package.name, release.version, entry, now)
        if verdict.refused:
            blocked[release.version] = verdict
    return blocked


def next_expiry(blocked: Blocked) -> datetime | None:
    """Return when the first cooldown ends; None if time unblocks no release."""
    return min((verdict.until for verdict in blocked.values() if verdict.until), default=None)


@dataclass(frozen=True, slots=True)
class _Entry:
    source: object
    until: datetime | None
    blocked: Blocked


class BlockedMemo:
    """LRU cache of blocked releases, valid until their source changes or a cooldown ends."""

    def __init__(self) -> None:
        self._entries: LRUCache[Hashable, _Entry] = LRUCache(
            VERDICTS_MAX, lambda entry: min(len(entry.blocked) + 25, VERDICTS_MAX // 2)
        )
        self._building = SingleFlight[Blocked]()

    async def get(
        self,
        key: Hashable,
        source: Hashable,
        now: datetime,
        build: Callable[[], Awaitable[Blocked]],
    ) -> Blocked:
        """Return the cached result for `source`, or build it. Concurrent callers share a build."""
        entry = self._entries.get(key)
        if entry and entry.source == source and not (entry.until and entry.until <= now):
            return entry.blocked

        async def build_and_store() -> Blocked:
            blocked = await build()
            self._entries[key] = _Entry(source, next_expiry(blocked), blocked)
            return blocked

        return await self._building.run((key, source), build_and_store)
