"""Invalid UTF-8 from another member is handled like any other malformed input."""

from unittest.mock import AsyncMock

import pytest
from msgspec.msgpack import encode

from cluster import LinkRefused, NotJoined, SchemaTooNew, configuration
from cluster.consensus import messages, snapshots
from cluster.membership import membership, membership_messages
from cluster.transport import handshake


def corrupt(frame):
    return frame.replace(b"TEXT", b"\xff" * 4)


@pytest.mark.parametrize(
    ("decode", "frame", "error"),
    [
        (messages.decode, messages.encode({"type": "pong", "hears": {"TEXT": 1}}), LinkRefused),
        (configuration.decode, b"\x02" + encode(["add", "TEXT", "", 0]), SchemaTooNew),
        (membership._meta, encode({"file": "TEXT"}), NotJoined),
    ],
)
def test_frames_raise_their_documented_error(decode, frame, error):
    with pytest.raises(error):
        decode(corrupt(frame))


def test_membership_messages_are_unsupported():
    request, reply = membership_messages.Remove("TEXT"), membership_messages.Rejection("TEXT")
    assert membership_messages.decode_request(corrupt(encode(request))) is None
    assert membership_messages.decode_reply(corrupt(encode(reply))) is None


async def test_a_handshake_is_refused():
    link = AsyncMock()
    link.read.return_value = corrupt(encode({"name": "TEXT"}))
    with pytest.raises(LinkRefused):
        await handshake._read_hello(link)


async def test_a_snapshot_is_ignored(node):
    chunk = encode(snapshots.Piece(b"id", 0, corrupt(encode({"file": "TEXT"}))))
    node.raft.snapshots.setTransmissionData((chunk, True, False))
    assert not node.raft.snapshots.moving
