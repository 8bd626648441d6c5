"""Snapshots: copies of the state at a known log index, for journal truncation and backups.

Replaces PySyncObj's serializer. `META` is the commit record: a snapshot is valid once META holds its
name, size and digest. A follower that is behind the start of the leader's journal receives one in
chunks, and installs it in the background except for the final switch. Every use of a snapshot
file is preceded by `verify`.
"""

from __future__ import annotations

import hashlib
import logging
import os
import secrets
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any, Final

import msgspec

from cluster.configuration import NO_NON_VOTERS, Configuration, NonVoters
from cluster.consensus.journal import Journal, LogEntry
from cluster.errors import DECODE_ERRORS, Damaged, DiskFull
from cluster.files import replace_file, sync_directory
from cluster.storage.file_check import UNREADABLE
from cluster.storage.state import Generation, State

log = logging.getLogger("cluster.snapshots")

IDLE, RUNNING, DONE, FAILED = range(4)
"""PySyncObj's SERIALIZER_STATE."""

META = "META"
PIECE_BYTES: Final = 256 << 10
BACKLOG_BYTES_MAX: Final = 4 << 20
WINDOW: Final = 64
"""Flow control: the maximum number of chunks that the receiver has not yet written."""
PIECES_PER_TICK: Final = 8
"""Keeps a tick short while a snapshot is sent."""
RETRY_TRANSFER_SECONDS: Final = 3.0
STALLED_TRANSFER_SECONDS: Final = 30.0


class Meta(msgspec.Struct, frozen=True):
    """A snapshot: its file, and the last two entries applied in it."""

    file: str
    size: int
    digest: bytes
    last: LogEntry
    before: LogEntry
    members: tuple[str, ...]
    """The voters."""
    cluster: str
    addresses: dict[str, tuple[str, int]] = {}
    non_voters: NonVoters = NO_NON_VOTERS

    @property
    def index(self) -> int:
        """The index of the last log entry in the snapshot."""
        return self.last[1]

    @property
    def term(self) -> int:
        """The term of the last log entry in the snapshot."""
        return self.last[2]


class Piece(msgspec.Struct, frozen=True, array_like=True):
    """A chunk of a snapshot transfer. The first chunk holds the Meta."""

    transfer: bytes
    number: int
    content: bytes


@dataclass(slots=True)
class _OutgoingTransfer:
    """A transfer to one member."""

    id: bytes
    meta: Meta
    file: IO[bytes]
    digest: Any
    number: int = 0
    taken: int = 0
    sent_in_tick: int = 0
    sent_at: float | None = None

    @property
    def must_wait(self) -> bool:
        """Whether the receiver still has to write earlier pieces."""
        return self.number - self.taken > WINDOW


@dataclass(slots=True)
class _IncomingTransfer:
    """A transfer from the leader, as far as it has arrived.

    A background job writes what is pending.
    """

    id: bytes
    meta: Meta
    path: Path
    file: IO[bytes]
    obsolete_at: int = 0
    """The applied index that proves that another leader has sent the entries instead."""
    number: int = 0
    pending: list[bytes] = field(default_factory=list)
    written: int = 0
    acknowledged: int = 0
    busy: bool = False
    complete: bool = False
    aborted: bool = False
    idle_since: float | None = None


@dataclass(frozen=True, slots=True)
class ReceivedSnapshot:
    """A complete snapshot from another member, ready to replace the rows."""

    meta: Meta
    rows: Generation


class Snapshots:
    """The snapshots of one member. Only the newest is kept."""

    def __init__(
        self,
        path: Path,
        state: State,
        journal: Journal,
        *,
        room: Callable[[int], bool],
        beside: Callable[[Callable[[], None]], threading.Thread | None] | None = None,
    ) -> None:
        """`room` returns whether the disk has space for a number of bytes.

        `beside` runs background work, by default on a new thread.
        """
        self.path = path
        self._state = state
        self._journal = journal
        self._cluster = journal.identity.cluster
        self._room = room
        self._run_in_background = beside or _in_thread
        self._phase = IDLE
        self._failed = False
        self._truncate_to: int | None = None
        self._lock = threading.Lock()
        self._threads: list[threading.Thread] = []
        self._sending: dict[Any, _OutgoingTransfer] = {}
        self._receiving: _IncomingTransfer | None = None
        self._taking_name = self._incoming_name = ""  # files that META does not list yet
        self._incoming_files: list[IO[bytes]] = []
        self._installing = False
        self._received: ReceivedSnapshot | None = None
        self._failure = (0, "")  # the snapshot index and error of the last failed transfer
        self._sender_waits = False  # for acknowledgments of a transfer that was abandoned
        self._restart_at: float | None = None
        self.lent = 0
        """How many joining nodes copy the newest snapshot; the journal after it is kept for them.
        """
        self.backlog: Callable[[str], int] = lambda member: 0
        self.is_accepted: Callable[[str], bool] = lambda member: True
        """Whether messages to a member are sent. A dropped chunk would never be acknowledged."""
        self.park: Callable[[Any], None] = lambda node: None
        self.addresses: Callable[[], dict[str, tuple[str, int]]] = dict
        path.mkdir(parents=True, exist_ok=True)
        self.meta = load(path)
        if self.meta is not None and not _complete(path, self.meta):
            log.warning("the snapshot %s is damaged; a new one will be taken", self.meta.file)
            self.meta = None
        self._remove_others()

    # Taking a snapshot

    def checkSerializing(self) -> tuple[int, int | None]:
        """Called by PySyncObj in each tick.

        Reports a finished copy once, and PySyncObj truncates the journal.
        """
        phase = self._phase
        if phase in (DONE, FAILED):
            self._phase, self._failed = IDLE, phase == FAILED
        return phase, self._truncate_to

    def serialize(self, data: tuple[object, LogEntry, LogEntry, set[object]], id_: int) -> None:
        """Begin a copy on the tick thread, where the rows are exactly at entry `data[1]`."""
        _, last, before, _ = data
        self._phase, self._truncate_to = RUNNING, id_
        size = self._state.size()
        if not self._room(size):
            log.warning("snapshot at %d skipped: not enough disk space for %d bytes", last[1], size)
            self._phase = FAILED
            return
        copy = self._state.begin_copy()
        members = self._journal.configuration_at(last[1])
        addresses = self.addresses()

        def work() -> None:
            phase = DONE
            try:
                self._take(copy, last, before, members, addresses)
            except Exception as error:
                unexpected = not isinstance(error, Damaged)
                log.error("snapshot at %d failed: %s", last[1], error, exc_info=unexpected)
                phase = FAILED
            self._taking_name = ""
            self._remove_others()
            self._phase = phase

        self._run(work)

    @property
    def idle(self) -> bool:
        """Whether no snapshot is being taken."""
        return self._phase == IDLE

    def failed(self) -> bool:
        """Whether the last copy failed; reported once."""
        failed, self._failed = self._failed, False
        return failed

    def join(self) -> None:
        """Wait for running work, and drop transfers."""
        for thread in self._threads:
            thread.join()
        self._threads.clear()
        for member in list(self._sending):
            self.cancelTransmisstion(member)
        self._abort_receiving()  # nothing is written from here on
        for file in self._incoming_files:
            with suppress(OSError):
                file.close()
        if self._received is not None:
            self._received.rows.discard()
            self._received = None

    # Using the newest snapshot

    def discard_if_damaged(self, meta: Meta) -> None:
        """Verify a snapshot, and discard it if it is damaged. Slow; from any thread."""
        try:
            verify(self.path / meta.file, meta, self._state.inspect_copy)
        except Damaged:
            self.discard_damaged(meta)

    def prepare_rows(self, meta: Meta, *, ahead: int) -> Generation:
        """Copy a snapshot into a new generation of the state. A damaged one is discarded."""
        try:
            return prepare_rows(self._state, self.path, meta, ahead=ahead)
        except Damaged:
            self.discard_damaged(meta)
            raise

    # Sending the newest to a member that is too far behind

    @property
    def moving(self) -> bool:
        """Whether a snapshot from another member is arriving."""
        return self._installing or self._receiving is not None

    def has_room(self, size: int) -> bool:
        """Whether this many bytes can be written without touching the reserve."""
        return self._room(size)

    def run_in_background(self, work: Callable[[], None]) -> None:
        """Run work in the background. `join` waits for it."""
        self._run(work)

    @property
    def sending(self) -> bool:
        """Whether a snapshot is being sent to any member."""
        return bool(self._sending)

    @property
    def recipients(self) -> set[str]:
        """The members to which a snapshot is being sent."""
        return {str(node.id) for node in self._sending}

    def refill(self) -> bool:
        """Reset each snapshot transfer's chunk budget for the next tick.

        Returns whether a receiver could have taken more in this one.
        """
        more = False
        for one in self._sending.values():
            more = more or (one.sent_in_tick >= PIECES_PER_TICK and not one.must_wait)
            one.sent_in_tick = 0
        return more

    def cancel_stalled(self, now: float) -> None:
        """Drop transfers without progress, so that they start again. Call it before `refill`.

        A receiver that discarded a whole window does not know that a transfer has begun.
        """
        for node, one in list(self._sending.items()):
            if one.sent_in_tick or one.sent_at is None:
                one.sent_at = now
            elif now - one.sent_at > STALLED_TRANSFER_SECONDS:
                log.warning("the snapshot transfer to %s has stalled and is canceled", node.id)
                self.cancelTransmisstion(node)

    def record_progress(self, node: Any, transfer: bytes, number: int) -> None:
        """Note that a receiver has written a transfer up to this piece."""
        sending = self._sending.get(node)
        if sending is not None and sending.id == transfer:
            sending.taken = max(number, sending.taken)

    def getTransmissionData(self, node: Any) -> tuple[bytes, bool, bool] | None:
        """Return the next chunk for a voter, and skip the voter in this tick if there is none."""
        found = self.next_piece(node)
        if found is None:
            self.park(node)
        return found

    def next_piece(self, node: Any) -> tuple[bytes, bool, bool] | None:
        """Return (chunk, is first, is last) for a member, or None if nothing can be sent now."""
        if not self.is_accepted(str(node.id)) or self.backlog(str(node.id)) > BACKLOG_BYTES_MAX:
            return None
        sending = self._sending.get(node)
        if sending is None:
            if (meta := self.meta) is None:
                return None
            try:
                file = (self.path / meta.file).open("rb")
            except OSError:
                self.discard_damaged(meta)
                return None
            id_, digest = secrets.token_bytes(8), new_digest()
            sending = self._sending[node] = _OutgoingTransfer(id_, meta, file, digest)
            log.info("sending %s the snapshot at %d", node.id, meta.index)
            return _piece(sending, msgspec.msgpack.encode(meta)), True, False
        if sending.sent_in_tick >= PIECES_PER_TICK or sending.must_wait:
            return None
        sending.sent_in_tick += 1
        try:
            content = sending.file.read(PIECE_BYTES)
        except OSError:
            content = b""  # ends the transfer with a digest mismatch
        sending.digest.update(content)
        last = not content or sending.file.tell() >= sending.meta.size
        if last:
            self.cancelTransmisstion(node)
            if sending.digest.digest() != sending.meta.digest:
                self.discard_damaged(sending.meta)
                return None
        return _piece(sending, content), False, last

    def discard_damaged(self, meta: Meta) -> None:
        """Drop a snapshot whose file was damaged; a new one is taken from the rows."""
        with self._lock:
            if self.meta is None or self.meta.file != meta.file:
                return
            self.meta = None
        log.error("the snapshot %s is damaged and will be replaced; check the disk", meta.file)

    def cancelTransmisstion(self, node: Any) -> None:
        """Drop a transfer. (The spelling is PySyncObj's.)"""
        if (sending := self._sending.pop(node, None)) is not None:
            sending.file.close()

    # Receiving a snapshot

    @property
    def installing(self) -> bool:
        """Whether a snapshot has arrived and is about to be installed."""
        return self._installing

    @property
    def transfer_failure(self) -> str:
        """Why the last transfer failed, until this member has caught up; otherwise empty."""
        index, error = self._failure
        return error if self._state.applied[0] < index else ""

    def drop_abandoned(self, now: float) -> None:
        """Drop a transfer whose chunks have stopped arriving, because it blocks compaction.

        After a rollback, the log may never reach the index that would make it obsolete.
        """
        if (receiving := self._receiving) is None:
            return
        if receiving.busy or receiving.idle_since is None:
            receiving.idle_since = now
        elif now - receiving.idle_since > STALLED_TRANSFER_SECONDS:
            log.warning("discarding the incomplete snapshot at %d", receiving.meta.index)
            self._abort_receiving()

    def must_reconnect(self, now: float) -> bool:
        """Whether to close the connection to the leader, so that it restarts a failed transfer.

        A sender of any version otherwise waits forever for its chunks to be acknowledged.
        """
        receiving = self._receiving
        if receiving is not None and receiving.aborted:
            self._receiving, self._sender_waits = None, True
        elif receiving is not None and receiving.obsolete_at <= self._state.applied[0]:
            self._abort_receiving()
        if not self._sender_waits or self._installing:
            self._restart_at = None
        elif self._restart_at is None:
            self._restart_at = now + RETRY_TRANSFER_SECONDS
        elif now >= self._restart_at:
            self._sender_waits = False
            return True
        return False

    def setTransmissionData(self, data: tuple[bytes, bool, bool]) -> bool:
        """Store a chunk. Always returns False, because `Raft` installs the snapshot later."""
        content, first, last = data
        self._sender_waits = not last  # unless this chunk is accepted below
        if self._installing:
            return False
        try:
            piece = _decode_piece(content)
            if first:
                self._begin_receiving(piece)
                return False
        except DECODE_ERRORS as error:
            log.warning("failed to receive a snapshot: %s", error)
            return False
        receiving = self._receiving
        if receiving is None:
            return False
        if (piece.transfer, piece.number) != (receiving.id, receiving.number + 1):
            return False  # of another transfer, or a piece is missing: the sender starts again
        receiving.number += 1
        receiving.idle_since = None
        with self._lock:
            if receiving.aborted:
                self._receiving = None
                return False
            receiving.pending.append(piece.content)
            receiving.complete = self._installing = last
            starts, receiving.busy = not receiving.busy, True
        self._sender_waits = False
        if last:
            self._receiving = None
        if starts:
            self._run(lambda: self._write(receiving))
        return False

    def progress(self) -> tuple[bytes, int] | None:
        """Return the transfer ID and the last written chunk, if there was progress."""
        receiving = self._receiving
        if receiving is None or receiving.written == receiving.acknowledged:
            return None
        receiving.acknowledged = receiving.written
        return receiving.id, receiving.acknowledged

    def repeat_progress(self) -> None:
        """Report the last progress again, because its acknowledgment could not be sent."""
        if self._receiving is not None:
            self._receiving.acknowledged = 0

    def pop_received(self) -> ReceivedSnapshot | None:
        """Pop the fully received snapshot, if any. The caller must install or discard it."""
        found, self._received = self._received, None
        return found

    def discard_received(self, arrived: ReceivedSnapshot) -> None:
        """Discard a received snapshot whose last entry this member already has."""
        log.info("discarding the outdated snapshot at %d", arrived.meta.index)
        arrived.rows.discard()
        self._release_incoming_file()
        self._installing = False

    def install_received(self, arrived: ReceivedSnapshot) -> None:
        """Install a received snapshot: write META first, then switch the state.

        After a crash in between, the next start completes the installation.
        """
        self._commit_meta(arrived.meta)
        self._state.switch(arrived.rows)
        self._journal.rebase(arrived.meta.index, arrived.meta.members, arrived.meta.non_voters)
        self._release_incoming_file()

    def _release_incoming_file(self) -> None:
        """Delete the received snapshot or its predecessor, which is slow for a large file."""
        self._incoming_name = ""
        self._run(self._remove_others)

    def deserialize(self) -> tuple[None, LogEntry, LogEntry, list[str]]:
        """Give PySyncObj the last two entries and the peers of the installed snapshot."""
        meta = self.meta
        assert meta is not None
        self._installing = False
        others = [one for one in meta.members if one != self._journal.identity.member]
        return None, meta.last, meta.before, others

    def _abort_receiving(self) -> None:
        """Drop a transfer that will not be completed."""
        receiving, self._receiving = self._receiving, None
        if receiving is None:
            return
        with self._lock:
            receiving.aborted = True
            if receiving.busy:
                return  # the job that writes it deletes it
        _discard(receiving)

    def _write(self, receiving: _IncomingTransfer) -> None:
        """Write pieces until none are left; in the background, one job at a time."""
        try:
            while True:
                with self._lock:
                    pieces, receiving.pending = receiving.pending, []
                    if not pieces or receiving.aborted:
                        receiving.busy, complete = False, receiving.complete
                        break
                for content in pieces:
                    receiving.file.write(content)
                    receiving.written += 1
        except OSError as error:
            self._fail(receiving, error)
            return
        if receiving.aborted:
            _discard(receiving)
        elif complete:
            self._prepare(receiving)

    def _fail(self, receiving: _IncomingTransfer, error: Exception) -> None:
        """Abandon a transfer from its background job. The leader then sends it again."""
        self._record_failure(receiving.meta, error)
        _discard(receiving)
        with self._lock:
            receiving.aborted, receiving.busy, receiving.pending = True, False, []
            if receiving.complete:
                self._installing = False

    def _record_failure(self, meta: Meta, error: Exception) -> None:
        if self._failure != (meta.index, str(error)):
            log.warning("failed to receive a snapshot; will retry: %s", error)
        self._failure = (meta.index, str(error))

    def _begin_receiving(self, piece: Piece) -> None:
        self._abort_receiving()
        meta = msgspec.msgpack.decode(piece.content, type=Meta)
        name = self._incoming_name = f"snap-{meta.index}-{secrets.token_hex(4)}.mdb"
        meta = msgspec.structs.replace(meta, file=name)  # never overwrite the current snapshot
        path = self.path / name
        try:
            if meta.cluster != self._cluster:
                raise Damaged("it belongs to another cluster")
            if not self._room(2 * meta.size):
                raise DiskFull(f"not enough disk space: {2 * meta.size} bytes are needed")
            file = path.open("wb")
        except (Damaged, DiskFull, OSError) as error:
            self._record_failure(meta, error)
            return
        self._receiving = _IncomingTransfer(piece.transfer, meta, path, file)
        self._incoming_files = [one for one in self._incoming_files if not one.closed]
        self._incoming_files.append(self._receiving.file)
        # A snapshot that is already outdated is still received: its sender does not continue with
        # entries before the last chunk, and would only repeat an aborted transfer.
        self._receiving.obsolete_at = max(meta.index, self._state.applied[0] + 1)
        self._sender_waits = False
        log.info("receiving the snapshot at %d, %d bytes", meta.index, meta.size)

    def _prepare(self, receiving: _IncomingTransfer) -> None:
        try:
            with receiving.file as file:
                file.flush()
                os.fsync(file.fileno())
            rows = prepare_rows(self._state, self.path, receiving.meta)
        except Exception as error:
            self._fail(receiving, error)
        else:
            self._received = ReceivedSnapshot(receiving.meta, rows)

    def _take(
        self,
        copy: Callable[[Path], None],
        last: LogEntry,
        before: LogEntry,
        members: Configuration,
        addresses: dict[str, tuple[str, int]],
    ) -> None:
        name = self._taking_name = f"snap-{last[1]}-{secrets.token_hex(4)}.mdb"
        target = self.path / name
        copy(target)
        digest, size = _digest(target)
        voters, rest = members.to_stored()
        meta = Meta(name, size, digest, last, before, voters, self._cluster, addresses, rest)
        verify(target, meta, self._state.inspect_copy)
        sync_directory(self.path)
        self._state.sync()  # durable up to here, before the journal is truncated
        self._commit_meta(meta)

    def _commit_meta(self, meta: Meta) -> None:
        with self._lock:
            if self.meta is not None and meta.index <= self.meta.index:
                # a newer one was received meanwhile, and must not be replaced by this one (M3)
                (self.path / meta.file).unlink()
                return
            replace_file(self.path / META, msgspec.msgpack.encode(meta))
            self.meta = meta

    def _remove_others(self) -> None:
        """Delete the files that are neither the snapshot nor being written. From any thread."""
        with suppress(OSError):  # repeated after the next snapshot
            with self._lock:  # excludes the temporary file of META
                files = list(self.path.iterdir())  # first: a name is set before its file exists
                in_use = {META, self._taking_name, self._incoming_name}
                if self.meta is not None:
                    in_use.add(self.meta.file)
            for file in files:
                if file.name not in in_use:
                    file.unlink(missing_ok=True)

    def _run(self, work: Callable[[], None]) -> None:
        self._threads = [one for one in self._threads if one.is_alive()]
        if (thread := self._run_in_background(work)) is not None:
            self._threads.append(thread)


def _discard(receiving: _IncomingTransfer) -> None:
    with suppress(OSError):  # closing writes the buffer, which fails again on a full disk
        receiving.file.close()
    with suppress(OSError):
        receiving.path.unlink()


_decode_piece = msgspec.msgpack.Decoder(Piece).decode


def _piece(sending: _OutgoingTransfer, content: bytes) -> bytes:
    piece = msgspec.msgpack.encode(Piece(sending.id, sending.number, content))
    sending.number += 1
    return piece


def _in_thread(work: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=work, name="snapshot")
    thread.start()
    return thread


def load(path: Path) -> Meta | None:
    """Read the snapshot metadata in a directory; None if there is none."""
    try:
        return msgspec.msgpack.decode((path / META).read_bytes(), type=Meta)
    except FileNotFoundError:
        return None
    except DECODE_ERRORS as error:
        raise Damaged(f"{path / META} cannot be read: {error}") from None


def verify(
    file: Path, meta: Meta, inspect: Callable[[Path], tuple[int, int]] = State.inspect_copy
) -> None:
    """Verify the size, digest, structure and log position of a snapshot or its copy.

    Never maps the file. Raises Damaged, or OSError for a failure that is not caused by the file.
    """
    with _reading(file):
        found = _digest(file)
    if found != (meta.digest, meta.size):
        raise Damaged(f"the snapshot {file} is damaged: size or checksum mismatch")
    if (applied := inspect(file)) != (meta.index, meta.term):
        raise Damaged(f"snapshot metadata is at {(meta.index, meta.term)}, its data at {applied}")


def prepare_rows(state: State, folder: Path, meta: Meta, *, ahead: int = 1) -> Generation:
    """Copy a snapshot into a new generation of the state, and verify the copy. Raises Damaged."""

    def verify_copy(copy: Path) -> None:
        try:
            verify(copy, meta, state.inspect_copy)
        except Damaged as error:
            raise Damaged(str(error).replace(str(copy), str(source))) from None

    source = folder / meta.file
    with _reading(source):
        return state.prepare(source, verify_copy, ahead=ahead)


@contextmanager
def _reading(file: Path) -> Iterator[None]:
    try:
        yield
    except FileNotFoundError:
        raise Damaged(f"the snapshot {file} is missing") from None
    except OSError as error:
        if error.errno not in UNREADABLE:
            raise
        raise Damaged(f"the snapshot {file} is damaged: {error.strerror}") from None


def _complete(path: Path, meta: Meta) -> bool:
    file = path / meta.file
    return file.exists() and file.stat().st_size == meta.size


def new_digest() -> hashlib.blake2b:
    """Create the hash object for snapshot checksums."""
    return hashlib.blake2b(digest_size=32)


def _digest(file: Path) -> tuple[bytes, int]:
    digest, size = new_digest(), 0
    with file.open("rb") as opened:
        while chunk := opened.read(1 << 20):
            digest.update(chunk)
            size += len(chunk)
    return digest.digest(), size
