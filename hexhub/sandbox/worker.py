"""A worker process for untrusted input, with a round-robin queue across accounts."""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
from collections import OrderedDict, deque
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import msgspec.msgpack
import structlog

START_S = 15.0
RESULT_SIZE_MAX = 16_000_000
ROOT = str(Path(__file__).resolve().parents[2])
PROCESSES = Path("/proc")


class TaskTimeout(Exception):
    """A task that did not finish in time."""


class CpuStarvation(TaskTimeout):
    """A task timed out for lack of CPU on a busy machine. The task itself may be fine."""


class WorkerUnavailable(Exception):
    """The process did not start; the task itself may be fine."""


@dataclass(frozen=True, slots=True)
class Attachment:
    """Binary task input that is streamed to the worker in chunks."""

    size: int
    pieces: Callable[[], AsyncIterator[bytes]]


class Worker:
    """A subprocess that starts on first use and can be killed at any time."""

    def __init__(self, module: str, *, keep_alive: bool) -> None:
        """The process runs `module`. Without `keep_alive`, it is stopped when it becomes idle."""
        self._keep_alive = keep_alive
        self._module = module
        self._process: asyncio.subprocess.Process | None = None
        self._busy = False
        self._waiting: OrderedDict[str, deque[asyncio.Future[None]]] = OrderedDict()

    async def run_task(
        self,
        account: str,
        work: dict[str, object],
        seconds: float,
        attached: Attachment | None = None,
    ) -> tuple[Any, int]:
        """Return the task's result (None if it failed) and the result's encoded size.

        Raises TaskTimeout after `seconds` of CPU time, and WorkerUnavailable.
        """
        async with self._acquire(account):
            try:
                return await self._execute(work | {"seconds": seconds}, seconds, attached)
            finally:
                if not self._keep_alive and not self._waiting:
                    await self.close()

    @contextlib.asynccontextmanager
    async def _acquire(self, account: str) -> AsyncIterator[None]:
        """Acquire exclusive use of the process. Accounts are served round-robin."""
        if self._busy:
            waiter = asyncio.get_running_loop().create_future()
            self._waiting.setdefault(account, deque()).append(waiter)
            try:
                await waiter
            except asyncio.CancelledError:
                # Canceled after being granted the turn: pass it on, or the queue would stall.
                if waiter.done() and not waiter.cancelled():
                    self._wake_next()
                raise
        self._busy = True
        try:
            yield
        finally:
            self._wake_next()

    def _wake_next(self) -> None:
        """Wake the next task of the first account, and move that account to the back."""
        self._busy = False
        while self._waiting:
            account, queue = self._waiting.popitem(last=False)
            first = queue.popleft()
            if queue:
                self._waiting[account] = queue
            if not first.done():
                self._busy = True
                first.set_result(None)
                return

    async def _execute(
        self, work: dict[str, object], seconds: float, attached: Attachment | None
    ) -> tuple[Any, int]:
        if attached is not None:
            work["attached"] = attached.size
        request = msgspec.msgpack.encode(work)
        try:
            async with asyncio.timeout(START_S):
                process = await self._ensure_started()
        except (TimeoutError, OSError, asyncio.IncompleteReadError) as error:
            await self.close()
            raise WorkerUnavailable from error
        before_s = _cpu_seconds(process.pid) or 0.0
        try:
            # The process enforces the CPU limit. This wall-clock timeout kills one that is stuck.
            async with asyncio.timeout(1 + 3 * seconds):
                assert process.stdin is not None
                assert process.stdout is not None
                process.stdin.write(len(request).to_bytes(4, "big") + request)
                if attached is not None:
                    async for piece in attached.pieces():
                        process.stdin.write(piece)
                        await process.stdin.drain()
                await process.stdin.drain()
                length = int.from_bytes(await process.stdout.readexactly(4), "big")
                if length > RESULT_SIZE_MAX:
                    raise ConnectionError
                body = await process.stdout.readexactly(length)
        except (TimeoutError, ConnectionError, asyncio.IncompleteReadError) as error:
            late = isinstance(error, TimeoutError)
            starved = late and not _has_used_cpu(process.pid, before_s + seconds)
            structlog.get_logger().warning(
                "worker task failed; stopping the worker", kind=str(work["kind"])
            )
            await self.close()
            raise (CpuStarvation if starved else TaskTimeout) from None
        except BaseException:
            # After a cancellation, the next task would otherwise read this task's result.
            await self.close()
            raise
        in_time, answer, *exception = msgspec.msgpack.decode(body)
        if exception:
            structlog.get_logger().error(
                "worker task raised an exception", kind=str(work["kind"]), **exception[0]
            )
        if not in_time:
            raise TaskTimeout
        return answer, len(body)

    async def _ensure_started(self) -> asyncio.subprocess.Process:
        if self._process is None or self._process.returncode is not None:
            self._process = await asyncio.create_subprocess_exec(
                sys.executable,
                "-m",
                self._module,
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                cwd="/",
                env={
                    "PATH": os.environ.get("PATH", ""),
                    "PYTHONPATH": ROOT,
                    "PYTHONDONTWRITEBYTECODE": "1",
                    "LANG": "C.UTF-8",
                },
            )
            assert self._process.stdout is not None
            await self._process.stdout.readexactly(1)
        return self._process

    async def close(self) -> None:
        """Kill the process. The next task starts a new one."""
        process, self._process = self._process, None
        if process is None:
            return
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        if process.stdin is not None:
            process.stdin.close()
        with contextlib.suppress(Exception):
            assert process.stdout is not None
            await process.stdout.read()
        await process.wait()


def _has_used_cpu(pid: int, seconds: float) -> bool:
    """False if the time is unknown, because a timeout is cached as a property of the input."""
    used_s = _cpu_seconds(pid)
    return used_s is not None and used_s >= seconds


def _cpu_seconds(pid: int) -> float | None:
    """Return the CPU seconds used by a process, or None without /proc."""
    try:
        fields = (PROCESSES / str(pid) / "stat").read_text().rpartition(")")[2].split()
    except OSError:
        return None
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
