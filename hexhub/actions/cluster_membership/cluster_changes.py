"""The one operation that removes, promotes or demotes a member.

1. A majority of the remaining voters must respond, and must not use other storage.
2. With local storage, every referenced object is copied to a majority of the new voters. Further
   rounds copy the objects that were referenced meanwhile.
3. A leaving node is drained, and the audit record is written. The record precedes the change,
   because a node that left cannot write.
4. The leader commits the change, unless the voters differ from those of step 2.
5. The objects that were referenced since the last round are copied too.

Publishing continues throughout. An object from step 5 was stored on a majority of the old voters,
which always includes one that remains. The mirror stores files without a quorum, so a departing
member is instructed to send them to another voter.

An object counts as lost only when every reachable member has denied having it. A join removes no
copy, so it does not wait for objects.

The complete mirror's own files need no majority, and are never reported as lost. A running member
only hands over its last copies, which saves downloading them again.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass, field, replace
from typing import Literal, TypeAlias

import structlog

from cluster import ClusterError, DiskFull, DiskReadOnly, NoLeader, NotJoined, OutcomeUnknown
from hexhub.actions.cluster_membership import storage_sharing
from hexhub.domain.core import audit
from hexhub.domain.operations.member_settings import Loosened, find_loosened
from hexhub.errors import NoResponse, NotFound, StateConflict, Unavailable
from hexhub.health import membership
from hexhub.hub import Hub
from hexhub.services.object_copying.cluster_objects import (
    LostObject,
    ObjectCopy,
    References,
    describe_lost,
    list_fill,
)

Action: TypeAlias = Literal["leave", "remove", "promote", "demote"]

EVENTS: dict[Action, str] = {
    "leave": "membership.leave",
    "remove": "membership.remove",
    "promote": "membership.promote",
    "demote": "membership.demote",
}
ROUNDS_MAX = 4
"""Limits step 2 on a hub that never stops publishing."""
AUDITED_LOSSES_MAX = 100


@dataclass(frozen=True, kw_only=True)
class MemberChange:
    """A requested change of the member `name`."""

    action: Action
    name: str
    origin: audit.Origin
    skip_copy: bool = False
    wait_s: float = float("inf")
    """How long a round of copying may take before the operation returns `pending_objects`."""
    sources: frozenset[str] = frozenset()
    """`Outcome.sources` of the previous attempt."""
    is_abandoned: Callable[[], bool] = lambda: False
    """Whether the caller stopped waiting. The change is then not committed."""

    @property
    def removes(self) -> bool:
        """Whether the node stops being a member."""
        return self.action in ("leave", "remove")


@dataclass(frozen=True, kw_only=True)
class Outcome:
    """The result of a change. While `pending_objects` is not 0, nothing was changed."""

    pending_objects: int = 0
    sources: list[str] = field(default_factory=list)
    lost: list[LostObject] = field(default_factory=list)
    loosened: list[Loosened] = field(default_factory=list)


async def apply(hub: Hub, change: MemberChange) -> Outcome:
    """Run the operation.

    Raises NotFound, StateConflict or Unavailable if nothing was changed. Raises NoResponse if the
    outcome is unknown, or if the change was committed but step 5 failed.
    """
    node = hub.node
    if reason := hub.state.suspension:  # the advice for a lost quorum would be wrong
        raise Unavailable(f"nothing was changed, because this node is suspended: {reason}")
    if change.action == "leave" and len(node.members()) == 1:
        if membership.has_departed(node):
            raise StateConflict(
                f"{change.name} has already left its cluster. Keep its data until `hexhub cluster "
                "status --wait` succeeds on a member"
            )
        raise StateConflict(
            f"{change.name} is the only member of its cluster, and holds the only copy of the hub: "
            "to move the hub, join another node first"
        )
    is_outside = membership.was_removed(node) or node.members()[0].role == "joining"
    try:
        if change.action == "leave" and is_outside:
            await _commit(hub, change, None)  # it is not a member, and only archives its tables
            hub.reopen.set()
            return Outcome()
        with closing(References(hub.store)) as references:
            return await _apply(hub, change, references)
    except NotJoined as error:
        raise StateConflict(str(error)) from error
    except NoLeader as error:
        if node.status().disk_read_only:  # the others may well have a leader
            raise _disk_refusal(change) from error
        raise Unavailable(
            "the cluster has no leader and nothing was changed: start the unreachable voters. If a "
            "majority is permanently lost, use `hexhub cluster recover`"
        ) from error


async def _apply(hub: Hub, change: MemberChange, references: References) -> Outcome:
    node = hub.node
    await hub.store.barrier()
    voter_ids, before = node.voter_ids, {member.name for member in node.voters()}
    after = before | {change.name} if change.action == "promote" else before - {change.name}
    _validate(hub, change, after)
    if after == before and not change.removes:
        return Outcome()
    await _check_quorum(hub, change)
    if after != before and not change.skip_copy:
        await _check_storage(hub, change, after)

    copy = None
    if disk := storage_sharing.disk_for_member_change(hub, leaving=change.action == "leave"):
        copy = ObjectCopy(
            clock=hub.clock,
            inventory=disk.inventory,
            members=node.members,
            targets=sorted(after),
            # Removing a read replica leaves the quorum as it is, and only endangers last copies.
            copies=1 if after == before else len(after) // 2 + 1,
            sources=set(change.sources) & {member.name for member in node.members()},
        )
        await _copy_objects(hub, change, copy, references)
        if copy.pending:
            return Outcome(pending_objects=len(copy.pending), sources=sorted(copy.sources))
        await _check_quorum(hub, change)  # a voter may have failed during the copy
    lost = [] if copy is None else await describe_lost(hub.store, copy.lost)

    async with _drained(hub, change):
        _check_wanted(hub, change)
        loosened = _find_loosened(hub, change, after)
        await _record_request(hub, change, after, lost)
        await _commit(hub, change, voter_ids)
    try:
        if copy is not None:
            lost += await _verify(hub, change, copy, references)
    finally:
        if change.action == "leave":
            hub.reopen.set()
    if lost:
        structlog.get_logger().error("no member stores some objects", objects=len(lost))
    return Outcome(lost=lost, loosened=loosened)


def _find_loosened(hub: Hub, change: MemberChange, voters: set[str]) -> list[Loosened]:
    published = hub.settings.published()
    departing = {change.name} if change.removes else set()
    return find_loosened(published, published.rows.keys() - departing, voters)


def _validate(hub: Hub, change: MemberChange, after: set[str]) -> None:
    node, name = hub.node, change.name
    removable = node.removable_names() if change.removes else ()
    if name not in (*(member.name for member in node.members()), *removable):
        raise NotFound(f"no cluster member named {name}")
    if change.action == "remove" and name == node.settings.name:
        raise StateConflict(f"{name} is this node: use hexhub cluster leave to remove it")
    if not after:
        other = "a replica" if change.removes else "another member"
        raise StateConflict(f"{name} is the only voter: promote {other} first")


async def _check_quorum(hub: Hub, change: MemberChange) -> None:
    """Refuse before any work is done. The leader repeats this check when it commits."""
    if change.action != "promote":
        await hub.node.check_departure(change.name, "remove" if change.removes else "demote")


async def _check_storage(hub: Hub, change: MemberChange, after: set[str]) -> None:
    """Refuse to leave the hub to voters with other storage, which could not serve its objects."""
    members = await storage_sharing.unverified_members(hub)
    odd = {each.name for each in members if each.sharing == "mismatch"}
    if change.name in odd - after:  # removing one of them is always allowed
        return
    if 2 * len(after - odd) <= len(after):
        raise StateConflict(
            f"the storage of {', '.join(sorted(odd & after))} differs from the cluster's, and "
            "nothing was changed: run `hexhub doctor` there and correct its settings, or remove it"
        )


@asynccontextmanager
async def _drained(hub: Hub, change: MemberChange) -> AsyncIterator[None]:
    """Take a leaving node out of its load balancer, because a former member returns 503.

    Unlike `hexhub cluster drain`, this stores nothing, so no failure leaves the node drained.
    """
    if change.action != "leave":
        yield
        return
    async with hub.leaving:
        await hub.clock.sleep(hub.clock.timings.leave_drain_s, wake=hub.stopping)
        if hub.stopping.is_set():
            raise Unavailable("this node is stopping, and nothing was changed: start it and retry")
        await _check_quorum(hub, change)  # a voter may have failed meanwhile
        yield


def _check_wanted(hub: Hub, change: MemberChange) -> None:
    if hub.stopping.is_set() or change.is_abandoned():
        raise Unavailable("the request was interrupted")


async def _copy_objects(
    hub: Hub, change: MemberChange, copy: ObjectCopy, references: References
) -> None:
    if change.skip_copy:
        await copy.find_lost(await references.take(), change.name if change.removes else None)
        return
    reachable = any(each.name == change.name and each.reachable for each in hub.node.members())
    try:
        if reachable and change.action != "promote":
            last = replace(copy, copies=1, lost=set())
            await last.run(
                await list_fill(hub.store), change.wait_s, lambda: _check_wanted(hub, change)
            )
            if last.pending:
                copy.pending = last.pending
                return
        for number in range(ROUNDS_MAX):
            if change.removes and reachable:
                await copy.inventory.announce_departure(change.name)
            await hub.store.barrier()
            checksums = await references.take()
            in_place = await copy.run(checksums, change.wait_s, lambda: _check_wanted(hub, change))
            if copy.pending or (in_place and number):
                return
    except Unavailable as error:
        advice = "" if change.action == "promote" else ", or accept losses with --skip-copy"
        raise Unavailable(f"{error}. Nothing was changed: try again{advice}") from error


async def _record_request(
    hub: Hub, change: MemberChange, voters: set[str], lost: list[LostObject]
) -> None:
    params: audit.Params = {
        "member": change.name,
        "voters": sorted(voters),
        "skip_copy": change.skip_copy,
        "lost_objects": len(lost),
        "lost": [each.used_by[:255] for each in lost[:AUDITED_LOSSES_MAX]],
    }
    try:
        await hub.store.transact(
            audit.record, change.origin, EVENTS[change.action], params, hub.now()
        )
    except OutcomeUnknown as error:
        raise Unavailable(
            "writing the audit record timed out, and the members are unchanged: try again"
        ) from error
    except (DiskFull, DiskReadOnly) as error:
        raise _disk_refusal(change) from error


def _disk_refusal(change: MemberChange) -> Unavailable:
    verb = "remove" if change.removes else change.action
    return Unavailable(
        "this node's disk cannot store the audit record, and nothing was changed: run "
        f"`hexhub cluster {verb} {change.name}` on another member"
    )


async def _commit(hub: Hub, change: MemberChange, voter_ids: frozenset[str] | None) -> None:
    node, name = hub.node, change.name
    try:
        if change.action == "leave":
            await node.leave(voters=voter_ids)
        else:
            commit = {"remove": node.remove, "promote": node.promote, "demote": node.demote}
            await commit[change.action](name, voters=voter_ids)
    except ClusterError as error:
        uncertain = isinstance(error, OutcomeUnknown)
        action = "remove" if change.removes else change.action
        params = {"member": name, "action": action, "uncertain": uncertain, "reason": str(error)}
        structlog.get_logger().warning("membership change failed", **params)
        if voter_ids is not None:
            with suppress(ClusterError):  # the quorum may be lost
                await hub.store.transact(
                    audit.record, change.origin, "membership.fail", params, hub.now()
                )
        if uncertain:
            raise NoResponse(
                f"the outcome is unknown: the request to {action} {name} was sent, but not "
                "confirmed, and may still take effect. Keep all data directories, check `hexhub "
                "cluster status` on another member, and repeat the command"
            ) from error
        raise
    structlog.get_logger().warning("membership changed", action=change.action, member=name)


async def _verify(
    hub: Hub, change: MemberChange, copy: ObjectCopy, references: References
) -> list[LostObject]:
    """Copy the objects that were referenced up to the commit. Return those that are lost."""
    known, copy.lost = copy.lost, set()
    try:
        # A node that left has no leader. It has applied all but the last moments before the commit.
        if change.action != "leave":
            await hub.store.barrier()
        checksums = await references.take() - known
        if change.skip_copy:
            await copy.find_lost(checksums, change.name if change.removes else None)
        else:
            if change.removes:  # the voters no longer fetch from it
                copy.sources.discard(change.name)
                copy.members = lambda: [m for m in hub.node.members() if m.name != change.name]
            await copy.run(checksums, check=lambda: _check_wanted(hub, change))
    except (Unavailable, ClusterError) as error:
        raise NoResponse(
            f"the change of {change.name} was committed, but the newest objects are not confirmed "
            f"on a majority of the voters: {error}. Keep the data of {change.name} until `hexhub "
            "cluster status --wait` succeeds on a member"
        ) from error
    return await describe_lost(hub.store, copy.lost)
