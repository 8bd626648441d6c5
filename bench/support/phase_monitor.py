"""Measures a node's CPU time, heap and longest stall during a phase of any length. Linux only.

Unlike `Meter`, it probes often only while the node is busy, so it can also measure an idle node.
"""

from __future__ import annotations

import http.client
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.support.nodes import BenchNode

SAMPLE_S = 0.01
BUSY_SHARE = 0.25
IDLE_PROBE_S = 1.0
IDLE_SHARE = 0.05
PATIENCE_S = 120.0


@dataclass
class Phase:
    seconds: float = 0.0
    cpu_s: float = 0.0
    heap: int = 0
    """The highest anonymous resident memory, in bytes."""
    stall_s: float = 0.0
    """The longest wait of a probe. Other load on the machine increases it."""
    stall_cpu_s: float = 0.0
    """The most CPU time that the event loop spent while a probe waited."""


def cpu_s(node: BenchNode) -> float:
    """Return the CPU time of the main process since its start, with nanosecond resolution."""
    return time.clock_gettime((~node.process.pid << 3) | 2)  # as from `clock_getcpuclockid`


def _loop_s(node: BenchNode) -> float:
    pid = node.process.pid
    return int(Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e9


def wait_until_idle(node: BenchNode, window_s: float) -> None:
    """Wait for a period of this length in which the node is idle. Warn if there is none."""
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        before = cpu_s(node)
        time.sleep(window_s)
        if cpu_s(node) - before < window_s * IDLE_SHARE:
            return
    print(f"warning: the node is still busy after {PATIENCE_S:.0f} s", file=sys.stderr)


def _watch(node: BenchNode, phase: Phase, done: threading.Event, sample_s: float) -> None:
    with closing(http.client.HTTPConnection("127.0.0.1", node.port, timeout=600)) as connection:
        used_s, due = cpu_s(node), 0.0
        while not done.wait(sample_s):
            if is_due := time.monotonic() >= due:
                due = time.monotonic() + IDLE_PROBE_S
                phase.heap = max(phase.heap, node.memory()[0])
            if is_due or cpu_s(node) - used_s > sample_s * BUSY_SHARE:
                began, loop_s = time.monotonic(), _loop_s(node)
                connection.request("GET", "/health/live", headers={"User-Agent": "bench"})
                connection.getresponse().read()
                phase.stall_s = max(phase.stall_s, time.monotonic() - began)
                phase.stall_cpu_s = max(phase.stall_cpu_s, _loop_s(node) - loop_s)
            used_s = cpu_s(node)


@contextmanager
def monitoring(node: BenchNode, sample_s: float = SAMPLE_S) -> Iterator[Phase]:
    """Measure the block. The CPU time includes the probes, and a stall can be `sample_s` longer."""
    phase, done, began, before = Phase(), threading.Event(), time.monotonic(), cpu_s(node)
    with ThreadPoolExecutor(1) as pool:
        watcher = pool.submit(_watch, node, phase, done, sample_s)
        try:
            yield phase
        finally:
            done.set()
        watcher.result()
    phase.seconds, phase.cpu_s = time.monotonic() - began, cpu_s(node) - before
    phase.heap = max(phase.heap, node.memory()[0])
