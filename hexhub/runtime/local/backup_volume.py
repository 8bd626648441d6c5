"""Detects that the backup directory's volume is not mounted.

The directory then still exists, on the disk that the backups were meant to outlive. systemd's
`RequiresMountsFor` would prevent that too, but also keep the hub from serving.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from hexhub.runtime.local import private_files
from hexhub.runtime.local.mounts import unescaped

RECORD = "backup-volume"
"""A file in the data directory with the last mount point, for mounts that fstab does not list."""


@dataclass(frozen=True)
class BackupVolume:
    folder: Path
    data_dir: Path
    fstab: Path = Path("/etc/fstab")

    def require_mounted(self) -> None:
        """Raise OSError if a volume that is declared, or was used before, is absent."""
        folder, data_dir = self.folder.resolve(), self.data_dir.resolve()
        points = [each for each in (folder, *folder.parents) if not data_dir.is_relative_to(each)]
        # This compares devices, because the unit's ReadWritePaths always creates a bind mount.
        mounted = [each for each in points if os.path.ismount(each)]
        for point in self._declared():
            if point in points and point not in mounted:
                raise _absent(point, f"remove it from {self.fstab}")
        record = data_dir / RECORD
        previous = Path(_read(record))
        if not mounted and previous in points:
            raise _absent(previous, f"delete {record}")
        if mounted and mounted[0] != previous:
            with suppress(OSError):  # a full data disk must not prevent a backup
                private_files.replace(record, str(mounted[0]))

    def _declared(self) -> Iterator[Path]:
        for fields in map(str.split, _read(self.fstab).splitlines()):
            is_entry = len(fields) > 2 and not fields[0].startswith("#")
            # A bind mount can have the device of its parent.
            if is_entry and not {"bind", "rbind"} & set(",".join(fields[3:4]).split(",")):
                yield Path(unescaped(fields[1]))


def _read(file: Path) -> str:
    try:
        return file.read_text("utf-8", errors="replace")
    except (FileNotFoundError, PermissionError):
        return ""


def _absent(point: Path, alternative: str) -> OSError:
    return OSError(
        errno.ENODEV,
        f"the backup volume {point} is not mounted: mount it. To back up without it, {alternative}",
    )
