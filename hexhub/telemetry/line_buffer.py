"""Finished lines of the log, written together: a system call for each would cost more than the line."""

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
"""How long a line may wait for others; a process that is killed loses no more than that."""
LINES_MAX = 512
PIECE = select.PIPE_BUF
"""What several processes may write to one pipe without breaking into each other's lines."""


class Output(Protocol):
    """Where lines go: standard error or a file."""

    def write(self, text: str) -> int: ...


class StandardError:
    """Writes whole lines to a descriptor that other processes write to as well."""

    def __init__(self, descriptor: int = 2) -> None:
        self._descriptor = descriptor

    def write(self, text: str) -> int:
        """What nobody takes any more is dropped: a log stops nobody's work."""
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
    """Keeps the order in which lines came, from all threads."""

    def __init__(self, out: Output, later: Callable[[Callable[[], None]], object]) -> None:
        """`later` is given `flush` when a first line waits, to call it after WAIT_S."""
        self._out = out
        self._later = later
        self._lines: deque[object] = deque()
        self.render: Callable[[list[Any]], str] = "".join
        """Turns a batch into text. Replace it to queue records that are not yet formatted."""
        self._turn = threading.Lock()

    def add(self, line: object) -> None:
        """Write a line soon, with others."""
        self._lines.append(line)
        waiting = len(self._lines)
        if waiting == 1:
            self._later(self.flush)
        elif waiting >= LINES_MAX:
            self.flush()

    def write(self, text: str) -> int:
        """As a stream does: what is written here is followed by `flush`."""
        self._lines.append(text)
        return len(text)

    def flush(self) -> None:
        """Write all that waits."""
        with self._turn:
            lines = []
            while self._lines:  # to the very end: `add` counts on that, whichever thread this is
                lines.append(self._lines.popleft())
            if lines:
                self._out.write(self.render(lines))


def _pieces(data: bytes, size: int) -> list[bytes]:
    """Whole lines, as many as fit into this size; a longer line is a piece of its own."""
    found, start = [], 0
    while len(data) - start > size:
        end = data.rfind(b"\n", start, start + size) + 1 or data.find(b"\n", start) + 1
        if not end:
            break
        found.append(data[start:end])
        start = end
    return [*found, data[start:]]
