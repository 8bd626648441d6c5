"""What a node costs at the size of hex.pm, and what happens right after its start.

    python -m bench.scale.size [DIR] [--packages 20000] [--releases 250000]

DIR is kept and used again when it is there. Resident memory is that of all processes of the node
without pages of files (RssAnon); the tables are mapped, and their pages are page cache.
"""

from __future__ import annotations

import argparse
import http.client
import os
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from pathlib import Path

from bench.support import load, nodes, tables
from bench.support.nodes import BenchNode
from hexhub.node.background.saved_lists import FOLDER
from tests.support import packages

PUBLISHES = 40
PROBE_EVERY_S = 0.005
MEGABYTE = 1 << 20


class Probe:
    """Requests one package repeatedly during other work. The longest wait is the stall."""

    def __init__(self, port: int, path: str) -> None:
        self.took: list[float] = []
        self._ends = threading.Event()
        self._thread = threading.Thread(target=self._run, args=(port, path))

    def __enter__(self) -> Probe:
        self._thread.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._ends.set()
        self._thread.join()

    def _run(self, port: int, path: str) -> None:
        with closing(Connection(port)) as connection:
            while not self._ends.wait(PROBE_EVERY_S):
                self.took.append(connection.timed(path)[0])

    @property
    def summary(self) -> str:
        """Median, 99th percentile and longest wait."""
        quantiles = statistics.quantiles(self.took, n=100)
        return (
            f"median {statistics.median(self.took) * 1000:.1f} ms, p99 "
            f"{quantiles[98] * 1000:.0f} ms, longest {max(self.took) * 1000:.0f} ms"
        )


class Connection:
    """One kept-alive connection."""

    def __init__(self, port: int) -> None:
        self._http = http.client.HTTPConnection("127.0.0.1", port, timeout=240)

    def close(self) -> None:
        self._http.close()

    def timed(self, path: str, accept: str = "*/*") -> tuple[float, bytes]:
        """Seconds that an answer took, and its body."""
        began = time.perf_counter()
        self._http.request("GET", path, headers={"User-Agent": "bench", "Accept": accept})
        answer = self._http.getresponse()
        body = answer.read()
        if answer.status != 200:
            sys.exit(f"{path} answered {answer.status}: {body[:300]!r}")
        return time.perf_counter() - began, body

    def publish(self, key: str, data: bytes) -> float:
        """Seconds that a publish took."""
        headers = {"User-Agent": "bench", "Authorization": key}
        began = time.perf_counter()
        self._http.request("POST", "/api/publish", body=data, headers=headers)
        answer = self._http.getresponse()
        body = answer.read()
        if answer.status != 201:
            sys.exit(f"publish answered {answer.status}: {body[:300]!r}")
        return time.perf_counter() - began


FIRSTS: Mapping[str, tuple[str, str]] = {
    "registry resource": ("/packages/{name}", "*/*"),
    "`/versions`": ("/versions", "*/*"),
    "`/names`": ("/names", "*/*"),
    "package page": ("/packages/{name}", "text/html"),
    "first page of `/api/packages`": ("/api/packages", "application/json"),
    "search": ("/api/packages?search=lantern", "application/json"),
    "home page": ("/", "text/html"),
}
"""What is asked for right after a start, in this order."""


def after_start(folder: Path, name: str, *, kill: bool = False) -> dict[str, str]:
    """Seconds from the command until the first answers, and what others wait meanwhile."""
    with nodes.node(folder) as member:
        found = {"ready": f"{member.wait_for('/health/ready'):.2f} s"}
        found["memory when ready"] = remember(member)
        with (
            Probe(member.port, f"/packages/{name}") as probe,
            closing(Connection(member.port)) as connection,
        ):
            for what, (path, accept) in FIRSTS.items():
                connection.timed(path.format(name=name), accept)
                found[what] = f"{time.monotonic() - member.started:.2f} s"
        found["latency of other requests"] = probe.summary
        found["CPU time"] = f"{member.cpu_s():.1f} s"
        found["memory with all lists"] = remember(member)
        if kill:
            member.process.kill()
    return found


def publishing(member: BenchNode) -> Iterator[tuple[str, str]]:
    """What a publish takes, and from its answer until each list shows it."""
    member.run("package", "public", "allow")
    key = member.key()
    connection = Connection(member.port)
    paths = ("/versions", "/names", "/api/packages")
    shown: dict[str, list[float]] = {"publish": [], **{path: [] for path in paths}}
    with closing(connection):
        for number in range(PUBLISHES):
            body = f"{number} {time.time_ns()}".encode() * 800
            name = f"bench_{time.time_ns()}"
            took = connection.publish(key, packages.tarball(name, "1.0.0", {"a": body}))
            shown["publish"].append(took)
            for path in paths:
                shown[path].append(connection.timed(path)[0])
    for what, each in shown.items():
        line = "publish" if what == "publish" else f"until `{what}` shows it"
        yield (
            line,
            f"median {statistics.median(each) * 1000:.0f} ms, slowest {max(each) * 1000:.0f} ms",
        )
    yield "memory after these publishes", remember(member)


def remember(member: BenchNode) -> str:
    return f"{member.memory()[0] / MEGABYTE:.0f} MB"


def measure(folder: Path) -> None:
    """Start a node over a filled data directory again and again, and print its figures."""
    os.sync()  # or the node's first sync waits for what made the directory
    shutil.rmtree(folder / FOLDER, ignore_errors=True)
    name = load.names(random.Random(load.SEED), 1)[0]
    starts = {"first start": after_start(folder, name)}
    starts["after a stop"] = after_start(folder, name, kill=True)
    starts["after a kill"] = after_start(folder, name)
    rows = [(what, *(each[what] for each in starts.values())) for what in starts["first start"]]
    tables.show(("time from startup to", *starts), rows)
    with nodes.node(folder) as member:
        member.wait_for("/versions")
        tables.show(("with one publisher", "result"), publishing(member))


def _with_folder(use: Callable[[Path], None], given: Path | None) -> None:
    if given is not None:
        use(given.absolute())
        return
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name:
        use(Path(name) / "data")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, nargs="?")
    parser.add_argument("--packages", type=int, default=20_000)
    parser.add_argument("--releases", type=int, default=250_000)
    given = parser.parse_args()

    def use(folder: Path) -> None:
        if not (folder / "cluster").is_dir():
            subprocess.run(
                [
                    *(sys.executable, "-m", "bench.support.load", str(folder)),
                    *("--packages", str(given.packages), "--releases", str(given.releases)),
                ],
                check=True,
            )
        measure(folder)

    _with_folder(use, given.folder)


if __name__ == "__main__":
    main()
