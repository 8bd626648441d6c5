"""Measures a running node's CPU time, and the longest stall of its event loop.

Both are CPU time, so other load on the machine changes them little. Linux only.
"""

from __future__ import annotations

import http.client
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.support.nodes import BenchNode

PROBE_EVERY_S = 0.005
IDLE_SHARE = 0.04
"""A node that uses less than this share of a core is idle."""
IDLE_WINDOW_S = 0.25
PATIENCE_S = 300.0


@dataclass
class Cost:
    cpu_s: float = 0.0
    stall_s: float = 0.0
    """The most CPU time that the event loop spent while one cached read waited."""


class Meter:
    """`path` must be a public response that stays in the node's response cache."""

    def __init__(self, node: BenchNode, path: str) -> None:
        self._node, self._path = node, path
        self._probes = 0
        self._probe_s = 0.0
        """The CPU time of one probe of the idle node."""
        self.wait_until_idle(1.5)
        samples = []
        for _ in range(4):
            before = self._probes
            with self.measuring() as idle:
                time.sleep(0.25)
            samples.append(idle.cpu_s / max(self._probes - before, 1))
        self._probe_s = min(samples)  # another sample can include a background task

    def _process_s(self) -> float:
        """CPU time of all threads of the main process, without that of the probes."""
        clock = (~self._node.process.pid << 3) | 2  # the result of `clock_getcpuclockid`
        return time.clock_gettime(clock) - self._probes * self._probe_s

    def _loop_s(self) -> float:
        pid = self._node.process.pid
        return int(Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e9

    def wait_until_idle(self, seconds: float = IDLE_WINDOW_S) -> None:
        """Wait until the node has been idle for this long."""
        began = idle_since = time.monotonic()
        while time.monotonic() - idle_since < seconds:
            if time.monotonic() - began > PATIENCE_S:
                raise TimeoutError("the node does not become idle")
            before = self._process_s()
            time.sleep(IDLE_WINDOW_S)
            if self._process_s() - before > IDLE_WINDOW_S * IDLE_SHARE:
                idle_since = time.monotonic()

    @contextmanager
    def measuring(self) -> Iterator[Cost]:
        """Measure the block."""
        cost, done = Cost(), threading.Event()
        failures: list[Exception] = []
        connection = http.client.HTTPConnection("127.0.0.1", self._node.port, timeout=PATIENCE_S)

        def read() -> float:
            before = self._loop_s()
            connection.request("GET", self._path, headers={"User-Agent": "bench"})
            response = connection.getresponse()
            response.read()
            self._probes += 1
            if response.status != 200:
                raise ConnectionError(f"{self._path} returned {response.status}")
            return self._loop_s() - before

        def probe() -> None:
            try:
                while not done.wait(PROBE_EVERY_S):
                    cost.stall_s = max(cost.stall_s, read())
            except (OSError, http.client.HTTPException) as error:
                failures.append(error)

        with closing(connection):
            read()
            thread = threading.Thread(target=probe)
            before = self._process_s()
            thread.start()
            try:
                yield cost
            finally:
                done.set()
                thread.join()
            if failures:
                raise failures[0]
            cost.cpu_s = max(self._process_s() - before, 0.0)
