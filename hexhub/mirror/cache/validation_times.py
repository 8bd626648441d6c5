"""When the upstream last confirmed each cached file, as known to this node.

Replicating these times would fill the Raft log. Those of packages are saved in a local file instead,
so that a restart does not revalidate them all. Losing the file costs only those requests.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Annotated, TypeAlias

import msgspec
import structlog

from hexhub.schema import CachedFile

Times: TypeAlias = dict[str, tuple[bytes, Annotated[datetime, msgspec.Meta(tz=True)]]]

FILES_MAX = 20_000
SAVED_PREFIX = "packages/"


class ValidationTimes:
    def __init__(self, file: Path, upstream_url: str, now: Callable[[], datetime]) -> None:
        self._file = file
        self._upstream_url = upstream_url
        self._now = now
        self._times: Times = {}
        self._restored: set[str] = set()
        self._is_saved = True
        self._writing = threading.Lock()
        with suppress(OSError, ValueError, msgspec.DecodeError):
            url, times = msgspec.msgpack.decode(file.read_bytes(), type=tuple[str, Times])
            if url == upstream_url:
                self._times, self._restored = times, set(times)

    def get(self, row: CachedFile) -> datetime | None:
        """Return the time of the latest validation of a row's content."""
        checksum, checked_at = self._times.get(row.path, (None, None))
        if checked_at is None or checksum != row.checksum:
            return None
        if row.path in self._restored and checked_at > self._now():
            self.discard(row.path)  # the clock was wrong before the restart
            return None
        return checked_at

    def put(self, row: CachedFile, checked_at: datetime) -> None:
        """Record a validation. At the size limit, it replaces the oldest record."""
        self.discard(row.path)
        if len(self._times) >= FILES_MAX:
            self.discard(next(iter(self._times)))
        self._times[row.path] = (row.checksum, checked_at)

    def discard(self, path: str) -> None:
        """Forget the validation of a path."""
        self._times.pop(path, None)
        self._restored.discard(path)
        if path.startswith(SAVED_PREFIX):
            self._is_saved = False

    async def save(self) -> None:
        """Write the file if a time has changed. A failure is only logged."""
        if self._is_saved:
            return
        self._is_saved = True
        try:
            await asyncio.to_thread(self._write, dict(self._times))
        except OSError as error:
            self._is_saved = False
            structlog.get_logger().warning(
                "failed to save validation times; will retry", error=str(error)
            )

    def _write(self, times: Times) -> None:
        saved = {path: each for path, each in times.items() if path.startswith(SAVED_PREFIX)}
        partial = self._file.with_suffix(".partial")
        with self._writing:  # the thread of a canceled save may still be running
            self._file.parent.mkdir(mode=0o700, exist_ok=True)
            partial.write_bytes(msgspec.msgpack.encode((self._upstream_url, saved)))
            partial.replace(self._file)
