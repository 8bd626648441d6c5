"""Benchmark the CPU time per cached mirrored file in the production setup, compared with nginx.

    python -m bench.mirror.cached_installs

Each hub requires a key and has package rules. Installs use the merged repository, with a proxy's
headers. Needs haproxy and nginx, and takes about four minutes.
"""

from __future__ import annotations

import asyncio
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from statistics import median

from bench.mirror import installs
from bench.mirror.installs import BURST, PAUSE_S, Deployment, Project
from bench.support import nodes, tables, upstream_files
from bench.support.nodes import BenchNode
from tests.ports import free_port
from tests.support import generated_upstream, packages

PROJECTS = installs.PROJECTS[:3]
HUBS = {
    "one node": (1, ["advisory high"]),
    "with license and cooldown rules": (1, ["advisory high", "license deny AGPL-*", "cooldown 7d"]),
    "three nodes": (3, ["advisory high"]),
}
FORWARDED = {"X-Forwarded-For": "198.51.100.1", "X-Forwarded-Proto": "https"}
SETTLE_S = 3
"""For the background writes of the previous row."""


def cpu_us(servers: Sequence[BenchNode]) -> float:
    """Read the scheduler's statistics, because a cached install takes about one clock tick."""
    total = 0
    for pid in (pid for server in servers for pid in server.processes()):
        for file in Path(f"/proc/{pid}/task").glob("*/schedstat"):
            with suppress(OSError):  # the thread has exited
                total += int(file.read_text().split()[0])
    return total / 1000


@contextmanager
def serving_with_nginx(folder: Path, files: Mapping[str, bytes]) -> Iterator[BenchNode]:
    """Serve the files below /repo, with a key check and an access log."""
    for path, body in files.items():
        file = folder / f"repo{path}"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(body)
    port, config = free_port(), folder / "nginx.conf"
    config.write_text(
        f"daemon off; master_process off; pid {folder}/pid; events {{ worker_connections 2048; }}\n"
        f"http {{ access_log {folder}/access.log; server {{ listen 127.0.0.1:{port}; root {folder};\n"
        "if ($http_authorization != key) { return 401; } } }\n"
    )
    with nodes.ended(subprocess.Popen(["nginx", "-e", "stderr", "-c", config])) as process:
        server = BenchNode.of(port, {}, process)
        server.wait_until_it_listens()
        yield server


class Comparison:
    """Runs the same installs on each hub, and on nginx. `keys` has the API key of each hub."""

    def __init__(
        self, keys: Mapping[Deployment, str], nginx: BenchNode, files: Mapping[str, bytes]
    ) -> None:
        self.keys, self._nginx, self._files = keys, nginx, files
        self.rows: list[tuple[str, ...]] = []

    async def _install(self, url: str, key: str, project: Project, clients: int = 1) -> None:
        arguments = (f"{url}/repo", project, 8, self._files, FORWARDED | {"Authorization": key})
        if not all(await asyncio.gather(*(installs.install(*arguments) for _ in range(clients)))):
            sys.exit(f"an install from {url} failed")

    def warm(self) -> None:
        """Request each file once from each node."""
        for hub, key in self.keys.items():
            for node in hub.nodes:
                for project in PROJECTS:
                    asyncio.run(self._install(node.url, key, project))

    def measure(self, label: str, clients: int = 1) -> None:
        """Add a row with the median of the projects, or with simultaneous installs of one."""
        time.sleep(SETTLE_S)
        targets = [(hub.url, key, hub.nodes) for hub, key in self.keys.items()]
        cells = []
        for url, key, servers in [*targets, (self._nginx.url, "key", [self._nginx])]:
            samples = []
            for project in PROJECTS if clients == 1 else PROJECTS[:1]:
                before = cpu_us(servers)
                asyncio.run(self._install(url, key, project, clients))
                samples.append((cpu_us(servers) - before) / (2 * len(project) * clients))
            cells.append(f"{median(samples):,.0f}")
        self.rows.append((label, *cells))


def measure_states(comparison: Comparison) -> None:
    """Take the hubs through the states of a working day."""
    comparison.warm()
    comparison.measure("second request")
    comparison.warm()
    comparison.measure("later requests")
    time.sleep(PAUSE_S)
    comparison.measure("after a pause")
    for hub in comparison.keys:
        hub.nodes[0].publish(hub.nodes[0].key(), packages.tarball("unrelated", "1.0.0", {"a": b""}))
    comparison.measure("after a publish and a new key")
    comparison.measure(f"{BURST} simultaneous installs", BURST)
    for hub in comparison.keys:
        hub.stop()
        hub.start()
    comparison.measure("the same after a restart", BURST)


def main() -> None:
    names = [name for each in PROJECTS for name in each]
    files = upstream_files.build(names, names[::10])
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
        settings = {
            "ANONYMOUS_READ": "false",
            "BEHIND_PROXY": "127.0.0.1",
        }
        upstream, keys = stack.enter_context(generated_upstream.serving_files(files)), {}
        for number, (count, rules) in enumerate(HUBS.values()):
            hub = Deployment(folder / str(number), count, upstream, files, settings)
            stack.callback(hub.stop)
            hub.start()
            keys[hub] = hub.nodes[0].key()
            for rule in rules:
                hub.nodes[0].run("rules", *rule.split())
        nginx = stack.enter_context(serving_with_nginx(folder / "nginx", files))
        comparison = Comparison(keys, nginx, files)
        measure_states(comparison)
    tables.show(("CPU µs per file", *HUBS, "nginx"), comparison.rows)


if __name__ == "__main__":
    main()
