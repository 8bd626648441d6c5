"""Defers an imported list of installers or builds until the builds that it selects are stored.

Otherwise, a skipped or damaged transfer would break every installation that worked before.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime

from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.policies import CachePolicy
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.toolchains import builds, installs
from hexhub.schema import MirrorTransfer


def list_of(path: str) -> str | None:
    """Return the list of a build or signature, or the list itself; None for any other file."""
    folder, _, file = path.partition("/")
    module = {"installs": installs, "builds": builds}.get(folder)
    return module.list_path(file) if module else None


@dataclass(slots=True)
class DeferredLists:
    _index: CacheIndex
    _installers: installs.Installers
    _builds: builds.Builds
    deferred: dict[str, tuple[Fetched, datetime]] = field(default_factory=dict)
    """Lists and their signatures, with their times. Every export has them again."""

    def policy(self, path: str) -> CachePolicy | None:
        """Return the cache policy of a build whose list is deferred. Raises NotFound."""
        listed = list_of(path)
        if listed not in self.deferred or path.removesuffix(".signed") == listed:
            return None
        source = self._installers if path.startswith("installs/") else self._builds
        return source.policy_in(self.deferred[listed][0].read(), path.partition("/")[2])

    async def lacking(self, listed: str) -> set[str]:
        """Return the builds that would be missing only with a deferred list. Raises Unavailable."""
        new = await self._lacking(listed, {listed: self.deferred[listed][0].read()})
        return new and new - await self._lacking(listed, {})

    async def _lacking(self, listed: str, new: dict[str, bytes]) -> set[str]:
        source = self._installers if listed.startswith("installs/") else self._builds
        with self._index.store.view() as view:
            is_complete = any(view.scan(MirrorTransfer))
        if source is self._installers and is_complete:
            wanted = await self._installers.selectable(new, with_newest=True, with_used=False)
        else:
            wanted = await source.selectable(new)
        return {path for path, sums in wanted.items() if not await source.is_current(path, sums)}
