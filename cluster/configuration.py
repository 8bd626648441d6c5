"""The Raft configuration, and the log entries that change it."""

from __future__ import annotations

import msgspec

from cluster.errors import DECODE_ERRORS, SchemaTooNew

MEMBERSHIP = b"\x02"
"""The first byte of an entry that changes the members."""

ADD, REMOVE = "add", "rem"
"""ADD adds a voter or promotes a replica. REMOVE is permanent."""
ADD_REPLICA, EXPIRE, FORGET = "replica", "expire", "forget"
"""ADD_REPLICA adds a replica or demotes a voter. EXPIRE removes a replica that may return, and
FORGET stops listing it as expired. All three require `log_entries.REPLICAS_VERSION`."""
FORGOTTEN_MAX = 1000
"""Bounds `Configuration.forgotten`, because autoscaling creates replicas without end."""


class MemberChange(msgspec.Struct, frozen=True, array_like=True):
    """The addition, removal or new role of a member, with its address at that time."""

    kind: str
    member: str
    host: str
    port: int


class NonVoters(msgspec.Struct, frozen=True):
    """Member IDs that are stored apart from the voters, where older programs never read them."""

    replicas: tuple[str, ...] = ()
    expired: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    forgotten: tuple[str, ...] = ()


NO_NON_VOTERS = NonVoters()


class Configuration(msgspec.Struct, frozen=True):
    """The member IDs as of one log entry. The five collections are disjoint."""

    voters: frozenset[str]
    replicas: frozenset[str] = frozenset()
    expired: frozenset[str] = frozenset()
    """Former replicas that were absent for too long, and may still serve stale reads."""
    removed: frozenset[str] = frozenset()
    """Former members that left or were removed by an operator. They never rejoin as replicas."""
    forgotten: tuple[str, ...] = ()
    """Expired replicas whose stale reads have ended, oldest first, so that they can be removed.

    Members can differ in this list, because older programs drop it from their snapshots.
    """

    @classmethod
    def from_stored(cls, voters: tuple[str, ...], rest: NonVoters) -> Configuration:
        """Build a configuration from its form in the journal and in snapshots."""
        replicas, expired, removed = map(frozenset, (rest.replicas, rest.expired, rest.removed))
        return cls(frozenset(voters), replicas, expired, removed, rest.forgotten)

    def to_stored(self) -> tuple[tuple[str, ...], NonVoters]:
        """Return the arguments of `from_stored`."""
        sets = (self.voters, self.replicas, self.expired, self.removed)
        voters, replicas, expired, removed = (tuple(sorted(ids)) for ids in sets)
        return voters, NonVoters(replicas, expired, removed, self.forgotten)

    @property
    def members(self) -> frozenset[str]:
        """The voters and replicas."""
        return self.voters | self.replicas

    @property
    def tracked(self) -> frozenset[str]:
        """The members and the expired replicas."""
        return self.members | self.expired

    @property
    def removable(self) -> frozenset[str]:
        """The members, and the replicas that may rejoin."""
        return self.tracked.union(self.forgotten)

    def allows(self, change: MemberChange) -> bool:
        """Whether a change is valid. Another one may have preceded it since it was requested."""
        member = change.member
        if change.kind == EXPIRE:
            return member in self.replicas
        if change.kind == FORGET:
            return member in self.expired
        if change.kind == REMOVE:
            return member in self.removable
        excluded = self.voters | self.expired if change.kind == ADD else self.replicas
        return member not in excluded | self.removed

    def apply(self, change: MemberChange) -> Configuration:
        """Return the configuration after a change."""

        def updated(ids: frozenset[str], kind: str) -> frozenset[str]:
            return ids | {change.member} if change.kind == kind else ids - {change.member}

        forgotten = tuple(each for each in self.forgotten if each != change.member)
        if change.kind == FORGET:
            forgotten = (*forgotten, change.member)[-FORGOTTEN_MAX:]
        return Configuration(
            updated(self.voters, ADD),
            updated(self.replicas, ADD_REPLICA),
            updated(self.expired, EXPIRE),
            updated(self.removed, REMOVE),
            forgotten,
        )


_decode = msgspec.msgpack.Decoder(MemberChange).decode


def encode(change: MemberChange) -> bytes:
    """Encode a membership change as a log entry."""
    return MEMBERSHIP + msgspec.msgpack.encode(change)


def decode(entry: bytes) -> MemberChange | None:
    """Decode a membership change; None for other entries. Raises SchemaTooNew if unsupported."""
    if entry[:1] != MEMBERSHIP:
        return None
    try:
        change = _decode(entry[1:])
    except DECODE_ERRORS as error:
        raise SchemaTooNew(f"the log contains an unreadable membership change: {error}") from None
    if change.kind not in (ADD, REMOVE, ADD_REPLICA, EXPIRE, FORGET):
        raise SchemaTooNew(f"the log contains an unknown membership change: {change.kind}")
    return change


def name_of(member: str) -> str:
    """The name in a member's id, `incarnation/name`."""
    return member.partition("/")[2]
