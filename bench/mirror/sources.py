"""Measure cached source files beside nginx, and cached Git fetches beside `git http-backend`.

    python -m bench.mirror.sources [--rounds 15]

The servers take turns in each round. The repository has 300 commits and 1,000 files.
"""

from __future__ import annotations

import argparse
import random
import shutil
import statistics
import subprocess
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from bench.serving.git import backend, milliseconds
from bench.support import nginx, nodes
from tests.support.git import git
from tests.support.origins import Origin

FILES = {"1 MB file": 1_000_000, "100 MB file": 100_000_000}


def fill(origin: Origin, root: Path) -> None:
    rng, repository = random.Random(1), origin.repository("acme/lib")
    for number in range(300):
        changed = range(1000) if number == 0 else rng.sample(range(1000), 5)
        repository.commit({f"src/{n}": rng.randbytes(2000).hex().encode() for n in changed})
    repository.git("tag", "v1")
    git(root, "clone", "--bare", str(repository.folder), "lib.git")
    git(root / "lib.git", "repack", "-adf")
    for size in FILES.values():
        origin.files[f"/acme/{size}"] = content = rng.randbytes(size)
        (root / str(size)).write_bytes(content)


def download(url: str) -> None:
    subprocess.run(["curl", "-fsS", "--noproxy", "*", "-o", "/dev/null", url], check=True)


def fetch(root: Path, options: tuple[str, ...], url: str) -> None:
    git(root, "-c", "transfer.fsckObjects=false", "clone", "--bare", *options, url, "clone")


def compare(root: Path, rounds: int, action: Callable[[str], None], urls: tuple[str, str]) -> str:
    times: tuple[list[float], ...] = ([], [])
    for _ in range(rounds + 1):
        for url, measured in zip(urls, times, strict=True):
            shutil.rmtree(root / "clone", ignore_errors=True)
            measured.append(milliseconds(partial(action, url)))
    hub, peer = (statistics.median(each[1:]) for each in times)  # the first round fills the cache
    return f"{hub:,.0f} ms | {peer:,.0f} ms | {hub / peer:.2f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=15)
    rounds = parser.parse_args().rounds
    nginx.needed()
    settings = {"UPSTREAM_ENABLED": "false", "HEXHUB_README_PICTURES": "false"}
    with tempfile.TemporaryDirectory() as name, Origin(Path(name, "origin")).serve() as origin:
        root = Path(name)
        root.chmod(0o755)
        fill(origin, root)
        with (
            nodes.node(root / "hub", **settings) as node,
            nginx.serving(root / "nginx", f"root {root};") as files,
            ThreadPoolExecutor(1) as thread,
            backend(root) as server,
        ):
            node.wait_for("/health/ready")
            node.run("mirror", "source", "add", f"{origin.url}/acme")
            hub, before = f"{node.url}/sources/{origin.host}/acme", node.memory()[0]
            thread.submit(server.serve_forever)
            print("| request | peer | HexHub | peer's time | ratio |\n" + "|---" * 5 + "|")
            try:
                for label, size in FILES.items():
                    urls = (f"{hub}/{size}", f"{files.url}/{size}")
                    print(f"| {label} | nginx | {compare(root, rounds, download, urls)} |")
                urls = (f"{hub}/lib.git", f"http://127.0.0.1:{server.server_port}/lib.git")
                for label, action in (
                    ("ref list", lambda url: git(root, "ls-remote", url)),
                    ("clone with depth 1", partial(fetch, root, ("--depth=1",))),
                    ("full clone", partial(fetch, root, ())),
                ):
                    print(
                        f"| {label} | `git http-backend` | {compare(root, rounds, action, urls)} |"
                    )
            finally:
                server.shutdown()
            print(f"\nmemory growth: {(node.memory()[0] - before) / 1e6:.0f} MB")


if __name__ == "__main__":
    main()
