"""Offline restore of a backup into an empty data directory.

The `restoring/` directory marks a restore in progress: a node refuses to start while it exists, and
the next restore starts over. Objects are stored first. Moving the tables into place is the commit
point; after a crash beyond it, the next start only removes the leftover directory.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import shutil
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Protocol

from cluster import Node, NodeSettings, View, restore as restore_tables
from cluster.files import sync_directory
from hexhub import __version__
from hexhub.backup import (
    OBJECTS,
    TABLES,
    Header,
    InvalidBackup,
    Progress,
    copied_tables,
    reencryption,
    table_check,
)
from hexhub.backup.archive import read
from hexhub.backup.restored_objects import StoreObject, store_object
from hexhub.backup.restoring import restored_fill
from hexhub.clock import utc_now
from hexhub.domain.operations import retained_access
from hexhub.schema import schema
from hexhub.storage import Spooled, Storage
from hexhub.storage.backends import backend_of
from hexhub.storage.disk.marker_files import OWNER
from hexhub.storage.ownership import owner_markers
from hexhub.storage.ownership.storage_ownership import Backend

RESTORING = "restoring"
CLUSTER = "cluster"


@dataclass(frozen=True, kw_only=True)
class Target:
    """Where a backup is restored to. `root` is the root secret that the new node will have."""

    data_dir: Path
    node: str
    storage: Storage
    root: bytes
    shared_storage: bool = False
    """Whether the storage is outside the data directory, and so needs an ownership marker."""
    has_replaced_data: bool = False
    """Whether a replaced hub's tables are retained, which may reference the stored objects."""


class Backup(Protocol):
    """A backup in any format. `secret` is its encrypted root secret."""

    header: Header
    secret: bytes | None

    async def verify(self, progress: Progress) -> read.Summary:
        """Read the whole backup and verify every checksum. Raises InvalidBackup."""
        ...

    async def unpack(self, folder: Path, store: StoreObject, progress: Progress) -> read.Summary:
        """Write the tables as a snapshot below `folder`, and pass each intact object to `store`."""
        ...


class FileBackup:
    """A backup file. Raises InvalidBackup."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self.header, self.secret = read.read_header(path)

    async def verify(
        self, progress: Progress, inspect: Callable[[View], None] | None = None
    ) -> read.Summary:
        loop, ended = asyncio.get_running_loop(), threading.Event()

        def report(size: int) -> None:
            if ended.is_set():
                raise InvalidBackup("verification was canceled")
            loop.call_soon_threadsafe(progress, size)

        try:
            return (await asyncio.to_thread(read.verify, self._path, report, inspect)).summary
        finally:
            ended.set()

    async def unpack(self, folder: Path, store: StoreObject, progress: Progress) -> read.Summary:
        return (await _unpack(self._path, folder, store, progress)).summary


def is_interrupted(data_dir: Path) -> bool:
    """Whether a restore into this directory was interrupted.

    Also removes the leftovers of a completed restore.
    """
    staging_dir = data_dir / RESTORING
    if staging_dir.exists() and _has_tables(data_dir):
        shutil.rmtree(staging_dir)
    return staging_dir.exists()


def check_empty(data_dir: Path) -> None:
    """Raise InvalidBackup if the data directory already has tables."""
    if _has_tables(data_dir):
        raise InvalidBackup(
            f"{data_dir} already holds a hub: restore into an empty DATA_DIR, or add --replace "
            "to move its data aside"
        )


def begin(data_dir: Path) -> Path:
    """Create the staging directory, which blocks node startup. Raises InvalidBackup."""
    check_empty(data_dir)
    staging_dir = data_dir / RESTORING
    shutil.rmtree(staging_dir, ignore_errors=True)
    staging_dir.mkdir(parents=True, mode=0o700)
    sync_directory(data_dir)
    return staging_dir


def _has_tables(data_dir: Path) -> bool:
    folder = data_dir / CLUSTER
    return folder.exists() and any(folder.iterdir())


async def restore(backup: Backup, old: bytes, target: Target, progress: Progress) -> read.Summary:
    """Restore a backup. `old` is the root secret that decrypts its keys.

    `progress` receives the size of each member. Raises InvalidBackup, ClusterError, StorageFull.
    """
    header = backup.header
    read.verify_root_secret(header, old)
    staging_dir = begin(target.data_dir)
    backend = backend_of(target.storage)
    writes_shared = target.shared_storage and not header.tables_only
    claims = writes_shared and await owner_markers.is_unused(backend)
    if target.has_replaced_data and not target.shared_storage:
        await _protect_objects(backend, header)
    checked = await backup.unpack(staging_dir, partial(store_object, target.storage), progress)
    await asyncio.to_thread(
        restore_tables, staging_dir / CLUSTER, staging_dir / TABLES.rstrip("/"), name=target.node
    )
    cluster, checked = await _verify_and_rekey(staging_dir / CLUSTER, target, checked, old)
    copied_tables.mark(staging_dir / CLUSTER)
    if claims and not await owner_markers.list_claims(backend):
        await owner_markers.write_claim(backend, owner_markers.Marker(cluster, target.node))
    with contextlib.suppress(FileNotFoundError):
        (target.data_dir / CLUSTER).rmdir()
    (staging_dir / CLUSTER).rename(target.data_dir / CLUSTER)
    sync_directory(target.data_dir)
    shutil.rmtree(staging_dir)
    sync_directory(target.data_dir)
    return checked


async def _protect_objects(backend: Backend, header: Header) -> None:
    """Record the original hub as the owner of existing objects, so that deletion needs a takeover.

    Without a marker, storage inside the data directory belongs to any hub that runs there.
    """
    if OWNER not in await backend.list_markers() and not await backend.is_empty():
        await owner_markers.write_claim(backend, owner_markers.Marker(header.cluster, header.node))


async def _unpack(
    path: Path, staging_dir: Path, store: StoreObject, progress: Progress
) -> read.VerifiedBackup:
    loop = asyncio.get_running_loop()
    (staging_dir / TABLES).mkdir()

    def take(name: str, pieces: Iterator[bytes]) -> None:
        if name.startswith(TABLES):
            progress(_write(staging_dir / name, pieces).size)
            return
        spooled = _write(staging_dir / "object", pieces)
        if spooled.checksum.hex() == name.removeprefix(OBJECTS):  # `walk` lists the others
            asyncio.run_coroutine_threadsafe(store(spooled), loop).result()
        progress(spooled.size)

    return await asyncio.to_thread(read.walk, path, take)


def _write(path: Path, pieces: Iterator[bytes]) -> Spooled:
    digest, size = hashlib.sha256(), 0
    with path.open("wb") as file:
        for piece in pieces:
            digest.update(piece)
            size += len(piece)
            file.write(piece)
    return Spooled(path, size, digest.digest())


async def _verify_and_rekey(
    folder: Path, target: Target, checked: read.Summary, old: bytes
) -> tuple[str, read.Summary]:
    """Check the restored tables against the header, and re-encrypt them if the secret differs.

    Returns the new cluster ID, and the summary with its unreadable objects classified.
    """
    node = await Node.open(
        NodeSettings(name=target.node, directory=folder, version=__version__), schema
    )
    try:
        with node.store.view() as view:
            table_check.check_signing_key(view, checked.header)
            checked = checked.classify(view)
        if old != target.root:
            await reencryption.rotate(node.store, old, target.root)
        if checked.header.access is not None:
            await node.store.transact(retained_access.store_from_backup, checked.header.access)
        await restored_fill.discard(node.store, utc_now())
        return node.status().cluster, checked
    finally:
        await node.close()
