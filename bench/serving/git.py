"""Measure a Git clone of a package with many releases, beside `git http-backend`.

    python -m bench.serving.git [--releases 500] [--rounds 5]

Each release has 30 files of about 4 KB, and changes three of them. `git http-backend` serves the
same commits from a fully repacked repository.
"""

from __future__ import annotations

import argparse
import os
import random
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from bench.support import nodes
from tests.support.git import git
from tests.support.packages import tarball


def backend(root: Path) -> ThreadingHTTPServer:
    """Create a minimal CGI host for `git http-backend` on loopback."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            path, _, query = self.path.partition("?")
            environment = {
                "PATH": os.environ["PATH"],
                "GIT_PROJECT_ROOT": str(root),
                "GIT_HTTP_EXPORT_ALL": "1",
                "GIT_PROTOCOL": self.headers.get("Git-Protocol", ""),
                "REQUEST_METHOD": self.command,
                "PATH_INFO": path,
                "QUERY_STRING": query,
                "CONTENT_TYPE": self.headers.get("Content-Type", ""),
                "HTTP_CONTENT_ENCODING": self.headers.get("Content-Encoding", ""),
            }
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self.wfile.write(b"HTTP/1.0 200 OK\r\n")
            command, output = ["git", "http-backend"], self.connection.fileno()
            subprocess.run(command, input=body, stdout=output, env=environment, check=True)

        do_POST = do_GET

    return ThreadingHTTPServer(("127.0.0.1", 0), Handler)


def publish(node: nodes.BenchNode, releases: int) -> None:
    rng, key = random.Random(1), node.key()

    def line() -> str:
        return f"pub fn f{rng.randrange(10**6)}(x: Int) {{ x + {rng.randrange(10**6)} }}\n"

    modules = [[line() for _ in range(100)] for _ in range(30)]
    for number in range(releases):
        for module in rng.sample(modules, 3):
            module[rng.randrange(100)] = line()
        files = {f"src/m{n}.gleam": "".join(each).encode() for n, each in enumerate(modules)}
        node.publish(key, tarball("sample", f"1.{number}.0", files, build_tools=["gleam"]))


def milliseconds(action: Callable[[], object]) -> float:
    began = time.perf_counter()
    action()
    return (time.perf_counter() - began) * 1000


def measure(root: Path, node: nodes.BenchNode, rounds: int) -> None:
    def clone(url: str) -> None:
        shutil.rmtree(root / "clone", ignore_errors=True)
        git(root, "clone", "--bare", url, "clone")

    hub, before, waits = f"{node.url}/git/hexpm/sample.git", node.memory()[0], []
    with ThreadPoolExecutor(1) as thread, backend(root) as server:
        cold = thread.submit(milliseconds, partial(clone, hub))
        while not cold.done():
            waits.append(milliseconds(partial(node.get, "/health/live")))
            time.sleep(0.02)
        (root / "clone").rename(root / "sample.git")
        git(root / "sample.git", "repack", "-adf")
        thread.submit(server.serve_forever)
        print(
            "| server | first clone | later clones | ref list | transferred |\n" + "|---" * 5 + "|"
        )
        try:
            for name, url, first in (
                ("HexHub", hub, f"{cold.result():,.0f} ms"),
                ("`git http-backend`", f"http://127.0.0.1:{server.server_port}/sample.git", "n/a"),
            ):
                warm, refs = (
                    statistics.median(milliseconds(action) for _ in range(rounds))
                    for action in (partial(clone, url), partial(git, root, "ls-remote", url))
                )
                size = sum(each.stat().st_size for each in (root / "clone").rglob("*.pack")) / 1e6
                print(f"| {name} | {first} | {warm:,.0f} ms | {refs:.0f} ms | {size:.1f} MB |")
        finally:
            server.shutdown()
    print(f"\nslowest other request during the first clone: {max(waits):.0f} ms")
    print(f"memory growth: {(node.memory()[0] - before) / 1e6:.0f} MB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--releases", type=int, default=500)
    parser.add_argument("--rounds", type=int, default=5)
    given = parser.parse_args()
    settings = {"UPSTREAM_ENABLED": "false", "HEXHUB_README_PICTURES": "false"}
    with tempfile.TemporaryDirectory() as name, nodes.node(Path(name, "hub"), **settings) as node:
        node.wait_for("/health/ready")
        publish(node, given.releases)
        measure(Path(name), node, given.rounds)


if __name__ == "__main__":
    main()
