"""Opens a data directory, which may be empty or waiting for the leader's data."""

from __future__ import annotations

import asyncio

from cluster.errors import (
    Damaged,
    NotJoined,
)
from cluster.maintenance import recovery
from cluster.maintenance.recovery import OpenData
from cluster.membership import rebuild, resync
from cluster.settings import NodeSettings
from cluster.storage.state import State

EMPTY = "empty"
RECOVERY_HINT = (
    "In a multi-node cluster, remove this member and rejoin it with an empty data directory. "
    "On a single node, restore a snapshot or a backup"
)


async def open_directory(
    settings: NodeSettings,
) -> tuple[OpenData | None, State, resync.Resync | None]:
    """Return the member's data, its rows and a pending resynchronization. Needs the lock.

    A node that must first join or form a cluster has no data, and empty rows.
    """
    directory = settings.directory
    listens = settings.secret is not None and settings.bind is not None
    pending = await asyncio.to_thread(resync.prepare, directory, listens=listens)
    copying = pending is not None and not pending.copied
    empty = recovery.is_fresh(directory) and not (directory / recovery.ALONE).exists()
    if empty and settings.replica and not listens:
        raise NotJoined("a replica needs the cluster secret and a bind address")
    fresh = empty and listens and (settings.clustering or settings.replica)
    opened = None
    try:
        opened = None if fresh or copying else await reconcile(settings)
    except recovery.TablesLost as error:
        problem = str(error)
        pending = await asyncio.to_thread(rebuild.after_loss, directory, problem, listens=listens)
    rows = State(directory / EMPTY, map_size=1 << 20) if opened is None else opened.state
    return opened, rows, pending


async def reconcile(settings: NodeSettings) -> OpenData:
    """Run startup recovery in a thread."""
    try:
        return await asyncio.to_thread(
            recovery.reconcile,
            settings.directory,
            settings.name,
            map_size=settings.map_size,
            room=settings.room,
        )
    except recovery.TablesLost:
        raise
    except Damaged as error:
        raise Damaged(f"{error}. {RECOVERY_HINT}") from error
