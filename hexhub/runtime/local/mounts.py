"""Detects a directory's mount point and file system type."""

from __future__ import annotations

import re
from pathlib import Path

OVER_THE_NETWORK = re.compile(
    r"nfs4?|cifs|smb\w*|afs|ceph|lustre|gpfs|beegfs|fuse\.(sshfs|glusterfs|ceph|s3fs|juicefs|rclone)"
)
MOUNTS = Path("/proc/self/mountinfo")


def network_file_system(folder: Path, mounts: Path = MOUNTS) -> str | None:
    """Return the file system type if it is known to be a network file system, otherwise None.

    LMDB uses memory mapping, which network file systems do not keep coherent.
    """
    kind = _mount(folder, mounts)[1]
    return kind if OVER_THE_NETWORK.fullmatch(kind) else None


def mount_point(folder: Path, mounts: Path = MOUNTS) -> Path:
    """The mount point of a directory. Bind mounts are detected only on Linux."""
    place = folder.resolve()
    return _mount(place, mounts)[0] or next(p for p in (place, *place.parents) if p.is_mount())


def _mount(folder: Path, mounts: Path) -> tuple[Path | None, str]:
    try:
        lines = mounts.read_text("utf-8", errors="surrogateescape").splitlines()
        place = folder.resolve()
    except OSError:
        return None, ""
    found: tuple[Path | None, str] = (None, "")
    depth, parents = -1, {str(each) for each in (place, *place.parents)}
    for line in lines:
        # See proc(5) for the fields. A later mount shadows an earlier one at the same path.
        before, _, after = line.partition(" - ")
        point = unescaped(before.split()[4])
        if point in parents and len(point) >= depth:
            found, depth = (Path(point), after.split()[0]), len(point)
    return found


def unescaped(text: str) -> str:
    """Decode the octal escapes that mountinfo and fstab use for whitespace and backslashes."""
    return re.sub(r"\\([0-7]{3})", lambda digits: chr(int(digits[1], 8)), text)
