"""Compare the CPU time of a file's first four requests, on one node and on three behind HAProxy.

    python -m bench.mirror.repeated_requests [--rounds 7] [--checkout DIR]

Each round installs a new copy of `sample_project` four times from `/repo`, with the rule
`advisory high`. Both hubs serve it simultaneously, so other load affects them alike. `--checkout`
runs the nodes and generates the HAProxy file from another checkout, to compare releases.

Needs haproxy, and takes about two minutes. Exits with 1 if a target is missed.
"""

from __future__ import annotations

import argparse
import asyncio
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from aiohttp import ClientSession, TCPConnector

from bench.mirror.cached_installs import SETTLE_S, cpu_us
from bench.mirror.installs import Deployment
from bench.mirror.sample_project import Project, upstream_files
from bench.support import tables
from hexhub.formats.crypto import signing_key
from tests.support import generated_upstream

TARGETS = {"first": None, "second": 2, "third": 3, "fourth": None}
"""The most CPU time of three nodes, as a multiple of one node's."""
CONNECTIONS = 32


def start(stack: ExitStack, hub: Deployment) -> Deployment:
    """Start a hub with an advisory rule, and let every node load the upstream's lists."""
    stack.callback(hub.stop)
    hub.start()
    hub.nodes[0].run("rules", "advisory", "high")
    for node in hub.nodes:
        node.get("/names")
        node.get("/versions")
    return hub


async def download(url: str, project: Project) -> None:
    """Request the registry files and then the tarballs, as Hex 2.6 does. Raises ClientError."""
    connector = TCPConnector(limit=CONNECTIONS)
    async with ClientSession(connector=connector, raise_for_status=True) as session:

        async def get(path: str) -> None:
            async with session.get(url + path, auto_decompress=False) as response:
                await response.read()

        for kind in ("/packages/", "/tarballs/"):
            await asyncio.gather(
                *(get(path) for path in project.requested_paths() if path.startswith(kind))
            )


async def measure(hubs: Sequence[Deployment], project: Project) -> list[float]:
    """Return each hub's CPU microseconds per file."""

    async def measure_one(hub: Deployment) -> float:
        before = cpu_us(hub.nodes)
        await download(f"{hub.url}/repo", project)
        return (cpu_us(hub.nodes) - before) / len(project.requested_paths())

    return await asyncio.gather(*map(measure_one, hubs))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--checkout", type=Path)
    options = parser.parse_args()
    key = signing_key.generate()
    projects = [Project(f"app{n}", "mix", key, locked=True) for n in range(options.rounds)]
    files = upstream_files(projects, key)
    samples: dict[str, list[list[float]]] = {request: [] for request in TARGETS}
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
        (folder / "upstream.pem").write_bytes(signing_key.public_key_pem(key))
        settings = {"UPSTREAM_PUBLIC_KEY_FILE": str(folder / "upstream.pem")}
        if options.checkout:
            settings |= {"PYTHONPATH": str(options.checkout.absolute()), "PYTHONSAFEPATH": "1"}
        upstream = stack.enter_context(generated_upstream.serving_files(files))
        hubs = [
            start(stack, Deployment(folder / str(n), n, upstream, files, settings)) for n in (1, 3)
        ]
        for project in projects:
            for request in TARGETS:
                time.sleep(SETTLE_S)
                samples[request].append(asyncio.run(measure(hubs, project)))
    rows, missed = [], []
    for request, target in TARGETS.items():
        ratio = median(three / one for one, three in samples[request])
        costs = (f"{median(each) / 1000:.2f}" for each in zip(*samples[request], strict=True))
        rows.append((f"{request} request", *costs, f"{ratio:.1f}"))
        if target and ratio > target:
            missed.append(request)
    tables.show(("CPU ms per file", "one node", "three nodes", "three nodes, times one node"), rows)
    if missed:
        sys.exit(f"missed: the {' and '.join(missed)} request")


if __name__ == "__main__":
    main()
