"""Startup recovery: opens the journal, state and snapshot, and checks that they are consistent.

Any state that a crash can leave is repaired, and damaged tables are rebuilt from the snapshot and
the journal. Other inconsistencies raise Damaged. Recovery never deletes the journal.
"""

from __future__ import annotations

import logging
import os
import secrets
import shutil
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import msgspec

from cluster import markers
from cluster.configuration import FORGET, NO_NON_VOTERS, Configuration
from cluster.consensus import snapshots as snapshot_files
from cluster.consensus.compaction import read_batch
from cluster.consensus.journal import NO_OP, Identity, Journal, LogEntry
from cluster.consensus.message_filter import REGULAR
from cluster.consensus.snapshots import Meta, Snapshots
from cluster.errors import Damaged, DataInUse, SchemaTooNew
from cluster.files import copy_file, remove_tree, rename_durably, replace_file, sync_directory
from cluster.maintenance import damaged_tables
from cluster.storage import log_entries
from cluster.storage.environment import DATA
from cluster.storage.log_file import Log
from cluster.storage.state import State

log = logging.getLogger("cluster.recovery")

STATE, RAFT, SNAPSHOTS, CLOSED = "state", "raft", "snapshots", "closed"
JOINING, LEFT, PROMISE, ALONE = "joining", "left", "promise", "alone"
DEPARTURE_RECORDED = "recorded"
"""The content of ALONE. Releases without the former-member marker left the file empty."""
FIRST = ((NO_OP, 0, 0), (NO_OP, 1, 0))
"""Every journal begins after these two empty entries, which count as applied."""
REPLAY_ENTRIES = 4096


class TablesLost(Damaged):
    """The journal is intact, but the tables can only come from another member or a backup."""


@dataclass(frozen=True, slots=True)
class OpenData:
    """An open, consistent data directory."""

    directory: Path
    journal: Journal
    state: State
    snapshots: Snapshots

    def close(self) -> None:
        """Close the journal and the state, and record a clean shutdown if both were synced."""
        try:
            self.journal.close()
        finally:
            self.state.close()
        with suppress(OSError):  # without it, the next start only checks more
            self.state.record_checksum()


def is_fresh(directory: Path) -> bool:
    """Whether this directory has never been part of a cluster."""
    return not (directory / RAFT).exists() and not (directory / JOINING).exists()


def adopt_joined_data(directory: Path) -> None:
    """Replace the data of this node with the data copied from another cluster, if there is any.

    If this is interrupted, the next start completes it.
    """
    staging = directory / JOINING
    if not staging.is_dir():
        return
    log.info("replacing the data in %s with the data of the joined cluster", directory)
    for part in (SNAPSHOTS, STATE, RAFT):
        if (staging / part).is_dir():
            if (directory / part).is_dir():
                shutil.rmtree(directory / part)
            rename_durably(staging / part, directory / part)
    for mark in (PROMISE, ALONE, markers.FORMER_MEMBER, markers.FORMER_PEERS):
        (directory / mark).unlink(missing_ok=True)
    shutil.rmtree(staging)


def archive_data(directory: Path) -> None:
    """Move the data of a removed member aside; the next start creates a new cluster of one."""
    left = directory / LEFT
    if left.exists():
        shutil.rmtree(left)
    left.mkdir()
    markers.write(directory, ALONE, DEPARTURE_RECORDED)
    markers.clear(directory, markers.DRAINED)
    for part in (RAFT, STATE, SNAPSHOTS):
        if (directory / part).is_dir():
            rename_durably(directory / part, left / part)


class JoinCopy:
    """Stages the data of a joining member from the leader's snapshot and log."""

    def __init__(self, directory: Path, meta: Meta, member: str, *, replica: bool = False) -> None:
        self._directory = directory
        self._staging = directory / (JOINING + ".tmp")
        self._meta = meta
        self._member = member
        self._replica = replica
        self._journal: Journal | None = None
        if self._staging.exists():
            shutil.rmtree(self._staging)
        (self._staging / STATE / "1").mkdir(parents=True)
        (self._staging / SNAPSHOTS).mkdir()
        self._file = (self._staging / STATE / "1" / DATA).open("wb")

    def write(self, piece: bytes) -> None:
        """Write the next piece of the snapshot."""
        self._file.write(piece)

    def end(self) -> None:
        """Check the snapshot, and begin a journal after it.

        Raises Damaged when it differs from what was sent.
        """
        meta = self._meta
        self._file.flush()
        os.fsync(self._file.fileno())
        self._file.close()
        try:
            snapshot_files.verify(self._staging / STATE / "1" / DATA, meta)
        except Damaged as error:
            raise Damaged(
                f"the received snapshot is damaged or incomplete ({error}): try again"
            ) from None
        sync_directory(self._staging / STATE / "1")
        replace_file(self._staging / STATE / "CURRENT", b"1")
        self._journal = Journal(Log(self._staging / RAFT, map_size=1 << 20))
        identity = Identity(
            meta.cluster, self._member, meta.members, joins_as_replica=self._replica
        )
        self._journal.begin((meta.before, meta.last), identity, meta.non_voters)

    @property
    def last_index(self) -> int:
        """The index of the last entry received."""
        return self._meta.index if self._journal is None else self._journal.last_index

    def add(self, entries: list[LogEntry]) -> None:
        """Append committed entries."""
        assert self._journal is not None
        for entry in entries:
            self._journal.add(*entry)
        if entries:
            self._journal.setRaftCommitIndex(entries[-1][1])
        self._journal.sync()

    def finish(self) -> None:
        """Mark the copy as complete: the next start uses it."""
        self.close()
        staging = self._directory / JOINING
        if staging.exists():
            shutil.rmtree(staging)
        rename_durably(self._staging, staging)

    def close(self) -> None:
        """Close the snapshot file and the journal without marking the copy as complete."""
        self._file.close()
        if self._journal is not None:
            self._journal.close()
            self._journal = None


def read_configuration(directory: Path) -> Configuration:
    """The members according to a stopped member's log. Raises Damaged."""
    journal = Journal(Log(directory / RAFT, map_size=1 << 20))
    try:
        if not len(journal):
            raise Damaged(f"{directory} contains no data from a cluster member")
        return journal.configuration_at(journal.last_index)
    finally:
        journal.close()


def recover(directory: Path, name: str) -> tuple[int, int]:
    """Make the data of a stopped member a cluster of one with a new identity.

    Returns the index and term that it keeps. Writes that only others acknowledged are lost, and
    members of the old cluster are refused from then on. Raises Damaged or DataInUse.
    """
    new_identity = _identity(name)
    journal = Journal(Log(directory / RAFT, map_size=1 << 20))
    try:
        if not len(journal):
            raise Damaged(f"{directory} contains no data from a cluster member")
        meta = snapshot_files.load(directory / SNAPSHOTS)
        if meta is not None:
            new_meta = msgspec.structs.replace(
                meta,
                cluster=new_identity.cluster,
                members=new_identity.members,
                non_voters=NO_NON_VOTERS,
            )
            replace_file(
                directory / SNAPSHOTS / snapshot_files.META, msgspec.msgpack.encode(new_meta)
            )
        journal.replace_identity(new_identity)
        index = journal.last_index
        term = journal.term_at(index)
    finally:
        journal.close()
    markers.clear(directory, markers.FORMER_MEMBER)
    return index, term or 0


def reconcile(
    directory: Path, name: str, *, map_size: int, room: Callable[[int], bool]
) -> OpenData:
    """Open a data directory, or create one in an empty directory.

    Both database files are verified before they are mapped. Raises Damaged or TablesLost.
    """
    adopt_joined_data(directory)
    markers.clear(directory, CLOSED)  # an older program would trust it after a rollback
    log_ = Log(directory / RAFT, map_size=map_size)
    try:
        journal = Journal(log_)
    except BaseException:
        log_.close()
        raise
    try:
        state = _open_state(directory, journal, map_size)
        try:
            meta = snapshot_files.load(directory / SNAPSHOTS)
            if len(journal) < len(FIRST):
                _begin(journal, state, meta, directory, name)
            check_entry_version(state.entry_version)
            journal.raise_format()
            _ensure_consistent(journal, state, meta, directory)
            _replay_committed(journal, state)
            journal.commit_floor = state.applied[0]
            journal.check_writable()
            _adopt_name(journal, meta, directory, name)
            snapshots = Snapshots(directory / SNAPSHOTS, state, journal, room=room)
        except BaseException:
            state.close()
            raise
    except BaseException:
        journal.close()
        raise
    return OpenData(directory, journal, state, snapshots)


def verify_snapshot(folder: Path) -> Meta:
    """Verify the snapshot in a folder with META and the file that it names. Raises Damaged."""
    meta = snapshot_files.load(folder)
    if meta is None:
        raise Damaged(f"{folder} holds no snapshot: there is no {snapshot_files.META}")
    if Path(meta.file).name != meta.file:
        raise Damaged(f"{folder / snapshot_files.META} names a file outside its folder")
    snapshot_files.verify(folder / meta.file, meta)
    return meta


def restore(directory: Path, source: Path, name: str) -> int:
    """Make `directory` (missing or empty) the data of a new cluster of one, from a snapshot.

    `source` is a folder with META and the file that it names. Returns the index of its last entry.
    Raises Damaged for a damaged snapshot, DataInUse when the directory is not empty.
    """
    if directory.exists() and any(directory.iterdir()):
        raise DataInUse(f"{directory} is not empty; a snapshot is restored into an empty directory")
    meta = verify_snapshot(source)
    staging = directory.with_name(directory.name + ".restoring")
    for part in (staging / STATE / "1", staging / STATE, staging / RAFT, staging):
        remove_tree(part)
    (staging / STATE / "1").mkdir(parents=True)
    copy_file(source / meta.file, staging / STATE / "1" / DATA)
    replace_file(staging / STATE / "CURRENT", b"1")
    journal = Journal(Log(staging / RAFT, map_size=1 << 20))
    journal.begin((meta.before, meta.last), _identity(name))
    journal.close()
    directory.parent.mkdir(parents=True, exist_ok=True)
    rename_durably(staging, directory)
    return meta.index


def _open_state(directory: Path, journal: Journal, map_size: int) -> State:
    """Open the tables. Damaged ones are set aside if they can be rebuilt, and open as empty."""
    try:
        return State(directory / STATE, map_size=map_size, check=True)
    except Damaged as error:
        if len(journal) < len(FIRST):
            raise
        damage = str(error)
    meta = snapshot_files.load(directory / SNAPSHOTS)
    if journal.first_index > FIRST[0][1]:
        try:
            if meta is None or meta.index <= journal.first_index:
                raise Damaged("there is no snapshot")
            snapshot_files.verify(directory / SNAPSHOTS / meta.file, meta)
        except Damaged as error:
            raise TablesLost(f"{damage}. The tables cannot be rebuilt, because {error}") from None
    damaged_tables.set_aside(directory, directory / STATE, damage)
    return State(directory / STATE, map_size=map_size)


def _replay_committed(journal: Journal, state: State) -> None:
    """Apply the entries known to be committed, so that rebuilt tables never serve old rows."""
    while (count := journal.getRaftCommitIndex() - state.applied[0]) > 0:
        state.replay(read_batch(journal, state.applied[0] + 1, min(count, REPLAY_ENTRIES)))


def _begin(journal: Journal, state: State, meta: Meta | None, directory: Path, name: str) -> None:
    if len(journal) or meta is not None or state.applied != (0, 0):
        raise Damaged(
            f"{directory / RAFT} holds no journal, but the tables are at entry {state.applied[0]}. "
            "The node cannot start without it: restore a snapshot into an empty directory"
        )
    journal.begin(FIRST, _identity(name))


def _adopt_name(journal: Journal, meta: Meta | None, directory: Path, name: str) -> None:
    """Put a single node's current name into its ID, by which later members will address it."""
    former = journal.identity.member
    member = f"{former.partition('/')[0]}/{name}"
    if member == former or journal.configuration_at(journal.last_index).tracked != {former}:
        return
    if any(change.kind == FORGET for change in journal.changes.values()):
        return  # that replica may return and catch up from the log, which contains no renames
    if meta is not None:
        members = tuple(member if each == former else each for each in meta.members)
        renamed = msgspec.structs.replace(meta, members=members)
        replace_file(directory / SNAPSHOTS / snapshot_files.META, msgspec.msgpack.encode(renamed))
    journal.rename_sole_member(member)


def _identity(name: str) -> Identity:
    member = f"{secrets.token_hex(8)}/{name}"
    return Identity(secrets.token_hex(8), member, (member,))


def _ensure_consistent(journal: Journal, state: State, meta: Meta | None, directory: Path) -> None:
    if meta is not None and meta.cluster != journal.identity.cluster:
        raise Damaged(f"the snapshot in {directory} belongs to another cluster")
    if meta is not None:
        _finish_snapshot_install(journal, state, meta, directory)
    base = journal.first_index + 1
    if state.applied == (0, 0) and base == FIRST[1][1]:
        state.mark(*FIRST[1][1:])
    elif state.applied[0] < base:
        _reinstall(journal, state, meta, directory, base)
    applied, term = state.applied
    if applied > journal.last_index:
        raise Damaged(
            f"the rows in {directory} are at entry {applied}, the journal ends at "
            f"{journal.last_index}: entries that were acknowledged are missing"
        )
    if journal.term_at(applied) != term:
        raise Damaged(
            f"entry {applied} in {directory} was applied in term {term}, the journal has it in "
            f"term {journal.term_at(applied)}: rows and journal are not of the same history"
        )
    for entry, _, _ in journal[applied + 1 - journal.first_index :]:
        if entry[:1] == REGULAR:
            # Fail on an unsupported entry at startup instead of later on the tick thread.
            log_entries.decode(entry[1:])


def check_entry_version(version: int) -> None:
    """Raise SchemaTooNew if this program does not support the log's entry version."""
    if version > log_entries.VERSION:
        raise SchemaTooNew(
            f"the log is written in version {version}, this program knows {log_entries.VERSION}: "
            "start the newer version"
        )


def _finish_snapshot_install(journal: Journal, state: State, meta: Meta, directory: Path) -> None:
    """Complete the installation of another member's snapshot after an interruption."""
    if journal.term_at(meta.index) == meta.term or meta.index <= journal.first_index:
        return
    if state.applied[0] < meta.index:
        log.warning("tables are at %d; installing the snapshot at %d", state.applied[0], meta.index)
        _install(state, meta, directory)
    if state.applied == (meta.index, meta.term):
        log.warning("the journal begins after the snapshot at %d", meta.index)
        journal.clear()
        journal.add(*meta.before)
        journal.add(*meta.last)
        journal.rebase(meta.index, meta.members, meta.non_voters)
        journal.sync()


def _reinstall(
    journal: Journal, state: State, meta: Meta | None, directory: Path, base: int
) -> None:
    if meta is None or journal.term_at(meta.index) != meta.term or meta.index < base:
        raise TablesLost(
            f"the rows in {directory} are at entry {state.applied[0]}, the journal begins at "
            f"{base}, and no snapshot is in between"
        )
    log.warning(
        "tables are at %d, the journal starts at %d; installing the snapshot",
        state.applied[0],
        base,
    )
    _install(state, meta, directory)


def _install(state: State, meta: Meta, directory: Path) -> None:
    try:
        state.switch(snapshot_files.prepare_rows(state, directory / SNAPSHOTS, meta))
    except Damaged as error:
        raise TablesLost(f"the tables cannot be rebuilt, because {error}") from None
