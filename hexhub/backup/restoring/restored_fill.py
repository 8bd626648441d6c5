"""Deletes the complete mirror's rows from restored tables, because backups omit their objects."""

from __future__ import annotations

from datetime import datetime

import structlog

from cluster import ClusterError, Store
from hexhub.domain.operations import complete_mirror
from hexhub.domain.operations.complete_mirror import BATCH_MAX
from hexhub.runtime.task_runner import for_each
from hexhub.schema import CachedFile, FillFailure


async def discard(store: Store, now: datetime) -> None:
    """Let the mirror fill again. A failure must not prevent a recovery, and is only logged."""
    with store.view() as view:
        paths = [row.path for row in view.scan(CachedFile) if row.is_fill]
        failures = [(row.package, row.path) for row in view.scan(FillFailure)]
        has_stopped = complete_mirror.stop_reason(view) is not None
    try:
        await for_each(  # concurrent transactions share a disk sync
            range(0, len(paths), BATCH_MAX),
            lambda at: store.transact(complete_mirror.discard, paths[at : at + BATCH_MAX], now),
        )
        for at in range(0, len(failures), BATCH_MAX):
            await store.transact(complete_mirror.update_failures, (), failures[at : at + BATCH_MAX])
        if has_stopped:
            await store.transact(complete_mirror.set_stop_reason, None)
    except ClusterError as error:
        structlog.get_logger().warning(
            "the complete mirror was not reset; the node will discard its missing files",
            reason=str(error),
        )
