"""Marks tables that `backup restore` or `cluster recover` copied from another cluster.

Such tables reference the original cluster's objects, so these references do not prove that the
storage is theirs. Both commands run offline and leave a file. The first start turns the file into a
row, which members that join later receive too.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from pathlib import Path

from cluster import ClusterError, Node, Transaction
from cluster.files import replace_file
from hexhub.domain.core import settings
from hexhub.domain.operations import copied_hubs

NAME = "copied_tables"


def mark(cluster_directory: Path) -> None:
    """Mark the tables in this directory as a copy."""
    replace_file(cluster_directory / NAME, b"")


async def replicate(node: Node, now: datetime) -> None:
    """Replace the copy marker file with a replicated setting. On failure, the file stays."""
    path = node.settings.directory / NAME
    if path.exists():
        with suppress(ClusterError):
            await node.store.transact(_record, now)
            path.unlink()


def _record(tx: Transaction, now: datetime) -> None:
    settings.put_once(tx, NAME, b"true")
    copied_hubs.record_copy(tx, now)


def awaits_takeover(node: Node) -> bool:
    """Whether the tables were copied, and no takeover has followed."""
    with node.store.view() as view:
        is_recorded = copied_hubs.restored_at(view) is not None
    return is_recorded or (node.settings.directory / NAME).exists()


def is_copy(node: Node) -> bool:
    """Whether the node's tables are marked as a copy, by a setting or by the marker file."""
    with node.store.view() as view:
        return settings.get(view, NAME) is not None or (node.settings.directory / NAME).exists()
