"""Connections that can be cut, reset and delayed, and that duplicate or reorder frames."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.cluster.simulator.world import World


class Network:
    """A connection is a pair of queues, by sender and receiver."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.queues: dict[tuple[str, str], deque[bytes]] = {}
        self.cut: set[frozenset[str]] = set()
        self.delayed: set[tuple[str, str]] = set()

    def connect(self, one: str, other: str) -> None:
        if one == other or (one, other) in self.queues or {one, other} in self.cut:
            return
        here, there = self.world.running[one], self.world.running[other]
        if other in here.neighbors or one in there.neighbors:
            self.queues[one, other] = deque()
            self.queues[other, one] = deque()
            here.connected(other)
            there.connected(one)

    def connect_all(self) -> None:
        for one in self.world.running:
            for other in self.world.running:
                if one < other:
                    self.connect(one, other)

    def disconnect(self, one: str, other: str) -> None:
        for here, there in ((one, other), (other, one)):
            if self.queues.pop((here, there), None) is not None:
                self.world.running[here].ended(there)

    def isolate(self, *members: str) -> None:
        """Separate these members from all others."""
        for member in members:
            for other in self.world.disks:
                if other not in members:
                    self.cut.add(frozenset((member, other)))
                    self.disconnect(member, other)

    def repair(self) -> None:
        self.cut.clear()
        self.delayed.clear()
        self.connect_all()

    def send(self, sender: str, receiver: str, frame: bytes) -> bool:
        if (queue := self.queues.get((sender, receiver))) is None:
            return False
        self.world.invariants.check_message(self.world.running[sender], receiver, frame)
        queue.append(frame)
        if self.world.injects("duplication", 0.01):
            queue.append(frame)
        return True

    def deliverable(self) -> list[tuple[str, str]]:
        paused = self.world.paused
        return [
            pair
            for pair, queue in self.queues.items()
            if queue and pair not in self.delayed and pair[1] not in paused
        ]

    def deliver(self, sender: str, receiver: str, count: int | None = None) -> None:
        """Deliver the oldest frames of one queue; by default, all of them."""
        world = self.world
        for _ in range(count or len(self.queues.get((sender, receiver), ()))):
            if not (queue := self.queues.get((sender, receiver))):
                return
            if len(queue) > 1 and world.injects("reordering", 0.05):
                queue[0], queue[1] = queue[1], queue[0]
            world.execute(receiver, world.running[receiver].receive, sender, queue.popleft())


class Endpoint:
    """The `FrameTransport` of one running member."""

    def __init__(self, network: Network, member: str) -> None:
        self._network = network
        self._member = member

    def send(self, member: str, content: bytes) -> bool:
        return self._network.send(self._member, member, content)

    def backlog(self, member: str) -> int:
        return 1 << 30 if self._network.world.injects("backlog", 0.03) else 0

    def has(self, member: str) -> bool:
        return (self._member, member) in self._network.queues

    def drop(self, member: str) -> None:
        self._network.disconnect(self._member, member)

    def end_silent(self) -> None: ...
    def close(self) -> None: ...
