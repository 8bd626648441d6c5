"""Removes packages and releases from the upstream."""

from __future__ import annotations

from datetime import timedelta

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from tests.hexhub.mirrors import Pair


class Staff:
    """An upstream with two packages that are a month old, and are fully cached by the mirror."""

    def __init__(self, pair: Pair) -> None:
        self.pair = pair

    async def remove(self, name: str, version: str | None = None) -> None:
        upstream = self.pair.upstream.hub
        place = ("hexpm", name) if version is None else ("hexpm", name, version)
        work = removals.remove_package if version is None else removals.remove_release
        await upstream.store.transact(work, OPERATOR, *place, "malware", upstream.now())

    async def later(self, path: str) -> int:
        """Return a path's status some minutes later, when every cached entry needs revalidation."""
        self.pair.hub.clock.ahead += timedelta(minutes=5)
        return (await self.pair.get(path)).status
