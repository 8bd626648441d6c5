"""Whether this node is part of the live hub.

Client requests, health checks, background tasks, metrics and `cluster status` all follow from
`NodeState.current`. Owning a storage or backup location is a separate question.
`node/state_watcher.py` finds the evidence, which is stored so that a restart cannot lose it.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from datetime import datetime
from typing import Literal, TypeAlias, get_args

import msgspec
import structlog

from cluster import Node, markers
from hexhub import __version__
from hexhub.domain.operations import copied_hubs
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.runtime.task_runner import Task
from hexhub.storage.ownership.fence import Fence

Name: TypeAlias = Literal["active", "unjoined", "copy", "superseded", "suspended", "unmigrated"]
NAMES: tuple[Name, ...] = get_args(Name)
Kind: TypeAlias = Literal["setting", "peer", "location", "original", "successor"]

EVIDENCE = "inactive"
SEPARATE_HUB = "separate-hub"
"""Set by `cluster init`: the operator wants a new hub despite any evidence of another one."""
JOIN_OR_INIT = "run `hexhub cluster join`, or `hexhub cluster init` to start a new hub"


@dataclass(frozen=True, slots=True)
class State:
    """`summary` is public. `reason` and `next_step` can name addresses, and are for operators."""

    name: Name
    summary: str = ""
    reason: str = ""
    next_step: str = ""


ACTIVE = State("active")
FORMING = State("unjoined", "not part of a cluster yet")
CATCHING_UP = State(
    "active",
    "catching up",
    "this node is catching up with its cluster",
    "wait, or run `hexhub doctor` if this persists",
)
FORMER_MEMBER = State(
    "unjoined", "not a cluster member", "this node is no longer a cluster member", JOIN_OR_INIT
)


class Evidence(msgspec.Struct, frozen=True, kw_only=True):
    """Why the tables of `cluster` are not the live hub's. It lapses with those tables."""

    kind: Kind
    cluster: str
    subject: str
    """The other hub's node as `name@host:port`, or the location of its data."""
    taken_over_at: datetime | None = None


def needs_migration(node: Node) -> bool:
    """Whether the tables are too old to use: their indexes would miss keys and accounts."""
    return 0 < node.store.schema_number < node.schema.oldest_live


class NodeState:
    def __init__(self, node: Node) -> None:
        self.node = node
        self.cluster = node.status().cluster
        self.is_unmigrated = needs_migration(node)
        """Fixed until the hub is reopened, because such a node also skips steps of its startup."""
        self.evidence: Evidence | None = None
        self.may_be_copy = False
        """Whether a restored hub is still waiting for a response of its original."""
        self.is_catching_up = False
        """Whether this voter has a leader, but has not been in sync since it started."""
        self.unchecked_locations: set[str] = set()
        """The locations that have not responded since this node started empty."""
        self.join_error = ""
        """Why the last attempt to follow CLUSTER_JOIN failed."""
        self.joining = asyncio.Lock()
        """An operator's join and the one for CLUSTER_JOIN would copy into the same directory."""
        self.fences: list[Fence] = []
        """The fences of the storage and the backup destination."""
        self._apply(self._read())

    @property
    def is_active(self) -> bool:
        """Whether this node serves every request. Cheap enough per request."""
        node = self.node
        return self.evidence is None and not (
            node.former_member or node.suspended or self.is_catching_up or self.is_unmigrated
        )

    @property
    def is_copy(self) -> bool:
        """Whether this node belongs to a restored or recovered hub whose original is running."""
        return self.evidence is not None and self.evidence.kind == "original"

    @property
    def serves_reads(self) -> bool:
        """Whether this node is a member of the live hub, or of a copy."""
        return self.is_active or self.current.name == "copy"

    @property
    def is_outside_hub(self) -> bool:
        """Whether this node is unjoined or superseded, so its Raft role is not one in the hub."""
        return self.node.former_member or (self.evidence is not None and not self.is_copy)

    @property
    def is_superseded(self) -> bool:
        """Whether a restored or recovered hub has taken over from this one."""
        return self.node.superseded

    @property
    def superseded_at(self) -> datetime | None:
        """The time of that takeover, by the successor's clock."""
        return self.evidence.taken_over_at if self.evidence else None

    @property
    def suspension(self) -> str:
        """Why this node is suspended; empty if it is not."""
        return self.node.suspended

    @property
    def join_target(self) -> str | None:
        """The value of CLUSTER_JOIN, while this node has yet to join."""
        evidence = self.evidence
        return evidence.subject if evidence and evidence.kind == "setting" else None

    @property
    def started_stale(self) -> bool:
        """Whether this node started on a snapshot of a hub that had moved on, until a takeover.

        A hub that becomes stale while it runs is the original, which a clone must not silence.
        The result is meaningful only on a member that has caught up.
        """
        return any(fence.lacks_first_token() for fence in self.fences)

    @property
    def is_checking_staleness(self) -> bool:
        """Whether `started_stale` is still unknown, which lasts for seconds at most."""
        return not all(fence.is_checked for fence in self.fences)

    def allows(self, task: Task) -> bool:
        """Whether a background task may run in this state."""
        if task.while_inactive:
            return True
        if self.is_copy or self.may_be_copy:
            return task.on_copy and not task.leader_only
        # A former member can lead a hub of its own, whose emails and webhooks nobody expects.
        return self.is_active if task.leader_only else self.evidence is None

    @property
    def current(self) -> State:
        """The state, with its cause and the way out."""
        if self.node.former_member and not self.node.superseded:
            return FORMER_MEMBER
        if reason := self.node.suspended:
            return State(
                "suspended",
                reason,
                reason,
                "see docs/reference/ownership.md#copied-and-rolled-back-nodes",
            )
        if self.is_unmigrated and not self.node.superseded:
            schema = self.node.schema
            return State(
                "unmigrated",
                "waiting for the data migration",
                f"the data is from before {schema.oldest_live_version}, and is migrated when every "
                f"voter runs {__version__}",
                f"{schema.describe_upgrade_paths(__version__)}. Remove a lost voter with "
                "`hexhub cluster remove`",
            )
        if self.evidence is not None:
            return self._describe(self.evidence)
        return CATCHING_UP if self.is_catching_up else ACTIVE

    def set_catching_up(self, is_catching_up: bool) -> None:
        """Refuse clients, including those of cached responses, or serve them again."""
        if is_catching_up != self.is_catching_up:
            self.is_catching_up = is_catching_up
            self.node.store.invalidate_all(self.node.store.applied)

    def _describe(self, evidence: Evidence) -> State:
        subject, me = evidence.subject, self.node.settings.name
        join, init = f"`hexhub cluster join {subject}`", "`hexhub cluster init` to start a new hub"
        match evidence.kind:
            case "successor":
                options = f"{'--replica ' if self.node.replica else ''}--force --discard {me}"
                return State(
                    "superseded",
                    "superseded by a restored or recovered hub",
                    f"the restored or recovered hub at {subject} has taken over from this one",
                    f"run `hexhub cluster join {subject} {options}`. To return to "
                    "this node's data instead, stop that hub and run `hexhub takeover` here",
                )
            case "original":
                return State(
                    "copy",
                    "read-only copy of a running hub",
                    f"this hub is a copy, and its original is still using {subject}",
                    "to replace the original, stop it and run `hexhub takeover` here. For a "
                    "writable staging hub, configure other storage and backup locations",
                )
            case "setting":
                failure = f": {self.join_error}" if self.join_error else ""
                reason = f"this node has yet to join {subject}{failure}"
                step = f"start that member or correct CLUSTER_JOIN, or run {init}"
                if "," in subject:
                    step = (
                        "start a member or correct CLUSTER_JOIN. If every member is empty, run "
                        f"`hexhub backup restore` on one of them, or {init}"
                    )
            case "peer":
                reason = f"this node has no releases, and the listed node {subject} has a hub"
                step = f"run {join}, or {init}"
            case "location":
                reason = f"this node is empty, and {subject} holds the data of another hub"
                step = f"run `hexhub cluster join` or `hexhub backup restore`, or {init}"
                if self.node.settings.clustering:
                    step = (
                        "run `hexhub backup restore` on one node, configure other locations, or "
                        "run `hexhub takeover --force` to start a new hub and let that data expire"
                    )
        return State("unjoined", "not joined to its hub yet", reason, step)

    @property
    def is_separate_hub(self) -> bool:
        """Whether the operator ran `cluster init` on this data directory."""
        return markers.read(self.node.settings.directory, SEPARATE_HUB) is not None

    def start_separate_hub(self) -> None:
        """From the next start, ignore evidence that this node has another hub. Raises OSError."""
        markers.write(self.node.settings.directory, SEPARATE_HUB)
        markers.clear(self.node.settings.directory, EVIDENCE)

    def is_overruled(self, taken_over_at: datetime) -> bool:
        """Whether this cluster's own takeover is later than another's."""
        with self.node.store.view() as view:
            own = copied_hubs.taken_over_at(view, self.cluster)
        return own is not None and own >= taken_over_at

    def record_takeover(self) -> None:
        """Make a copy or a superseded hub active."""
        self.may_be_copy = False
        if self.is_superseded or self.is_copy:
            self.record(None)

    def record(self, evidence: Evidence | None) -> None:
        """Change the state. It applies even if the disk cannot store it."""
        if evidence == self.evidence:
            return
        self._apply(evidence)
        self.node.store.invalidate_all(self.node.store.applied)  # cached responses must stop too
        state, directory = self.current, self.node.settings.directory
        log = structlog.get_logger()
        report = log.info if self.join_target else log.warning
        report("node state changed", state=state.name, reason=state.reason)
        try:
            if evidence is None:
                markers.clear(directory, EVIDENCE)
            else:
                markers.write(directory, EVIDENCE, msgspec.json.encode(evidence).decode())
        except OSError as error:
            log.error("cannot store the node's state", reason=str(error))

    def _apply(self, evidence: Evidence | None) -> None:
        self.evidence, self.may_be_copy = evidence, False
        self.node.superseded = evidence is not None and evidence.kind == "successor"
        # A drill can have several nodes, and a cluster must form before it can take over.
        is_forming = self.node.settings.clustering and not self.node.superseded
        is_closed = evidence is not None and not (self.is_copy or is_forming)
        self.node.join_refusal = self._describe(evidence).summary if evidence and is_closed else ""

    def _read(self) -> Evidence | None:
        """A damaged file must not prevent a start. The evidence is then found again."""
        try:
            text = markers.read(self.node.settings.directory, EVIDENCE)
            found = msgspec.json.decode(text, type=Evidence) if text else None
        except DECODE_ERRORS:
            return None
        return found if found is not None and found.cluster == self.cluster else None
