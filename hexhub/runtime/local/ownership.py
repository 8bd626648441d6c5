"""Restores file ownership after root writes to another user's data directory."""

from __future__ import annotations

import os
from pathlib import Path


def restore_ownership(folder: Path) -> int:
    """Chown root-owned entries under `folder` to its owner, and return their number.

    An unprivileged node could not read them otherwise. Does nothing unless run as root.
    """
    if os.geteuid() != 0 or not folder.is_dir():
        return 0
    owner = folder.stat()
    if owner.st_uid == 0:
        return 0
    given = 0
    for path, folders, names in os.walk(folder):
        for name in (*folders, *names):
            each = os.path.join(path, name)
            if os.lstat(each).st_uid == 0:
                os.lchown(each, owner.st_uid, owner.st_gid)
                given += 1
    return given
