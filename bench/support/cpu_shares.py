"""Limits each process of a server to a share of a core, with Linux control groups. Needs root."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from bench.support.nodes import BenchNode

PERIOD_US = 100_000
UNIFIED = Path("/sys/fs/cgroup")
"""Version 2. In version 1, the CPU controller has its own directory."""


@contextmanager
def limited(servers: Sequence[BenchNode], share: float) -> Iterator[None]:
    """Give each process, with its threads, at most `share` of a core."""
    with ExitStack() as stack:
        for pid in (pid for server in servers for pid in server.processes()):
            stack.enter_context(_limited(pid, round(share * PERIOD_US)))
        yield


@contextmanager
def _limited(pid: int, quota_us: int) -> Iterator[None]:
    is_unified = (UNIFIED / "cgroup.controllers").exists()
    root = UNIFIED if is_unified else UNIFIED / "cpu"
    group = root / f"hexhub-bench-{pid}"
    try:
        group.mkdir()
    except OSError as error:
        sys.exit(f"cannot create {group}: {error.strerror}. Run this benchmark as root.")
    try:
        if is_unified:
            (group / "cpu.max").write_text(f"{quota_us} {PERIOD_US}")
        else:
            (group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
            (group / "cpu.cfs_quota_us").write_text(str(quota_us))
        with suppress(ProcessLookupError):  # an idle worker has exited
            (group / "cgroup.procs").write_text(str(pid))
        yield
    finally:
        for member in (group / "cgroup.procs").read_text().split():
            with suppress(ProcessLookupError):
                (root / "cgroup.procs").write_text(member)
        group.rmdir()
