"""Builds Phoenix backups to import."""

from __future__ import annotations

import io
import tarfile
from pathlib import Path


def phoenix_backup(path: Path, files: dict[str, bytes]) -> Path:
    with tarfile.open(path, "w") as archive:
        for name, body in files.items():
            info = tarfile.TarInfo(name)
            info.size = len(body)
            archive.addfile(info, io.BytesIO(body))
    return path
