"""Raft connections deliver complete frames in order, and never block on a slow reader."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator

import pytest
from pysyncobj.poller import createPoller

from cluster.transport.handshake import (
    FRAME_BYTES_MAX,
    FrameCipher,
    Hello,
    InitiatorHandshake,
    Link,
    derive_key,
    respond_to_handshake,
)
from cluster.transport.raft_connections import Poller, RaftConnections

KEY = derive_key(b"a secret of the whole cluster")
PEER = Hello(cluster="c", member="1/b", name="b", version="", schema=1, address=("", 0))


class ConnectionPair:
    """A wire, and the other end of it."""

    def __init__(self) -> None:
        dialing = InitiatorHandshake(KEY)
        back, seal = respond_to_handshake(KEY, dialing.first)
        self.theirs: FrameCipher = dialing.finish(back)
        mine, self.other = socket.socketpair()
        mine.setblocking(False)
        self.other.settimeout(5)
        self.poller: Poller = createPoller("poll")
        self.heard: list[bytes] = []
        self.events: list[str] = []
        self.wires = RaftConnections(
            self.poller,
            connected=lambda member: self.events.append(f"connected {member}"),
            ended=lambda member: self.events.append(f"ended {member}"),
            receive=lambda member, frame: self.heard.append(frame),
        )
        self.wires.adopt(Link(mine, seal, PEER))

    def poll(self, times: int = 1) -> None:
        for _ in range(times):
            self.poller.poll(0.02)  # type: ignore[attr-defined]

    def read(self, count: int) -> bytes:
        found = b""
        while len(found) < count:
            found += self.other.recv(count - len(found))
        return found


@pytest.fixture
def ends() -> Iterator[ConnectionPair]:
    instance = ConnectionPair()
    yield instance
    instance.wires.close()
    instance.other.close()


def test_fragmented_frames_are_reassembled(ends: ConnectionPair) -> None:
    sent = ends.theirs.seal(b"first") + ends.theirs.seal(b"") + ends.theirs.seal(b"x" * 1000)
    for at in range(0, len(sent), 7):
        ends.other.sendall(sent[at : at + 7])
        ends.poll()
    assert ends.heard == [b"first", b"", b"x" * 1000]


def test_frames_for_a_slow_reader_are_buffered_and_delivered(ends: ConnectionPair) -> None:
    frames = [bytes([at]) * 500_000 for at in range(8)]
    for frame in frames:
        assert ends.wires.send("1/b", frame)
    # Nothing has read the other end yet, so a blocking send would not have returned.
    assert ends.wires.backlog("1/b") > 1_000_000
    assert ends.events == ["connected 1/b"]
    for frame in frames:
        ends.other.setblocking(False)
        sealed = b""
        while len(sealed) < len(frame) + 20:
            ends.poll()
            try:
                sealed += ends.other.recv(len(frame) + 20 - len(sealed))
            except BlockingIOError:
                continue
        assert ends.theirs.open(sealed[4:]) == frame
    assert ends.wires.backlog("1/b") == 0


@pytest.mark.parametrize(
    "sent", [b"\xff" * 8, (FRAME_BYTES_MAX + 17).to_bytes(4, "big"), b"\0\0\0\x20" + b"x" * 32]
)
def test_a_malformed_frame_closes_the_connection(ends: ConnectionPair, sent: bytes) -> None:
    ends.other.sendall(sent)
    ends.poll(2)
    assert ends.events == ["connected 1/b", "ended 1/b"]
    assert not ends.wires.send("1/b", b"x")
    assert not ends.heard


def test_a_new_connection_replaces_the_previous_one(ends: ConnectionPair) -> None:
    """C11: the older one must deliver nothing any more."""
    other = ConnectionPair()
    mine, theirs = socket.socketpair()
    mine.setblocking(False)
    ends.other.sendall(ends.theirs.seal(b"late"))
    ends.wires.adopt(Link(mine, other.theirs, PEER))
    ends.poll(2)
    assert ends.events == ["connected 1/b", "ended 1/b", "connected 1/b"]
    assert not ends.heard
    other.wires.close()
    other.other.close()
    theirs.close()


def test_the_idle_timeout_ignores_a_local_pause(
    ends: ConnectionPair, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = time.monotonic()
    monkeypatch.setattr("cluster.transport.raft_connections.time.monotonic", lambda: now)
    ends.wires.end_silent()
    now += 10
    ends.wires.end_silent()
    assert ends.wires.has("1/b")
    for _ in range(12):
        now += 0.2
        ends.wires.end_silent()
    assert not ends.wires.has("1/b")


def test_a_disconnect_by_the_peer_is_reported(ends: ConnectionPair) -> None:
    ends.other.close()
    ends.poll(2)
    assert ends.events[-1] == "ended 1/b"


@pytest.mark.parametrize("trigger", ["flush", "large frame", "close"])
def test_held_frames_are_written_in_order(ends: ConnectionPair, trigger: str) -> None:
    ends.wires.can_hold = lambda: True
    assert ends.wires.send("1/b", b"ping")
    assert ends.wires.send("1/b", b"pong")
    held = ends.wires.backlog("1/b")
    assert held == 2 * 24
    if trigger == "large frame":
        ends.wires.send("1/b", bytes(2000))
    else:
        getattr(ends.wires, trigger)()
    assert ends.wires.backlog("1/b") == 0
    sealed = ends.read(held)
    assert [ends.theirs.open(each) for each in (sealed[4:24], sealed[28:])] == [b"ping", b"pong"]
