"""CPU time and peak memory of `hexhub package export` for 500 and 5,000 releases.

python -m bench.scale.package_export
"""

from __future__ import annotations

import asyncio
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from bench.support import load, nodes, tables

SIZES = (500, 5000)
RELEASES_PER_PACKAGE = 10
SAMPLE_S = 0.02
IDLE_CPU_S = 0.03
"""A node that uses less than this in a second has finished its startup tasks."""


def peak_memory(pid: int) -> int:
    """Return a process's peak resident bytes. `ru_maxrss` would include those of its parent."""
    found = re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(found[1]) * 1024 if found else 0


def wait_until_idle(node: nodes.BenchNode) -> None:
    node.wait_for("/names")
    for _ in range(60):
        before = node.cpu_s()
        time.sleep(1)
        if node.cpu_s() - before < IDLE_CPU_S:
            return
    sys.exit("the node did not become idle")


def export(node: nodes.BenchNode, folder: Path) -> list[str]:
    """Run one export, and return its cells in the table."""
    command = [sys.executable, "-m", "hexhub", "package", "export", str(folder)]
    before, node_cpu_s, node_memory = os.times(), node.cpu_s(), node.memory()[0]
    command_peak, node_peak = 0, node_memory
    with subprocess.Popen(command, env=node.environment, stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            command_peak = max(command_peak, peak_memory(process.pid))
            node_peak = max(node_peak, node.memory()[0])
            time.sleep(SAMPLE_S)
    if process.returncode:
        sys.exit(f"the export exited with {process.returncode}")
    after = os.times()
    user_s = after.children_user - before.children_user
    system_s = after.children_system - before.children_system
    return [
        f"{user_s + system_s:.1f} s",
        f"{node.cpu_s() - node_cpu_s:.1f} s",
        f"{command_peak / 1e6:.0f} MB",
        f"{(node_peak - node_memory) / 1e6:.0f} MB",
    ]


def measure(releases: int) -> Iterator[list[str]]:
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name:
        data, folder = Path(name, "data"), Path(name, "export")
        asyncio.run(load.load(data, releases // RELEASES_PER_PACKAGE, releases))
        with nodes.node(data) as node:
            wait_until_idle(node)
            for run in ("First", "Repeat"):
                yield [f"{releases:,}", run, *export(node, folder)]
        if len(list(folder.glob("repos/hexpm/tarballs/*"))) != releases:
            sys.exit("the export lacks tarballs")


if __name__ == "__main__":
    tables.show(
        ("Releases", "Run", "Command CPU", "Node CPU", "Command memory", "Added node memory"),
        [row for size in SIZES for row in measure(size)],
    )
