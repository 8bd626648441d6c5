"""Waits for a condition that another process, thread or connection makes true.

For an in-process hub's background tasks, use `TestHub.run_until_idle` and `advance` instead.
"""

import asyncio
import inspect
import time

PATIENCE_S = 120.0
"""Waiting ends as soon as the condition holds, so a generous limit costs nothing."""
PAUSE_MAX_S = 0.1


def _pauses(what, patience_s, first_s):
    """Each pause is a tenth of the time waited so far, within limits. Fails at the deadline."""
    began = time.monotonic()
    while (waited_s := time.monotonic() - began) <= patience_s:
        yield min(max(waited_s / 10, first_s), PAUSE_MAX_S)
    raise AssertionError(f"not within {patience_s:.0f} s: {what() if callable(what) else what}")


def until(check, what, patience_s=PATIENCE_S):
    """Return the first true result of `check`. `what` describes it, as text or a function."""
    pauses = _pauses(what, patience_s, PAUSE_MAX_S)  # each check costs another process a request
    while not (found := check()):
        time.sleep(next(pauses))
    return found


async def eventually(check, what="the condition", patience_s=PATIENCE_S):
    """`until` for an event loop. `check` may be a coroutine function."""
    pauses = _pauses(what, patience_s, 0.002)
    while True:
        found = check()
        if found := await found if inspect.isawaitable(found) else found:
            return found
        await asyncio.sleep(next(pauses))
