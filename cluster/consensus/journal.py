"""The persistent Raft state of a member: log entries, term, vote, commit index and identity.

Implements PySyncObj's Journal interface. New entries are in memory until `sync`, which makes all of
them durable in one transaction or none. Nothing may be acknowledged, voted, or counted for a commit
before that. Old entries stay on disk; only their terms and the newest commands are in memory.
"""

from __future__ import annotations

import time
import zlib
from array import array
from collections import deque
from collections.abc import Iterator
from typing import overload

import msgpack
import msgspec

from cluster import configuration
from cluster.configuration import NO_NON_VOTERS, Configuration, MemberChange, NonVoters
from cluster.errors import DECODE_ERRORS, Damaged, SchemaTooNew
from cluster.files import Durations
from cluster.storage.environment import ReadOnlyHandler
from cluster.storage.log_file import Log

LogEntry = tuple[bytes, int, int]
"""Command, index, term: an entry as PySyncObj expects it."""

FORMAT = 1
"""The data directory format. Older directories are upgraded when opened."""
RECENT_BYTES_MAX = 4 << 20
NO_OP = b"\x01"
CHECKSUM = b"opened"
"""The key of the metadata's checksum. Programs without checksums write an empty value there at
every start, so a rollback cannot leave an outdated one behind."""


class Identity(msgspec.Struct, frozen=True):
    """The cluster and member IDs. Generated with the data, so a wiped disk is a new member."""

    cluster: str
    member: str
    members: tuple[str, ...]
    """The first configuration. Settings and discovery never change it afterwards."""
    format: int = FORMAT
    """The format of the whole directory. Programs that know only older formats refuse it."""
    joins_as_replica: bool = False
    """The role that this node requests while the log does not list it as a member."""


class Journal:
    """Entries `first_index` to `last_index` without gaps; at least two once it has begun."""

    def __init__(self, log: Log) -> None:
        self._log = log
        self._terms = array("Q")
        self._sizes = array("I")
        self.first_index = 0
        self.bytes = 0
        self._recent: deque[bytes] = deque()  # the newest commands
        self._recent_bytes = 0
        self._unsynced = 0  # the number of entries at the end that are not on disk yet
        self._cut = self._drop = (0, 0)  # indexes to delete at the next sync
        self._values: dict[bytes, bytes] = {}  # to write at the next sync
        self._stored: dict[bytes, bytes] = {}  # the metadata on disk
        self.commit_floor = 0
        self.syncs = Durations()
        """Durations of making entries durable."""
        self.changes: dict[int, MemberChange] = {}
        """Entries that change the members, by index."""
        self._base: tuple[int, tuple[str, ...]] = (1, ())
        self._non_voters = NO_NON_VOTERS
        self._load()

    def set_read_only_handler(self, handler: ReadOnlyHandler) -> None:
        """Set the callback that decides whether to retry a write on a read-only disk."""
        self._log.set_read_only_handler(handler)

    @property
    def size(self) -> int:
        """The size of the allocated pages in bytes, including free ones."""
        return self._log.size()

    def compact(self) -> None:
        """Return the space of truncated entries to the disk."""
        self.sync()
        self._log.compact()

    def begin(
        self,
        base: tuple[LogEntry, LogEntry],
        identity: Identity,
        non_voters: NonVoters = NO_NON_VOTERS,
    ) -> None:
        """Initialize an empty journal with two base entries and an identity."""
        for entry in base:
            self.add(*entry)
        self._values[b"identity"] = msgspec.msgpack.encode(identity)
        self.identity = identity
        self.rebase(base[1][1], identity.members, non_voters)
        self.sync()

    def replace_identity(self, identity: Identity) -> None:
        """Give the data a new cluster and member identity; durable."""
        self._values[b"identity"] = msgspec.msgpack.encode(identity)
        self.identity = identity
        self.rebase(self.last_index, identity.members, NO_NON_VOTERS)
        self.setCurrentTerm(self._term, None)

    def rename_sole_member(self, member: str) -> None:
        """Change the ID of the only member, within the same cluster; durable."""
        _, non_voters = self.configuration_at(self.last_index).to_stored()
        self.rebase(self.last_index, (member,), non_voters)
        self._update_identity(
            msgspec.structs.replace(self.identity, member=member, members=(member,))
        )

    def raise_format(self) -> None:
        """Raise the format before anything is written that older programs would misread; durable."""
        if self.identity.format < FORMAT:
            self._update_identity(msgspec.structs.replace(self.identity, format=FORMAT))

    def join_as_replica(self) -> None:
        """Record durably that this node must never request membership as a voter."""
        if not self.identity.joins_as_replica:
            self._update_identity(msgspec.structs.replace(self.identity, joins_as_replica=True))

    def _update_identity(self, identity: Identity) -> None:
        self.identity = identity
        self._values[b"identity"] = msgspec.msgpack.encode(identity)
        self.sync()

    def rebase(self, index: int, voters: tuple[str, ...], non_voters: NonVoters) -> None:
        """Record the members as of entry `index`, so that earlier entries can be deleted."""
        self._base, self._non_voters = (index, tuple(voters)), non_voters
        self._values[b"base"] = msgpack.packb(self._base)
        self._values[b"non-voters"] = msgspec.msgpack.encode(non_voters)

    def configuration_at(self, index: int) -> Configuration:
        """The members after entry `index`, counting every entry up to it, committed or not (C8)."""
        start, voters = self._base
        found = Configuration.from_stored(voters, self._non_voters)
        for at, change in sorted(self.changes.items()):
            if start < at <= index:
                found = found.apply(change)
        return found

    def __len__(self) -> int:
        return len(self._terms)

    @property
    def last_index(self) -> int:
        """The index of the newest log entry."""
        return self.first_index + len(self._terms) - 1

    def term_at(self, index: int) -> int | None:
        """The term of an entry; None when it is not in the journal."""
        at = index - self.first_index
        return self._terms[at] if 0 <= at < len(self._terms) else None

    @overload
    def __getitem__(self, at: int) -> LogEntry: ...
    @overload
    def __getitem__(self, at: slice) -> list[LogEntry]: ...
    def __getitem__(self, at: int | slice) -> LogEntry | list[LogEntry]:
        if isinstance(at, slice):
            start, stop, _ = at.indices(len(self._terms))
            return list(self._entries(start, stop))
        count = len(self._terms)
        if at < 0:
            at += count
        if not 0 <= at < count:
            raise IndexError(at)
        recent = at - count + len(self._recent)
        if recent >= 0:
            return self._recent[recent], self.first_index + at, self._terms[at]
        return next(self._entries(at, at + 1))

    def read_entries(self, start: int, count: int | None, size: int | None) -> list[LogEntry]:
        """Entries from index `start` on: at most `count`, and about `size` bytes."""
        first = start - self.first_index
        if first < 0:
            return []
        stop = len(self._terms) if count is None else min(first + count, len(self._terms))
        if size is not None:
            total = 0
            for at in range(first, stop):
                total += self._sizes[at]
                if total >= size:
                    stop = at + 1
                    break
        return list(self._entries(first, stop))

    def add(self, command: bytes, idx: int, term: int) -> None:
        """Append an entry, which is durable after `sync`. Raises Damaged if out of sequence."""
        if self._terms and idx != self.last_index + 1:
            raise Damaged(f"entry {idx} does not follow {self.last_index}")
        if not self._terms:
            self.first_index = idx
        self._track_entry(idx, term, command)
        self._recent.append(command)
        self._recent_bytes += len(command)
        self._unsynced += 1

    def deleteEntriesFrom(self, entryFrom: int) -> None:
        """Delete the entries from position `entryFrom` on."""
        dropped = len(self._terms) - entryFrom
        if dropped <= 0:
            return
        first, stop = self.first_index + entryFrom, self.last_index + 1
        self._drop = (
            (min(first, self._drop[0]), max(stop, self._drop[1]))
            if any(self._drop)
            else (first, stop)
        )
        for _ in range(min(dropped, len(self._recent))):
            self._recent_bytes -= len(self._recent.pop())
        self._unsynced = max(0, self._unsynced - dropped)
        self.bytes -= sum(self._sizes[entryFrom:])
        del self._terms[entryFrom:], self._sizes[entryFrom:]
        self._forget_changes()

    def deleteEntriesTo(self, entryTo: int) -> None:
        """Delete the entries before position `entryTo`; two always stay."""
        self.sync()
        entryTo = max(0, min(entryTo, len(self._terms) - 2))
        self._cut = (self.first_index, self.first_index + entryTo)
        if self._base[0] < self.first_index + entryTo:
            at = self.first_index + entryTo
            self.rebase(at, *self.configuration_at(at).to_stored())
        self.first_index += entryTo
        self.bytes -= sum(self._sizes[:entryTo])
        del self._terms[:entryTo], self._sizes[:entryTo]
        self._forget_changes()
        while len(self._recent) > len(self._terms):
            self._recent_bytes -= len(self._recent.popleft())
        self.sync()

    def clear(self) -> None:
        """Delete every entry; `add` may then begin anywhere."""
        self.sync()
        self._cut = (self.first_index, self.last_index + 1)
        self._terms, self._sizes = array("Q"), array("I")
        self._recent.clear()
        self._recent_bytes = self.bytes = 0
        self.changes = {}

    def setRaftCommitIndex(self, raftCommitIndex: int) -> None:
        """Set the commit index, to be written with the next entries."""
        self._values[b"commit"] = raftCommitIndex.to_bytes(8, "big")

    def getRaftCommitIndex(self) -> int:
        """Return the stored commit index, clamped to `commit_floor` and the last entry (C6)."""
        return min(max(self._commit, self.commit_floor), self.last_index)

    def setCurrentTerm(self, term: int, votedForNodeId: str | None) -> None:
        """Store the term and vote durably, so that a restarted member cannot vote twice."""
        self._term, self._vote = term, votedForNodeId
        self._values[b"term"] = msgpack.packb((term, votedForNodeId))
        self.sync()

    def getCurrentTerm(self) -> int:
        """The current Raft term."""
        return self._term

    def getVotedForNodeId(self) -> str | None:
        """The member that received this node's vote in the current term, or None."""
        return self._vote

    def onOneSecondTimer(self) -> None:
        """Does nothing: the commit index is written together with the entries."""

    def check_writable(self) -> None:
        """Write something now, so that a failing disk is noticed. Raises DiskFull or DiskFailed."""
        self._values[CHECKSUM] = b""
        self.sync()

    def sync(self) -> None:
        """Write pending entries, deletions and metadata to disk durably."""
        changed = self._unsynced or self._cut[1] or self._drop[1]
        if not changed and not self._values.keys() - {b"commit"}:
            return  # a new commit index alone can wait for the next entry
        start = len(self._terms) - self._unsynced
        entries = [
            (index, _encode_entry(command, index, term))
            for command, index, term in self._entries(start, len(self._terms))
        ]
        if self._values:
            self._values[CHECKSUM] = _metadata_checksum(self._stored | self._values)
        began = time.monotonic()
        self._log.write(self._cut, self._drop, entries, self._values)
        self._stored |= self._values
        self.syncs.add(time.monotonic() - began)
        self._unsynced, self._cut, self._drop, self._values = 0, (0, 0), (0, 0), {}
        while self._recent_bytes > RECENT_BYTES_MAX:
            self._recent_bytes -= len(self._recent.popleft())

    def _destroy(self) -> None:
        self.close()

    def close(self) -> None:
        """Sync pending changes and close the log."""
        try:
            self.sync()
        finally:
            self._log.close()

    def _track_entry(self, index: int, term: int, command: bytes) -> None:
        self._terms.append(term)
        self._sizes.append(len(command))
        self.bytes += len(command)
        if (change := configuration.decode(command)) is not None:
            self.changes[index] = change

    def _forget_changes(self) -> None:
        retained = range(self.first_index, self.last_index + 1)
        self.changes = {index: one for index, one in self.changes.items() if index in retained}

    def _entries(self, start: int, stop: int) -> Iterator[LogEntry]:
        """Entries by position: old ones from disk, new ones from memory."""
        split = max(start, min(stop, len(self._terms) - len(self._recent)))
        first = self.first_index
        for index, sealed in (
            self._log.entries(first + start, first + split) if start < split else ()
        ):
            command, term = _decode_entry(index, sealed)
            yield command, index, term
        offset = len(self._terms) - len(self._recent)
        for at in range(split, stop):
            yield self._recent[at - offset], first + at, self._terms[at]

    def _load_identity(self, identity: Identity) -> None:
        if identity.format > FORMAT:
            raise SchemaTooNew(
                f"the directory has format {identity.format}, this program knows {FORMAT}"
            )
        self.identity = identity

    def _load(self) -> None:
        values = self._stored = self._log.values()
        self._commit = int.from_bytes(values.get(b"commit", b""), "big")
        self._term, self._vote = 0, None
        try:
            if b"identity" in values:
                self._load_identity(msgspec.msgpack.decode(values[b"identity"], type=Identity))
                self._base = (1, self.identity.members)
            _verify_metadata(values)  # after the format check: a later format may change it
            if b"term" in values:
                self._term, self._vote = msgspec.msgpack.decode(
                    values[b"term"], type=tuple[int, str | None]
                )
            if b"base" in values:
                self._base = msgspec.msgpack.decode(
                    values[b"base"], type=tuple[int, tuple[str, ...]]
                )
            if b"non-voters" in values:
                self._non_voters = msgspec.msgpack.decode(values[b"non-voters"], type=NonVoters)
        except DECODE_ERRORS as error:
            raise Damaged(f"the journal metadata is unreadable: {error}") from None
        for index, sealed in self._log.entries():
            command, term = _decode_entry(index, sealed)
            if not self._terms:
                self.first_index = index
            elif index != self.last_index + 1:
                raise Damaged(f"the journal has a hole between {self.last_index} and {index}")
            elif term < self._terms[-1]:
                raise Damaged(f"the journal's term decreases at entry {index}")
            self._track_entry(index, term, command)


def _metadata_checksum(values: dict[bytes, bytes]) -> bytes:
    """Encode a CRC32 of the metadata, with the identity that it belongs to."""
    covered = sorted(item for item in values.items() if item[0] != CHECKSUM)
    crc = zlib.crc32(msgpack.packb(covered))
    checksum: bytes = msgpack.packb((crc, values.get(b"identity", b"")))
    return checksum


def _verify_metadata(values: dict[bytes, bytes]) -> None:
    checksum = values.get(CHECKSUM)
    if not checksum or checksum == _metadata_checksum(values):
        return
    # An older program's `recover` leaves the checksum in place, and replaces both random IDs.
    before, now = (
        msgspec.msgpack.decode(identity, type=Identity)
        for identity in (
            msgspec.msgpack.decode(checksum, type=tuple[int, bytes])[1],
            values.get(b"identity", b""),
        )
    )
    if before.cluster == now.cluster or before.member == now.member:
        raise Damaged("the journal metadata (term, vote and members) is damaged")


def _encode_entry(command: bytes, index: int, term: int) -> bytes:
    head = term.to_bytes(8, "big")
    return head + _checksum(head, index, command) + command


def _decode_entry(index: int, sealed: bytes) -> tuple[bytes, int]:
    head, check, command = sealed[:8], sealed[8:12], sealed[12:]
    if _checksum(head, index, command) != check:
        raise Damaged(f"entry {index} of the journal is damaged")
    return command, int.from_bytes(head, "big")


def _checksum(head: bytes, index: int, command: bytes) -> bytes:
    return zlib.crc32(command, zlib.crc32(index.to_bytes(8, "big") + head)).to_bytes(4, "big")
