"""Starts, restarts and stops the reader processes."""

from __future__ import annotations

import asyncio
import os
import sys
import time
from contextlib import suppress
from itertools import count

import structlog

from hexhub.http.readers import messages
from hexhub.http.readers.handoff import ReaderContext, ReaderProcess, SharedBody
from hexhub.http.readers.messages import Drain
from hexhub.http.response_cache.cache import CachedResponse, Grant

BYTES_MAX = 32 * 1024 * 1024
"""Size of each reader's response cache."""
LEASE_EVERY_S = 0.1
COLLECT_TIMEOUT_S = 1.0
"""How long a scrape waits for the counts of readers."""
START_TIMEOUT_S = 20.0
RESTART_DELAY_S = 0.2
RESTART_DELAY_MAX_S = 5.0
ENVIRONMENT = ("PATH", "PYTHONPATH", "PYTHONHOME", "VIRTUAL_ENV", "LANG", "LC_ALL", "TZ")
"""The environment variables that a reader gets."""
STEADY_S = 10.0
"""The restart backoff resets for a reader that ran this long."""


class Readers:
    """Supervises a node's reader processes, and restarts any that exits."""

    def __init__(self, about: ReaderContext, number: int) -> None:
        self.restarts = 0
        self._about = about
        self._number = number
        self._readers: list[ReaderProcess] = []
        self._keeping: list[asyncio.Task[None]] = []
        self._numbers = count(1)
        self._answered_before = 0
        self._log = structlog.get_logger()

    async def start(self) -> None:
        """Start the readers and wait until all accept connections."""
        self._extend_lease()
        started = [await self._start() for _ in range(self._number)]
        async with asyncio.timeout(START_TIMEOUT_S):
            for reader in started:
                await reader.ready.wait()
        self._keeping = [asyncio.create_task(self._supervise(reader)) for reader in started]
        self._keeping.append(asyncio.create_task(self._lease()))
        self._about.server.on_cached(self._broadcast_response)
        self._about.server.readers = self

    @property
    def running(self) -> int:
        """The number of running reader processes."""
        return len(self._readers)

    @property
    def pids(self) -> list[int]:
        """The process IDs of the readers."""
        return [reader.process.pid for reader in self._readers]

    @property
    def answered(self) -> int:
        """The number of requests that readers have served."""
        return self._answered_before + sum(reader.answered for reader in self._readers)

    @property
    def connections(self) -> int:
        """The number of open connections in all reader processes."""
        return sum(reader.connections for reader in self._readers)

    async def collect(self) -> None:
        """Merge the readers' statistics into this process's, with a timeout."""
        with suppress(TimeoutError):
            async with asyncio.timeout(COLLECT_TIMEOUT_S):
                for reader in list(self._readers):
                    await reader.collect_counts(next(self._numbers))

    def renew(self) -> None:
        """Drain every reader process so that it is replaced without losing a connection."""
        for reader in list(self._readers):
            if reader in self._readers and not reader.draining:
                reader.draining = True
                reader.send(Drain())

    async def drain(self, seconds: float) -> None:
        """Take back all connections and stop the readers. Kill any that remain after `seconds`."""
        for task in self._keeping:
            task.cancel()
        await asyncio.gather(*self._keeping, return_exceptions=True)
        self._keeping = []
        self._about.counters.set_lease(0)
        readers, self._readers = self._readers, []
        for each in readers:
            each.draining = True
            each.send(Drain())
        waiting = [asyncio.create_task(each.process.wait()) for each in readers]
        if waiting:
            await asyncio.wait(waiting, timeout=seconds)
        for each in readers:
            if each.process.returncode is None:
                with suppress(ProcessLookupError):
                    each.process.kill()
                await each.process.wait()
            each._receive()  # process its final messages
            self._answered_before += each.answered
            each.close()
        self._about.server.on_cached(None)

    async def _start(self) -> ReaderProcess:
        ours, theirs = messages.create_channel()
        given = (theirs.fileno(), self._about.listener.fileno(), self._about.counters.fd)
        with theirs:
            process = await asyncio.create_subprocess_exec(
                sys.executable,
                "-m",
                "hexhub.http.readers.process",
                *map(str, given),
                pass_fds=given,
                stdin=asyncio.subprocess.DEVNULL,
                env=_environment(),
            )
        reader = ReaderProcess(self._about, ours, process)
        reader.sync_rules()
        self._readers.append(reader)
        return reader

    async def _supervise(self, reader: ReaderProcess) -> None:
        """Restart a reader whenever it exits, with backoff."""
        again_s = RESTART_DELAY_S
        while True:
            began = time.monotonic()
            status = await reader.process.wait()
            reader._receive()
            self._readers.remove(reader)
            self._answered_before += reader.answered
            reader.close()
            if not reader.draining:
                self.restarts += 1
                self._log.warning(
                    "reader exited; restarting", pid=reader.process.pid, status=status
                )
                steady = time.monotonic() - began > STEADY_S
                again_s = RESTART_DELAY_S if steady else min(again_s * 2, RESTART_DELAY_MAX_S)
                await asyncio.sleep(again_s)
            reader = await self._start_with_retry()

    async def _start_with_retry(self) -> ReaderProcess:
        while True:
            try:
                return await self._start()
            except OSError as error:
                self._log.error("reader failed to start; will retry", reason=str(error))
                await asyncio.sleep(RESTART_DELAY_MAX_S)

    async def _lease(self) -> None:
        """Share this process's read lease, so that readers can serve authenticated requests."""
        while True:
            self._extend_lease()
            for reader in self._readers:
                reader.sync_rules()
            await asyncio.sleep(LEASE_EVERY_S)

    def _extend_lease(self) -> None:
        self._about.counters.set_lease(self._about.lease_s())

    def _broadcast_response(
        self, response: CachedResponse, body: bytes, grant: Grant | None
    ) -> None:
        with SharedBody(body) as memory:
            for reader in self._readers:
                reader.send_response(response, body, grant, memory)


def _environment() -> dict[str, str]:
    """An environment without settings, and so without secrets."""
    return {name: os.environ[name] for name in ENVIRONMENT if name in os.environ}
