"""Defers an imported list of installers until the builds that it selects are stored.

Otherwise, a skipped or damaged transfer would break every installation that worked before. A list
of Elixir or OTP builds is not deferred: the exporting hub may not know which builds this hub uses,
and no newly transferred build could be served until it does.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime

from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.policies import CachePolicy
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.toolchains import installs
from hexhub.schema import MirrorTransfer


def list_of(path: str) -> str | None:
    """Return the list of an installer or signature, or the list itself; None for any other file."""
    folder, _, file = path.partition("/")
    return installs.list_path(file) if folder == "installs" else None


@dataclass(slots=True)
class DeferredLists:
    _index: CacheIndex
    _installers: installs.Installers
    deferred: dict[str, tuple[Fetched, datetime]] = field(default_factory=dict)
    """Lists and their signatures, with their times. Every export has them again."""

    def policy(self, path: str) -> CachePolicy | None:
        """Return the cache policy of a build whose list is deferred. Raises NotFound."""
        listed = list_of(path)
        if listed not in self.deferred or path.removesuffix(".signed") == listed:
            return None
        return self._installers.policy_in(self.deferred[listed][0].read(), path.partition("/")[2])

    async def lacking(self, listed: str) -> set[str]:
        """Return the builds that would be missing only with a deferred list. Raises Unavailable."""
        new = await self._lacking({listed: self.deferred[listed][0].read()})
        return new and new - await self._lacking({})

    async def _lacking(self, new: dict[str, bytes]) -> set[str]:
        with self._index.store.view() as view:
            is_complete = any(view.scan(MirrorTransfer))
        source = self._installers
        wanted = await source.selectable(new, with_newest=is_complete, with_used=not is_complete)
        return {path for path, sums in wanted.items() if not await source.is_current(path, sums)}
