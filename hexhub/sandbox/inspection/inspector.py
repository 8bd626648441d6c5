"""The node's side of tarball inspection: batches requests for the worker process."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from dataclasses import dataclass
from functools import partial

import msgspec

from hexhub.clock import Clock
from hexhub.formats.packages.tarball import Tarball
from hexhub.sandbox.secret_scan.scanner import ScanResult, parse_scan_result
from hexhub.sandbox.worker import Attachment, TaskTimeout, Worker, WorkerUnavailable

BATCH_SIZE_MAX = 256 * 1024
"""Maximum batch size in bytes. A larger tarball is sent alone."""
RESTART_DELAY_S = 60.0
"""Backoff after the worker process fails to start."""


@dataclass(frozen=True, slots=True)
class InspectionResult:
    """The result of validating and scanning a tarball.

    If `problem` is set, the tarball cannot be published and was not scanned. `tarball` then holds
    only the metadata, or is None if the metadata is also invalid.
    """

    tarball: Tarball | None
    problem: str | None
    scanned: ScanResult | None


@dataclass(frozen=True, slots=True)
class _Request:
    data: bytes
    answer: asyncio.Future[InspectionResult | None]


class TarballInspector:
    """Queues tarballs in arrival order and sends them to the worker process in batches."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._worker = Worker("hexhub.sandbox.inspection.process", keep_alive=True)
        self._waiting: deque[_Request] = deque()
        self._running: asyncio.Task[None] | None = None
        self._not_before = 0.0

    async def read(self, data: bytes) -> InspectionResult | None:
        """Validate and scan a tarball. Return None if the worker produced no result."""
        if self._clock.monotonic() < self._not_before:
            return None
        request = _Request(data, asyncio.get_running_loop().create_future())
        self._waiting.append(request)
        if self._running is None:
            self._running = asyncio.create_task(self._run())
        return await request.answer

    async def _run(self) -> None:
        batch: list[_Request] = []
        try:
            while batch := self._next_batch():
                for each, answer in zip(batch, await self._inspect_batch(batch), strict=True):
                    if not each.answer.done():
                        each.answer.set_result(answer)
        finally:
            self._running = None
            self._abort_pending(batch)

    def _next_batch(self) -> list[_Request]:
        """Dequeue the next batch, skipping canceled requests."""
        batch: list[_Request] = []
        size = 0
        while self._waiting:
            each = self._waiting[0]
            size += len(each.data)
            if batch and size > BATCH_SIZE_MAX:
                break
            self._waiting.popleft()
            if not each.answer.done():
                batch.append(each)
        return batch

    async def _inspect_batch(self, batch: list[_Request]) -> list[InspectionResult | None]:
        data = b"".join(each.data for each in batch)
        work: dict[str, object] = {
            "kind": "inspect",
            "sizes": [len(each.data) for each in batch],
        }
        attached = Attachment(len(data), partial(_single_chunk, data))
        try:
            answers, _ = await self._worker.run_task(
                "", work, self._clock.timings.inspection_s, attached
            )
        except TaskTimeout:
            answers = None
        except (WorkerUnavailable, OSError):
            answers = None
            self._not_before = self._clock.monotonic() + RESTART_DELAY_S
        if answers is None:
            return [None] * len(batch)
        return [None if answer is None else _decode_result(answer) for answer in answers]

    def _abort_pending(self, batch: list[_Request]) -> None:
        for each in (*batch, *self._waiting):
            if not each.answer.done():
                each.answer.set_result(None)
        self._waiting.clear()

    async def close(self) -> None:
        """Stop the worker process. Pending requests return None."""
        if self._running is not None:
            self._running.cancel()
            await asyncio.gather(self._running, return_exceptions=True)
        self._abort_pending([])  # A task canceled before it starts never runs its `finally` block.
        await self._worker.close()


def _decode_result(
    answer: tuple[bytes | None, str | None, dict[str, object] | None],
) -> InspectionResult:
    packed, problem, found = answer
    return InspectionResult(
        None if packed is None else msgspec.msgpack.decode(packed, type=Tarball),
        problem,
        None if found is None else parse_scan_result(found),
    )


async def _single_chunk(data: bytes) -> AsyncIterator[bytes]:
    yield data
