"""Separate file systems for tests: one in memory that can fill, and one on a file that can fail."""

from __future__ import annotations

import itertools
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.programs import require, skip_or_fail

PIECE = bytes(1 << 20)


def _done(*command: str) -> bool:
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


@contextmanager
def in_memory(folder: Path, megabytes: int) -> Iterator[Path]:
    """A file system of this size at `folder`."""
    folder.mkdir()
    mounted = _done("mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "tmpfs", str(folder))
    if not mounted:
        skip_or_fail("no file system can be mounted here")
    try:
        yield folder
    finally:
        _done("umount", "-l", str(folder))


class BreakingDisk:
    """ext4 on a file, which becomes read-only at its first error, as a broken disk's does."""

    def __init__(self, image: Path, folder: Path) -> None:
        self._image = image
        self.folder = folder
        folder.mkdir()
        with image.open("wb") as file:
            file.truncate(300 << 20)
        require("mkfs.ext4")
        subprocess.run(["mkfs.ext4", "-q", "-F", str(image)], check=True)

    def mount(self) -> None:
        options = "loop,errors=remount-ro"
        if not _done("mount", "-o", options, str(self._image), str(self.folder)):
            skip_or_fail("no loop device can be mounted here")

    def fail(self) -> None:
        """Make the kernel detect an error, after which the file system is read-only."""
        device = os.stat(self.folder).st_dev
        name = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").resolve().name
        Path(f"/sys/fs/ext4/{name}/trigger_fs_error").write_text("x")

    def mend(self) -> None:
        """Unmount, check and mount it again."""
        subprocess.run(["umount", str(self.folder)], check=True)
        # A mount namespace that another test created meanwhile still holds the failed file system,
        # and mounting the same image would share it.
        failed, self._image = self._image, self._image.with_suffix(".repaired")
        subprocess.run(["cp", "--sparse=always", failed, self._image], check=True)
        checked = subprocess.run(["fsck.ext4", "-fy", str(self._image)], capture_output=True)
        assert checked.returncode in (0, 1), checked
        self.mount()

    def close(self) -> None:
        _done("umount", "-l", str(self.folder))


def fill(folder: Path, leave: int) -> Path:
    """Write a file until only `leave` bytes are free. Delete it to free the space again."""
    path = folder / "filler"
    with path.open("ab", buffering=0) as file:
        while True:
            state = os.statvfs(folder)
            left = state.f_bavail * state.f_frsize - leave
            if left <= 0:
                return path
            try:
                file.write(PIECE[:left])
            except OSError:
                return path


@contextmanager
def ext4(folder: Path, megabytes: int) -> Iterator[Path]:
    """Like `in_memory`, on a loop device. No blocks are reserved for root, who runs the tests."""
    image = folder.with_suffix(".image")
    folder.mkdir()
    require("mkfs.ext4")
    assert _done("mkfs.ext4", "-qF", "-m0", "-b4096", str(image), f"{megabytes}m")
    if not _done("mount", "-o", "loop", str(image), str(folder)):
        skip_or_fail("no loop device can be mounted here")
    try:
        yield folder
    finally:
        _done("umount", "-l", str(folder))


def fill_completely(folder: Path) -> None:
    """Fill a volume until not even a marker fits. A file system releases reservations at a sync."""
    for number in itertools.count():
        with fill(folder, 0).open("rb") as filler:
            os.fsync(filler.fileno())
        try:
            (folder / f"filler-{number}").write_bytes(b"x")
        except OSError:
            return
