"""Reads the tarballs that earlier HexHub releases stored, to find those that newer clients refuse.

The result is stored in each release's row, so a tarball is read once, and a restart loses one batch.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial

import msgspec

from cluster import Store, Transaction
from hexhub.derived import table_scans
from hexhub.errors import HubError, Malformed
from hexhub.formats.crypto.checksum import sha256
from hexhub.formats.packages import tarball
from hexhub.runtime.task_runner import Task
from hexhub.schema import Release
from hexhub.storage import Storage
from hexhub.storage.caches.replica_cache import bulk_reads

FIRST_RUN_S = 10.0
EVERY_S = 86_400.0
"""A restored release, or a row that a member of the previous release wrote, has no result.
Both are rare, and the result is only a note, so the table is not scanned more often."""
BATCH_ROWS = 50
PAUSE_S = 0.02
"""After each tarball, so that clients keep most of the node's time."""


def task(store: Store, storage: Storage) -> Task:
    """Return the task."""
    step = partial(read_unchecked, store, storage)
    return Task("client_limits", step, EVERY_S, initial_delay_s=FIRST_RUN_S, leader_only=True)


async def read_unchecked(store: Store, storage: Storage) -> None:
    """Store a result for each release without one. `doctor` counts those that cannot be read."""
    async for rows in table_scans.rows(store, Release):
        unchecked = [row for row in rows if row.unpack_problem is None]
        for start in range(0, len(unchecked), BATCH_ROWS):
            batch = unchecked[start : start + BATCH_ROWS]
            results = [(row, await _check(storage, row)) for row in batch]
            await store.transact(_record, results)


async def _check(storage: Storage, release: Release) -> str | None:
    await asyncio.sleep(PAUSE_S)
    try:
        with bulk_reads():
            data = await (await storage.open(release.outer_checksum)).read()
    except (HubError, OSError):
        return None
    return await asyncio.to_thread(_find_problem, data, release.outer_checksum)


def _find_problem(data: bytes, checksum: bytes) -> str | None:
    """Return None for a damaged copy, which says nothing about the release."""
    try:
        read = tarball.read(data)
    except Malformed as error:  # an earlier release validated less
        return str(error) if sha256(data) == checksum else None
    return read.unpack_problem if read.outer_checksum == checksum else None


def _record(tx: Transaction, results: Sequence[tuple[Release, str | None]]) -> None:
    for read, problem in results:
        row = tx.get(Release, read.repository, read.package, read.version)
        if problem is not None and row is not None and row.outer_checksum == read.outer_checksum:
            tx.put(msgspec.structs.replace(row, unpack_problem=problem))
