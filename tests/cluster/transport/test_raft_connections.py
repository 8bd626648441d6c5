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
def connections() -> Iterator[ConnectionPair]:
    instance = ConnectionPair()
    yield instance
    instance.wires.close()
    instance.other.close()


def test_fragmented_frames_are_reassembled(connections: ConnectionPair) -> None:
    sent = (
        connections.theirs.seal(b"first")
        + connections.theirs.seal(b"")
        + connections.theirs.seal(b"x" * 1000)
    )
    for at in range(0, len(sent), 7):
        connections.other.sendall(sent[at : at + 7])
        connections.poll()
    assert connections.heard == [b"first", b"", b"x" * 1000]


def test_frames_for_a_slow_reader_are_buffered_and_delivered(connections: ConnectionPair) -> None:
    frames = [bytes([at]) * 500_000 for at in range(8)]
    for frame in frames:
        assert connections.wires.send("1/b", frame)
    # Nothing has read the other end yet, so a blocking send would not have returned.
    assert connections.wires.backlog("1/b") > 1_000_000
    assert connections.events == ["connected 1/b"]
    for frame in frames:
        connections.other.setblocking(False)
        sealed = b""
        while len(sealed) < len(frame) + 20:
            connections.poll()
            try:
                sealed += connections.other.recv(len(frame) + 20 - len(sealed))
            except BlockingIOError:
                continue
        assert connections.theirs.open(sealed[4:]) == frame
    assert connections.wires.backlog("1/b") == 0


@pytest.mark.parametrize(
    "sent", [b"\xff" * 8, (FRAME_BYTES_MAX + 17).to_bytes(4, "big"), b"\0\0\0\x20" + b"x" * 32]
)
def test_a_malformed_frame_closes_the_connection(connections: ConnectionPair, sent: bytes) -> None:
    connections.other.sendall(sent)
    connections.poll(2)
    assert connections.events == ["connected 1/b", "ended 1/b"]
    assert not connections.wires.send("1/b", b"x")
    assert not connections.heard


def test_a_new_connection_replaces_the_previous_one(connections: ConnectionPair) -> None:
    """C11: the older one must deliver nothing any more."""
    other = ConnectionPair()
    mine, theirs = socket.socketpair()
    mine.setblocking(False)
    connections.other.sendall(connections.theirs.seal(b"late"))
    connections.wires.adopt(Link(mine, other.theirs, PEER))
    connections.poll(2)
    assert connections.events == ["connected 1/b", "ended 1/b", "connected 1/b"]
    assert not connections.heard
    other.wires.close()
    other.other.close()
    theirs.close()


def test_the_idle_timeout_ignores_a_local_pause(
    connections: ConnectionPair, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = time.monotonic()
    monkeypatch.setattr("cluster.transport.raft_connections.time.monotonic", lambda: now)
    connections.wires.end_silent()
    now += 10
    connections.wires.end_silent()
    assert connections.wires.has("1/b")
    for _ in range(12):
        now += 0.2
        connections.wires.end_silent()
    assert not connections.wires.has("1/b")


def test_a_disconnect_by_the_peer_is_reported(connections: ConnectionPair) -> None:
    connections.other.close()
    connections.poll(2)
    assert connections.events[-1] == "ended 1/b"


@pytest.mark.parametrize("trigger", ["flush", "large frame", "close"])
def test_held_frames_are_written_in_order(connections: ConnectionPair, trigger: str) -> None:
    connections.wires.can_hold = lambda: True
    assert connections.wires.send("1/b", b"ping")
    assert connections.wires.send("1/b", b"pong")
    held = connections.wires.backlog("1/b")
    assert held == 2 * 24
    if trigger == "large frame":
        connections.wires.send("1/b", bytes(2000))
    else:
        getattr(connections.wires, trigger)()
    assert connections.wires.backlog("1/b") == 0
    sealed = connections.read(held)
    assert [connections.theirs.open(each) for each in (sealed[4:24], sealed[28:])] == [
        b"ping",
        b"pong",
    ]
