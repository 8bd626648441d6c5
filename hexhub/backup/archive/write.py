"""Writes a backup of a running node as a stream, with constant memory."""

from __future__ import annotations

import asyncio
import hashlib
import os
import secrets
import tarfile
import zlib
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

import msgspec
import structlog

from cluster import Node, Status, View
from hexhub import __version__
from hexhub.backup import (
    FORMAT,
    HEADER,
    MANIFEST,
    OBJECTS,
    SECRET,
    TABLES,
    FileSum,
    Header,
    Manifest,
    secret as backup_secret,
)
from hexhub.backup.archive.part_file import PartFile
from hexhub.backup.reserve import Reserve
from hexhub.backup.threads import run_in_thread
from hexhub.clock import Clock
from hexhub.derived import table_scans
from hexhub.domain.core import encryption, objects, settings
from hexhub.errors import HubError, StateConflict, Unavailable
from hexhub.formats.crypto import signing_key
from hexhub.health import membership
from hexhub.runtime.task_runner import for_each
from hexhub.schema import empty_node, schema
from hexhub.storage import Blob, Storage
from hexhub.storage.backends import backend_of
from hexhub.storage.copying.verified_copy import NO_COPY, read_verified
from hexhub.storage.ownership import ledger
from hexhub.storage.ownership.storage_ownership import DETACHED_ADVICE
from hexhub.storage.spool import one_chunk

CHUNK = 1 << 20
IN_MEMORY_MAX = 2 << 20
DISCARD_WAIT_S = 5.0
GZIP = 31
"""zlib's setting for a gzip stream."""
TABLES_LEVEL, OBJECTS_LEVEL = 1, 0
"""Objects are compressed already."""


@dataclass(frozen=True, kw_only=True)
class Source:
    """What to back up. `root` is the hub's root secret."""

    node: Node
    storage: Storage
    root: bytes
    fingerprint: str
    clock: Clock
    access: Callable[[], dict[str, str]]
    """Returns the current access settings, which a reload can change."""
    longest_retention: Callable[[Collection[str]], int]
    """Returns the highest HEXHUB_BACKUP_KEEP of the named voters."""
    prepare: Callable[[], Awaitable[None]] | None = None
    """Finishes the pending changes that decide which objects a backup has."""

    def now(self) -> datetime:
        """The current time."""
        return self.clock.now()

    def require_member(self) -> None:
        """Raise StateConflict unless this node's tables are the cluster's."""
        problem = membership.describe_unusable_tables(self.node)
        if problem is None:
            return
        raise StateConflict(
            f"this node {problem}: back up a member. If this node has the only remaining data, "
            "stop it and run `hexhub cluster recover` first"
        )

    async def require_attached(self) -> None:
        """Raise StateConflict or Unavailable if a backup could displace those with the releases."""
        if problem := await backend_of(self.storage).guard.find_detachment():
            raise StateConflict(f"no backup was created: {problem}; {DETACHED_ADVICE}")


async def stream(
    source: Source,
    *,
    passphrase: str | None,
    tables_only: bool = False,
    on_manifest: Callable[[Manifest], None] = lambda manifest: None,
) -> AsyncIterator[bytes]:
    """Stream a backup. Without a passphrase, the root secret is omitted.

    Raises ClusterError when no snapshot could be taken. The manifest lists the objects without an
    intact copy.
    """
    source.require_member()  # before the snapshot, which a suspended node may be unable to take
    if source.prepare is not None and not tables_only:
        await source.prepare()
    writer = _Writer()
    lost = await _find_detached_objects(source) if tables_only else []
    wanted: set[bytes] = set()
    required: set[bytes] = set()

    def collect_references(view: View) -> None:
        if not tables_only:
            wanted.update(objects.referenced_checksums(view, objects.required_checksums))
            required.update(each for _, each in objects.irreplaceable_objects(view))

    with ExitStack() as opened:
        await table_scans.read_in_thread(source.node.store, collect_references)
        while True:
            with source.node.store.view() as view:
                keys = _encrypted_keys(view)
            folder = await source.node.snapshot()
            status = source.node.status()
            with source.node.store.view() as view:
                header = build_header(source, status, view, passphrase, tables_only=tables_only)
            if header.keys == keys:  # otherwise the snapshot may be from before a key rotation
                break
        # opened before anything is awaited, since the next snapshot replaces this one
        files = [(path, opened.enter_context(path.open("rb"))) for path in _tables(folder)]
        await table_scans.read_in_thread(source.node.store, collect_references)
        yield await writer.small(HEADER, msgspec.json.encode(header))
        if sealed := await encrypt_root_secret(source, passphrase):
            yield await writer.small(SECRET, sealed)
        for path, file in files:
            size = os.fstat(file.fileno()).st_size
            async for piece in writer.member(TABLES + path.name, size, _read(file.fileno(), size)):
                yield piece
    yield writer.change_level(OBJECTS_LEVEL)
    for checksum in sorted(wanted):
        try:
            size, chunks = await read_verified(source.storage, checksum, _read_ahead)
        except HubError as error:
            lost.append(checksum)
            if not isinstance(error, NO_COPY):  # an outage is no reason to omit a cached file
                required.add(checksum)
            continue
        async for piece in writer.member(OBJECTS + checksum.hex(), size, chunks):
            yield piece
    # An offline mirror whose storage is detached has lost more than a cache.
    is_detached = bool(lost) and (tables_only or await _is_detached(source))
    omitted = set() if is_detached else set(lost) - required
    missing = [each for each in lost if each not in omitted]
    log_omitted(len(omitted))
    manifest = Manifest(
        members=writer.members,
        missing=tuple(each.hex() for each in missing),
        omitted=tuple(sorted(each.hex() for each in omitted)),
    )
    on_manifest(manifest)
    yield await writer.small(MANIFEST, msgspec.json.encode(manifest))
    yield await writer.end()


async def _read_ahead(blob: Blob) -> tuple[int, AsyncIterator[bytes]]:
    """Read an object before its member begins, because a stream cannot take a member back.

    A large one is read twice, which needs no temporary space. If only the second read is corrupt,
    the backup fails.
    """
    if blob.size <= IN_MEMORY_MAX:
        return blob.size, one_chunk(await blob.read())
    async for _ in blob.chunks(0, blob.size):
        pass
    return blob.size, blob.chunks(0, blob.size)


def log_omitted(count: int) -> None:
    """Log the number of cached mirror files that a complete backup lacks, if any."""
    if count:
        structlog.get_logger().warning(
            "unreadable mirror files were omitted from the backup",
            objects=count,
            fix="hexhub storage verify --repair",
        )


async def _is_detached(source: Source) -> bool:
    try:
        return await backend_of(source.storage).guard.find_detachment() is not None
    except Unavailable:  # a new location that cannot be checked
        return True


async def _find_detached_objects(source: Source) -> list[bytes]:
    """A tables-only backup relies on the storage, and is incomplete if that is detached."""
    backend, missing = backend_of(source.storage), []

    async def look_up(checksum: bytes) -> None:
        missing.extend(await backend.missing([checksum]))

    with suppress(Unavailable):  # an operator must be able to save the tables during an outage
        if await backend.guard.find_detachment():
            await for_each(await _referenced_objects(source), look_up)
    return sorted(missing)


def _tables(folder: Path) -> list[Path]:
    """META and the snapshot that it names."""
    meta = folder / "META"
    named = meta.read_bytes()
    return [meta, *(path for path in folder.glob("snap-*.mdb") if path.name.encode() in named)]


async def _referenced_objects(source: Source) -> set[bytes]:
    return await table_scans.read_in_thread(
        source.node.store,
        lambda view: set(objects.referenced_checksums(view, objects.required_checksums)),
    )


async def encrypt_root_secret(source: Source, passphrase: str | None) -> bytes | None:
    """Encrypt the root secret for a backup; None without a passphrase."""
    if passphrase is None:
        return None
    nonce, salt = secrets.token_bytes(12), secrets.token_bytes(backup_secret.SALT_SIZE)
    return await asyncio.to_thread(backup_secret.encrypt, source.root, passphrase, salt, nonce)


def _encrypted_keys(view: View) -> dict[str, bytes]:
    names = (settings.SIGNING_KEY, settings.HASHING_KEY)
    return {name: value for name in names if (value := settings.get(view, name)) is not None}


def build_header(
    source: Source, status: Status, view: View, passphrase: str | None, *, tables_only: bool
) -> Header:
    """Describe a backup of the tables in `view`. Raises StateConflict and StaleRootSecret."""
    source.require_member()
    if passphrase is not None:  # A stale root secret would not open the backup's own tables.
        encryption.require_current(view, source.root)
    keys, fingerprint = _encrypted_keys(view), source.fingerprint
    # The signing key may have been rotated since the backup began.
    if pem := encryption.decrypt(source.root, settings.SIGNING_KEY, keys[settings.SIGNING_KEY]):
        fingerprint = signing_key.fingerprint(signing_key.load_private_key(pem, known=True))
    contents = empty_node.read_contents(view)
    return Header(
        format=FORMAT,
        version=__version__,
        created_at=source.now(),
        node=status.node,
        cluster=status.cluster,
        applied=view.applied,
        schema=schema.number,
        fingerprint=fingerprint,
        secrets="none" if passphrase is None else "wrapped",
        tables_only=tables_only,
        keys=keys,
        epoch=ledger.backup_epoch(view, status.cluster),
        empty=not contents.has_releases,
        access=source.access(),
        has_manual_rules=contents.has_manual_rules,
        has_keys=contents.has_keys,
    )


async def _read(descriptor: int, size: int) -> AsyncIterator[bytes]:
    start = 0
    while start < size:
        piece = await asyncio.to_thread(os.pread, descriptor, CHUNK, start)
        if not piece:
            raise OSError("a snapshot file is truncated")
        start += len(piece)
        yield piece


class _Writer:
    """Produces a gzipped tar in chunks, and records the checksum of each member."""

    def __init__(self) -> None:
        self.members: dict[str, FileSum] = {}
        self._gzip = zlib.compressobj(TABLES_LEVEL, zlib.DEFLATED, GZIP)

    def change_level(self, level: int) -> bytes:
        """End a gzip stream and begin another; readers treat them as one."""
        ended = self._gzip.flush()
        self._gzip = zlib.compressobj(level, zlib.DEFLATED, GZIP)
        return ended

    async def small(self, name: str, body: bytes) -> bytes:
        return b"".join([piece async for piece in self.member(name, len(body), one_chunk(body))])

    async def member(
        self, name: str, size: int, chunks: AsyncIterator[bytes]
    ) -> AsyncIterator[bytes]:
        info = tarfile.TarInfo(name)
        info.size, info.mode = size, 0o600
        digest, sent = hashlib.sha256(), 0
        yield self._gzip.compress(info.tobuf(tarfile.GNU_FORMAT))
        async for chunk in chunks:
            digest.update(chunk)
            sent += len(chunk)
            yield await asyncio.to_thread(self._gzip.compress, chunk)
        if sent != size:
            raise OSError(f"{name} does not have the expected size")
        yield self._gzip.compress(bytes(-size % tarfile.BLOCKSIZE))
        self.members[name] = FileSum(size, digest.hexdigest())

    async def end(self) -> bytes:
        return self._gzip.compress(bytes(2 * tarfile.BLOCKSIZE)) + self._gzip.flush()


async def to_file(path: Path, pieces: AsyncIterator[bytes], reserve: Reserve | None = None) -> int:
    """Write a stream to a temporary file, and rename it to `path` when it is complete.

    Returns the bytes written. Raises StorageFull before the file would use the disk reserve.
    """
    file, size = PartFile(path, reserve), 0
    try:
        await run_in_thread(file.create)
        async for piece in pieces:
            size += len(piece)
            await run_in_thread(file.append, piece)
        await run_in_thread(file.commit)
    except BaseException:
        with suppress(OSError):  # including the timeout: a mount that hangs must not delay a stop
            await asyncio.wait_for(asyncio.shield(run_in_thread(file.discard)), DISCARD_WAIT_S)
        raise
    return size
