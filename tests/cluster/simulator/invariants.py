"""The safety properties of a simulation, and the clients that observe them."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from cluster.configuration import Configuration
from cluster.consensus import messages, peers
from cluster.consensus.raft import Raft
from cluster.storage import log_entries
from cluster.storage.state_machine import Applied, Outcome

if TYPE_CHECKING:
    from tests.cluster.simulator.world import World


class Broken(Exception):
    """An invariant does not hold."""


def logged(raft: Raft) -> Configuration:
    """The configuration in a member's journal, independent of the one that it acts on."""
    return raft.journal.configuration_at(raft.journal.last_index)


def require_majority(action: str, supporters: set[str], voters: frozenset[str]) -> None:
    if 2 * len(voters & supporters) <= len(voters):
        raise Broken(f"{action} without a majority: {sorted(supporters)} of {sorted(voters)}")


class Invariants:
    """Observes every message, state change and client response."""

    def __init__(self, world: World) -> None:
        self.world = world
        self._proposal_count = 0
        self._history = 0
        # by member and term
        self._pongs: dict[tuple[str, int], dict[str, float]] = defaultdict(dict)
        self.begin_history()

    def begin_history(self, leader: Raft | None = None) -> None:
        """Check everything from now on. After a rollback, all members must follow `leader`."""
        self._history += 1
        self.single_history = True
        self.leaders: dict[int, str] = {leader.term: leader.member} if leader else {}
        self.acknowledged: set[bytes] = set()
        self._proposals: list[bytes] = []
        self._entries: dict[int, bytes] = {}
        self.rejected: dict[bytes, bytes] = {}
        """The proposal ID of each entry that certainly failed."""
        self._effects: dict[bytes, int] = {}
        self._newest_write = self._newest_revocation = 0
        self._votes: dict[tuple[str, int], set[str]] = defaultdict(set)
        self._stored: dict[tuple[str, int], int] = defaultdict(int)

    def end_history(self) -> None:
        """Suspend most checks: a rollback legitimately reuses terms and loses writes."""
        self.single_history = False
        self.acknowledged.clear()

    def _is_current(self, history: int) -> bool:
        return self.single_history and history == self._history

    # Members

    def check_message(self, raft: Raft, receiver: str, frame: bytes) -> None:
        message, sender = messages.decode(frame), raft.member
        match message["type"]:
            case "pong":
                pongs = self._pongs[receiver, message["term"]]
                pongs[sender] = max(message["sent"], pongs.get(sender, 0))
            case "next_node_idx" if message["success"]:
                key = sender, message["term"]
                self._stored[key] = max(self._stored[key], message["next_node_idx"] - 1)
            case "request_vote" if sender not in logged(raft).voters:
                raise Broken(f"{sender} campaigns without being a voter")
            case "request_vote" if raft.abstains or raft.installing:
                raise Broken(f"{sender} campaigns while its log is being replaced")
            case "response_vote":
                self._votes[receiver, message["term"]].add(sender)
            case "append_entries" if receiver in raft.replicas:
                self.world.counts["snapshot to replica"] += "serialized" in message
                if any(index > raft.commit for _, index, _ in message.get("entries", ())):
                    raise Broken(f"the replica {receiver} is sent an uncommitted entry")

    def check_event(self, raft: Raft, voters: frozenset[str], commit: int) -> None:
        """Check a member after a tick or message. `voters` and `commit` are from before it."""
        if not self.single_history:
            return
        member = raft.member
        if conflicts := raft.divergence.conflicts:
            raise Broken(f"{member} conflicts with {sorted(conflicts)} without a rollback")
        if not raft.leading:
            return
        term = raft.term
        if term not in self.leaders:
            self.world.counts["election"] += 1
            require_majority("elected", self._votes[member, term] | {member}, voters)
        if self.leaders.setdefault(term, member) != member:
            raise Broken(f"two leaders in term {term}: {self.leaders[term]} and {member}")
        if raft.commit > commit:
            require_majority("committed", self._holders(member, raft.commit), voters)

    def check_tick(self, raft: Raft) -> None:
        member = raft.member
        if raft.configuration != logged(raft):
            raise Broken(f"{member} acts on members that are not those in its log")
        if not self.single_history:
            return
        if raft.journal.last_index < (index := self._stored[member, raft.term]):
            raise Broken(f"{member} deleted entry {index}, which it acknowledged in this term")
        self._check_lease(raft)
        if raft.leading and raft.peers.lease_until() > (now := self.world.clocks[member]()):
            pongs = self._pongs[member, raft.term]
            recent = {one for one, sent in pongs.items() if sent + peers.EVIDENCE_SECONDS > now}
            require_majority("holds a lease", recent | {member}, raft.voters)

    def check_applied(self, index: int, entry: bytes, done: Applied) -> None:
        if not self.single_history:
            return
        if self._entries.setdefault(index, entry) != entry:
            raise Broken(f"two entries applied at {index}")
        for id, outcome in done.outcomes:
            took_effect = outcome is Outcome.COMMITTED and done.changed
            if took_effect and self._effects.setdefault(id, index) != index:
                raise Broken(f"{id!r} took effect at {index} and at {self._effects[id]}")

    def check_rows(self, members: frozenset[str]) -> None:
        """Check members that have converged."""
        rows, *others = (self.world.disks[member].state.rows() for member in members)
        if any(other != rows for other in others):
            raise Broken(f"the rows differ: {self.world.describe()}")
        if lost := [id for id in self.acknowledged if b"row" + id not in rows]:
            raise Broken(f"{len(lost)} acknowledged writes are lost")
        # A duplicated frame is a second proposal with its own outcome.
        duplicates = "duplication" in self.world.parameters.faults
        if not duplicates and self.rejected.keys() & self._entries.values():
            raise Broken("a write was applied after it was reported as certainly failed")

    def _holders(self, leader: str, index: int) -> set[str]:
        """The members that have one of the leader's entries on disk."""
        entry = self.world.disks[leader].log.stored[index]
        return {
            member
            for member, disk in self.world.disks.items()
            if disk.state.applied[0] >= index or disk.log.stored.get(index) == entry
        }

    def _check_lease(self, raft: Raft) -> None:
        index = self._newest_revocation
        if raft.applied >= index or not raft.standing:
            return
        if raft.lease_valid or raft.peers.lease_until() > self.world.clocks[raft.member]():
            raise Broken(f"{raft.member} reads by lease at {raft.applied} after {index} settled")

    # Clients

    def write(self, raft: Raft, *, revokes: bool = False, retries: bool = False) -> bytes:
        """Propose a new write, or repeat a recent one. Returns its ID."""
        chance, history = self.world.chance, self._history
        if retries and self._proposals:
            id = chance.choice(self._proposals[-20:])
        else:
            id = self._proposal_count.to_bytes(16, "big")
            self._proposal_count += 1
            self._proposals.append(id)
        row = log_entries.Write(b"row" + id, chance.randbytes(chance.randrange(8, 200)))
        proposal = log_entries.Proposal(id, log_entries.Commit((), (), (row,)))
        entry = log_entries.join([log_entries.encode(proposal)])

        def on_outcome(done: Applied | None, certain: bool) -> None:
            if not self._is_current(history):
                return
            if certain:
                self.rejected[entry] = id
            if done is None or [one for one, _ in done.outcomes] != [id]:  # as the store does (C12)
                return
            self.acknowledged.add(id)
            self.world.counts["acknowledged"] += 1
            self._newest_write = max(self._newest_write, self._effects[id])
            if revokes:
                raft.settle(done.index, lambda index: self._on_revoked(history, index))

        raft.propose(entry, on_outcome)
        return id

    def _on_revoked(self, history: int, index: int | None) -> None:
        if index is None or not self._is_current(history):
            return
        self.world.counts["settled"] += 1
        self._newest_revocation = max(index, self._newest_revocation)
        for raft in self.world.running.values():
            self._check_lease(raft)

    def read(self, raft: Raft) -> None:
        """A read includes every write that was acknowledged before it began."""
        before, history = self._newest_write, self._history

        def on_index(index: int | None) -> None:
            if index is None or not self._is_current(history):
                return
            self.world.counts["read"] += 1
            if index < before or raft.applied < index:
                raise Broken(f"{raft.member} reads {raft.applied} of {index}, not {before}")

        raft.read(on_index)
