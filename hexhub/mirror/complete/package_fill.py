"""Queues the missing files of one package, and reports the ones that failed."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from datetime import timedelta
from functools import partial
from typing import TypeAlias

from hexhub.errors import BadUpstreamResponse, HubError, Unavailable
from hexhub.formats.repository import registry as wire, resource_path
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.background_downloads.queue import DownloadQueue, Priority, describe_failure
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import Verified
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.complete.gaps import INSTALLERS, Gap
from hexhub.mirror.registry.list_poller import ListPoller
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.releases.verdicts import UpstreamVerdicts
from hexhub.mirror.toolchains.installs import Installers
from hexhub.runtime.task_runner import describe, for_each
from hexhub.schema import CachedFile

HELD_COPY_MAX_AGE = timedelta(seconds=5)
"""An entry that waited longer for its tarballs is requested again, because it may lack an advisory."""

Attempts: TypeAlias = dict[str, str]
"""The path of each attempted file, and its error; empty if there was none."""


class _Outdated(Exception):
    """A held entry must not be stored any more."""


class PackageFill:
    def __init__(
        self,
        index: CacheIndex,
        cache: FileCache,
        files: VerifiedFiles,
        poller: ListPoller,
        verdicts: UpstreamVerdicts,
        installers: Installers,
        queue: DownloadQueue,
    ) -> None:
        self._index = index
        self._cache = cache
        self._files = files
        self._poller = poller
        self._verdicts = verdicts
        self._installers = installers
        self._queue = queue

    async def run(
        self, name: str, gaps: Sequence[Gap], priority: Priority, attempts: Attempts, width: int
    ) -> None:
        """Attempt these files, `width` tarballs at a time. Raises Postponed."""
        if name == INSTALLERS:
            for gap in gaps:
                await _attempt(attempts, gap.path, partial(self._installer, gap.path))
            return
        path = entry_path(name)
        if any(gap.path == path for gap in gaps):
            await _attempt(attempts, path, partial(self._entry, name, priority, attempts))
        versions = [gap.version for gap in gaps if gap.version and gap.path not in attempts]
        if not versions or (row := self._index.get(path)) is None:
            return
        try:
            row, package = await self._read_entry(name, row, priority)
        except HubError as error:
            attempts |= {gap.path: describe(error) for gap in gaps if gap.path not in attempts}
            return
        releases = {each.version: each for each in reversed(package.releases)}
        download = partial(self._tarball, name, row, priority, attempts)
        await for_each(filter(None, map(releases.get, versions)), download, width)

    async def _read_entry(
        self, name: str, row: CachedFile, priority: Priority
    ) -> tuple[CachedFile, wire.RegistryPackage]:
        """After a failover, the only copy of an entry may be on the member that filled before."""
        with suppress(Unavailable):
            return row, await self._files.read_package(row, remember=False)
        async with self._queue.connection(name, self._files.package, priority):
            await self._cache.repair(row.path, priority.mark(self._files.package))
        row = self._index.get(row.path) or row
        return row, await self._files.read_package(row, remember=False)

    async def _entry(self, name: str, priority: Priority, attempts: Attempts) -> None:
        path = entry_path(name)
        if (row := self._index.get(path)) is None:
            await self._queue.download(name, path, self._files.package, priority)
            return
        if self._poller.held_until(row, await self._poller.agreement(row)):
            with suppress(_Outdated):
                await self._update_after_tarballs(name, attempts)
                return
        async with self._queue.connection(name, self._files.package, priority):
            if (await self._cache.refresh(path, self._files.package)).failed:
                raise Unavailable("the upstream's current entry is unavailable or was rejected")

    async def _update_after_tarballs(self, name: str, attempts: Attempts) -> None:
        """Requests do not join this fetch, so it delays neither the gate nor a tarball request."""
        path, connection, priority = entry_path(name), AsyncExitStack(), Priority.NEW_RELEASE

        async def verify(path: str, fetched: Fetched, old: CachedFile | None) -> Verified | None:
            await connection.aclose()  # the tarballs need it
            received_at, files = self._cache.now(), self._files
            new = await files.decode_fetched(fetched, name)
            before = await files.previous_entry(old)
            for release in _added_releases(before.package, new) if before else ():
                if not await self._tarball(name, old, priority, attempts, release):
                    raise Unavailable(f"the entry awaits the tarball of {release.version}")
            await self._index.wait_until_all_stored()
            current = self._index.get(path)
            is_replaced = not (old and current and old.checksum == current.checksum)
            if is_replaced or self._cache.now() - received_at > HELD_COPY_MAX_AGE:
                raise _Outdated
            return await files.package.verify(path, fetched, old)

        policy = priority.mark(replace(self._files.package, verify=verify))
        async with connection:
            await connection.enter_async_context(self._queue.connection(name, policy, priority))
            await self._cache.download_apart(path, policy)

    async def _tarball(
        self,
        name: str,
        entry: CachedFile | None,
        priority: Priority,
        attempts: Attempts,
        release: wire.RegistryRelease,
    ) -> bool:
        """Return whether the tarball is cached or denied. `entry` is the row at the time of `release`."""
        path = resource_path.tarball_path(name, release.version)

        async def is_allowed() -> bool:
            return not self._verdicts.is_denied(name, release.version)

        async def verify(path: str, fetched: Fetched, old: CachedFile | None) -> Verified | None:
            current = self._index.get(entry_path(name))
            is_unchanged = entry and current and entry.checksum == current.checksum
            if is_unchanged and fetched.checksum == release.outer_checksum:
                return Verified()
            if is_unchanged:
                raise BadUpstreamResponse(f"{path}: its checksum differs from the signed registry")
            return await self._files.tarball.verify(path, fetched, old)

        async def download() -> None:
            if resource_path.parse(path) is None:
                raise BadUpstreamResponse("the version is invalid")
            policy = replace(self._files.tarball, verify=verify)
            await self._queue.download(name, path, policy, priority, is_allowed)

        return not await is_allowed() or await _attempt(attempts, path, download)

    async def _installer(self, path: str) -> None:
        if wanted := (await self._installers.selectable(with_newest=True)).get(path):
            policy = self._installers.policy_of(path.removeprefix(INSTALLERS), wanted)
            await self._queue.replace(path, policy, Priority.NEW_RELEASE)


def _added_releases(
    old: wire.RegistryPackage, new: wire.RegistryPackage
) -> list[wire.RegistryRelease]:
    """Return nothing if the entry has any other change, which must not be delayed."""
    releases = {each.version: each for each in new.releases}
    if new.advisories != old.advisories or any(
        releases.pop(each.version, None) != each for each in old.releases
    ):
        return []
    return list(releases.values())


async def _attempt(attempts: Attempts, path: str, download: Callable[[], Awaitable[None]]) -> bool:
    try:
        await download()
        attempts[path] = ""
    except HubError as error:
        attempts[path] = describe_failure(error, path)
    return not attempts[path]
