"""Status and metrics that a node reports."""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.files import Durations


@dataclass(frozen=True, slots=True)
class Member:
    """A member as this node sees it. `lag` is how many entries it is behind."""

    name: str
    role: str
    reachable: bool
    applied: int
    lag: int
    address: str = ""
    version: str = ""
    schema: int = 0
    """The schema number of the member's program; 0 until this node has connected to it."""
    replica: bool = False
    """Whether it follows the log without counting toward any majority."""


@dataclass(frozen=True, slots=True)
class MemberReport:
    """The value that a member passed to `Node.set_member_report`, `age` seconds ago."""

    content: bytes
    age: float


@dataclass(frozen=True, slots=True)
class Status:
    """The state of this node; `role` is leader, follower, candidate, replica or joining."""

    node: str
    cluster: str
    version: str
    role: str
    leader: str | None
    term: int
    quorum: bool
    applied: int
    commit: int
    members: tuple[Member, ...]
    disk_free: int
    disk_read_only: bool = False
    """Whether the disk is read-only. Reads continue."""
    removed: bool = False
    """Whether the other members have removed this one; it must join again."""
    waits_for: str = ""
    """What a node that is not part of a cluster waits for."""
    lacks: int = 0
    """How many more fresh nodes it needs to form a cluster with."""
    refused: dict[str, str] = field(default_factory=dict)
    """Addresses of nodes that refuse this one, or that it refuses, and why."""
    replica: bool = False
    staleness: float | None = None
    """See `Node.staleness`."""
    suspended: str = ""
    """See `Node.suspended`."""
    duplicates: dict[str, str] = field(default_factory=dict)
    """The addresses of rejected copies of members, with the name of each original."""
    conflicts: tuple[str, ...] = ()
    """The connected members whose history conflicts with this node's."""
    duplicate_name: str = ""
    """The name that several fresh nodes share, if that prevents them from forming a cluster."""


@dataclass(frozen=True, slots=True)
class Figures:
    """The store metrics of one member. Sizes are bytes.

    `syncs` is None while it is not part of a cluster. `entries` is how many entries the log holds,
    `waiting` how many proposals are queued.
    """

    syncs: Durations | None
    entries: int
    tables: int
    map: int
    waiting: int
    waiting_bytes: int
