"""The main loop of a worker process: one task at a time, as length-prefixed msgpack over stdio."""

from __future__ import annotations

import contextlib
import resource
import signal
import sys
import traceback
from collections.abc import Callable, Mapping
from types import FrameType
from typing import Any, BinaryIO, TypeAlias

import msgspec.msgpack

from hexhub.errors import Malformed

ADDRESS_SPACE_MAX = 2 * 1024**3
HAS_MEMORY_LIMIT = "has_memory_limit"
"""A task kind that every worker supports."""
AFTER_IMPORT_S = 0.05
"""Delay before the next attempt to interrupt a task that timed out during an import."""
FRAMES_MAX = 30

Handlers: TypeAlias = Mapping[str, Callable[..., Any]]


class _TimeLimitExceeded(BaseException):
    """Interrupts a task at its time limit. Not an Exception, so that libraries do not catch it."""


def run(work: Handlers) -> None:
    """Run tasks until standard input closes. `work` maps task kinds to handlers."""
    # macOS refuses a limit below the mapped size, which a new Python process already exceeds.
    with contextlib.suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_AS, (ADDRESS_SPACE_MAX, ADDRESS_SPACE_MAX))
    work = {**work, HAS_MEMORY_LIMIT: _has_memory_limit}
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    signal.signal(signal.SIGPROF, _interrupt_task)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # exit silently if the node was killed
    source, sink = sys.stdin.buffer, sys.stdout.buffer
    sink.write(b"\n")
    sink.flush()
    while (task := _read_task(source)) is not None:
        body = msgspec.msgpack.encode(_run_task(work, task))
        sink.write(len(body).to_bytes(4, "big") + body)
        sink.flush()


def _has_memory_limit() -> bool:
    return 0 <= resource.getrlimit(resource.RLIMIT_AS)[0] <= ADDRESS_SPACE_MAX


def _run_task(work: Handlers, task: dict[str, Any]) -> tuple[Any, ...]:
    """Run a task. Return whether it finished in time, and its result (None if it failed).

    The description of an unexpected exception follows, for the node's log.
    """
    try:
        try:
            signal.setitimer(signal.ITIMER_PROF, task.pop("seconds"))
            return True, work[task.pop("kind")](**task)
        finally:
            signal.setitimer(signal.ITIMER_PROF, 0)
    except _TimeLimitExceeded:
        return False, None
    except Malformed:
        return True, None
    except Exception as error:
        return True, None, _describe_exception(error)


def _describe_exception(error: Exception) -> dict[str, object]:
    """Return the type and the innermost frames. The message could quote a secret from the input."""
    traceback.clear_frames(error.__traceback__)  # after a MemoryError, they hold the memory
    frames = [
        f"{frame.f_code.co_filename}:{line} in {frame.f_code.co_name}"
        for frame, line in traceback.walk_tb(error.__traceback__)
    ]
    return {"error_type": type(error).__name__, "frames": frames[-FRAMES_MAX:]}


def _interrupt_task(_: int, frame: FrameType | None) -> None:
    """Interrupt the task, but not during an import: later tasks would see a partial module."""
    while frame is not None:
        if frame.f_code.co_filename.startswith("<frozen importlib"):
            signal.setitimer(signal.ITIMER_PROF, AFTER_IMPORT_S)
            return
        frame = frame.f_back
    raise _TimeLimitExceeded


def _read_task(source: BinaryIO) -> dict[str, Any] | None:
    """Read the next task. An attachment follows the task and becomes its `data` argument."""
    head = source.read(4)
    if len(head) < 4:
        return None
    length = int.from_bytes(head, "big")
    if len(body := source.read(length)) < length:
        return None
    task = dict(msgspec.msgpack.decode(body))
    if (size := task.pop("attached", None)) is not None:
        task["data"] = source.read(size)
    return task
