"""Measures the checks of the tables: `python -m bench.scale.table_checks DATA_DIR`, after `bench.support.load`."""

from __future__ import annotations

import argparse
import os
import time
from collections.abc import Callable
from pathlib import Path

from bench.support import tables
from cluster.maintenance import recovery
from cluster.storage import file_check
from cluster.storage.environment import DATA
from cluster.storage.state import State


def measure(work: Callable[[], object], megabytes: float) -> tuple[str, str, str]:
    """The duration, the CPU time including child processes, and the rate per CPU second."""
    started, cpu_before = time.perf_counter(), sum(os.times()[:4])
    work()
    seconds, cpu = time.perf_counter() - started, max(sum(os.times()[:4]) - cpu_before, 0.01)
    return f"{seconds:.2f} s", f"{cpu:.2f} s", f"{megabytes / cpu:.0f} MB/s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="the data directory of a stopped node")
    path = parser.parse_args().folder / "cluster" / recovery.STATE
    [data] = path.glob(f"*/{DATA}")
    megabytes = data.stat().st_size / 1e6
    state = State(path, map_size=0)
    state.close()

    def start() -> None:
        State(path, map_size=0, check=True).close()

    steps: dict[str, Callable[[], object]] = {
        "start after a kill": start,
        "clean stop": state.record_checksum,
        "start after a clean stop": start,
        "hourly check": lambda: file_check.check(data, digest=True),
    }
    rows = [(name, *measure(work, megabytes)) for name, work in steps.items()]
    tables.show((f"{megabytes:.0f} MB of tables", "time", "CPU time", "per CPU second"), rows)


if __name__ == "__main__":
    main()
