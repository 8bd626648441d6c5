"""Virtual time for an event loop, so that a test of timeouts is independent of the machine."""

import asyncio
from contextlib import contextmanager
from types import SimpleNamespace
from unittest.mock import patch


@contextmanager
def virtual_loop_time():
    """Time stands still while the loop works, and jumps to the next timer when it would wait.

    Add to the result's `now` to simulate a stall. The block must not wait for a thread or a socket.
    """
    loop = asyncio.get_running_loop()
    clock, select = SimpleNamespace(now=loop.time()), loop._selector.select

    def skip_wait(timeout):
        if not (events := select(None if timeout is None else 0)):
            clock.now += timeout or 0
        return events

    try:
        with (
            patch.object(loop, "time", lambda: clock.now),
            patch.object(loop._selector, "select", skip_wait),
        ):
            yield clock
    finally:
        ahead_s = clock.now - loop.time()
        for timer in loop._scheduled:  # each retains its remaining time
            timer._when -= ahead_s
