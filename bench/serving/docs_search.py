"""Measure documentation search over HTTP, beside a bare SQLite FTS5 query on the same entries.

    python -m bench.serving.docs_search [--packages 200] [--requests 100] [--processor-time]

Requests are sequential. A node caches no search results.
"""

from __future__ import annotations

import argparse
import json
import re
import sqlite3
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from random import Random
from urllib.parse import urlencode

from bench.serving.docs_corpus import Corpus, Entry
from bench.support import nodes, tables
from tests.support.packages import docs_archive, tarball

PEER_QUERY = (
    "select title, snippet(items, 1, '[', ']', '…', 24) from items where items match ? "
    "and rank match 'bm25(12.0, 1.0)' order by rank limit 20"
)
QUESTION = "how do I "


def publish(node: nodes.BenchNode, packages: dict[str, list[Entry]]) -> None:
    """Publish the packages with their documentation, and wait until they are indexed."""
    key = node.key()
    for name, entries in packages.items():
        data = f"searchData={json.dumps({'items': entries})}".encode()
        archive = docs_archive({"index.html": b"docs", "dist/search_data-1A2B3C4D.js": data})
        node.publish(key, tarball(name, "1.0.0", {"README.md": b"readme"}))
        node.post(f"/api/packages/{name}/releases/1.0.0/docs", archive, key)
    while b"Pending" in (page := node.get(f"/search?packages={','.join(packages)}")):
        time.sleep(0.5)
    assert all(f"{name} 1.0.0".encode() in page for name in packages)


def draw_queries(corpus: Corpus, entries: list[Entry], count: int) -> dict[str, list[str]]:
    """Return queries by kind. Their words are as frequent as in the text, so many are common."""
    random = Random(2)
    names = [found[1] for each in entries if (found := re.search(r"\.(\w+_\w+)/", each["title"]))]
    kinds: dict[str, Callable[[], str]] = {
        "Function name": lambda: random.choice(names),
        "Words of a name": lambda: random.choice(names).replace("_", " "),
        "One word": lambda: corpus.draw_words(1)[0],
        "First three letters": lambda: corpus.draw_words(1)[0][:3],
        "Sentence": lambda: QUESTION + " ".join(corpus.draw_words(4)),
        "Typo": lambda: re.sub("^(..)(.)(.)", r"\1\3\2", corpus.draw_words(1)[0]),
    }
    return {kind: [draw() for _ in range(count)] for kind, draw in kinds.items()}


def search_hub(node: nodes.BenchNode, text: str, packages: str = "") -> bool:
    """Request a page of results, and return whether it has any."""
    page = node.get("/search?" + urlencode({"q": text, "packages": packages}))
    assert b"may be incomplete" not in page
    return b'class="package hit"' in page


def search_peer(peer: sqlite3.Connection, text: str) -> bool:
    """Match all words, or any keyword of a sentence. The last one is a prefix."""
    operator = " OR " if text.startswith(QUESTION) else " "
    words = (f'"{word}"' for word in text.removeprefix(QUESTION).split())
    return bool(peer.execute(PEER_QUERY, (operator.join(words) + "*",)).fetchall())


def processor_time(node: nodes.BenchNode) -> float:
    """Return the CPU seconds of this process and the node. `cpu_s` has only 10 ms steps."""
    node_clock = (~node.process.pid << 3) | 2  # as clock_getcpuclockid(3) computes it
    return time.process_time() + time.clock_gettime(node_clock)


def measure(
    search: Callable[[str], bool], queries: dict[str, list[str]], clock: Callable[[], float]
) -> list[str]:
    """Return the median and 95th percentile for each kind and for all, then the share with hits."""
    groups: list[list[float]] = []
    found = 0
    for texts in queries.values():
        groups.append([])
        for text in texts:
            began = clock()
            found += search(text)
            groups[-1].append((clock() - began) * 1000)
    groups.append([each for group in groups for each in group])
    cells = [
        f"{statistics.median(group):.1f} / {statistics.quantiles(group, n=20)[-1]:.1f}"
        for group in groups
    ]
    return [*cells, f"{found / len(groups[-1]):.0%}"]


def main() -> None:
    """Read the arguments and measure."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--packages", type=int, default=200)
    parser.add_argument("--requests", type=int, default=100, help="for each kind of query")
    parser.add_argument("--processor-time", action="store_true", help="for a busy Linux machine")
    given = parser.parse_args()
    corpus = Corpus()
    packages = {f"lib{n}": corpus.generate_package(f"lib{n}") for n in range(given.packages)}
    entries = [entry for each in packages.values() for entry in each]
    queries = draw_queries(corpus, entries, given.requests)
    with (
        tempfile.TemporaryDirectory() as folder,
        closing(sqlite3.connect(Path(folder, "peer"))) as peer,
        nodes.node(Path(folder, "hub"), SECRET_SCAN="off") as node,
    ):
        node.wait_for("/search")
        with peer:
            peer.execute("create virtual table items using fts5 (title, body, prefix = '2 3')")
            peer.executemany("insert into items values (:title, :doc)", entries)
        before = node.cpu_s()
        publish(node, packages)
        cpu_s = node.cpu_s() - before
        clock = partial(processor_time, node) if given.processor_time else time.perf_counter
        searches: dict[str, Callable[[str], bool]] = {
            "All docs": partial(search_hub, node),
            "With `packages`": partial(search_hub, node, packages=",".join(packages)),
            "Bare FTS5": partial(search_peer, peer),
        }
        columns = {name: measure(search, queries, clock) for name, search in searches.items()}
        sizes = [Path(folder, each).stat().st_size for each in ("hub/search/docs.sqlite3", "peer")]
    labels = [*queries, "All queries", "Queries with results"]
    tables.show(("Median / p95, ms", *columns), zip(labels, *columns.values(), strict=True))
    tables.show(
        ("Packages", "Entries", "CPU to publish and index", "Index", "Bare FTS5 index"),
        [
            (
                len(packages),
                f"{len(entries):,}",
                f"{cpu_s:.0f} s",
                *(f"{n / 1e6:.0f} MB" for n in sizes),
            )
        ],
    )


if __name__ == "__main__":
    main()
