"""The requests and responses of the membership protocol.

The class name of a message is its tag on the wire: a renamed class keeps its old `tag`.
"""

from __future__ import annotations

import msgspec

from cluster.consensus.journal import LogEntry
from cluster.errors import DECODE_ERRORS, LinkRefused
from cluster.transport.handshake import Address
from cluster.transport.streams import FrameReader, FrameWriter


class StateRequest(msgspec.Struct, frozen=True, tag="Standing"):
    """Requests a node's state, and whether the sender is a member as of entry `index`."""

    index: int = 0


class NodeState(msgspec.Struct, frozen=True, tag="Stands"):
    """A node's state. `fresh`: it can form a cluster. `out`: the requester is not a member.

    `may_rejoin`: no operator removed the requester, so it can be added as a replica.
    `rebuilding`: the node has set its data aside or is about to, and then does not vote.
    `former_peers`: by name, the members of a cluster that the node left before it began this one.
    `report`: the result of `Node.report`, for a requester from another cluster.
    `challenge`: the result of `Node.join_challenge`, for a requester that is not a member.
    `disk_read_only`: the node is paused for that reason, and sends no pings.
    """

    fresh: bool
    applied: int
    members: dict[str, Address]
    leader: str
    out: bool
    drained: bool = False
    may_rejoin: bool = False
    rebuilding: bool = False
    former_peers: dict[str, Address] = {}
    report: bytes = b""
    challenge: bytes = b""
    disk_read_only: bool = False


class Promise(msgspec.Struct, frozen=True, tag=True):
    """Requests a fresh node's promise to let the sender form the cluster."""


class Fetch(msgspec.Struct, frozen=True, tag=True):
    """Requests a snapshot. The response is its Meta, its chunks and an empty frame."""


class FetchEntries(msgspec.Struct, frozen=True, tag="More"):
    """Requests committed entries from index `start`. Follows Fetch."""

    start: int


class Entries(msgspec.Struct, frozen=True, tag=True):
    entries: list[LogEntry]
    commit: int


class AddVoter(msgspec.Struct, frozen=True, tag="Knock"):
    """Requests to be added as a voter. The sender has all entries up to `index`."""

    index: int


class FetchAsReplica(msgspec.Struct, frozen=True, tag=True):
    """Like Fetch, for a future replica."""


class AddReplica(msgspec.Struct, frozen=True, tag=True):
    """Requests to be added as a replica."""


class SetRole(msgspec.Struct, frozen=True, tag=True):
    """Requests the promotion or demotion of a member. See `Remove` for `voters`."""

    name: str
    replica: bool
    voters: frozenset[str] | None = None


class Remove(msgspec.Struct, frozen=True, tag=True):
    """Requests a removal, if the voter IDs still equal `voters`."""

    name: str
    voters: frozenset[str] | None = None


class Transfer(msgspec.Struct, frozen=True, tag=True):
    """Requests a leadership transfer to `name`, or to the most up-to-date member."""

    name: str | None


class Done(msgspec.Struct, frozen=True, tag=True):
    """The request succeeded."""


class Rejection(msgspec.Struct, frozen=True, tag="No"):
    """The request was rejected. `leader` is a redirect, and `again` allows a retry."""

    why: str
    leader: Address | None = None
    again: bool = False
    uncertain: bool | None = None
    """Whether the change may take effect nevertheless."""


Request = (
    StateRequest
    | Promise
    | Fetch
    | FetchEntries
    | AddVoter
    | Remove
    | Transfer
    | FetchAsReplica
    | AddReplica
    | SetRole
)
Reply = NodeState | Entries | Done | Rejection
_requests: msgspec.msgpack.Decoder[Request] = msgspec.msgpack.Decoder(Request)
_replies: msgspec.msgpack.Decoder[Reply] = msgspec.msgpack.Decoder(Reply)
encode = msgspec.msgpack.Encoder().encode


def decode_request(frame: bytes) -> Request | None:
    """Decode a request; None if it is unsupported."""
    try:
        return _requests.decode(frame)
    except DECODE_ERRORS:
        return None


def decode_reply(frame: bytes) -> Reply | None:
    """Decode a reply; None if the frame is not one."""
    try:
        return _replies.decode(frame)
    except DECODE_ERRORS:
        return None


async def send_request(reader: FrameReader, writer: FrameWriter, request: Request) -> Reply:
    """Send a request and return the reply. Raises LinkRefused without a valid reply."""
    await writer.write(encode(request))
    frame = await reader.read()
    reply = None if frame is None else decode_reply(frame)
    if reply is None:
        raise LinkRefused("the peer sent no valid response")
    return reply
