"""Moves a stopped node's data aside, so that a restore can replace it without deleting anything."""

from __future__ import annotations

import os
import re
import tempfile
from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

from cluster.files import sync_directory
from cluster.lock import LOCK, hold_lock
from hexhub.backup import catalog
from hexhub.backup.directory_listing import MARKERS as BACKUP_MARKERS
from hexhub.backup.incremental.directory_backend import NAMES as INCREMENTAL_NAMES
from hexhub.backup.restoring.restore import CLUSTER, RESTORING
from hexhub.storage.disk.local import MARKERS

PREFIX = "replaced-"
NOT_DATA = frozenset({RESTORING, "run", "lost+found"})
OBJECT_DIRECTORY = re.compile(r"[0-9a-f]{2}")


def check_stopped(data_dir: Path) -> None:
    """Raise DataInUse if a process uses the tables."""
    with _lock(data_dir):
        pass


def _lock(data_dir: Path) -> AbstractContextManager[None]:
    # Creating the file would leave one that root owns.
    return hold_lock(data_dir / CLUSTER) if (data_dir / CLUSTER / LOCK).exists() else nullcontext()


def has_replaced_data(data_dir: Path) -> bool:
    """Whether this or an earlier, interrupted restore has moved data aside."""
    return any(data_dir.glob(f"{PREFIX}*"))


def set_aside(data_dir: Path, retained: Iterable[Path]) -> Path | None:
    """Move the node's data into a new subdirectory, and return it; None if there is no data.

    Entries that contain a `retained` path stay, as do mount points and symbolic links.
    Raises DataInUse or OSError.
    """
    # A retained path may be a link into the directory, or be reached through a link in it.
    paths = [path for each in retained for path in (Path(os.path.abspath(each)), each.resolve())]
    entries = [
        entry
        for entry in sorted(data_dir.iterdir(), key=lambda entry: entry.name != CLUSTER)
        if entry.name == CLUSTER or _is_movable(entry, paths)
    ]
    if not entries:
        return None
    # Once the tables have moved, this marker keeps the node from starting as an empty hub.
    (data_dir / RESTORING).mkdir(mode=0o700, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix=PREFIX, dir=data_dir))
    sync_directory(data_dir)
    with _lock(data_dir):
        for entry in entries:
            entry.rename(folder / entry.name)
    sync_directory(folder)
    sync_directory(data_dir)
    return folder


def _is_movable(entry: Path, retained: list[Path]) -> bool:
    if (
        entry.name in NOT_DATA
        or entry.name.startswith(PREFIX)
        or _is_storage_or_backup(entry.name)
        or entry.is_mount()
        or entry.is_symlink()
    ):
        return False
    spellings = (Path(os.path.abspath(entry)), entry.resolve())
    return not any(path.is_relative_to(each) for path in retained for each in spellings)


def _is_storage_or_backup(name: str) -> bool:
    """STORAGE_PATH and HEXHUB_BACKUP_DIR may be DATA_DIR itself, which no single entry contains."""
    return (
        name in (MARKERS, BACKUP_MARKERS, *INCREMENTAL_NAMES)
        or OBJECT_DIRECTORY.fullmatch(name) is not None
        or catalog.parse_name(name, catalog.ARCHIVE_SUFFIX) is not None
    )
