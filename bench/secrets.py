"""Compare publish latency with and without secret scanning.

    python -m bench.secrets [DIR] [--rounds 60] [--size 100000]

DIR has sources, such as a checkout of Phoenix; by default those of HexHub. Each package has about
`size` bytes of them.
"""

from __future__ import annotations

import argparse
import random
import statistics
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

from bench import nodes, tables
from tests.support import packages

WARM = 5
OURS = Path(__file__).parent.parent / "hexhub"
SOURCES = (".ex", ".exs", ".py")


def sources(folder: Path) -> list[tuple[str, bytes]]:
    """The sources in a folder, by their paths in it."""
    found = [path for path in sorted(folder.rglob("*")) if path.suffix in SOURCES]
    return [(str(path.relative_to(folder)), path.read_bytes()) for path in found]


def bodies(found: list[tuple[str, bytes]], size: int, count: int) -> Iterator[bytes]:
    """Packages of different files, each of about this size."""
    chance = random.Random(1)
    for number in range(count):
        chance.shuffle(found)
        files: dict[str, bytes] = {}
        for path, content in found:
            if sum(map(len, files.values())) + len(content) <= size:
                files[path] = content
        yield packages.tarball(f"sources_{number}", "1.0.0", files)


def main() -> None:
    """Print the medians, and their difference."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("folder", type=Path, metavar="DIR", nargs="?", default=OURS)
    parser.add_argument("--rounds", type=int, default=60)
    parser.add_argument("--size", type=int, default=100_000)
    options = parser.parse_args()
    found = sources(options.folder)
    modes = ("off", "warn", "block")
    took: dict[str, list[float]] = {mode: [] for mode in modes}
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        started = {
            mode: stack.enter_context(nodes.node(Path(folder) / mode, SECRET_SCAN=mode))
            for mode in modes
        }
        keys = {}
        for mode, node in started.items():
            node.wait_for("/health/ready")
            keys[mode] = node.key()
        for number, body in enumerate(bodies(found, options.size, options.rounds + WARM)):
            for mode, node in started.items():
                began = time.perf_counter()
                node.publish(keys[mode], body)
                if number >= WARM:
                    took[mode].append((time.perf_counter() - began) * 1000)
    rows = []
    for mode, each in took.items():
        median, p90 = statistics.median(each), statistics.quantiles(each, n=10)[-1]
        more = statistics.median(one - off for one, off in zip(each, took["off"], strict=True))
        rows.append((f"`{mode}`", f"{median:.1f}", f"{p90:.1f}", f"{more:+.1f}"))
    tables.show(("`SECRET_SCAN`", "publish, median ms", "90 % within ms", "more than `off`"), rows)


if __name__ == "__main__":
    main()
