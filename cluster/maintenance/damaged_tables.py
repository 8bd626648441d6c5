"""Retains the most recent damaged tables for diagnosis, with a record of the damage."""

from __future__ import annotations

import logging
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from cluster.files import rename_durably, replace_file

log = logging.getLogger("cluster.damaged_tables")

DIRECTORY: Final = "damaged"
REASON: Final = "reason"


@dataclass(frozen=True, slots=True)
class Rebuild:
    """A rebuild from the local snapshot and journal. `at` is a Unix timestamp."""

    at: float
    reason: str
    folder: Path


def set_aside(directory: Path, state: Path, reason: str) -> None:
    """Move damaged tables out of the way. They replace those of an earlier rebuild."""
    folder = directory / DIRECTORY
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir()
    replace_file(folder / REASON, reason.encode())
    # Rebuilt tables may lack the last entries of the lease that this file records.
    (directory / "contact").unlink(missing_ok=True)
    rename_durably(state, folder / state.name)
    log.error(
        "%s. Rebuilding the tables from the snapshot and journal; the damaged files are in %s. "
        "Check the disk",
        reason,
        folder,
    )


def last_rebuild(directory: Path) -> Rebuild | None:
    """The most recent rebuild, until the operator deletes its files."""
    file = directory / DIRECTORY / REASON
    try:
        return Rebuild(file.stat().st_mtime, file.read_text("utf-8", "replace"), file.parent)
    except OSError:
        return None
