"""Damaged tables and snapshots are detected and rebuilt, and never replace intact ones."""

import errno
import hashlib
import itertools
import math
import os
import random
import shutil

import lmdb
import msgspec
import pytest

from cluster import ClusterError, Damaged, DiskFailed, restore
from cluster.consensus import snapshots
from cluster.consensus.divergence import Divergence
from cluster.export import Exporter
from cluster.maintenance import damaged_tables
from cluster.storage import file_check
from cluster.storage.environment import Environment, translate_write_errors
from cluster.storage.rows import RowReader
from cluster.storage.state import CHECKSUM
from tests.cluster.damage import PAGE, change_value, snapshot_file, state_file, zero_pages
from tests.cluster.maintenance.sample_rows import ROW, assert_intact, fill
from tests.cluster.members import get
from tests.cluster.tables import Counter, Note, increment, put
from tests.support.polling import eventually


@pytest.fixture
def data(tmp_path):
    return tmp_path / "data"


@pytest.fixture
async def filled(node):
    await node.store.transact(fill)
    await node.snapshot()
    return node


@pytest.fixture(params=["in this process", "in a child process"])
def checker(request, monkeypatch):
    if request.param == "in a child process":
        monkeypatch.setattr(file_check, "IN_PROCESS_BYTES_MAX", 0)
        monkeypatch.setattr(file_check, "_check_here", None)  # no silent fallback


DAMAGE = {
    "page": lambda data: zero_pages(state_file(data), ROW),
    "value": lambda data: change_value(state_file(data), ROW, ROW.upper()),
    "database name": lambda data: change_value(state_file(data), b"rows", b"rowz"),
    "truncation": lambda data: os.truncate(state_file(data), 3 * PAGE),
    "generation": lambda data: (data / "state/CURRENT").write_bytes(b"\xff\x00"),
}


@pytest.mark.extended
@pytest.mark.parametrize("snapshot", [True, False])
@pytest.mark.parametrize(
    ("kind", "clean"),
    [*((kind, True) for kind in DAMAGE), ("page", False), ("database name", False)],
)
async def test_a_start_rebuilds_damaged_tables(open_node, data, kind, clean, snapshot):
    node = await open_node()
    await node.store.transact(fill)
    if snapshot:
        await node.snapshot()
    for _ in range(3):
        await node.store.transact(increment, "c")
    await node.close()
    if not clean:
        state_file(data).with_name(CHECKSUM).unlink()
    DAMAGE[kind](data)
    node = await open_node()
    assert_intact(node)
    assert get(node, Counter, "c").value == 3
    assert (damaged_tables.last_rebuild(data).folder / "state/1/data.mdb").exists()


async def test_only_the_last_damaged_tables_are_retained(open_node, filled, data):
    for _ in range(3):
        await filled.close()
        zero_pages(state_file(data), ROW)
        filled = await open_node()
    assert len(list(data.glob("damaged*/**/data.mdb"))) == 1


async def test_a_clean_restart_skips_the_structure_check(open_node, filled, data, monkeypatch):
    monkeypatch.setattr("cluster.storage.state.ALWAYS_CHECKED_BYTES", 0)
    checked, real = [], file_check.check
    monkeypatch.setattr(file_check, "check", lambda path: checked.append(path) or real(path))
    await filled.close()
    checksum = state_file(data).with_name(CHECKSUM)
    outdated = checksum.read_bytes()
    node = await open_node()
    assert state_file(data) not in checked
    await node.store.transact(increment, "c")
    await node.close()
    checksum.write_bytes(outdated)  # an older program leaves it in place
    await open_node()
    assert state_file(data) in checked
    assert damaged_tables.last_rebuild(data) is None


async def test_a_member_without_quorum_rebuilds_up_to_its_commit_index(members):
    a, b, c = await members.three()
    await c.snapshot()
    await a.store.transact(fill)
    await a.store.transact(increment, "c")
    for node in (c, b, a):
        await node.close()
    zero_pages(state_file(c.settings.directory), ROW)
    assert_intact(await members.open("c"))


@pytest.mark.extended
async def test_damaged_tables_replace_no_snapshot_and_are_not_exported(
    open_node, filled, data, checker
):
    await filled.store.transact(increment, "c")
    before = snapshots.load(data / "snapshots")
    zero_pages(state_file(data), ROW)
    with pytest.raises(Damaged, match=r"data\.mdb is damaged"):
        await filled.snapshot()
    assert snapshots.load(data / "snapshots") == before
    await filled.integrity.damage_found.wait()
    with pytest.raises(Damaged):
        await Exporter(filled.store, bytes, bool).export(repr, filled.store.barrier)
    await filled.close()
    node = await open_node()
    assert_intact(node)
    assert get(node, Counter, "c").value == 1


@pytest.mark.parametrize("content", [ROW, b"recent"], ids=["row", "list of databases"])
async def test_a_read_of_a_damaged_page_reports_the_damage(filled, data, content):
    zero_pages(state_file(data), content)
    with pytest.raises(Damaged, match="is damaged"):
        get(filled, Note, "s", "0100")
    await filled.integrity.damage_found.wait()


@pytest.mark.parametrize(
    "read",
    [
        RowReader.applied,
        RowReader.schema_number,
        RowReader.metadata,
        RowReader.history,
        pytest.param(lambda rows: rows.follows(bytes(16)), id="follows"),
    ],
)
async def test_a_read_of_damaged_metadata_reports_the_damage(filled, data, read):
    zero_pages(state_file(data), b"recent")
    rows = filled.store.read_rows()
    try:
        with pytest.raises(Damaged, match="is damaged"):
            read(rows)
    finally:
        rows.leave()
    await filled.integrity.damage_found.wait()


async def test_a_read_of_the_damaged_schema_reports_the_damage(filled, data):
    zero_pages(state_file(data), b"recent")
    with pytest.raises(Damaged, match="is damaged"):
        _ = filled.store.schema_number
    await filled.integrity.damage_found.wait()


async def test_a_comparison_that_cannot_read_the_applied_index_reports_the_damage(filled, data):
    zero_pages(state_file(data), b"recent")
    with pytest.raises(Damaged, match="is damaged"):
        await filled.integrity.compare()
    await filled.integrity.damage_found.wait()


def test_a_write_to_a_damaged_page_names_the_damage():
    with pytest.raises(DiskFailed, match="page is damaged"), translate_write_errors():
        raise lmdb.CorruptedError("MDB_CORRUPTED")


async def test_a_bad_copy_does_not_replace_the_snapshot(filled, data, monkeypatch):
    await filled.store.transact(increment, "c")
    before, real = snapshots.load(data / "snapshots"), Environment.copy

    def copy(self, txn, fd):
        real(self, txn, fd)
        os.pwrite(fd, bytes(PAGE), 3 * PAGE)

    monkeypatch.setattr(Environment, "copy", copy)
    with pytest.raises(ClusterError, match="could not be written"):
        await filled.snapshot()
    assert [path.name for path in (data / "snapshots").glob("*.mdb")] == [before.file]
    assert not filled.integrity.damage


@pytest.mark.extended
async def test_no_damage_crashes_the_check(filled, data, tmp_path):
    content, chance, found = snapshot_file(data).read_bytes(), random.Random(1), 0
    intact = file_check.check(snapshot_file(data), digest=True)
    for start in range(0, len(content), 256):
        for junk in (bytes(256), chance.randbytes(256)):
            (tmp_path / "copy").write_bytes(content[:start] + junk + content[start + 256 :])
            found += file_check.check(tmp_path / "copy", digest=True) != intact
    assert found > len(content) / 256 / 2


async def test_compaction_replaces_a_damaged_snapshot_first(filled, data):
    change_value(snapshot_file(data), ROW, ROW.upper())
    await filled.compact()
    assert_intact(filled)


async def test_automatic_compaction_does_not_use_a_damaged_snapshot(
    open_node, filled, data, monkeypatch
):
    await filled.close()
    damaged = snapshot_file(data)
    change_value(damaged, ROW, ROW.upper())
    verdicts = iter([True])
    monkeypatch.setattr(
        "cluster.consensus.raft.should_compact", lambda *sizes: next(verdicts, False)
    )
    node = await open_node()
    await eventually(lambda: not damaged.exists())
    assert_intact(node)
    assert sorted(path.name for path in (data / "state").iterdir()) == ["1", "CURRENT"]


async def test_a_failed_compaction_leaves_no_partial_copy(filled, data, monkeypatch):
    def copy_file(source, target):
        target.write_bytes(b"half")
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr("cluster.storage.state.copy_file", copy_file)
    with pytest.raises(ClusterError, match="not compacted"):
        await filled.compact()
    assert sorted(path.name for path in (data / "state").iterdir()) == ["1", "CURRENT"]


def damage_with_matching_digest(directory):
    """What an older program produced when it took a snapshot of damaged tables."""
    file, folder = snapshot_file(directory), directory / "snapshots"
    zero_pages(file, ROW)
    digest = hashlib.blake2b(file.read_bytes(), digest_size=32).digest()
    meta = msgspec.structs.replace(snapshots.load(folder), digest=digest)
    (folder / "META").write_bytes(msgspec.msgpack.encode(meta))
    return meta


async def test_a_restore_checks_the_structure(filled, data, tmp_path):
    shutil.copytree(data / "snapshots", tmp_path / "copy/snapshots")
    damage_with_matching_digest(tmp_path / "copy")
    with pytest.raises(Damaged, match="is damaged"):
        restore(tmp_path / "restored", tmp_path / "copy/snapshots", name="n2")


@pytest.fixture
async def behind(members):
    """The leader, the other voter, and a function that starts the member that needs a snapshot."""
    a, b, c = await members.three()
    await c.close()
    await a.store.transact(fill)
    for node in (a, b):
        for _ in range(3):
            await node.store.transact(increment, "c")
    for node in (a, b):
        await node.snapshot()
        await eventually(lambda node=node: node.raft.journal.first_index > c.store.applied)
    return a, b, lambda **more: members.open("c", bind=c.address, **more)


async def test_a_follower_rejects_a_snapshot_of_damaged_tables(behind):
    a, b, start = behind
    for node in (a, b):
        node.raft.snapshots.meta = damage_with_matching_digest(node.settings.directory)
    c = await start()
    await eventually(lambda: "is damaged" in c.integrity.transfer_failure)
    assert get(c, Counter, "c") is None
    for node in (a, b):
        await node.integrity.verify_snapshot()
    await eventually(lambda: get(c, Counter, "c") is not None)
    assert_intact(c)


async def test_a_leader_replaces_its_deleted_snapshot(behind):
    a, b, start = behind
    for node in (a, b):
        snapshot_file(node.settings.directory).unlink()
    c = await start()
    await eventually(lambda: get(c, Counter, "c") is not None)
    assert_intact(c)


@pytest.mark.parametrize("pieces", ["within the window", "beyond the window"])
@pytest.mark.parametrize("fault", ["write", "space check"])
async def test_a_failed_transfer_is_retried(behind, monkeypatch, fault, pieces):
    a, _, start = behind
    freed = []
    monkeypatch.setattr(snapshots, "RETRY_TRANSFER_SECONDS", 0.05)
    monkeypatch.setattr(snapshots, "PIECE_BYTES", 8192 if pieces == "within the window" else 256)
    with monkeypatch.context() as full:
        if fault == "write":
            real = snapshots._IncomingTransfer

            def onto_full_disk(id_, meta, path, file):
                file.close()
                return real(id_, meta, path, open("/dev/full", "wb"))

            full.setattr(snapshots, "_IncomingTransfer", onto_full_disk)
        else:
            full.setattr("cluster.settings.NodeSettings.room", lambda self, size=0: bool(freed))
        c = await start()
        await eventually(
            lambda: "space" in c.integrity.transfer_failure,
            lambda: (
                f"a failed transfer; receiving: {c.raft.snapshots.moving}, "
                f"sending: {a.raft.snapshots.sending}, {c.status()}, {a.status()}"
            ),
        )
    freed.append(True)
    await a.store.transact(put, Note(shelf="later", title="t"))
    await eventually(lambda: get(c, Note, "later", "t") is not None)
    assert_intact(c)
    assert not c.integrity.transfer_failure


async def test_a_transfer_begins_after_the_histories_are_compared(behind, monkeypatch):
    """Until then, the leader drops its own messages. On a slow link, that was a whole window."""
    a, b, start = behind
    monkeypatch.setattr(snapshots, "PIECE_BYTES", 256)
    monkeypatch.setattr(snapshots, "STALLED_TRANSFER_SECONDS", math.inf)
    real, pongs = Divergence.incoming, []

    def with_late_pongs(self, member, message):
        if message["type"] == "pong" and member not in (a.raft.member, b.raft.member):
            pongs.append(member)
            if len(pongs) <= 10:
                return False
        return real(self, member, message)

    monkeypatch.setattr(Divergence, "incoming", with_late_pongs)
    c = await start()
    await eventually(lambda: get(c, Counter, "c") is not None)
    assert_intact(c)


async def test_a_transfer_that_the_receiver_never_saw_is_repeated(behind, monkeypatch):
    _, _, start = behind
    monkeypatch.setattr(snapshots, "PIECE_BYTES", 256)
    monkeypatch.setattr(snapshots, "STALLED_TRANSFER_SECONDS", 0.5)
    real, seen = snapshots.Snapshots.setTransmissionData, itertools.count()

    def without_first_window(self, data):
        return next(seen) > snapshots.WINDOW and real(self, data)

    monkeypatch.setattr(snapshots.Snapshots, "setTransmissionData", without_first_window)
    c = await start()
    await eventually(lambda: get(c, Counter, "c") is not None)
    assert_intact(c)


async def test_a_member_that_is_sent_an_outdated_snapshot_receives_entries_again(
    members, monkeypatch, caplog
):
    caplog.set_level("INFO", "cluster.snapshots")
    monkeypatch.setattr(snapshots, "PIECE_BYTES", 256)
    a, _, c = await members.three()
    await a.store.transact(fill)
    await c.store.barrier()
    await a.snapshot()
    await eventually(lambda: a.raft.peers.applied.get(c.raft.member) == a.raft.applied)
    late_rejection = {"next_node_idx": 1, "reset": True, "success": False, "term": a.raft.term}
    message = {"type": "next_node_idx", **late_rejection}
    caplog.clear()
    a.raft.call(lambda: a.raft.guard.incoming(c.raft.member, message))
    await eventually(lambda: "receiving the snapshot" in caplog.text)
    await a.store.transact(increment, "c")
    await eventually(lambda: get(c, Counter, "c") is not None)
