"""Batches log lines, because a system call costs more than formatting a line.

Request logs bypass structlog and use this buffer. Any other log line flushes it first, which
preserves order.
"""

from __future__ import annotations

import os
import select
import stat
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Protocol

WAIT_S = 0.05
"""Maximum buffering time, which bounds the lines lost when a process is killed."""
LINES_MAX = 512
PIECE = select.PIPE_BUF
"""The largest atomic pipe write. Larger writes from several processes could interleave."""


class Output(Protocol):
    """A log destination: standard error or a file."""

    def write(self, text: str) -> int: ...


class StandardError:
    """Writes whole lines to a descriptor that other processes write to as well."""

    def __init__(self, descriptor: int = 2) -> None:
        self._descriptor = descriptor

    def write(self, text: str) -> int:
        """Write text, ignoring errors: a logging failure must not fail a request."""
        data = text.encode("utf-8", "replace")
        with suppress(OSError):
            size = len(data) if stat.S_ISREG(os.fstat(self._descriptor).st_mode) else PIECE
            for piece in _pieces(data, size):
                self._write(piece)
        return len(text)

    def _write(self, data: bytes) -> None:
        while data:
            try:
                data = data[os.write(self._descriptor, data) :]
            except BlockingIOError:
                select.select((), (self._descriptor,), ())


class LineBuffer:
    """Thread-safe line buffer that preserves order."""

    def __init__(self, out: Output, later: Callable[[Callable[[], None]], object]) -> None:
        """`later` must schedule its argument after WAIT_S. It is called for a batch's first line."""
        self._out = out
        self._later = later
        self._lines: deque[object] = deque()
        self.render: Callable[[list[Any]], str] = "".join
        """Turns a batch into text. Replace it to queue records that are not yet formatted."""
        self._turn = threading.Lock()

    def add(self, line: object) -> None:
        """Queue a line for the next batch."""
        self._lines.append(line)
        waiting = len(self._lines)
        if waiting == 1:
            self._later(self.flush)
        elif waiting >= LINES_MAX:
            self.flush()

    def write(self, text: str) -> int:
        """Queue text through the stream interface. The caller must call `flush`."""
        self._lines.append(text)
        return len(text)

    def flush(self) -> None:
        """Write all queued lines."""
        with self._turn:
            lines = []
            while self._lines:  # drain fully: `add` schedules a flush only on an empty queue
                lines.append(self._lines.popleft())
            if lines:
                self._out.write(self.render(lines))


def _pieces(data: bytes, size: int) -> list[bytes]:
    """Split at line boundaries into chunks of at most `size`. A longer line stays whole."""
    found, start = [], 0
    while len(data) - start > size:
        end = data.rfind(b"\n", start, start + size) + 1 or data.find(b"\n", start) + 1
        if not end:
            break
        found.append(data[start:end])
        start = end
    return [*found, data[start:]]
