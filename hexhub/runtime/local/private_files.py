"""Files that only their owner may read, for secrets and settings."""

from __future__ import annotations

import os
from pathlib import Path


def create(path: Path, text: str, *, like: os.stat_result | None = None) -> None:
    """Create and fsync a file with mode 0600, or with the owner and mode of `like`.

    Raises FileExistsError or another OSError.
    """
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with os.fdopen(descriptor, "w", encoding="utf-8") as file:
        if like is not None:
            os.fchown(descriptor, like.st_uid, like.st_gid)
            os.fchmod(descriptor, like.st_mode & 0o666)
        file.write(text)
        file.flush()
        os.fsync(file.fileno())


def replace(path: Path, text: str, *, retain_mode: bool = False) -> None:
    """Create or replace a file with mode 0600, atomically and durably. Raises OSError.

    When root replaces a file, its owner is preserved, so that a service can still read it.
    `retain_mode` also preserves the access of its group.
    """
    from cluster.files import rename_durably  # only here: importing `cluster` is slow

    new = path.with_name(path.name + ".new")
    new.unlink(missing_ok=True)
    create(new, text, like=path.stat() if retain_mode else None)
    if os.geteuid() == 0 and path.exists():
        owner = path.stat()
        os.lchown(new, owner.st_uid, owner.st_gid)
    rename_durably(new, path)
