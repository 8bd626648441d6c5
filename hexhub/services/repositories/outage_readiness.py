"""Finds the dependencies of a project that the hub could not serve without its upstreams.

It sends no upstream request.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hexhub.derived import table_scans, time_slices
from hexhub.domain.operations.sources import NotAllowed
from hexhub.domain.projects import projects
from hexhub.domain.projects.lock_findings import NO_ACCESS, OTHER_REPOSITORY, CheckedRelease
from hexhub.errors import HubError, Malformed
from hexhub.formats.dependencies.lockfile import ExternalDependency
from hexhub.formats.network import outbound_url
from hexhub.mirror.sources.repositories import COMMIT
from hexhub.schema import ProjectLock

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.mirror.named_upstreams import NamedUpstreams
    from hexhub.mirror.sources.sources import Sources

REFUSALS = {
    "rule": "blocked",
    "license": "blocked",
    "cooldown": "blocked",
    "withheld": "blocked",
    "removed": "not_found",
    "unknown": "not_found",
    "checksum": "not_found",
}
"""The reason for each kind of finding that fails a build, with or without an outage."""
NOT_ON_HUB = "its repository is not on this hub, or you cannot read it"
PREFETCH = "an administrator can run `hexhub mirror add --lock FILE`"


@dataclass(frozen=True, slots=True)
class MissingDependency:
    """`repository` is None unless it is a Hex package."""

    repository: str | None
    package: str
    version: str | None
    reason: str
    text: str


class OutageReadiness:
    def __init__(self, store: Store, upstreams: NamedUpstreams, sources: Sources) -> None:
        self._store = store
        self._upstreams = upstreams
        self._sources = sources

    async def find_missing(
        self,
        lock: ProjectLock,
        checked: Sequence[CheckedRelease],
        external: Sequence[ExternalDependency] | None = None,
    ) -> list[MissingDependency]:
        """Return what a build with empty caches would lack. `external` saves reading it."""
        found = await time_slices.gather(self._of_release(lock, each) for each in checked)
        missing = list(filter(None, found))
        if external is None and lock.other:
            external = await table_scans.read_in_thread(self._store, projects.external, lock)
        return missing + [
            MissingDependency(None, each.name, each.commit, *why)
            for each in external or ()
            if each.source not in ("local", "path") and (why := await self._of_external(each))
        ]

    def _of_release(self, lock: ProjectLock, checked: CheckedRelease) -> MissingDependency | None:
        of = checked.release
        why = next(self._obstacles(lock, checked), None)
        return MissingDependency(of.organization, of.name, of.version, *why) if why else None

    def _obstacles(self, lock: ProjectLock, checked: CheckedRelease) -> Iterator[tuple[str, str]]:
        if checked.not_checked in (NO_ACCESS, OTHER_REPOSITORY):
            yield "not_mirrored", NOT_ON_HUB
        for each in checked.findings:
            if each.kind in REFUSALS and (each.kind, each.id) != ("checksum", "ref"):
                yield REFUSALS[each.kind], each.text
        if checked.is_hosted:
            return
        name, version = checked.release.name, checked.release.version
        if (mirror := self._upstreams.mirror(checked.release.organization)) is None:
            yield "not_mirrored", "this hub has no upstream"
        elif not (mirror.cached.tarball(name, version) and mirror.cached.entry(name)):
            yield "not_cached", f"not cached: {mirror.read_ahead.locked_advice(lock)}"

    async def _of_external(self, each: ExternalDependency) -> tuple[str, str] | None:
        repositories = self._sources.repositories
        try:
            row = repositories.cached(outbound_url.parse(each.url or ""))
        except (Malformed, NotAllowed):
            return "not_mirrored", f"the hub does not mirror this {each.source} dependency"
        with suppress(HubError):  # an unreadable copy cannot be served either
            is_locked = each.commit is not None and COMMIT.fullmatch(each.commit)
            if row and is_locked and await repositories.has_commit(row, each.commit or ""):
                return None
        return "not_cached", f"its Git commit is not cached: build through the hub, or {PREFETCH}"
