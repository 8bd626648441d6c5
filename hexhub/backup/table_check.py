"""Checks the tables of a backup as a restore does, so that a verified backup can be restored."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from cluster import Damaged, DiskFailed, DiskFull, SchemaTooNew, View
from cluster.offline import open_snapshot
from hexhub.backup import Header, InvalidBackup, scratch
from hexhub.domain.core import settings
from hexhub.errors import Unavailable
from hexhub.schema import schema


@contextmanager
def open_tables(folder: Path, header: Header) -> Iterator[View]:
    """Verify and consume an unpacked snapshot, and yield its tables. Raises InvalidBackup."""
    try:
        with closing(open_snapshot(folder, schema)) as state, View(state.read, schema) as view:
            check_signing_key(view, header)
            yield view
    except (Damaged, SchemaTooNew) as error:
        problem = str(error).replace(f"{folder}{os.sep}", "")
        raise InvalidBackup(f"the tables of this backup cannot be restored: {problem}") from None


def check_signing_key(view: View, header: Header) -> None:
    """Raise InvalidBackup unless the tables belong to this header."""
    found = settings.get(view, settings.SIGNING_KEY)
    if found is None or found != header.keys.get(settings.SIGNING_KEY):
        raise InvalidBackup("the signing key in the tables does not match the backup header")


@contextmanager
def scratch_directory() -> Iterator[Path]:
    """Yield a private directory for a backup's tables. Raises Unavailable if a write fails."""
    parent = scratch.parent()
    try:
        with scratch.directory(parent) as folder:
            yield folder
    except (OSError, DiskFull, DiskFailed) as error:
        where = parent or "the temporary directory"
        raise Unavailable(
            f"cannot unpack the backup's tables into {where} to verify them ({error}): "
            "set TMPDIR to a directory with more space"
        ) from None
