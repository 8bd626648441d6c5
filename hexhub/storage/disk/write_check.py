"""Tests a directory with a real write. Free space reveals neither a quota nor an I/O error."""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

SIZE = 4096
"""Some file systems store a smaller file in its inode."""
TIMEOUT_S = 3.0


class WriteCheck:
    """Writes only while the directory is in doubt, so an idle node causes no disk activity."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._running: asyncio.Future[str] | None = None
        self.is_in_doubt = False
        """Set after a failed write. A successful test clears it."""
        self.failed_folder: Path | None = None
        """Another directory to test, in which the last write failed. It can have another owner."""

    async def find_problem(self) -> str:
        """Return why the directory cannot be written, or an empty text."""
        if not (self.is_in_doubt or self._lacks_inodes()):
            return ""
        problem = await self.probe_write()
        self.is_in_doubt = bool(problem)
        return problem

    async def probe_write(self) -> str:
        """Like `find_problem`, but always write, and record no result."""
        if self._running is None or self._running.done():  # a hung disk blocks only one thread
            self._running = asyncio.get_running_loop().run_in_executor(None, self._write)
        done, _ = await asyncio.wait([self._running], timeout=TIMEOUT_S)
        return done.pop().result() if done else "the disk does not respond"

    def _lacks_inodes(self) -> bool:
        try:
            state = os.statvfs(self._folder)
        except OSError:
            return False
        return state.f_files > 0 and state.f_favail == 0

    def _write(self) -> str:
        try:
            _write_in(self._folder)
            if self.failed_folder is not None:
                with suppress(FileNotFoundError):  # deleting the directory is a repair too
                    _write_in(self.failed_folder)
        except OSError as error:
            return f"the storage cannot be written: {error.strerror}"
        return ""


def _write_in(parent: Path) -> None:
    with (  # an object may need a new directory, too
        TemporaryDirectory(prefix=".write-probe-", dir=parent) as folder,
        Path(folder, "probe").open("wb") as file,
    ):
        file.write(os.urandom(SIZE))
        file.flush()
        os.fsync(file.fileno())
