"""Benchmark the company hub: its fill behind a slow first byte, and the entry of a large package.

    python -m bench.mirror.company [--source-tree OTHER_CHECKOUT]

The hub has a bucket that is 30 ms away, the complete mirror, and license, advisory and cooldown
rules. It needs MinIO. Exits with 1 if a target is missed.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from pathlib import Path

from bench.support import tables
from tests.support import company_hub, generated_upstream
from tests.support.generated_registry import LARGE
from tests.support.node import ROOT

PACKAGES, LARGE_RELEASES = 100, 900
FIRST_BYTE_S = 1.2
CONNECTIONS = 6
FILES_PER_MINUTE_MIN, ENTRY_S_MAX = 250, 1.0
FILL_S = 600


def measure(folder: Path, root: Path) -> tuple[float, float]:
    """Return the tarballs of the fill's first minute, and the seconds for the first entry."""
    with generated_upstream.serving(folder / "up", PACKAGES, large=LARGE_RELEASES) as upstream:
        upstream.configure(slow_share=1, slow_s=FIRST_BYTE_S)
        with company_hub.running(folder / "hub", upstream, root=root) as nodes:
            time.sleep(60)
            tarballs = upstream.stats()["tarballs"]
            upstream.configure(slow_share=0)
            company_hub.wait_until_complete(nodes, upstream, FILL_S)
            nodes[0].stop()
            nodes[0].restart()  # nothing is in memory
            company_hub.wait_until_complete(nodes, upstream)
            began = time.monotonic()
            if (status := nodes[0].request("GET", f"/repo/packages/{LARGE}").status) != 200:
                sys.exit(f"the entry returned {status}")
            return tarballs, time.monotonic() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--source-tree", type=Path, default=ROOT, help="the code of the hub")
    root = parser.parse_args().source_tree.absolute()
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as folder:
        tarballs, entry_s = measure(Path(folder), root)
    ceiling = f"{CONNECTIONS * 60 / FIRST_BYTE_S:.0f}"
    rows = [
        (f"tarballs per minute, of at most {ceiling}", f"{tarballs}"),
        (f"seconds for an entry of {LARGE_RELEASES} releases", f"{entry_s:.2f}"),
    ]
    tables.show(("measurement", "value"), rows)
    if tarballs < FILES_PER_MINUTE_MIN or entry_s > ENTRY_S_MAX:
        sys.exit(f"missed: {FILES_PER_MINUTE_MIN} tarballs per minute, or {ENTRY_S_MAX} s")


if __name__ == "__main__":
    main()
