"""Measure median page latency in milliseconds by hub size, with one request at a time.

    python -m bench.web [--packages 2000 20000] [--releases 250000] [--requests 200]
                        [--processor-time]

Pages are requested over HTTP from an in-process node, so results include client and server time.
"""

from __future__ import annotations

import argparse
import asyncio
import gzip
import random
import re
import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from bench import load, tables
from hexhub.schema import Package
from hexhub.search import Query
from tests.hexhub import hubs
from tests.support import packages

AS_BROWSER = {"Accept": "text/html", "Accept-Encoding": "gzip"}
README = (
    "# Lantern\n\n"
    + "A paragraph with `code` and **words**.\n\n```elixir\ndef a, do: 1\n```\n\n" * 30
)


async def median(
    hub: hubs.TestHub, count: int, path: Callable[[], str], clock: Callable[[], float]
) -> tuple[float, float]:
    """Return a page's median and 95th percentile latency in milliseconds."""
    times = []
    for _ in range(count):
        began = clock()
        answer = await hub.nobody.request("GET", path(), headers=AS_BROWSER)
        times.append((clock() - began) * 1000)
        assert answer.status == 200, (answer.status, answer.body[:300])
    return statistics.median(times), statistics.quantiles(times, n=20)[-1]


async def weight(hub: hubs.TestHub, path: str) -> int:
    """Return the bytes transferred for a page and its assets with an empty browser cache."""
    page = await hub.nobody.request("GET", path, headers=AS_BROWSER)
    loaded = re.findall(
        r'(?:src|href)="(/(?:assets|packages/[^"]+/(?:raw|picture))/[^"]+)"', _text(page)
    )
    size = len(page.body)
    for address in dict.fromkeys(loaded):
        size += len((await hub.nobody.request("GET", address, headers=AS_BROWSER)).body)
    return size


def _text(answer: hubs.Response) -> str:
    body = answer.body
    return (gzip.decompress(body) if body[:2] == b"\x1f\x8b" else body).decode()


async def measure(
    package_count: int, release_count: int, requests: int, clock: Callable[[], float]
) -> tuple[dict[str, tuple[float, float]], dict[str, int]]:
    """Fill a hub. Returns median and 95th percentile of each page, and the bytes of first visits."""
    random_ = random.Random(7)
    with tempfile.TemporaryDirectory() as folder:
        async with hubs.running(Path(folder)) as hub:
            await load.fill(hub.hub, package_count, release_count)
            mara = await hub.user("mara")
            files = {"README.md": README.encode(), "lib/a.ex": b"defmodule A do\nend\n"}
            for version in ("1.0.0", "1.1.0"):
                tar = packages.tarball("with_readme", version, files | {"v": version.encode()})
                answer = await mara.publish(tar)
                assert answer.status == 201, answer.body
            await hub.hub.search.packages.find(["hexpm"], Query(), "name", hub.hub.now().date())
            with hub.hub.store.view() as view:
                names = [package.name for package in view.scan(Package, "hexpm")]
            words = [name[:5] for name in random_.sample(names, 50)]
            fresh = iter(random_.sample(names, 3 * requests + 20))
            pages: dict[str, Callable[[], str]] = {
                "home": lambda: "/",
                "package": lambda: f"/packages/{random_.choice(names)}",
                "package with README": lambda: "/packages/with_readme",
                "list": lambda: f"/packages?page={random_.randint(1, package_count // 100)}",
                "search": lambda: f"/packages?search={random_.choice(words)}",
                "search, a new one": lambda: f"/packages?search={next(fresh)[:6]}+key",
                "search as you type": lambda: f"/search.json?q={random_.choice(words)}",
                "search, misspelt": lambda: f"/packages?search={next(fresh)[1:]}x",
                "docs": lambda: "/docs",
                "files": lambda: "/packages/with_readme/1.0.0/files",
                "difference": lambda: "/diff/with_readme/1.0.0..1.1.0",
            }
            took: dict[str, tuple[float, float]] = {}
            for name, path in pages.items():
                await median(hub, 3, path, clock)
                took[name] = await median(hub, requests, path, clock)
            firsts = ("/", "/packages/with_readme", "/packages")
            return took, {first: await weight(hub, first) for first in firsts}


def report(sizes: list[int], found: list[dict[str, tuple[float, float]]]) -> None:
    """Report the results, one line per page."""
    head = [f"{size:,} packages" for size in sizes]
    tables.show(
        ("median ms", *head, "95 % within"),
        (
            (name, *(f"{took[name][0]:.1f}" for took in found), f"{slow:.1f}")
            for name, (_, slow) in found[-1].items()
        ),
    )


def main() -> None:
    """Read the arguments and measure."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--packages", type=int, nargs="+", default=[20_000])
    parser.add_argument("--releases", type=int, default=250_000, help="of the last size")
    parser.add_argument("--requests", type=int, default=200)
    parser.add_argument(
        "--processor-time", action="store_true", help="for a machine that is busy with other things"
    )
    given = parser.parse_args()
    clock = time.process_time if given.processor_time else time.perf_counter
    each = given.releases / given.packages[-1]
    found = [
        asyncio.run(measure(size, round(size * each), given.requests, clock))
        for size in given.packages
    ]
    report(given.packages, [took for took, _ in found])
    tables.show(
        ("first visit", "KB"),
        ((path, f"{size / 1000:.0f}") for path, size in found[-1][1].items()),
    )


if __name__ == "__main__":
    main()
