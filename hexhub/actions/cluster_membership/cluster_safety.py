"""Checks whether a voter can be stopped or removed, for `hexhub cluster status --wait`."""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from contextlib import closing
from dataclasses import replace

from cluster import NoLeader
from hexhub.actions.cluster_membership import storage_sharing
from hexhub.errors import NotFound, Unavailable
from hexhub.formats.text.plurals import pluralize
from hexhub.health import membership
from hexhub.health.reports import STORAGE, WRITE
from hexhub.hub import Hub
from hexhub.services.object_copying.cluster_objects import (
    LostObject,
    ObjectCopy,
    References,
    describe_lost,
    list_fill,
)
from hexhub.storage.backends import layers_of

CATCH_UP_S = 1.0
POLL_S = 0.05


async def check(
    hub: Hub, wait_s: float, *, mirror: bool = False, leaving: Collection[str] = ()
) -> dict[str, object]:
    """Report whether every voter responds, can write, and has all earlier writes and their objects.

    The members' own counts may be outdated, so this compares their disks with a new scan. Later
    writes are ignored; otherwise a busy hub would never pass. The `leaving` members only need to
    respond, because they may have no room for the objects.
    """
    lost: list[LostObject] = []
    obstacle = ""
    try:
        lost = await _require_safe(hub, wait_s, mirror, set(leaving))
    except NoLeader:
        obstacle = "the cluster has no leader"
    except Unavailable as error:
        obstacle = str(error)
    result = {"safe": not obstacle, "waiting_for": obstacle, "voters": len(hub.node.voters())}
    return result | {"lost": lost, "includes_mirror": mirror}


async def _require_safe(
    hub: Hub, wait_s: float, mirror: bool, leaving: set[str]
) -> list[LostObject]:
    """Raise Unavailable with the obstacle, or return the objects that no member stores."""
    node = hub.node
    if membership.has_departed(node) or node.members()[0].role == "joining":
        raise Unavailable(f"{node.settings.name} is not a cluster member")
    if not hub.state.serves_reads:
        state = hub.state.current
        raise Unavailable(f"{state.reason}: {state.next_step}")
    unverified = await storage_sharing.unverified_members(hub)
    if reason := storage_sharing.not_ready_reason(hub):
        raise Unavailable(f"{reason} on {node.settings.name}: run `hexhub doctor` there")
    await hub.store.barrier()
    index, voter_ids = hub.store.applied, node.voter_ids
    await _require_voters(hub, index)
    if unknown := leaving - {member.name for member in node.members()}:
        raise NotFound(f"no cluster member named {min(unknown)}")
    if not (names := sorted({member.name for member in node.voters()} - leaving)):
        raise Unavailable("no voter would remain: join or promote another node")
    for each in unverified:
        if each.name in names:
            raise Unavailable(f"the storage of {each.name} is not verified: {each.detail}")
    for failure in hub.health.verdict.failures:
        if failure.member in names and failure.work in (WRITE, STORAGE):
            raise Unavailable(f"{failure.member} cannot write: {failure.problem}")
    peers = layers_of(hub.storage).peers
    if peers is None:
        return []
    if await peers.reachability.delays_writes():
        raise Unavailable(f"another voter cannot connect to {node.settings.name} yet")
    # Established connections survive a new firewall rule, but not the next restart.
    if blocked := await peers.reachability.unable_to_connect():
        raise Unavailable(
            f"{blocked[0]} cannot connect to the cluster port of {node.settings.name}"
        )
    for name in names:
        if name != node.settings.name and not await node.can_connect_to(name):
            raise Unavailable(f"{node.settings.name} cannot connect to the cluster port of {name}")
    copy = ObjectCopy(
        inventory=peers.inventory,
        members=node.members,
        targets=names,
        copies=len(names),
        clock=hub.clock,
    )
    with closing(References(hub.store)) as references:
        await copy.run(await references.take(), wait_s)
    _require_copied(copy, "object")
    if mirror:  # the members copy these files from their own queue, which leaves room on the disk
        fill = replace(copy, lost=set(), requests_copies=False)
        await fill.run(await list_fill(hub.store), wait_s)
        _require_copied(fill, "file", " of the complete mirror")
    lost = await describe_lost(hub.store, copy.lost)
    await _require_voters(hub, index)  # one may have failed meanwhile
    if node.voter_ids != voter_ids:
        raise Unavailable("the voters changed during the check")
    return lost


def _require_copied(copy: ObjectCopy, noun: str, suffix: str = "") -> None:
    if copy.pending:
        counts = (
            f"{name} lacks {pluralize(count, noun)}{suffix}"
            for name, count in copy.missing.items()
            if count
        )
        raise Unavailable(", ".join(counts))


async def _require_voters(hub: Hub, index: int) -> None:
    if names := await hub.node.unresponsive_voters():
        raise Unavailable(f"no response from {', '.join(names)}")
    deadline = hub.clock.monotonic() + CATCH_UP_S
    while behind := [member for member in hub.node.voters() if member.applied < index]:
        if hub.clock.monotonic() > deadline:
            lags = (
                f"{each.name} is {pluralize(index - each.applied, 'entry', 'entries')} behind"
                for each in behind
            )
            raise Unavailable(", ".join(lags))
        await asyncio.sleep(POLL_S)
