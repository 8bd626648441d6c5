"""Questions and answers between nodes about who belongs to the cluster.

The class name of a message is its tag on the wire: a renamed class keeps its old `tag`.
"""

from __future__ import annotations

import msgspec

from cluster.errors import LinkRefused
from cluster.handshake import Address
from cluster.journal import LogEntry
from cluster.streams import FrameReader, FrameWriter


class Standing(msgspec.Struct, frozen=True, tag=True):
    """Asks for a node's state, and whether the asker is a member as of its entry `index`."""

    index: int = 0


class Stands(msgspec.Struct, frozen=True, tag=True):
    """`fresh`: not part of a cluster. `out`: the asker was a member and was removed."""

    fresh: bool
    applied: int
    members: dict[str, Address]
    leader: str
    out: bool
    drained: bool = False


class Promise(msgspec.Struct, frozen=True, tag=True):
    """Asks a fresh node to let the asker form the cluster."""


class Fetch(msgspec.Struct, frozen=True, tag=True):
    """Asks for a snapshot. The answer is its Meta, its bytes in
    pieces and an empty frame; More follows.
    """


class More(msgspec.Struct, frozen=True, tag=True):
    """Asks for committed entries from `start` on."""

    start: int


class Entries(msgspec.Struct, frozen=True, tag=True):
    entries: list[LogEntry]
    commit: int


class Knock(msgspec.Struct, frozen=True, tag=True):
    """Asks to be added as a member; the asker has everything up to `index`."""

    index: int


class Remove(msgspec.Struct, frozen=True, tag=True):
    name: str


class Transfer(msgspec.Struct, frozen=True, tag=True):
    """Asks the leader to transfer leadership to a member, or to the most up-to-date one."""

    name: str | None


class Done(msgspec.Struct, frozen=True, tag=True):
    """The request was carried out."""


class No(msgspec.Struct, frozen=True, tag=True):
    """The request was refused, and why.

    `leader` is whom to ask instead, `again` whether to retry.
    """

    why: str
    leader: Address | None = None
    again: bool = False


Request = Standing | Promise | Fetch | More | Knock | Remove | Transfer
Reply = Stands | Entries | Done | No
_requests: msgspec.msgpack.Decoder[Request] = msgspec.msgpack.Decoder(Request)
_replies: msgspec.msgpack.Decoder[Reply] = msgspec.msgpack.Decoder(Reply)
encode = msgspec.msgpack.Encoder().encode


def request_in(frame: bytes) -> Request | None:
    """Decode a question; None for one that this version does not know."""
    try:
        return _requests.decode(frame)
    except msgspec.MsgspecError:
        return None


def reply_in(frame: bytes) -> Reply | None:
    """Decode an answer; None when there is none."""
    try:
        return _replies.decode(frame)
    except msgspec.MsgspecError:
        return None


async def ask(reader: FrameReader, writer: FrameWriter, request: Request) -> Reply:
    """Ask one question and return the answer. Raises LinkRefused when there is none."""
    await writer.write(encode(request))
    frame = await reader.read()
    reply = None if frame is None else reply_in(frame)
    if reply is None:
        raise LinkRefused("the other end gave no answer")
    return reply
