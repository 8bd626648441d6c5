"""Local object storage: durability, verification, garbage collection and spooling."""

from __future__ import annotations

import asyncio
import errno
import hashlib
import os
import threading
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from hexhub.errors import NotFound, StorageFull, TooLarge, Unavailable
from hexhub.storage import Spooled
from hexhub.storage.disk import local
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.spool import FLUSH_AT, Spool

DAY_S = 24 * 3600.0
MIB = 1024 * 1024


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    return tmp_path / "storage"


@pytest.fixture
async def storage(folder: Path) -> AsyncIterator[LocalStorage]:
    opened = LocalStorage(folder)
    yield opened
    await opened.close()


@pytest.fixture
def spool(tmp_path: Path) -> Spool:
    return Spool(tmp_path / "spool")


@pytest.mark.parametrize("journaled", [True, False], ids=["small", "from another file system"])
async def test_nodes_that_share_a_directory_can_store_one_object_concurrently(
    folder, spool, tmp_path, monkeypatch, journaled
):
    rename, both_have_written = os.rename, threading.Barrier(2, timeout=120)

    def rename_together(source, target):
        if Path(target).parent.parent == folder:
            if Path(source).parent != Path(target).parent:
                raise OSError(errno.EXDEV, "another file system")
            both_have_written.wait()
        rename(source, target)

    monkeypatch.setattr(os, "rename", rename_together)
    nodes = [LocalStorage(folder, journals=tmp_path / name if journaled else None) for name in "ab"]
    try:
        await asyncio.gather(*(node.put(spool.small(b"shared")) for node in nodes))
    finally:
        for node in nodes:
            await node.close()
    assert [path.read_bytes() for path in folder.glob("??/*")] == [b"shared"]


async def test_a_sweep_deletes_the_temporary_files_of_every_release(storage, folder):
    name = "ab" * 32
    ours = [name + each for each in (".partial", ".arriving", f"-{'0' * 16}.arriving")]
    (folder / "ab").mkdir(parents=True)
    for each in (*ours, f"{name}-backup.partial"):
        (folder / "ab" / each).touch()
        os.utime(folder / "ab" / each, (0, 0))

    assert await storage.sweep([bytes.fromhex(name)], older_than_s=DAY_S) == len(ours)
    assert os.listdir(folder / "ab") == [f"{name}-backup.partial"]


async def _chunks(*pieces: bytes) -> AsyncIterator[bytes]:
    for piece in pieces:
        yield piece


async def _put(storage: LocalStorage, spool: Spool, body: bytes) -> bytes:
    async with spool.take(_chunks(body), 10 * MIB) as spooled:
        await storage.put(spooled)
    return hashlib.sha256(body).digest()


async def _read(storage: LocalStorage, checksum: bytes) -> bytes:
    blob = await storage.open(checksum)
    body = b"".join([piece async for piece in blob.chunks(0, blob.size)])
    assert body == await blob.read()
    return body


def _objects(folder: Path) -> list[str]:
    return [path.name for path in folder.rglob("*") if path.is_file()]


def _path(folder: Path, checksum: bytes) -> Path:
    return folder / checksum.hex()[:2] / checksum.hex()


async def test_an_object_is_read_by_its_checksum(storage: LocalStorage, spool: Spool) -> None:
    for body in (b"", b"small", os.urandom(3 * MIB + 7)):
        checksum = await _put(storage, spool, body)
        assert await _read(storage, checksum) == body
    with pytest.raises(NotFound):
        await storage.open(hashlib.sha256(b"never put").digest())


async def test_byte_ranges_of_an_object_are_readable(storage: LocalStorage, spool: Spool) -> None:
    body = os.urandom(2 * MIB + 5)
    blob = await storage.open(await _put(storage, spool, body))
    for start, end in ((0, 1), (10, 20), (MIB - 1, MIB + 1), (2 * MIB, len(body)), (5, 5)):
        assert b"".join([piece async for piece in blob.chunks(start, end)]) == body[start:end]


async def test_a_file_is_synced_before_its_rename_and_directories_after(
    storage: LocalStorage, spool: Spool, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    steps: list[str] = []
    real_open, real_fsync, real_rename = os.open, os.fsync, os.rename

    def opened(path: Any, flags: int, *mode: int) -> int:
        if flags & os.O_SYNC == os.O_SYNC:
            steps.append("synced as it is written")
        return real_open(path, flags, *mode)

    def fsync(descriptor: int) -> None:
        synced = os.readlink(f"/proc/self/fd/{descriptor}")
        steps.append("folder" if Path(synced).is_dir() else "file")
        real_fsync(descriptor)

    def rename(path: Path, target: Path) -> None:
        real_rename(path, target)
        steps.append("rename")

    monkeypatch.setattr(os, "open", opened)
    monkeypatch.setattr(os, "fsync", fsync)
    monkeypatch.setattr(os, "rename", rename)
    await _put(storage, spool, b"body")
    assert steps == ["file", "rename", "folder", "folder"]
    steps.clear()
    await storage.put(spool.small(b"a small one"))
    assert steps == ["synced as it is written", "rename", "folder", "folder"]
    assert len(_objects(folder)) == 2


async def test_a_duplicate_object_is_stored_once(
    storage: LocalStorage, spool: Spool, folder: Path
) -> None:
    checksum = await _put(storage, spool, b"body")
    first = _path(folder, checksum).stat().st_ino
    await _put(storage, spool, b"body")
    assert _path(folder, checksum).stat().st_ino == first
    assert len(_objects(folder)) == 1
    assert os.listdir(folder.parent / "spool") == []


async def test_concurrent_puts_store_one_intact_object(
    storage: LocalStorage, spool: Spool, folder: Path
) -> None:
    body = os.urandom(300_000)
    checksums = await asyncio.gather(*(_put(storage, spool, body) for _ in range(12)))
    assert len(set(checksums)) == 1
    assert await _read(storage, checksums[0]) == body
    assert len(_objects(folder)) == 1


@pytest.mark.parametrize("damage", [b"", b"bodY", b"body and more"])
async def test_a_damaged_object_is_refused_counted_and_replaced(
    storage: LocalStorage, spool: Spool, folder: Path, damage: bytes
) -> None:
    checksum = hashlib.sha256(b"body").digest()
    path = _path(folder, checksum)
    path.parent.mkdir(parents=True)
    path.write_bytes(damage)
    for _ in range(2):
        with pytest.raises(Unavailable):
            await storage.open(checksum)
    assert storage.damaged == 1
    await _put(storage, spool, b"body")
    assert await _read(storage, checksum) == b"body"
    assert storage.damaged == 0


async def test_an_object_truncated_during_a_read_raises_unavailable(
    storage: LocalStorage, spool: Spool, folder: Path
) -> None:
    checksum = await _put(storage, spool, bytes(3 * MIB))
    blob = await storage.open(checksum)
    os.truncate(_path(folder, checksum), MIB)
    with pytest.raises(Unavailable):
        async for _ in blob.chunks(0, blob.size):
            pass


def _age(path: Path, seconds: float) -> None:
    old = time.time() - seconds
    os.utime(path, (old, old))


async def test_a_sweep_deletes_only_old_unreferenced_objects(
    storage: LocalStorage, spool: Spool, folder: Path
) -> None:
    retained = await _put(storage, spool, b"kept")
    old = await _put(storage, spool, b"old")
    young = await _put(storage, spool, b"young")
    for checksum in (retained, old):
        _age(_path(folder, checksum), 2 * DAY_S)
    assert await storage.sweep({retained}, older_than_s=DAY_S) == 1
    assert await _read(storage, retained) == b"kept"
    assert await _read(storage, young) == b"young"
    with pytest.raises(NotFound):
        await storage.open(old)


async def test_a_sweep_ignores_foreign_files(storage: LocalStorage, folder: Path) -> None:
    strangers = [folder / "ab" / "lost", folder / "ab" / ("z" * 64), folder / "ab" / ".nfs0001"]
    for stranger in strangers:
        stranger.parent.mkdir(exist_ok=True)
        stranger.write_bytes(b"x")
        _age(stranger, 2 * DAY_S)
    assert await storage.sweep(set(), older_than_s=DAY_S) == 0
    assert all(stranger.exists() for stranger in strangers)


async def test_putting_an_object_again_restarts_its_grace_period(
    storage: LocalStorage, spool: Spool, folder: Path
) -> None:
    """It is not referenced yet, and no sweep may take it before it is."""
    checksum = await _put(storage, spool, b"body")
    _age(_path(folder, checksum), 2 * DAY_S)
    await _put(storage, spool, b"body")
    assert await storage.sweep(set(), older_than_s=DAY_S) == 0
    assert await _read(storage, checksum) == b"body"


async def test_an_object_cannot_be_renewed_before_its_directory_is_synced(
    storage: LocalStorage, spool: Spool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Who puts it a second time, or is asked for it by a peer, would promise too much."""
    syncing, go_on = threading.Event(), threading.Event()

    def sync(folder: Path) -> None:
        syncing.set()
        go_on.wait(10)

    with monkeypatch.context() as patch:
        patch.setattr(local, "sync_directory", sync)
        putting = asyncio.create_task(_put(storage, spool, b"body"))
        await asyncio.to_thread(syncing.wait, 10)
        checksum = hashlib.sha256(b"body").digest()
        assert await storage.missing([checksum]) == []
        assert not await storage.renew(checksum, 4)
        go_on.set()
        await putting
    assert await storage.renew(checksum, 4)


async def test_a_concurrent_sweep_never_deletes_a_new_object(
    storage: LocalStorage, spool: Spool, folder: Path
) -> None:
    checksum = hashlib.sha256(b"body").digest()
    for _ in range(40):
        await _put(storage, spool, b"body")
        _age(_path(folder, checksum), 2 * DAY_S)
        await asyncio.gather(
            storage.sweep(set(), older_than_s=DAY_S), _put(storage, spool, b"body")
        )
        assert await _read(storage, checksum) == b"body"


@pytest.mark.parametrize("kind", [errno.ENOSPC, errno.EDQUOT])
async def test_a_full_disk_raises_storage_full_and_leaves_no_object(
    storage: LocalStorage,
    spool: Spool,
    folder: Path,
    kind: int,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def full(descriptor: int) -> None:
        raise OSError(kind, os.strerror(kind))

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(StorageFull):
        await _put(storage, spool, b"body")
    monkeypatch.undo()
    assert _objects(folder) == []
    assert os.listdir(folder.parent / "spool") == []
    await _put(storage, spool, b"body")


async def test_storage_can_be_on_another_file_system_than_the_spool(
    storage: LocalStorage, spool: Spool, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    real = os.rename

    def rename(path: Path, target: Path) -> None:
        if "spool" in path.parts:
            raise OSError(errno.EXDEV, os.strerror(errno.EXDEV))
        real(path, target)

    monkeypatch.setattr(os, "rename", rename)
    checksum = await _put(storage, spool, b"body")
    assert await _read(storage, checksum) == b"body"
    assert _objects(folder) == [checksum.hex()]
    assert os.listdir(folder.parent / "spool") == []


# bodies on their way in


async def test_the_spool_computes_the_size_and_checksum_of_a_body(spool: Spool) -> None:
    pieces = [os.urandom(FLUSH_AT // 3) for _ in range(7)]
    async with spool.take(_chunks(*pieces), 10 * MIB) as spooled:
        body = b"".join(pieces)
        assert spooled == Spooled(spooled.path, len(body), hashlib.sha256(body).digest())
        assert spooled.path.read_bytes() == body
        assert spooled.path.stat().st_mode & 0o077 == 0
    assert not spooled.path.exists()


async def test_the_spool_rejects_an_oversized_body(spool: Spool, tmp_path: Path) -> None:
    for pieces in ((b"x" * 11,), (b"x" * 5, b"x" * 6)):
        with pytest.raises(TooLarge):
            async with spool.take(_chunks(*pieces), 10):
                pytest.fail("taken")
    async with spool.take(_chunks(b"x" * 10), 10) as spooled:
        assert spooled.size == 10
    assert os.listdir(tmp_path / "spool") == []


async def test_a_failed_upload_deletes_its_spool_file(spool: Spool, tmp_path: Path) -> None:
    async def failing() -> AsyncIterator[bytes]:
        yield b"x" * 100
        raise ConnectionResetError("gone")

    with pytest.raises(ConnectionResetError):
        async with spool.take(failing(), 1000):
            pytest.fail("taken")
    assert os.listdir(tmp_path / "spool") == []


async def test_a_canceled_upload_finishes_its_writes_and_deletes_its_spool_file(
    spool: Spool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The number of a closed file may be another upload's: no thread may still write to it."""
    real, writing, done = os.write, asyncio.Event(), []
    loop = asyncio.get_running_loop()

    def slow(descriptor: int, data: Any) -> int:
        loop.call_soon_threadsafe(writing.set)
        time.sleep(0.05)  # on a thread: the write takes its time
        done.append(os.readlink(f"/proc/self/fd/{descriptor}"))
        return real(descriptor, data)

    monkeypatch.setattr(os, "write", slow)

    async def take() -> None:
        async with spool.take(_chunks(bytes(2 * FLUSH_AT)), 10 * MIB):
            pytest.fail("taken")

    task = asyncio.create_task(take())
    await writing.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert done
    assert all("spool" in path for path in done)
    assert os.listdir(tmp_path / "spool") == []


async def test_startup_deletes_leftover_spool_files(tmp_path: Path) -> None:
    left = tmp_path / "spool" / "left"
    left.parent.mkdir()
    left.write_bytes(b"x")
    Spool(tmp_path / "spool")
    assert not left.exists()
