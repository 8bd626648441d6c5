"""Benchmark the transfer of a complete mirror of hex.pm's size to an offline node.

    python -m bench.mirror.transfer [--packages 25000] [--releases 2000] [--dir DIR]

It exports and imports everything, and then the new releases of one week. CPU times add the node
and the command. The upstream is that of `bench.mirror.complete`, whose `--dir` this can share.

The full size needs 12 GB of disk space. Exits with 1 if a target is missed.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import resource
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from bench.mirror.complete import SETTINGS, wait_until_complete
from bench.support import nodes, phase_monitor, tables
from bench.support.nodes import BenchNode
from tests.support import generated_upstream, listed_files

SAMPLE_S = 0.05
CHECKED_PACKAGES = 500


class Figures:
    """The rows of the result table."""

    def __init__(self) -> None:
        self.rows: list[tuple[str, str, str, str]] = []

    def add(self, label: str, value: float, target: float | None = None, digits: int = 1) -> None:
        """Record a value, and print it as progress."""
        result = "" if target is None else "ok" if value <= target else "missed"
        self.rows.append((label, f"{value:,.{digits}f}", f"{target or ''}", result))
        print(*self.rows[-1], file=sys.stderr)

    def run(self, label: str, node: BenchNode, *words: str, cpu_s: int | None = None) -> Any:
        """Measure a `hexhub mirror` command. Without a CPU target, it must take under a minute."""
        phase_monitor.wait_until_idle(node, 1)
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        with phase_monitor.monitoring(node, SAMPLE_S) as phase:
            result = json.loads(node.run("mirror", *words, "--json"))
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        command_s = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
        self.add(f"{label}: seconds", phase.seconds, None if cpu_s else 60)
        self.add(f"{label}: CPU seconds", phase.cpu_s + command_s, cpu_s)
        self.add(f"{label}: node's heap, MB", phase.heap / 1e6, 300, 0)
        self.add(f"{label}: longest stall, seconds", phase.stall_s, digits=2)
        return result

    def list_versions(self, label: str, node: BenchNode) -> None:
        """Measure one request for the offline list."""
        phase_monitor.wait_until_idle(node, 1)
        before = phase_monitor.cpu_s(node)
        node.get("/repo/versions")
        self.add(f"/repo/versions {label}: CPU seconds", phase_monitor.cpu_s(node) - before, 2, 2)


def measure(stack: ExitStack, folder: Path, scratch: Path, packages: int, releases: int) -> Figures:
    """Run every step, and verify a sample of the offline node's files."""
    figures = Figures()
    upstream = stack.enter_context(
        generated_upstream.serving(folder / "upstream", packages, plain=True, has_rsa=True)
    )
    settings = SETTINGS | upstream.settings
    source = stack.enter_context(nodes.node(folder / "data", **settings))
    target = stack.enter_context(nodes.node(scratch / "offline", **settings, HEXHUB_OFFLINE="true"))
    for node in (source, target):
        node.wait_for("/health/ready")
    source.run("mirror", "complete", "on")
    figures.add("files", wait_until_complete(source, upstream.stats()["files"])["files"], digits=0)

    full, later = str(scratch / "full.tar"), str(scratch / "later.tar")
    figures.run("full export", source, "export", full, cpu_s=180)
    figures.run("full import", target, "import", full, cpu_s=480)
    figures.list_versions("the first time", target)

    for number in random.choices(range(packages), k=releases):
        upstream.publish(f"lib{number}")
    wait_until_complete(source, upstream.stats()["files"])
    size = figures.run("later export", source, "export", later, "--since", full)["bytes"]
    figures.add("later export: MB", os.path.getsize(later) / 1e6)
    figures.add("later export: times the size of its files", os.path.getsize(later) / size, 1.5, 2)
    figures.run("later import", target, "import", later)
    figures.list_versions("after that", target)
    peak_kb = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss
    figures.add("largest command: resident memory, MB", peak_kb / 1000, 300, 0)

    key = target.get("/repo/public_key").decode()
    report = listed_files.check(f"{target.url}/repo", key, sample=min(packages, CHECKED_PACKAGES))
    if report.faults:
        sys.exit(f"the offline node lacks files: {report.faults[0]}")
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--packages", type=int, default=25_000, help="ignored for a retained fill")
    parser.add_argument("--releases", type=int, default=2000)
    parser.add_argument("--dir", type=Path, help="retain the connected node's data, or reuse it")
    options = parser.parse_args()
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
        folder = (options.dir or scratch).absolute()
        folder.mkdir(parents=True, exist_ok=True)
        if not (size := folder / "packages.json").exists():
            size.write_text(json.dumps(options.packages))
        figures = measure(stack, folder, scratch, json.loads(size.read_text()), options.releases)
    tables.show(("measurement", "value"), (each[:2] for each in figures.rows))
    if missed := [label for label, *_, result in figures.rows if result == "missed"]:
        sys.exit(f"missed: {'; '.join(missed)}")


if __name__ == "__main__":
    main()
