"""Validates and scans small package tarballs in a worker process during a publish.

Validation and secret scanning take longer than the rest of a publish and would block the event
loop. Concurrent uploads are batched, so each process wakes up once per batch. If the worker returns
no result for a tarball, the caller falls back to validating and scanning it separately.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from dataclasses import dataclass
from functools import partial

import msgspec

from hexhub.formats.tarball import Tarball
from hexhub.rendering.worker import Attached, NotStarted, OutOfTime, Worker
from hexhub.secret_scan import Scanned, scanned

TOGETHER_MAX = 256 * 1024
"""Maximum batch size in bytes. A larger tarball is sent alone."""
TIME_S = 0.25
"""CPU time limit per batch, so that a slow tarball does not delay later ones."""
AGAIN_S = 60.0
"""Backoff after the worker process fails to start."""


@dataclass(frozen=True, slots=True)
class Inspected:
    """The result of validating and scanning a tarball.

    If `problem` is set, the tarball cannot be published and was not scanned. `tarball` then holds
    only the metadata, or is None if the metadata is also invalid.
    """

    tarball: Tarball | None
    problem: str | None
    scanned: Scanned | None


@dataclass(frozen=True, slots=True)
class _Waiting:
    data: bytes
    answer: asyncio.Future[Inspected | None]


class Inspection:
    """Queues tarballs in arrival order and sends them to the worker process in batches."""

    def __init__(self) -> None:
        self._worker = Worker("hexhub.inspection.process", keep_alive=True)
        self._waiting: deque[_Waiting] = deque()
        self._running: asyncio.Task[None] | None = None
        self._not_before = 0.0

    async def read(self, data: bytes) -> Inspected | None:
        """Validate and scan a tarball. Return None if the worker produced no result."""
        loop = asyncio.get_running_loop()
        if loop.time() < self._not_before:
            return None
        request = _Waiting(data, loop.create_future())
        self._waiting.append(request)
        if self._running is None:
            self._running = asyncio.create_task(self._run())
        return await request.answer

    async def _run(self) -> None:
        batch: list[_Waiting] = []
        try:
            while batch := self._next():
                for each, answer in zip(batch, await self._ask(batch), strict=True):
                    if not each.answer.done():
                        each.answer.set_result(answer)
        finally:
            self._running = None
            self._give_up(batch)

    def _next(self) -> list[_Waiting]:
        """Dequeue the next batch, skipping canceled requests."""
        batch: list[_Waiting] = []
        size = 0
        while self._waiting:
            each = self._waiting[0]
            size += len(each.data)
            if batch and size > TOGETHER_MAX:
                break
            self._waiting.popleft()
            if not each.answer.done():
                batch.append(each)
        return batch

    async def _ask(self, batch: list[_Waiting]) -> list[Inspected | None]:
        data = b"".join(each.data for each in batch)
        work: dict[str, object] = {
            "kind": "inspect",
            "sizes": [len(each.data) for each in batch],
        }
        attached = Attached(len(data), partial(_once, data))
        try:
            answers, _ = await self._worker.do("", work, TIME_S, attached)
        except OutOfTime:
            answers = None
        except (NotStarted, OSError):
            answers = None
            self._not_before = asyncio.get_running_loop().time() + AGAIN_S
        if answers is None:
            return [None] * len(batch)
        return [None if answer is None else _inspected(answer) for answer in answers]

    def _give_up(self, batch: list[_Waiting]) -> None:
        for each in (*batch, *self._waiting):
            if not each.answer.done():
                each.answer.set_result(None)
        self._waiting.clear()

    async def close(self) -> None:
        """Stop the worker process. Pending requests return None."""
        if self._running is not None:
            self._running.cancel()
            await asyncio.gather(self._running, return_exceptions=True)
        self._give_up([])  # A task canceled before it starts never runs its `finally` block.
        await self._worker.close()


def _inspected(answer: tuple[bytes | None, str | None, dict[str, object] | None]) -> Inspected:
    packed, problem, found = answer
    return Inspected(
        None if packed is None else msgspec.msgpack.decode(packed, type=Tarball),
        problem,
        None if found is None else scanned(found),
    )


async def _once(data: bytes) -> AsyncIterator[bytes]:
    yield data
