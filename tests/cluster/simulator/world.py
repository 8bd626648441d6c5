"""Members on a virtual clock and network, with faults in an order that only the seed decides.

`python -m tests.cluster.simulator.world FIRST LAST [stock]` runs a range of seeds. `stock` disables
the message filter, so that PySyncObj receives every message as it was sent.
"""

from __future__ import annotations

import logging
import random
import sys
import tempfile
import traceback
import zlib
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import cache
from pathlib import Path
from typing import Any
from unittest import mock

import pysyncobj.node
import pysyncobj.syncobj

from cluster.configuration import ADD, REMOVE, MemberChange
from cluster.consensus import peers, snapshots as snapshot_files
from cluster.consensus.journal import Identity, Journal
from cluster.consensus.message_filter import MessageFilter
from cluster.consensus.messages import Message
from cluster.consensus.raft import Raft
from cluster.consensus.snapshots import Snapshots
from cluster.errors import Damaged
from cluster.maintenance import recovery
from tests.cluster.simulator import progress
from tests.cluster.simulator.disk import Disk
from tests.cluster.simulator.invariants import Broken, Invariants
from tests.cluster.simulator.network import Endpoint, Network
from tests.cluster.simulator.parameters import Parameters

STEPS = 2500
NODES_MAX = 7
ROUND_SECONDS = 0.025
CLOCK_STEP = 2e-5
"""Reading the clock takes time, so that loops bounded by time end."""
EVENTS = {
    "repair": 12,
    "restart": 10,
    "reset": 12,
    "crash": 8,
    "snapshot": 7,
    "partition": 5,
    "delay": 6,
    "membership": 3,
    "pause": 2,
    "leadership transfer": 3,
    "compaction": 2,
    "damaged snapshot": 2,
}
"""The relative frequencies of the faults and repairs that take a step of their own."""


class InjectedCrash(Exception):
    """Ends a member in the middle of a tick."""


class Unguarded(MessageFilter):
    """The unmodified PySyncObj."""

    def outgoing(self, member: str, message: Message) -> bool:
        if message["type"] == "next_node_idx":
            message["term"] = self._raft.term
        return self._send(member, message)

    def incoming(self, member: str, message: Message) -> None:
        self._deliver(member, message)


class World:
    """All members of one run. Create it with `simulate`."""

    SIZES: tuple[int, ...] = (5, 3, 3)

    def __init__(self, seed: int, root: Path, parameters: Parameters, *, guarded: bool) -> None:
        self.chance = random.Random(seed)
        self.seed, self.root, self.guarded = seed, root, guarded
        self.parameters = parameters
        self.faults = set(parameters.faults)
        self.job_rate = parameters.job_rate
        self.time = 1000.0
        self.clocks: dict[str, Callable[[], float]] = {}
        self.executing = ""
        """The member whose clock PySyncObj reads."""
        self.disks: dict[str, Disk] = {}
        self.running: dict[str, Raft] = {}
        self.paused: set[str] = set()
        self.jobs: dict[str, list[Callable[[], None]]] = {}
        self.counts: Counter[str] = Counter()
        self.network = Network(self)
        self.invariants = Invariants(self)
        self.first = tuple(f"0/{at}" for at in range(parameters.voters))

    def play(self) -> None:
        """Run the seed's schedule, then check progress."""
        for _ in range(STEPS):
            self.step()
        progress.require_commit_without_minority(self)
        progress.require_convergence(self)

    # Members

    def create(self, member: str) -> None:
        self.disks[member] = Disk(self.root, Identity("sim", member, self.first))
        offset = self.chance.random() * 1000
        rate = peers.CLOCK_MARGIN if self.injects("clock drift", 0.5) else 1.0

        def clock() -> float:
            self.time += CLOCK_STEP
            return self.time * rate + offset

        self.clocks[member] = clock
        self.start(member)

    def start(self, member: str) -> None:
        disk, self.executing = self.disks[member], member
        journal = Journal(disk.log)  # type: ignore[arg-type]
        state: Any = disk.state
        vars(state).pop("switch", None)
        if not len(journal):
            journal.begin(recovery.FIRST, disk.identity)
        folder = disk.path / recovery.SNAPSHOTS
        try:
            recovery._ensure_consistent(journal, state, snapshot_files.load(folder), disk.path)
        except Damaged as error:
            raise Broken(f"{member} does not start: {error}") from None
        journal.commit_floor = state.applied[0]
        jobs = self.jobs[member] = []
        state.on_applied = self.invariants.check_applied
        self._crash_around(state, "switch")
        self._crash_around(journal, "rebase")
        raft = self.running[member] = Raft(
            journal,
            state,
            Snapshots(folder, state, journal, room=self._has_room, beside=jobs.append),
            snapshot_bytes=self.parameters.snapshot_bytes,
            snapshot_entries=self.parameters.snapshot_entries,
            on_ready=lambda: None,
            on_applied=lambda done: None,
            carrier=lambda _: Endpoint(self.network, member),
            clock=self.clocks[member],
            on_crash=_fail_on_exit,
        )
        if not self.guarded:
            raft.guard.__class__ = Unguarded
        for other in self.running:
            self.network.connect(member, other)

    def _has_room(self, size: int) -> bool:
        return not self.injects("full disk", 0.1)

    def _crash_around(self, owner: Any, name: str) -> None:
        """A member may crash right before and right after a step of installing a snapshot."""
        real = getattr(owner, name)

        def step(*args: Any) -> None:
            if self.injects("crash during installation", 0.07):
                raise InjectedCrash
            real(*args)
            if self.injects("crash during installation", 0.07):
                raise InjectedCrash

        setattr(owner, name, step)

    def crash(self, member: str) -> None:
        """Stop a member, if it runs, and lose its unsynced writes and background jobs."""
        if member not in self.running:
            return
        for other in self.disks:
            self.network.disconnect(member, other)
        raft = self.running.pop(member)
        self.paused.discard(member)
        self.counts.update(raft.guard.counts)
        raft.release()

    def execute(self, member: str, work: Callable[..., None], *args: Any) -> None:
        """Run a member's code on its clock, and check the result."""
        raft, self.executing = self.running[member], member
        voters, commit = raft.voters, raft.commit
        try:
            work(*args)
        except InjectedCrash:
            self.crash(member)
        else:
            self.invariants.check_event(raft, voters, commit)

    def tick(self, member: str) -> None:
        if member in self.paused:
            return
        raft, jobs = self.running[member], self.jobs[member]
        while jobs and self.chance.random() < self.job_rate:
            jobs.pop(self.chance.randrange(len(jobs)))()
        self.execute(member, raft.tick, 0)
        if member in self.running:
            self.invariants.check_tick(raft)

    def round(self) -> None:
        """Tick every member and deliver all queued messages."""
        self.time += ROUND_SECONDS
        for member in list(self.running):
            self.tick(member)
        for sender, receiver in self.network.deliverable():
            self.network.deliver(sender, receiver)

    def run_until(self, condition: Callable[[], object], seconds: float, failure: str) -> None:
        deadline = self.time + seconds
        while not condition():
            if self.time > deadline:
                raise Broken(f"{failure} after {seconds} s: {self.describe()}")
            self.network.connect_all()
            self.round()

    def leader(self) -> Raft:
        """The only leader that has a quorum."""
        [leader] = (raft for raft in self.running.values() if raft.leading and raft.quorum)
        return leader

    def any_leader(self) -> Raft | None:
        leaders = [raft for raft in self.running.values() if raft.leading]
        return self.chance.choice(leaders) if leaders else None

    # The schedule

    def injects(self, fault: str, probability: float) -> bool:
        """Whether a fault occurs at this opportunity."""
        if fault not in self.faults or self.chance.random() >= probability:
            return False
        self.counts[fault] += 1
        return True

    def step(self) -> None:
        chance, parameters = self.chance, self.parameters
        at, up = chance.random(), list(self.running)
        if not up:
            self.start(chance.choice(list(self.disks)))
        elif chance.random() < parameters.fault_rate:
            [event] = chance.choices(list(EVENTS), list(EVENTS.values()))
            if event in ("repair", "restart") or self.injects(event, 1):
                leader = self.any_leader() if chance.random() < 0.3 else None
                self.inject(
                    event, leader.member if leader else chance.choice(up), chance.choice(up)
                )
        elif at < parameters.round_rate:
            self.round()
        elif at < 0.55:
            pairs = self.network.deliverable()
            for _ in range(min(len(pairs), 4)):
                self.network.deliver(*chance.choice(pairs), count=chance.choice((1, 1, 4)))
        elif at < 0.85:
            self.time += chance.random() * parameters.tick_seconds
            self.tick(chance.choice(up))
        elif at < 0.93:
            raft = self.running[chance.choice(up)]
            self.invariants.write(
                raft, revokes=chance.random() < 0.2, retries=chance.random() < 0.1
            )
        elif at < 0.95:
            self.invariants.read(self.running[chance.choice(up)])
        else:
            self.network.connect(chance.choice(up), chance.choice(up))

    def inject(self, event: str, member: str, other: str) -> None:
        raft = self.running[member]
        down = [one for one in self.disks if one not in self.running]
        match event:
            case "repair":
                self.paused.clear()
                self.network.repair()
            case "restart" if down:
                self.start(self.chance.choice(down))
            case "crash" if 2 * len(down) + 2 < len(self.disks) or self.chance.random() < 0.2:
                self.crash(member)
            case "reset":
                self.network.disconnect(member, other)
            case "partition":
                self.network.isolate(member, self.chance.choice((member, other)))
            case "delay":
                self.network.delayed.add(self.chance.choice(((member, other), (other, member))))
            case "pause":
                self.paused.add(member)
            case "snapshot":
                raft.snapshot(lambda index: None)
            case "compaction":
                raft.compact(lambda done: self.counts.update(compacted=int(done)))
            case "damaged snapshot" if meta := raft.snapshots.meta:
                file = raft.snapshots.path / meta.file
                if self.chance.random() < 0.5:
                    file.unlink(missing_ok=True)
                else:
                    file.write_bytes(bytes(meta.size))
            case "leadership transfer" if leader := self.any_leader():
                leader.transfer(self.chance.choice((member, None)), lambda done: None)
            case "membership" if leader := self.any_leader():
                self.change_members(leader)

    def change_members(self, leader: Raft) -> None:
        """Request the addition or removal of a voter."""
        if len(leader.members) > 2 and self.chance.random() < 0.5:
            kind, member = REMOVE, self.chance.choice(sorted(leader.members))
        elif len(self.disks) < NODES_MAX:
            kind, member = ADD, f"{len(self.disks)}/new"
            self.create(member)
        else:
            return
        leader.change(MemberChange(kind, member, "", 0), lambda ok: self.counts.update({kind: +ok}))

    def stop_faults(self) -> None:
        """Run and connect every member. Open connections and transfers keep their state."""
        self.faults = set()
        self.job_rate = 1.0
        self.paused.clear()
        for member in self.disks:
            if member not in self.running:
                self.start(member)
        self.network.repair()
        for member in list(self.running) * 2:  # a requested change reaches the log in two ticks
            self.tick(member)

    def describe(self) -> str:
        return "".join(
            f"\n  {member} follows {raft.leader} in term {raft.term}, applied {raft.applied} of "
            f"{raft.commit}, log {raft.journal.first_index} to {raft.journal.last_index}, "
            f"voters {' '.join(sorted(raft.voters))}"
            + " receiving" * raft.snapshots.moving
            + "".join(f" sending to {one}" for one in sorted(raft.snapshots.recipients))
            for member, raft in self.running.items()
        )

    def close(self) -> None:
        for member in list(self.running):
            self.crash(member)


def _fail_on_exit(reason: str) -> None:
    raise Broken(f"a member exits: {reason}")


@cache
def _stable_hash(member: str) -> int:
    """Gives PySyncObj's sets the same order in every process."""
    return zlib.crc32(member.encode())


@contextmanager
def simulate(
    parameters: Parameters, seed: int = 0, *, guarded: bool = True, kind: type[World] = World
) -> Iterator[World]:
    """Start the first voters in virtual time."""
    memory = Path("/dev/shm")
    with (
        tempfile.TemporaryDirectory(dir=memory if memory.is_dir() else None) as root,
        parameters.applied(),
        mock.patch.object(pysyncobj.node.Node, "__hash__", lambda node: _stable_hash(node.id)),
        mock.patch.multiple(
            pysyncobj.syncobj,
            monotonicTime=lambda: world.clocks[world.executing](),
            random=random.Random(f"elections {seed}"),
        ),
        closing(kind(seed, Path(root), parameters, guarded=guarded)) as world,
    ):
        for member in world.first:
            world.create(member)
        yield world


def run(seed: int, *, guarded: bool = True, kind: type[World] = World) -> World:
    """Run one seed. Raises Broken, or the exception that would have ended a member's process."""
    parameters = Parameters.from_seed(seed, kind.SIZES[seed % len(kind.SIZES)])
    try:
        with simulate(parameters, seed, guarded=guarded, kind=kind) as world:
            world.play()
    except Exception as error:
        error.add_note(f"seed {seed}: {parameters}")
        raise
    return world


def main(first: int, last: int, *, guarded: bool, kind: type[World] = World) -> None:
    """Run seeds, and print the failures and event counts. Exits with status 1 after a failure."""
    logging.disable(logging.CRITICAL)
    broken, counts = 0, Counter[str]()
    for seed in range(first, last):
        try:
            counts.update(run(seed, guarded=guarded, kind=kind).counts)
        except Exception as error:
            broken += 1
            brief = isinstance(error, Broken) and last - first > 1
            print(f"seed {seed}: {error if brief else traceback.format_exc()}", flush=True)
    print(f"{last - first} seeds, {broken} broken", dict(counts.most_common()))
    sys.exit(1 if broken else 0)


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]), guarded="stock" not in sys.argv)
