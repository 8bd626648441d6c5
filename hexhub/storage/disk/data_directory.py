"""Lists the writers of the data directory, measures their files, and frees space at startup."""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from enum import Enum, auto
from pathlib import Path

import structlog

from cluster import DataInUse, NodeSettings
from cluster.files import free_bytes, used_bytes
from cluster.lock import LOCK, hold_lock
from hexhub.storage.disk.disk_reserve import HEADROOM

RESERVE = NodeSettings(name="", directory=Path()).disk_reserve


class Rule(Enum):
    """How a writer leaves the reserve free."""

    TEMPORARY = auto()
    """It claims its space from the `DiskReserve`, and deletes its files after use."""
    DISPOSABLE = auto()
    """It claims its space, and registers a `Disposable`, because its files can be rebuilt."""
    CLAIMED = auto()
    """It claims its space. A file may be the only copy, so the reserve never evicts it."""
    OWN_CHECK = auto()
    """It checks the free space itself, because it also runs without a hub."""
    SMALL = auto()
    """It replaces a few small files, which the reserve covers."""


WRITERS = {
    "spool": Rule.TEMPORARY,
    "spool-cache": Rule.TEMPORARY,
    "unpacked": Rule.DISPOSABLE,
    "sources": Rule.DISPOSABLE,
    "search": Rule.DISPOSABLE,
    "storage": Rule.CLAIMED,
    "arriving": Rule.CLAIMED,
    "replica-cache": Rule.CLAIMED,
    "migration-cache": Rule.CLAIMED,
    "cluster": Rule.OWN_CHECK,
    "restoring": Rule.OWN_CHECK,
    "spool-backup": Rule.OWN_CHECK,
    "admin.sock": Rule.SMALL,
    "backup-volume": Rule.SMALL,
    "derived": Rule.SMALL,
    "first-run": Rule.SMALL,
    "hexhub.toml": Rule.SMALL,
    "mirror": Rule.SMALL,
    "secret": Rule.SMALL,
    "upstream.pem": Rule.SMALL,
}
"""The directory's entries, in the order of eviction. A test fails for one that is not listed."""


def measure(data_dir: Path) -> dict[str, int]:
    """Return the disk usage of every entry, including those that the hub did not write."""
    sizes = {}
    for entry in sorted(data_dir.iterdir()):
        with suppress(FileNotFoundError):
            sizes[entry.name] = entry.lstat().st_blocks * 512 + used_bytes(entry)
    return sizes


def free_at_startup(data_dir: Path, storage_path: Path) -> None:
    """Delete rebuildable data from a full volume, on which the tables could not be opened."""
    cluster, objects = data_dir / "cluster", storage_path.resolve()
    if not os.path.exists(cluster / LOCK):  # no node has run here, so no entry is the hub's
        return
    # Opening the tables reports both errors.
    with suppress(DataInUse, OSError), hold_lock(cluster):
        for name, rule in WRITERS.items():
            folder = data_dir / name
            is_rebuildable = rule in (Rule.TEMPORARY, Rule.DISPOSABLE)
            holds_objects = objects.is_relative_to(folder.resolve())
            if not is_rebuildable or holds_objects or not _is_full(data_dir):
                continue
            if size := used_bytes(folder):
                shutil.rmtree(folder, ignore_errors=True)
                structlog.get_logger().info("deleted to free space", entry=name, bytes=size)


def _is_full(data_dir: Path) -> bool:
    has_size = shutil.disk_usage(data_dir).total > 0  # some FUSE mounts report none
    return has_size and free_bytes(data_dir) < RESERVE + HEADROOM // 2
