"""Builds `names` and `versions` incrementally from one encoded chunk per package.

A run is a few hundred chunks compressed together, so a publish rebuilds only one chunk and its run.
Run boundaries depend only on package names, and compression refers only to preceding bytes, so
every node produces identical output. The preceding 32 KB are the dictionary, so a publish may also
compress the next run.
"""

from __future__ import annotations

import zlib
from bisect import bisect_left, bisect_right, insort
from dataclasses import dataclass
from typing import TYPE_CHECKING

import msgspec

from hexhub.derived.package_values import Name, PerPackage
from hexhub.derived.saved_values import Basis, SavedValues
from hexhub.domain.catalog import registry
from hexhub.formats.repository import envelope, registry as wire
from hexhub.schema import Package

if TYPE_CHECKING:
    from pathlib import Path

    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

    from cluster import Store, View
    from hexhub.derived.release_lists import ReleaseLists

RUN = 256
"""Approximate number of packages in a run."""

ENCODING = 1
"""Increment when the chunk encoding changes, to invalidate chunks saved on disk."""


class Chunk(msgspec.Struct, frozen=True, gc=False):
    """The entries of one package in both lists."""

    names: bytes
    versions: bytes

    def of(self, path: str) -> bytes:
        """Return this package's encoded entry for the `names` or `versions` resource."""
        return self.names if path == "names" else self.versions


@dataclass(frozen=True, slots=True)
class _Run:
    joined: bytes
    before: bytes
    compressed: bytes


class Chunks:
    """The chunks of one repository."""

    def __init__(self, store: Store, releases: ReleaseLists, repository: str) -> None:
        self._releases = releases
        self._repository = repository
        self.packages = PerPackage(store, self._chunk, repository, changed=self._changed)
        self._names: list[str] = []
        self._starts = [""]
        self._joined: dict[tuple[str, str], bytes] = {}
        self._compressed: dict[tuple[str, str], _Run] = {}

    def persist_to(self, path: Path) -> None:
        """Persist chunks in this file, and reuse those saved before a restart."""
        self.packages.persist_to(SavedValues(path, Chunk), self._basis)

    async def refresh(self) -> None:
        """Return once every chunk is up to date."""
        await self.packages.refresh()

    def entries(self, path: str) -> dict[str, bytes]:
        """Return each package's encoded entry. Call `refresh` first."""
        return {key[1]: chunk.of(path) for key, chunk in self.packages.values.items()}

    def runs(self, path: str) -> list[tuple[str, bytes]]:
        """Return each run's first name and bytes, in order. Call `refresh` first."""
        return [(start, self._run(path, at)) for at, start in enumerate(self._starts)]

    def _basis(self, view: View, key: Name) -> Basis:
        """Return a chunk's input revisions. Advisory changes also update the package row."""
        return ENCODING, *view.revision(Package, *key), *self._releases.revision(view, *key)

    def _chunk(self, view: View, package: Package) -> Chunk:
        repository, name = package.repository, package.name
        releases = self._releases.get_in_slice(view, repository, name).all[::-1]
        about = registry.relevant_advisories(view, repository, name, releases)
        return Chunk(
            wire.names_chunk(registry.names_entry(package)),
            wire.versions_chunk(registry.versions_entry(name, releases, about)),
        )

    def _run(self, path: str, at: int) -> bytes:
        start = self._starts[at]
        joined = self._joined.get((path, start))
        if joined is None:
            first = bisect_left(self._names, start)
            last = at + 1 == len(self._starts)
            stop = len(self._names) if last else bisect_left(self._names, self._starts[at + 1])
            values, repository = self.packages.values, self._repository
            joined = self._joined[path, start] = b"".join(
                values[repository, name].of(path) for name in self._names[first:stop]
            )
        return joined

    def _changed(self, key: Name, before: Chunk | None, after: Chunk | None) -> None:
        name = key[1]
        known = before is not None
        if known != (after is not None):
            if known:
                del self._names[bisect_left(self._names, name)]
            else:
                insort(self._names, name)
            if _begins_run(name):
                self._invalidate_run(name)
                if known:
                    self._starts.remove(name)
                else:
                    insort(self._starts, name)
                    self._invalidate_run(name)
        self._invalidate_run(name)

    def _invalidate_run(self, name: str) -> None:
        """Invalidate the run that contains a name."""
        start = self._starts[bisect_right(self._starts, name) - 1]
        for path in ("names", "versions"):
            self._joined.pop((path, start), None)

    def seal(self, path: str, runs: list[tuple[str, bytes]], key: RSAPrivateKey) -> bytes:
        """Build the signed, gzipped `names` or `versions` from runs of package entries.

        Slow for a large registry. Safe on a thread, because it touches only the compression cache.
        """
        parts: list[tuple[bytes, bytes]] = []
        current_runs: dict[tuple[str, str], _Run] = {}
        before = b""
        for start, joined in runs:
            run = self._compressed.get((path, start))
            if run is None or run.joined != joined or run.before != before:
                run = _Run(joined, before, wire.deflate_part(joined, before))
            current_runs[path, start] = run
            parts.append((joined, run.compressed))
            before = (before + joined)[-envelope.WINDOW :]
        others = {where: run for where, run in self._compressed.items() if where[0] != path}
        self._compressed = others | current_runs
        return wire.seal_parts(parts, wire.repository_part(self._repository), key)


def _begins_run(name: str) -> bool:
    return zlib.crc32(name.encode()) % RUN == 0
