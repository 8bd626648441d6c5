"""An export equals the tables at one log index, and reads only the ranges that changed."""

import asyncio
import random

import msgspec
import pytest

from cluster import export, restore
from cluster.consensus import history
from cluster.export import END, START, Exporter, write_snapshot
from cluster.storage import file_check, log_entries
from cluster.storage.environment import CheckInterrupted
from tests.cluster.tables import Book, Note, increment, put


@pytest.fixture(autouse=True)
def small_chunks(monkeypatch):
    monkeypatch.setattr(export, "CHUNK_BYTES_MIN", 256)


class Exports:
    def __init__(self, node):
        self.store, self.reads, self.on_read = node.store, 0, lambda: None
        self.exporter = Exporter(node.store, self.save, lambda data: True)

    def save(self, chunk):
        self.reads += 1
        self.on_read()
        return chunk.data

    async def commit(self):
        await self.store.transact(increment, "exports")

    async def checked(self, commit=None):
        self.reads = 0
        result = await self.exporter.export(raw_rows, commit or self.commit)
        rows = [tuple(row) for data in result.chunks for row in msgspec.msgpack.decode(data)]
        assert rows == [row for row in result.description if b"." not in row[0].split(b"\0")[0]]
        for data in (*result.chunks, result.metadata):  # as earlier releases encoded them
            assert msgspec.msgpack.encode(msgspec.msgpack.decode(data)) == data
        return result


def raw_rows(view):
    return list(view._rows.scan(START, END))


def change(tx, seed, count):
    choices = random.Random(seed)
    for _ in range(count):
        name, text = str(choices.randrange(300)), "x" * choices.randrange(80)
        note = Note(shelf="é", title=name, author=text[:3], text=text)
        row = choices.choice([note, Book(name=name, tags=(text, "all"))])
        (tx.delete if choices.random() < 0.3 else tx.put)(row)


async def test_incremental_exports_equal_full_ones_and_restore_every_index(
    node, open_node, tmp_path
):
    exports = Exports(node)
    await exports.checked()
    for seed in range(30):
        await node.store.transact(change, seed, 400 if seed % 10 == 0 else 3)
        result = await exports.checked()
    assert exports.reads < len(result.chunks) / 4
    full = await Exports(node).checked()
    assert len(set(full.chunks) - set(result.chunks)) == 1  # the counter

    write_snapshot(tmp_path / "snapshot", result.metadata, result.chunks)
    restore(tmp_path / "restored", tmp_path / "snapshot", name="n1")
    restored = await open_node(directory=tmp_path / "restored")
    with restored.store.view() as view:
        rows = raw_rows(view)
    assert rows.pop(1)[0].startswith(history.PREFIX)  # the epoch of the restored cluster
    assert rows == result.description
    assert await restored.store.transact(increment, "new") == 1


async def test_writes_during_an_export_do_not_tear_it(node):
    await node.store.transact(change, 0, 400)
    exports, loop = Exports(node), asyncio.get_running_loop()

    def write():
        if exports.reads % 3 == 0:
            work = node.store.transact(change, exports.reads, 2)
            asyncio.run_coroutine_threadsafe(work, loop).result()

    exports.on_read = write
    for _ in range(3):
        await exports.checked()


@pytest.mark.parametrize("snapshot_installed", [False, True])
async def test_a_change_that_is_announced_late_is_exported(node, monkeypatch, snapshot_installed):
    exports, late = Exports(node), []
    await node.store.transact(change, 0, 100)
    await exports.checked()
    with monkeypatch.context() as patch:
        patch.setattr(node.store, "_publish_change", late.append)
        await node.store.transact(put, Book(name="0 late"))  # far from the counter's chunk

    async def commit():
        if late and snapshot_installed:
            node.store.invalidate_all(late.pop().index)
        elif late:
            node.store._publish_change(late.pop())
        await exports.commit()

    await exports.checked(commit)


async def test_too_many_changes_cause_a_full_export(node, monkeypatch):
    monkeypatch.setattr(export, "CHANGES_MAX", 10)
    exports = Exports(node)
    for seed in range(2):
        await node.store.transact(change, seed, 100)
        assert len(exports.exporter._changes) <= 10
        await exports.checked()


async def test_tables_of_a_newer_release_are_exported(node):
    exports = Exports(node)
    await node.store.transact(change, 0, 100)
    await exports.checked()
    for value in (b"added", b"changed", None):
        writes = tuple(log_entries.Write(key, value, ()) for key in (b"later\0a\0", b"zz\0a\0"))
        deadline = asyncio.get_running_loop().time() + 60
        await node.store.propose(log_entries.Commit((), (), writes), deadline)
        result = await exports.checked()
        assert (b"later\0a\0" in dict(result.description)) == bool(value)


@pytest.mark.parametrize("interruptions", [1, 2])
async def test_a_check_that_the_growth_of_the_map_interrupts_is_repeated_once(
    node, monkeypatch, interruptions
):
    remaining, check = iter(range(interruptions)), file_check.check

    def check_during_growth(path, **options):
        if next(remaining, None) is not None:
            node.store._state._env._grow()
        return check(path, **options)

    monkeypatch.setattr(file_check, "check", check_during_growth)
    await node.store.transact(change, 0, 10)
    if interruptions == 1:
        assert (await Exports(node).checked()).chunks
    else:
        with pytest.raises(CheckInterrupted):
            await Exports(node).checked()
