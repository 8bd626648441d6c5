"""Benchmark a real `mix deps.get` with and without the mirror.

    python -m bench.deps_get [--delays-ms 20 50 150] [--rounds 5]

The project has 100 dependencies of 20 KB, in five levels; ten have an advisory. Every run starts
with an empty `deps` and Hex cache, as in CI. The node has cached the packages, and has been idle for
130 s before the first run. The upstream is a mock that delays every response. It has no TLS
handshake and no bandwidth limit, which favors the runs without a mirror. The same upstream without
a delay shows the time that Mix itself needs.

Uses the `mix` on PATH, and takes about six minutes.
"""

from __future__ import annotations

import argparse
import itertools
import re
import shutil
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

from bench import mock_upstream, nodes, tables
from bench.installs import PAUSE_S
from hexhub.formats.crypto import signing_key
from tests.end_to_end.mix import Mix, missing_mix, write_project

LEVELS = [[f"level{level}_dep{number}" for number in range(20)] for level in range(5)]
NAMES = [name for level in LEVELS for name in level]
DEPENDENCIES = {
    name: (below[number], below[number - 1])
    for above, below in itertools.pairwise(LEVELS)
    for number, name in enumerate(above)
}


class Project:
    """A Mix project that requires the first level."""

    def __init__(self, folder: Path, public_key: Path) -> None:
        self._home = folder / "home"
        self._path = write_project(folder, "bench", "1.0.0", mock_upstream.mix_deps(LEVELS[0]))
        self._public_key = public_key

    def hex_version(self) -> str:
        """The version of Hex that `mix` runs."""
        found = re.search(r"Hex:\s+(\S+)", Mix(self._home).run(self._path, "hex.info"))
        return found[1] if found else "unknown"

    def deps_get(self, url: str, *, locked: bool) -> float:
        """Fetch every dependency from `url`, and return the seconds taken."""
        for each in (self._path / "deps", self._home):
            shutil.rmtree(each, ignore_errors=True)
        if not locked:
            (self._path / "mix.lock").unlink(missing_ok=True)
        mix, key = Mix(self._home, {"ERL_FLAGS": ""}), str(self._public_key)
        mix.run(self._path, "hex.repo", "set", "hexpm", "--url", url, "--public-key", key)
        began = time.monotonic()
        mix.run(self._path, "deps.get")
        seconds = time.monotonic() - began
        if sorted(each.name for each in (self._path / "deps").iterdir()) != sorted(NAMES):
            sys.exit(f"mix did not fetch every dependency from {url}")
        return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--delays-ms", type=int, nargs="+", default=[20, 50, 150])
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--pause-s", type=int, default=PAUSE_S)
    options = parser.parse_args()
    if reason := missing_mix():
        sys.exit(reason)
    key = signing_key.generate()
    files = mock_upstream.build(NAMES, NAMES[::10], key, DEPENDENCIES)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
        public_key = folder / "upstream.pem"
        public_key.write_bytes(signing_key.public_key_pem(key))
        farthest_ms = max(options.delays_ms)
        behind = stack.enter_context(mock_upstream.serving(files, farthest_ms / 1000))
        direct = stack.enter_context(mock_upstream.serving(files, 0))
        settings = {"UPSTREAM_URL": behind.url, "UPSTREAM_PUBLIC_KEY_FILE": str(public_key)}
        node = stack.enter_context(nodes.node(folder / "hub", UPSTREAM_ENABLED="true", **settings))
        node.wait_for("/health/ready")
        project = Project(folder, public_key)
        project.deps_get(node.url, locked=False)
        time.sleep(options.pause_s)
        project.deps_get(direct.url, locked=True)  # loads Mix into the page cache again
        first = project.deps_get(node.url, locked=True)
        sources = {f"HexHub, {farthest_ms} ms from the upstream": (node.url, 0)}
        sources |= {f"no mirror, {each} ms away": (direct.url, each) for each in options.delays_ms}
        sources["Mix itself: an upstream with no delay"] = (direct.url, 0)
        seconds: dict[tuple[str, bool], list[float]] = defaultdict(list)
        for _ in range(options.rounds):
            for label, (url, delay_ms) in sources.items():
                direct.delay_s.value = delay_ms / 1000
                for locked in (True, False):
                    seconds[label, locked].append(project.deps_get(url, locked=locked))
        title = f"`mix deps.get`, Hex {project.hex_version()}: median seconds (range)"
    rows = [
        (label, _summary(seconds[label, True]), _summary(seconds[label, False]))
        for label in sources
    ]
    rows.insert(1, (f"HexHub, first run after {options.pause_s} s idle", f"{first:.2f}", ""))
    tables.show((title, "with `mix.lock`", "without"), rows)


def _summary(seconds: list[float]) -> str:
    return f"{statistics.median(seconds):.2f} ({min(seconds):.2f} to {max(seconds):.2f})"


if __name__ == "__main__":
    main()
