"""Promotes and demotes members. With local storage, the objects are copied to the new quorum first."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import structlog

from cluster import NotJoined
from hexhub.derived import table_scans
from hexhub.domain.core import cluster_version
from hexhub.errors import NotFound, StateConflict, Unavailable
from hexhub.hub import Hub
from hexhub.storage.inventory import Inventory, scarce
from hexhub.storage.peers import PeerStorage


async def change_role(hub: Hub, name: str, *, replica: bool) -> dict[str, object]:
    """Change a member's role. Raises NotFound, StateConflict, Unavailable.

    While `pending_objects` is not 0, the role is unchanged and the caller repeats the request.
    """
    await hub.store.barrier()
    member = next((each for each in hub.node.members() if each.name == name), None)
    if member is None:
        raise NotFound(f"no cluster member named {name}")
    if member.replica == replica:
        return _result(name, replica=replica)
    with hub.store.view() as view:
        cluster_version.require(view, "0.3.0", "read replicas")
    before = {each.name for each in hub.node.voters()}
    after = before ^ {name}
    if not after:
        raise StateConflict(f"{name} is the only voter: promote another member first")
    if isinstance(hub.storage, PeerStorage):
        referenced = await table_scans.referenced_objects(hub.store, settle_s=0)
        members = sorted(before | after)
        if pending := await copy_to_quorum(hub.storage.inventory, referenced, members, after):
            return _result(name, replica=member.replica, pending=pending)
    try:
        await (hub.node.demote(name) if replica else hub.node.promote(name))
    except NotJoined as error:
        raise StateConflict(str(error)) from error
    structlog.get_logger().warning("member demoted" if replica else "member promoted", member=name)
    return _result(name, replica=replica)


async def copy_to_quorum(
    inventory: Inventory, referenced: set[bytes], members: Sequence[str], voters: set[str]
) -> int:
    """Start copying the objects that a majority of `voters` lacks, and return their number."""
    quorum = len(voters) // 2 + 1
    missing = await inventory.missing_on(members, referenced)
    responding = sorted(voters & missing.keys())
    if len(responding) < quorum:
        unreachable = ", ".join(sorted(voters - missing.keys()))
        raise Unavailable(f"the new voters would have no quorum: cannot reach {unreachable}")
    pending = await asyncio.to_thread(scarce, [missing[name] for name in responding], quorum)
    pending -= set.intersection(*missing.values())  # there is no source to copy these from
    if pending:
        await inventory.missing_on(responding, pending, fetch=True)
    return len(pending)


def _result(name: str, *, replica: bool, pending: int = 0) -> dict[str, object]:
    return {"member": name, "role": "replica" if replica else "voter", "pending_objects": pending}
