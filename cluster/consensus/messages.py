"""The wire format of Raft messages.

A frame is one byte for the message type, then its fields in msgpack. PySyncObj's messages keep
their field names. `decode` rejects unknown types.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, NotRequired, TypedDict

import msgspec

from cluster.consensus.history import Position
from cluster.errors import DECODE_ERRORS, LinkRefused

Message = dict[str, Any]


class AppendEntries(TypedDict):
    """From the leader: entries with the one before them, or a piece of a snapshot, or neither."""

    term: int
    commit_index: int
    prevLogIdx: NotRequired[int | None]
    prevLogTerm: NotRequired[int | None]
    entries: NotRequired[list[tuple[bytes, int, int]]]
    serialized: NotRequired[tuple[bytes, bool, bool] | None]
    epoch: NotRequired[tuple[int, bytes]]


class NextIndex(TypedDict):
    """To the leader: what is durable here, or where to continue. `term` is our addition (C10)."""

    next_node_idx: int
    reset: bool
    success: bool
    term: int


class RequestVote(TypedDict):
    term: int
    last_log_index: int
    last_log_term: int


class ResponseVote(TypedDict):
    term: int


class TimeoutNow(TypedDict):
    term: int


class ApplyCommand(TypedDict):
    """To the leader: a proposal for an entry."""

    command: bytes
    request_id: NotRequired[int]


class ApplyCommandResponse(TypedDict):
    request_id: int
    error: NotRequired[int]
    log_idx: NotRequired[int]
    log_term: NotRequired[int]


class Ping(TypedDict):
    """Sent ten times a second to every member. `sent` is the sender's clock and is returned.

    `report` is the application's report and its age. Older programs omit and ignore it.
    """

    sent: float
    applied: int
    report: NotRequired[tuple[bytes, float]]
    position: NotRequired[Position]


class Pong(TypedDict):
    """Response to a ping. `lease` grants a lease that starts at `sent`, once `commit` is applied.

    `hears` holds the applied index of each member that the leader can reach.
    """

    sent: float
    term: int
    applied: int
    commit: int
    lease: bool
    led: bool
    hears: NotRequired[dict[str, int]]
    position: NotRequired[Position]


class Diverged(TypedDict):
    """Replaces Pong if the histories conflict. Older programs send no position, so never get this.

    `leads`: the sender is the leader of a majority.
    """

    leads: bool


class AppliedUpTo(TypedDict):
    index: int


class Read(TypedDict):
    """To the leader: requests the read index."""

    seq: int


class ReadIndex(TypedDict):
    """The commit index; None from a member that does not lead."""

    seq: int
    index: int | None


class Settle(TypedDict):
    """To the leader: respond once every member has applied `index` or has lost its lease."""

    seq: int
    index: int


class Settled(TypedDict):
    """Response to Settle. `hears` is as in Pong; older programs omit and ignore it."""

    seq: int
    hears: NotRequired[dict[str, int]]


class Taken(TypedDict):
    """To the leader: the snapshot is written up to this piece."""

    transfer: bytes
    number: int


_KINDS: Final[tuple[tuple[str, type], ...]] = (
    ("append_entries", AppendEntries),
    ("next_node_idx", NextIndex),
    ("request_vote", RequestVote),
    ("response_vote", ResponseVote),
    ("timeout_now", TimeoutNow),
    ("apply_command", ApplyCommand),
    ("apply_command_response", ApplyCommandResponse),
    ("ping", Ping),
    ("pong", Pong),
    ("applied", AppliedUpTo),
    ("read", Read),
    ("reading", ReadIndex),
    ("settle", Settle),
    ("settled", Settled),
    ("taken", Taken),
    ("diverged", Diverged),
)

_codes = {kind: bytes((code,)) for code, (kind, _) in enumerate(_KINDS)}
_decoders: list[tuple[str, Callable[[bytes], Any]]] = [
    (kind, msgspec.msgpack.Decoder(shape).decode) for kind, shape in _KINDS
]
_encode = msgspec.msgpack.Encoder().encode


def encode(message: Message) -> bytes:
    """Encode a message of PySyncObj: a dict with its kind under `type`."""
    return _codes[message["type"]] + _encode(message)


def decode(frame: bytes) -> Message:
    """Decode a frame; unknown fields are dropped. Raises LinkRefused for any other frame."""
    if not frame or frame[0] >= len(_decoders):
        raise LinkRefused("unknown message type")
    kind, parse = _decoders[frame[0]]
    try:
        message: Message = parse(frame[1:])
    except DECODE_ERRORS as error:
        raise LinkRefused(f"invalid {kind} message: {error}") from None
    message["type"] = kind
    return message
