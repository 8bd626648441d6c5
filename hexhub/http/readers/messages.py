"""Messages between the main process and a reader, sent over a SOCK_SEQPACKET socket."""

from __future__ import annotations

import socket
from collections.abc import Sequence
from typing import Final, TypeAlias

import msgspec

from hexhub.formats.repository.download_events import DownloadEvent
from hexhub.http.response_cache import socket_io
from hexhub.http.response_cache.address_rules import AddressRules
from hexhub.http.response_cache.cache import CachedResponse, Grant
from hexhub.monitoring.metrics.request_stats import Sums

MESSAGE_MAX: Final = 160 * 1024
"""Maximum message size in bytes, slightly below the kernel's limit."""
BODY_MAX: Final = 64 * 1024
"""Larger bodies are passed as a shared memory descriptor."""
READ_MAX: Final = 64 * 1024
"""Maximum bytes per read from a client."""
DOWNLOADS_MAX: Final = 64
"""Downloads per message. They fit even with the longest names."""
HITS_MAX: Final = 128
"""Counter keys per message, likewise."""


class ReaderSettings(msgspec.Struct, tag=True, frozen=True):
    """To a reader: its settings, sent first.

    `head_s` is the timeout for a connection's first request, and `keepalive_s` for later ones.
    """

    docs_host: str | None
    log_format: str
    bytes_max: int
    head_s: float = socket_io.HEAD_S
    keepalive_s: float = socket_io.KEEPALIVE_S
    log_file: str | None = None
    log_file_max: int = 0
    tracing: bool = False


class Rules(msgspec.Struct, tag=True, frozen=True):
    """To a reader: the current network rules and log level."""

    addresses: AddressRules
    log_level: str


class CacheUpdate(msgspec.Struct, tag=True, frozen=True):
    """To a reader: a response to cache. A large body is passed as a descriptor of `size` bytes."""

    response: CachedResponse
    grant: Grant | None
    body: bytes
    size: int = 0


class ReturnedConnection(msgspec.Struct, tag=True, frozen=True):
    """To a reader, with a descriptor: a connection to resume serving."""

    peer: str


class CountsRequest(msgspec.Struct, tag=True, frozen=True):
    """To a reader: report statistics immediately."""

    number: int


class Drain(msgspec.Struct, tag=True, frozen=True):
    """To a reader: stop accepting, transfer all connections and exit."""


class Handover(msgspec.Struct, tag=True, frozen=True):
    """From a reader, with a descriptor: a connection and the bytes already read."""

    peer: str
    data: bytes
    waited_s: float


class ReaderCounts(msgspec.Struct, tag="Told", frozen=True):
    """From a reader: statistics since the last report. `number` identifies the request."""

    sums: Sums
    answered: int
    connections: int
    number: int = 0


class ReaderDownloads(msgspec.Struct, tag=True, frozen=True):
    """From a reader: cache hits for the download history, and the number that it dropped."""

    events: list[DownloadEvent]
    dropped: int


class Ready(msgspec.Struct, tag=True, frozen=True):
    """From a reader: it accepts connections."""


ToReader: TypeAlias = (
    ReaderSettings | Rules | CacheUpdate | ReturnedConnection | CountsRequest | Drain
)
FromReader: TypeAlias = Handover | ReaderCounts | ReaderDownloads | Ready

_encoder = msgspec.msgpack.Encoder()
to_reader: Final[msgspec.msgpack.Decoder[ToReader]] = msgspec.msgpack.Decoder(ToReader)
from_reader: Final[msgspec.msgpack.Decoder[FromReader]] = msgspec.msgpack.Decoder(FromReader)


def encode(message: ToReader | FromReader) -> bytes:
    """Serialize a message between the main process and a reader process."""
    return _encoder.encode(message)


def send(channel: socket.socket, data: bytes, fds: Sequence[int] = ()) -> bool:
    """Send a message. Returns False if the queue is full. Raises OSError if the peer has exited."""
    try:
        if fds:
            socket.send_fds(channel, [data], list(fds))
        else:
            channel.send(data)
    except BlockingIOError:
        return False
    return True


def receive(channel: socket.socket) -> tuple[bytes, list[int]]:
    """Receive a message and its descriptors; empty at end of file. Raises BlockingIOError."""
    data, fds, flags, _ = socket.recv_fds(channel, MESSAGE_MAX + READ_MAX, 2)
    if flags & socket.MSG_CTRUNC:
        raise OSError("cannot receive a file descriptor: too many open files")
    return data, fds


def create_channel() -> tuple[socket.socket, socket.socket]:
    """Create a non-blocking socket pair."""
    ends = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    for end in ends:
        end.setblocking(False)
        end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4 * MESSAGE_MAX)
    return ends
