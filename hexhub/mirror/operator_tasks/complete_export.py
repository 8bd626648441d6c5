"""Lists and reads the files of a complete mirror for an export. Neither counts as a use."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Iterable
from contextlib import aclosing, suppress
from datetime import datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING

from hexhub.derived import time_slices
from hexhub.errors import HubError, Invalid, StateConflict
from hexhub.formats.repository import transfer_batch
from hexhub.formats.repository.resource_path import entry_path
from hexhub.formats.repository.transfer_batch import TransferredFile
from hexhub.mirror.cache.totals import ENTRIES, group_of
from hexhub.mirror.complete.status import State
from hexhub.mirror.signatures.list_agreement import CDN_LAG
from hexhub.runtime.task_runner import for_each
from hexhub.schema import CachedFile
from hexhub.storage import Storage, open_referenced
from hexhub.storage.backends import layers_of
from hexhub.storage.caches.replica_cache import bulk_reads

if TYPE_CHECKING:
    from hexhub.mirror.mirror import Mirror

PAGE_PACKAGES = 200
MISSING_SHARE = 0.01
"""A transfer can take days to arrive, so it must not silently lack more than the newest files."""
CONCURRENCY = 16


def require_connected(mirror: Mirror) -> None:
    """Raise StateConflict while the mirror hides its unrequested files."""
    if mirror.index.is_offline():
        raise StateConflict("an offline or paused complete mirror cannot be exported; resume it")


def require_exportable(mirror: Mirror) -> None:
    """Raise StateConflict unless an export would have nearly all of the upstream."""
    require_connected(mirror)
    status = mirror.complete.status()
    is_known = status.state in (State.FILLING, State.COMPLETE)
    if not is_known or status.pending + status.failed > max(1, MISSING_SHARE * status.files):
        raise StateConflict(
            f"the mirror lacks too many files for an export ({status.summary}); "
            "run `hexhub mirror complete status --wait`, and fix or deny any failed releases"
        )


async def other_files(mirror: Mirror) -> list[CachedFile]:
    """Return the lists, all installers, and the requested builds and documentation."""
    index = mirror.index
    rows = list(filter(None, map(index.get_any, ("names", "versions"))))
    for folder in ("installs/", "builds/", "docs/"):
        async for batch in index.batches(folder):
            rows += (row for row in batch if folder == "installs/" or not index.is_unrequested(row))
    return rows


async def lacking_installers(mirror: Mirror) -> list[str]:
    """Return the installers that the lists select, and the cache lacks. Raises Unavailable."""
    wanted = (await mirror.installers.selectable(with_newest=True)).items()
    return [path for path, sums in wanted if not await mirror.installers.is_current(path, sums)]


async def list_packages(mirror: Mirror, after: str) -> tuple[list[CachedFile], str | None]:
    """Return the files of the packages after a name, and the name for the next call."""
    index, entries = mirror.index, list[CachedFile]()
    async with aclosing(index.batches(ENTRIES, PAGE_PACKAGES, after=ENTRIES + after)) as pages:
        entries = await anext(pages, entries)
    names = [row.path.removeprefix(ENTRIES) for row in entries]
    withheld = mirror.names.withheld_among(names)
    found = await time_slices.gather(
        [entry, *(row for row in index.tarballs(name).values() if row.removed_at is None)]
        for name, entry in zip(names, entries, strict=True)
        if name not in withheld and index.is_usable(entry)
    )
    return [row for rows in found for row in rows], names[-1] if names else None


def has_flags(row: CachedFile) -> bool:
    """Whether every export needs an entry: only a later copy ends a withdrawn advisory."""
    return row.path.startswith(ENTRIES) and (row.summary is None or row.retained is not None)


async def read_batch(
    mirror: Mirror, storage: Storage, paths: Iterable[str], lists_at: datetime
) -> list[TransferredFile]:
    """Return the current entries of these files' packages, and the tarballs that they list.

    `lists_at` is the time of the export's lists. Raises Invalid and the errors of a repair.
    """
    index, wanted = mirror.index, defaultdict[str, list[CachedFile]](list)
    paths = list(dict.fromkeys(paths))
    packages = dict.fromkeys(group_of(path)[1] for path in paths)
    await for_each(packages, partial(_confirm, mirror), CONCURRENCY)
    for path, row in zip(paths, await time_slices.gather(map(index.get, paths)), strict=True):
        tarballs = wanted[group_of(path)[1]]
        if row is not None and path.startswith("tarballs/"):
            tarballs.append(row)
    withheld = mirror.names.withheld_among(wanted)
    entries = {name: row for name in wanted if (row := index.get(entry_path(name)))}
    entries = {name: row for name, row in entries.items() if name not in withheld}
    rows = [row for name, entry in entries.items() for row in (entry, *wanted[name])]
    if sum(row.size for row in rows) > transfer_batch.SIZE_MAX - transfer_batch.USUAL_SIZE:
        raise Invalid({"paths": "these files are too large for one batch"})
    bodies, files = await _read_all(mirror, storage, rows), []
    for name, entry in entries.items():
        await asyncio.sleep(0)
        if (body := bodies.get(entry.path)) is None:
            continue
        package = await mirror.verified.decode_package(entry, body)
        listed = {each.outer_checksum for each in package.releases}
        at = mirror.cache.freshness.validated_at(entry)
        # An import takes a release that later lists lack for a removal, but they may only lag.
        at = lists_at if lists_at - CDN_LAG < at < lists_at else at
        files.append(TransferredFile(entry.path, body, at, entry.etag))
        files += (
            TransferredFile(row.path, bodies[row.path], row.fetched_at, row.etag)
            for row in wanted[name]
            if row.checksum in listed and row.path in bodies
        )
    return files


async def _confirm(mirror: Mirror, name: str) -> None:
    """The importing hub would refuse an unconfirmed entry, and with it the package's tarballs."""
    row = mirror.index.get(entry_path(name))
    if row and not mirror.trust.is_confirmed(row) and not await mirror.unconfirmed.confirm(row):
        with suppress(HubError):
            await mirror.cache.refresh(row.path, await mirror.policies.of(row.path), timedelta())


async def _read_all(mirror: Mirror, storage: Storage, rows: list[CachedFile]) -> dict[str, bytes]:
    """A lost object is downloaded again. If its content has changed, the next export has it."""
    bodies: dict[str, bytes] = {}
    if (local := layers_of(storage).directory) is not None:
        found = await local.read_small([row.checksum for row in rows])
        bodies = {row.path: body for row, body in zip(rows, found, strict=True) if body}

    async def read(row: CachedFile) -> None:
        with suppress(HubError):
            bodies[row.path] = await (await open_referenced(storage, row.checksum)).read()
            return
        await mirror.require_stored(row)
        if (current := mirror.index.get(row.path)) and current.checksum == row.checksum:
            bodies[row.path] = await (await open_referenced(storage, row.checksum)).read()

    with bulk_reads():
        await for_each([row for row in rows if row.path not in bodies], read, CONCURRENCY)
    return bodies
