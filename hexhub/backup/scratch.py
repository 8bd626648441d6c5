"""Chooses the directory for temporary files that grow with the data."""

from __future__ import annotations

import os
from pathlib import Path

from cluster.files import free_bytes


def parent() -> Path | None:
    """Return DATA_DIR if it is writable, or None for the system's temporary directory.

    Free space cannot decide for `/tmp`: a Kubernetes emptyDir reports the machine's, and its pod is
    evicted at a much lower limit. A TMPDIR that was set explicitly is used if it has more room.
    """
    data_dir, chosen = os.environ.get("DATA_DIR", ""), os.environ.get("TMPDIR", "")
    if not _is_writable(data_dir):
        return None
    if _is_writable(chosen) and free_bytes(Path(chosen)) > 2 * free_bytes(Path(data_dir)):
        return None
    return Path(data_dir)


def _is_writable(folder: str) -> bool:
    return os.access(folder, os.W_OK) and Path(folder).is_dir()
