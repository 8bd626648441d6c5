"""Checks that this machine can run the worker processes that read package contents."""

from __future__ import annotations

import asyncio
import shlex
import sys
from collections.abc import Iterator

from hexhub.monitoring.findings.finding import Finding
from hexhub.sandbox.task_loop import HAS_MEMORY_LIMIT
from hexhub.sandbox.worker import TaskTimeout, Worker, WorkerUnavailable

MODULE = "hexhub.sandbox.secret_scan.process"
TASK_S = 5.0


def check_worker() -> Iterator[Finding]:
    """Start a worker as a node does, and report whether its memory is limited."""
    task = Worker(MODULE, keep_alive=False).run_task("", {"kind": HAS_MEMORY_LIMIT}, TASK_S)
    try:
        is_limited, _ = asyncio.run(task)
    except (WorkerUnavailable, TaskTimeout):
        problem = "a worker process did not start, so READMEs, diffs and secret scanning fail"
        command = f"env -i {shlex.quote(sys.executable)} -m {MODULE} </dev/null"
        yield Finding("sandbox", "bad", problem, f"to see the cause: {command}")
        return
    if is_limited:
        yield Finding("sandbox", "ok", "a worker process starts with a memory limit")
    else:
        problem = (
            "this system refuses a memory limit for workers, so only their CPU time is limited"
        )
        yield Finding("sandbox", "note", problem, "run production hubs on Linux")
