"""Compare the throughput of `HEXHUB_WORKERS=2` with one process, and with one nginx worker.

    python -m bench.serving.workers [--seconds 2] [--rounds 5]

Needs nginx and wrk. The servers take turns, so that machine noise affects all of them.
"""

from __future__ import annotations

import argparse
import tempfile
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median

from bench.support import nginx, nodes, tables, wrk
from tests.support import packages

PATH = "/packages/small"
CONNECTIONS = 32


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=2)
    parser.add_argument("--rounds", type=int, default=5)
    given = parser.parse_args()
    nginx.needed()
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name, ExitStack() as stack:
        folder, servers = Path(name), {}
        for label, count in (("one process", "1"), ("two processes", "2")):
            node = servers[label] = stack.enter_context(nodes.node(folder / count, WORKERS=count))
            node.wait_for("/health/ready")
            node.post("/api/publish", packages.tarball("small", "1.0.0", {"a": b"a"}), node.key())
        file = folder / f"files{PATH}"
        file.parent.mkdir(parents=True)
        file.write_bytes(node.get(PATH))
        peer = nginx.serving(folder / "nginx", f"root {folder}/files;")
        servers["nginx"] = stack.enter_context(peer)
        samples: dict[str, list[wrk.Found]] = {label: [] for label in servers}
        for _ in range(given.rounds):
            for label, server in servers.items():
                load = partial(wrk.run, server.url + PATH, CONNECTIONS, given.seconds)
                samples[label].append(wrk.measured(server.cpu_s, load, given.seconds))
    rows = [
        (
            label,
            f"{median(each.rate for each in rounds):,.0f}",
            f"{median(each.per_cpu for each in rounds):,.0f}",
            f"{median(each.p99 for each in rounds):.1f}",
        )
        for label, rounds in samples.items()
    ]
    tables.show(("server", "per second", "per CPU-second", "p99 ms"), rows)


if __name__ == "__main__":
    main()
