"""Performs one step of a walk: caches a package's entry, selects a release and caches its tarball.

A step that needs a download runs on the member that is responsible for the package. The cluster
therefore downloads each file once, and no other member decodes it before a client requests it.
"""

from __future__ import annotations

import asyncio
from datetime import datetime, timedelta
from enum import StrEnum, auto
from functools import partial
from itertools import islice

import msgspec

from hexhub.errors import HubError, NotFound
from hexhub.formats.repository import resolution
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.mirror.background_downloads.queue import DownloadQueue, Postponed, Priority, RetryLater
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.releases.verdicts import UpstreamVerdicts
from hexhub.schema import PUBLIC

TARBALLS_MAX = 4
"""Concurrent tarballs. Their sizes are unknown in advance, and they share the link with clients."""
UNSETTLED_FOR = timedelta(hours=1)
"""A withdrawn advisory or a contradiction can end without a change of any file."""
DELEGATED_MAX = 32
"""Concurrent steps on other members, whose streams also carry the clients' misses."""


class Step(msgspec.Struct, frozen=True):
    """Without a requirement, it only caches the entry."""

    package: str
    requirement: str | None
    with_tarball: bool = False
    skipped: int = 0
    """The number of better releases that are retired, in a cooldown, or lack an allowed dependency."""
    is_request: bool = False
    """Whether the files count as requested by a client."""


class Outcome(StrEnum):
    DONE = auto()
    POSTPONED = auto()
    FAILED = auto()


class Result(msgspec.Struct, kw_only=True):
    """The part of a step that succeeded."""

    outcome: Outcome = Outcome.DONE
    checksum: bytes | None = None
    """The entry from which the release was selected."""
    is_new: bool = False
    """Whether this step downloaded the entry."""
    tarball: str | None = None
    tarball_checksum: bytes | None = None
    dependencies: tuple[Step, ...] = ()
    until: datetime | None = None
    """When to retry a failure, or when the rules may select another release of the same entry."""
    error: str = ""
    """Why the download of `tarball` failed, or that of the entry if no tarball was selected."""


class Steps:
    def __init__(
        self,
        index: CacheIndex,
        cache: FileCache,
        files: VerifiedFiles,
        names: PrivateNames,
        verdicts: UpstreamVerdicts,
        queue: DownloadQueue,
        coordinator: Coordinator,
    ) -> None:
        self._index = index
        self._cache = cache
        self._files = files
        self._names = names
        self._verdicts = verdicts
        self._queue = queue
        self._coordinator = coordinator
        self._tarballs = asyncio.Semaphore(TARBALLS_MAX)
        self._delegated = asyncio.Semaphore(DELEGATED_MAX)

    def is_cached(self, path: str, checksum: bytes | None = None) -> bool:
        """Whether a file needs no download. An entry can arrive before its old tarball's eviction."""
        row = self._index.get(path)
        return row is not None and checksum in (None, row.checksum)

    def is_known(self, package: str) -> bool:
        """Whether a package's entry is cached or being fetched."""
        path = entry_path(package)
        return self._cache.running.is_fetching(path) or self.is_cached(path)

    async def run(self, step: Step) -> Result:
        """Perform a step on this node or the responsible member."""
        path, coordinator = entry_path(step.package), self._coordinator
        is_local = self.is_cached(path) and not step.with_tarball
        if is_local or (member := coordinator.peer_for(path)) is None:
            result = await self._run_here(step)
        else:
            async with self._delegated:
                reply = await coordinator.delegate_read_ahead(member, msgspec.msgpack.encode(step))
            if not reply:
                return Result(outcome=Outcome.POSTPONED)
            result = msgspec.msgpack.decode(reply, type=Result)
        if result.outcome is Outcome.FAILED and result.until is None:  # not by a download
            result.until = self._queue.backoff.record_failure(step).at
        return result

    async def run_for_peer(self, request: bytes) -> bytes:
        """Perform an encoded step, and return the encoded result."""
        step = msgspec.msgpack.decode(request, type=Step)
        return msgspec.msgpack.encode(await self._run_here(step))

    async def _run_here(self, step: Step) -> Result:
        name, result, queue, files = step.package, Result(), self._queue, self._files
        try:
            await self._names.require_requestable(name)
            result.is_new = await queue.download(
                name, entry_path(name), files.package, Priority.WALK
            )
            if step.with_tarball:
                async with self._tarballs:  # first, because the rules can change during the wait
                    await self._select(step, result)
                    if (path := result.tarball) is not None:
                        holds = partial(self._selects, step, path)
                        is_new = await queue.download(
                            name, path, files.tarball, Priority.WALK, holds, result.tarball_checksum
                        )
                        if is_new and self._verdicts.rules.asks_for_licenses:
                            result.until = self._cache.now()  # its own license may block it
            else:
                await self._select(step, result)
            if step.is_request:
                await self._record_request(name, result.tarball)
        except Postponed:
            result.outcome = Outcome.POSTPONED
        except RetryLater as error:
            result.outcome = Outcome.FAILED
            result.until, result.error = error.retry.at, error.retry.reason
        except HubError:
            result.outcome, result.until = Outcome.FAILED, None
        return result

    async def _record_request(self, name: str, tarball: str | None) -> None:
        """A requested tarball outlasts its removal, so one that a client cannot get is left as is."""
        paths = [entry_path(name)]
        if tarball is not None:
            version = tarball.removeprefix(f"tarballs/{name}-").removesuffix(".tar")
            known = await self._files.facts.read(name, self._index.get(entry_path(name)))
            found = await self._verdicts.of_release(known, version, download=False)
            if not (found.verdict.refused or self._files.removals.is_disputed(known, version)):
                paths.append(tarball)
        for path in filter(self.is_cached, paths):
            self._index.record_request(path)
            self._index.record_use(path, self._cache.now())

    async def _select(self, step: Step, result: Result) -> None:
        if (row := self._index.get(entry_path(step.package))) is None:
            raise NotFound
        result.checksum = row.checksum
        if step.requirement is None:
            return
        lists = self._verdicts.rules.needs_facts
        known = await self._files.facts.read(step.package, row, lists=lists)
        verdicts = await self._verdicts.of_package(known, download=False)
        if lists and not known.is_settled:
            result.until = self._cache.now() + UNSETTLED_FOR

        def is_selectable(version: str) -> bool:
            # A cooldown can end during an outage. Until then, the rule refuses every download.
            is_allowed = verdicts.is_in_cooldown(version) or not verdicts.blocks(version)
            return is_allowed and not self._verdicts.is_denied(step.package, version)

        matching = resolution.candidates(known.releases.values(), step.requirement)
        selectable = (each for each in matching if is_selectable(each.version))
        if (release := next(islice(selectable, step.skipped, None), None)) is not None:
            result.tarball_checksum = release.outer_checksum
            result.tarball = tarball_path(step.package, release.version)
            result.dependencies = tuple(
                # mix requests the entry of an optional dependency, even if it does not install it.
                Step(each.package, None if each.optional else each.requirement)
                for each in release.dependencies
                if each.repository in (None, PUBLIC)
            )
            # Gleam skips a retired release, and every client skips one in a cooldown.
            if release.retired or verdicts.is_in_cooldown(release.version):
                result.dependencies += (
                    Step(step.package, step.requirement, skipped=step.skipped + 1),
                )

    async def _selects(self, step: Step, tarball: str) -> bool:
        await self._select(step, result := Result())
        return result.tarball == tarball
