"""Small objects share one fsync, and survive a crash."""

from __future__ import annotations

import asyncio
import errno
import hashlib
import itertools
import os
import random
import shutil
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from structlog.testing import capture_logs

from hexhub.errors import NotFound, StorageFull, StorageReadOnly
from hexhub.storage import Spooled
from hexhub.storage.disk import group_commit, journal
from hexhub.storage.disk.file_system import FileSystem
from hexhub.storage.disk.local import LocalStorage
from tests.support.polling import eventually

NUMBERS = itertools.count()


def opened(folder: Path) -> LocalStorage:
    return LocalStorage(folder / "storage", journals=folder / "arriving")


def small(folder: Path, body: bytes) -> Spooled:
    return Spooled(
        folder / f"spooled {next(NUMBERS)}", len(body), hashlib.sha256(body).digest(), body
    )


async def put(storage: LocalStorage, folder: Path, *bodies: bytes) -> list[bytes]:
    """Their checksums; they arrive together."""
    objects = [small(folder, body) for body in bodies]
    await asyncio.gather(*(storage.put(each) for each in objects))
    return [each.checksum for each in objects]


async def read(storage: LocalStorage, checksum: bytes) -> bytes:
    return await (await storage.open(checksum)).read()


def own_file(folder: Path, checksum: bytes) -> Path:
    return folder / "storage" / checksum.hex()[:2] / checksum.hex()


def journals(folder: Path) -> list[Path]:
    return sorted((folder / "arriving").glob("0*"))


def crashed(folder: Path, to: Path) -> Path:
    """A copy of the folder as it is now: what a killed node leaves."""
    shutil.copytree(folder, to)
    return to


BODIES = [b"", b"x", *(f"package {number} ".encode() * 500 for number in range(20))]


async def test_concurrent_puts_share_one_fsync(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    syncs: list[int] = []
    first, go_on = threading.Event(), threading.Event()
    real = os.fsync

    def sync(descriptor: int) -> None:
        syncs.append(descriptor)
        first.set()
        go_on.wait(10)
        real(descriptor)

    storage = opened(tmp_path)
    await put(storage, tmp_path, b"so that there is a journal")
    monkeypatch.setattr(os, "fsync", sync)
    alone = asyncio.create_task(put(storage, tmp_path, b"the first"))
    await asyncio.to_thread(first.wait, 10)
    together = asyncio.create_task(put(storage, tmp_path, *BODIES))
    await eventually(lambda: storage._group_commit._arrivals.qsize() == len(BODIES))
    go_on.set()
    checksums = await together + await alone
    assert len(syncs) == 2
    assert [await read(storage, each) for each in checksums] == [*BODIES, b"the first"]
    await storage.close()
    assert journals(tmp_path) == []


async def test_an_object_is_invisible_until_it_is_durable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    writing, go_on = threading.Event(), threading.Event()
    real = os.fsync

    def sync(descriptor: int) -> None:
        writing.set()
        go_on.wait(10)
        real(descriptor)

    storage = opened(tmp_path)
    monkeypatch.setattr(os, "fsync", sync)
    body = small(tmp_path, b"body")
    puts = [asyncio.create_task(storage.put(body)) for _ in range(2)]
    await asyncio.to_thread(writing.wait, 10)
    assert not await storage.renew(body.checksum, body.size)
    assert await storage.missing([body.checksum]) == [body.checksum]
    with pytest.raises(NotFound):
        await storage.open(body.checksum)
    third = asyncio.create_task(storage.put(body))
    done, _ = await asyncio.wait([*puts, third], timeout=0.02)
    assert not done
    go_on.set()
    await asyncio.gather(*puts, third)
    assert await storage.renew(body.checksum, body.size)
    await storage.close()


def gone(path: Path) -> None:
    path.unlink()


def emptied(path: Path) -> None:
    path.write_bytes(b"")


def zeros(path: Path) -> None:
    path.write_bytes(bytes(path.stat().st_size))


@pytest.mark.parametrize("lose", [gone, emptied, zeros])
async def test_startup_restores_lost_objects_from_the_journal(
    tmp_path: Path, lose: Callable[[Path], None]
) -> None:
    folder = tmp_path / "node"
    storage = opened(folder)
    checksums = await put(storage, folder, *BODIES)
    after = crashed(folder, tmp_path / "after")
    await storage.close()
    for checksum in checksums:
        lose(own_file(after, checksum))
    storage = opened(after)
    assert [await read(storage, checksum) for checksum in checksums] == BODIES
    assert storage.damaged == 0
    assert journals(after) == []
    await storage.close()


class Power:
    """Copies what a loss of power might leave at random steps of those who write.

    Of a journal there is what was synced, and any part of the rest. Of an object's own file there is
    anything, unless the whole file system was synced since, or the file and then its folder were.
    """

    def __init__(
        self, folder: Path, to: Path, chance: random.Random, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        self.folder = folder
        self.to = to
        self.chance = chance
        self.stored: dict[bytes, bytes] = {}
        self.erased: set[bytes] = set()
        self.losses: list[tuple[Path, dict[bytes, bytes], set[bytes]]] = []
        self._synced: dict[str, int] = {}
        self._durable: set[str] = set()
        self._written_through: set[Path] = set()
        self.may_checkpoint = threading.Event()
        self._lock = threading.RLock()
        for call in ("open", "pwrite", "fsync", "rename", "unlink"):
            monkeypatch.setattr(os, call, self._step(getattr(os, call)))
        real = FileSystem.sync

        def sync(system: FileSystem) -> None:
            there = {path.name for path in folder.glob("storage/??/*")}
            self.may_checkpoint.wait()
            real(system)
            self._durable |= there

        monkeypatch.setattr(FileSystem, "sync", sync)

    def _step(self, call: Callable[..., Any]) -> Callable[..., Any]:
        def step(*arguments: Any, **more: Any) -> Any:
            with self._lock:
                if call.__name__ == "open":
                    if arguments[1] & os.O_SYNC == os.O_SYNC:
                        self._written_through.add(Path(arguments[0]))
                    return call(*arguments, **more)
                if self.chance.random() < 0.1 and len(self.losses) < 40:
                    self._lose()
                done = call(*arguments, **more)
                if call.__name__ == "fsync":
                    path = Path(os.readlink(f"/proc/self/fd/{arguments[0]}"))
                    self._synced[path.name] = path.stat().st_size  # of a folder it is not used
                    self._durable |= {
                        each.name for each in self._written_through if each.parent == path
                    }
                if call.__name__ == "rename":
                    source, target = map(Path, arguments[:2])
                    self._durable.discard(target.name)
                    if source in self._written_through:
                        self._written_through ^= {source, target}
            return done

        return step

    def _lose(self) -> None:
        stored, erased = dict(self.stored), set(self.erased)
        after = self.to / str(len(self.losses))
        self.losses.append((after, stored, erased))
        for path in self.folder.glob("arriving/0*"):
            content = path.read_bytes()
            synced = self._synced.get(path.name, 0)
            retained = self.chance.randint(synced, len(content))
            rest = bytes(self.chance.randint(0, len(content) - retained))
            _write(after / "arriving" / path.name, content[:retained] + rest)
        for path in self.folder.glob("storage/??/*"):
            content = path.read_bytes()
            left = [content, b"", bytes(len(content)), None]
            found = content if path.name in self._durable else self.chance.choice(left)
            if found is not None:
                _write(after / path.relative_to(self.folder), found)


def _write(path: Path, content: bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(4))
async def test_power_loss_never_loses_an_acknowledged_object(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    chance = random.Random(seed)
    monkeypatch.setattr(group_commit, "JOURNAL_MAX", 30_000)
    folder = tmp_path / "node"
    storage = opened(folder)
    with monkeypatch.context() as patch:
        power = Power(folder, tmp_path, chance, patch)

        async def work(name: int) -> None:
            for number in range(10):
                body = chance.randbytes(chance.randint(0, 4000)) + bytes([name, number])
                (checksum,) = await put(storage, folder, body)
                power.stored[checksum] = body
                if chance.random() < 0.2:
                    del power.stored[checksum]
                    await storage.erase(checksum)
                    power.erased.add(checksum)

        if seed % 2:  # Otherwise both journals fill up, and objects are then synced one by one.
            power.may_checkpoint.set()
        try:
            await asyncio.gather(*(work(name) for name in range(6)))
        finally:
            power.may_checkpoint.set()
        await storage.close()
    assert journals(folder) == []
    assert len(power.losses) > 3
    for after, stored, erased in power.losses:
        storage = opened(after)
        for checksum, body in stored.items():
            assert await read(storage, checksum) == body
        assert sorted(await storage.missing(erased)) == sorted(erased)
        await storage.close()


async def test_erasing_an_object_removes_it_from_the_journal(tmp_path: Path) -> None:
    folder = tmp_path / "node"
    storage = opened(folder)
    secret, other, last = await put(storage, folder, b"a secret" * 100, b"other", b"last")
    await storage.erase(secret)
    after = crashed(folder, tmp_path / "after")
    await storage.close()
    assert not any(b"secret" in path.read_bytes() for path in after.rglob("*") if path.is_file())
    shutil.rmtree(after / "storage")
    storage = opened(after)
    assert await storage.missing([secret, other, last]) == [secret]
    await storage.close()


async def test_a_damaged_record_is_logged_and_does_not_affect_others(tmp_path: Path) -> None:
    folder = tmp_path / "node"
    storage = opened(folder)
    first, hit, last = [
        (await put(storage, folder, body))[0] for body in (b"first", b"to be hit", b"last")
    ]
    after = crashed(folder, tmp_path / "after")
    await storage.close()
    (path,) = journals(after)
    content = path.read_bytes()
    for damage in (b"to be hit", hit):  # in the bytes, and in the head
        again = crashed(after, tmp_path / damage.hex())
        shutil.rmtree(again / "storage")
        journals(again)[0].write_bytes(content.replace(damage, bytes(len(damage))))
        with capture_logs() as lines:
            storage = opened(again)
        assert await storage.missing([first, hit, last]) == [hit]
        assert len(lines) == 1
        if damage != hit:
            assert lines[0]["object"] == hit.hex()
            assert storage.damaged == 1
            await put(storage, again, b"to be hit")
            assert (storage.damaged, storage.repaired) == (0, 1)
        await storage.close()


async def test_a_torn_last_record_is_ignored_silently(tmp_path: Path) -> None:
    folder = tmp_path / "node"
    storage = opened(folder)
    (retained,) = await put(storage, folder, b"kept")
    after = crashed(folder, tmp_path / "after")
    (torn,) = await put(storage, folder, b"torn" * 100)
    whole = journals(folder)[0].read_bytes()
    await storage.close()
    (path,) = journals(after)
    for length in range(path.stat().st_size, len(whole), 7):
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(whole[:length])
        with capture_logs() as lines:
            storage = opened(after)
        assert await storage.missing([retained, torn]) == [torn]
        assert lines == []
        await storage.close()


@pytest.mark.parametrize("call", ["open", "pwrite", "fsync", "write", "rename"])
@pytest.mark.parametrize(
    ("number", "raised"), [(errno.ENOSPC, StorageFull), (errno.EROFS, StorageReadOnly)]
)
async def test_a_failed_write_raises_an_error_and_later_writes_succeed(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    call: str,
    number: int,
    raised: type[Exception],
) -> None:
    folder = tmp_path / "node"
    storage = opened(folder)
    before = await put(storage, folder, *BODIES)

    def fails(*_: Any, **__: Any) -> None:
        raise OSError(number, os.strerror(number))

    with monkeypatch.context() as patch:
        patch.setattr(os, call, fails)
        results = await asyncio.gather(
            *(storage.put(small(folder, body)) for body in (b"one", b"two")), return_exceptions=True
        )
    assert [type(result) for result in results] == [raised, raised]
    assert {path.name for path in folder.glob("storage/??/*")} == {each.hex() for each in before}
    await eventually(lambda: not journals(folder))  # which makes room
    later = await put(storage, folder, b"one", b"later")
    after = crashed(folder, tmp_path / "after")
    await storage.close()
    for checksum in later:
        own_file(after, checksum).unlink()
    storage = opened(after)
    assert await storage.missing([*before, *later]) == []
    await storage.close()


async def test_the_journal_is_retained_until_its_objects_are_synced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fails(_: FileSystem) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    monkeypatch.setattr(group_commit, "JOURNAL_MAX", 0)
    with monkeypatch.context() as patch, capture_logs() as lines:
        patch.setattr(FileSystem, "sync", fails)
        storage = opened(tmp_path)
        checksums = await put(storage, tmp_path, b"the one that fills it")
        await eventually(lambda: bool(lines))
        # From here on each is synced by itself, so no more journals pile up.
        checksums += await put(storage, tmp_path, *BODIES)
        await storage.close()
    assert [line["log_level"] for line in lines] == ["error"]
    assert len(journals(tmp_path)) == 1
    shutil.rmtree(tmp_path / "storage" / checksums[0].hex()[:2])
    storage = opened(tmp_path)
    assert await storage.missing(checksums) == []
    assert journals(tmp_path) == []
    await storage.close()


async def test_an_object_is_rewritten_from_the_journal_after_a_failed_sync(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The system tells of it once, and may go on showing what never reached the disk."""
    real, reported = FileSystem.sync, []

    def fails_once(system: FileSystem) -> None:
        if not reported:
            reported.append(True)
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        real(system)

    monkeypatch.setattr(FileSystem, "sync", fails_once)
    storage = opened(tmp_path)
    (checksum,) = await put(storage, tmp_path, b"body")
    before = own_file(tmp_path, checksum).stat().st_ino
    await storage.close()
    assert own_file(tmp_path, checksum).stat().st_ino != before
    assert own_file(tmp_path, checksum).read_bytes() == b"body"
    assert journals(tmp_path) == []


async def test_the_journal_is_flushed_at_its_object_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each costs a start after a crash a file."""
    monkeypatch.setattr(group_commit, "JOURNAL_OBJECTS_MAX", 10)
    storage = opened(tmp_path)
    for _ in range(2):
        await put(storage, tmp_path, *(os.urandom(8) for _ in range(20)))
    await eventually(lambda: not journals(tmp_path))
    await storage.close()


async def test_an_idle_journal_is_flushed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(group_commit, "IDLE_S", 0.01)
    storage = opened(tmp_path)
    for body in (b"one", b"two"):
        await put(storage, tmp_path, body)
        await eventually(lambda: not journals(tmp_path))
    await storage.close()


async def test_objects_bypass_the_journal_without_syncfs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hexhub.storage.disk.file_system.SYNCFS_TYPES", {})
    storage = opened(tmp_path)
    checksums = await put(storage, tmp_path, *BODIES)
    assert journals(tmp_path) == []
    assert [await read(storage, checksum) for checksum in checksums] == BODIES
    await storage.close()


async def test_a_second_process_does_not_touch_the_journal(tmp_path: Path) -> None:
    storage = opened(tmp_path)
    checksums = await put(storage, tmp_path, *BODIES)
    other = opened(tmp_path)
    checksums += await put(other, tmp_path, b"by another")
    await other.close()
    assert len(journals(tmp_path)) == 1
    assert await storage.missing(checksums) == []
    await storage.close()


async def test_a_canceled_put_does_not_affect_its_batch(tmp_path: Path) -> None:
    storage = opened(tmp_path)
    tasks = [asyncio.create_task(put(storage, tmp_path, body)) for body in BODIES]
    await asyncio.sleep(0)
    for task in tasks[::2]:
        task.cancel()
    results = await asyncio.gather(*tasks, return_exceptions=True)
    assert [type(result) for result in results[1::2]] == [list] * len(tasks[1::2])
    await storage.close()


async def test_a_concurrent_sweep_never_deletes_a_rewritten_object(tmp_path: Path) -> None:
    storage = opened(tmp_path)
    for _ in range(40):
        (checksum,) = await put(storage, tmp_path, b"body")
        old = time.time() - 1000
        os.utime(own_file(tmp_path, checksum), (old, old))
        await asyncio.gather(
            storage.sweep(set(), older_than_s=500), put(storage, tmp_path, b"body")
        )
        assert await read(storage, checksum) == b"body"
    await storage.close()


def test_a_corrupt_journal_never_yields_wrong_data(tmp_path: Path) -> None:
    chance = random.Random(7)
    path = tmp_path / "1"
    bodies = [chance.randbytes(chance.randint(0, 300)) for _ in range(8)]
    written = journal.Journal(path)
    written.append({hashlib.sha256(body).digest(): body for body in bodies})
    written.close()
    whole = path.read_bytes()
    for _ in range(300):
        content = bytearray(whole)
        for _ in range(chance.randint(0, 4)):
            at = chance.randrange(len(content))
            content[at : at + chance.randint(0, 40)] = chance.randbytes(chance.randint(0, 40))
        path.write_bytes(content)
        for record in journal.read(path):
            assert record.data is None or record.data in bodies


async def test_recovery_rewrites_files_that_are_still_readable(tmp_path: Path) -> None:
    storage = opened(tmp_path / "before")
    (checksum,) = await put(storage, tmp_path, b"perhaps only in the page cache")
    after = crashed(tmp_path / "before", tmp_path / "after")
    await storage.close()
    inode = own_file(after, checksum).stat().st_ino
    await opened(after).close()
    assert own_file(after, checksum).stat().st_ino != inode


async def test_slow_file_system_sync_does_not_block_writes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    storage, released = opened(tmp_path), threading.Event()
    monkeypatch.setattr(group_commit, "JOURNAL_OBJECTS_MAX", 1)
    monkeypatch.setattr(FileSystem, "sync", lambda _: released.wait())
    try:
        async with asyncio.timeout(120):
            for body in BODIES:
                assert await read(storage, *await put(storage, tmp_path, body)) == body
        assert [len(list(journal.read(path))) for path in journals(tmp_path)] == [2, 2]
    finally:
        released.set()
        await storage.close()
    assert journals(tmp_path) == []
