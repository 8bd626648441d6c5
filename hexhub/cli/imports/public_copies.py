"""Finds the unmodified copies of upstream packages in a source that does not mark them."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from hexhub.cli.imports.source import OWN, Source, SourceRelease
from hexhub.cli.imports.target import Target
from hexhub.errors import Malformed
from hexhub.schema import PUBLIC


class PublicCopies:
    """Points dependencies on a copy at the public package, because mix accepts a name only once."""

    def __init__(self, source: Source, target: Target, names: list[str]) -> None:
        self._source = source
        self._target = target
        self._unchecked = set(names)
        self._copies: set[str] = set()
        self._refused: set[str] = set()

    async def includes(self, name: str) -> bool:
        """Whether the upstream has every release of this package, with the same checksum."""
        if name in self._unchecked:
            if (upstream := (await self._target.read(name)).upstream_checksums) is not None:
                self._refused.add(name)
                with suppress(Malformed):  # the import of that package reports the error
                    own = {each.outer for each in await self._source.releases(name) if each.outer}
                    if own and own <= upstream:
                        self._copies.add(name)
            self._unchecked.discard(name)
        return name in self._copies

    async def redirect(self, release: SourceRelease) -> SourceRelease:
        """Point a release's dependencies on such copies at the public repository."""
        dependencies = {
            name: PUBLIC if place == OWN and await self.includes(name) else place
            for name, place in release.dependencies.items()
        }
        return replace(release, dependencies=dependencies)

    def conflicts(self, releases: list[SourceRelease]) -> set[str]:
        """Return the redirected releases' dependencies that only share an upstream package's name."""
        own = (name for each in releases for name, at in each.dependencies.items() if at == OWN)
        return self._refused.intersection(own)
