"""Progress reporting: a bar on a terminal, periodic lines otherwise."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator, Sequence
from typing import ClassVar, TextIO, TypeVar

T = TypeVar("T")

WIDTH = 30
BAR_EVERY_S, LINE_EVERY_S = 0.2, 5.0


class Progress:
    """Prints to standard error, so that standard output has only the result."""

    reached: ClassVar[str] = ""
    """The last reported progress, for the message after an interrupt."""

    def __init__(
        self, what: str, out: TextIO | None = None, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._what = what
        self._out = sys.stderr if out is None else out
        self._clock = clock
        self._terminal = self._out.isatty()
        self._last = clock() if not self._terminal else float("-inf")
        self._shown = False

    def show(self, done: int, wanted: int, more: str = "") -> None:
        """Redraw the progress bar, or print a line without a terminal. Output is throttled."""
        status_text = f"{done}/{wanted} {self._what}{more}"
        Progress.reached = status_text
        filled = WIDTH * done // wanted if wanted else 0
        self._draw(status_text, f"[{'#' * filled}{'-' * (WIDTH - filled)}] ")

    def count(self, done: int) -> None:
        """Report the progress of a transfer that has no known total and cannot be resumed.

        Only a terminal shows it, because cron would email the output of every backup.
        """
        if self._terminal:
            self._draw(f"{done} {self._what}")

    def _draw(self, status_text: str, bar: str = "") -> None:
        now = self._clock()
        if now - self._last < (BAR_EVERY_S if self._terminal else LINE_EVERY_S):
            return
        self._last = now
        if self._terminal:
            self._out.write(f"\r\x1b[K{bar}{status_text}")
            self._shown = True
        else:
            self._out.write(f"{status_text}\n")
        self._out.flush()

    def end(self) -> None:
        """Remove the bar."""
        if self._shown:
            self._out.write("\r\x1b[K")
            self._out.flush()
            self._shown = False


def track(items: Sequence[T], what: str) -> Iterator[T]:
    """Yield the items while reporting progress."""
    bar = Progress(what)
    try:
        for done, item in enumerate(items):
            bar.show(done, len(items))
            yield item
    finally:
        bar.end()
    Progress.reached = ""
