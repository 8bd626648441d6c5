"""Run the benchmarks of the manual. Use an otherwise idle machine.

    python -m bench [--only WORDS] [--dir DIR] [--into PAGE...]

DIR retains the large test registry between runs. `--into` replaces the tables in those pages:
docs/reference/performance.md and docs/contributing/benchmarks.md.
"""

from __future__ import annotations

import argparse
import os
import platform
import re
import resource
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from bench.support import nginx
from hexhub import __version__

HUB = "HUB"
"""Placeholder for the directory of the test hub, which is as large as hex.pm."""
HUB_SIZE = ("--packages", "20000", "--releases", "250000")
SECTIONS: tuple[tuple[str, int, str], ...] = (
    ("Dependency installation", 2400, "mirror.deps_get"),
    ("Repeated requests", 600, "mirror.repeated_requests"),
    ("Cached installs", 600, "mirror.cached_installs"),
    ("Mirror waiting time", 900, "mirror.installs"),
    ("Uncached files", 600, "mirror.cold_miss --rounds 3"),
    ("Complete mirror", 4800, "mirror.complete --packages 5000 --idle-s 120"),
    ("Company hub", 900, "mirror.company"),
    ("Transfers of a complete mirror", 4800, "mirror.transfer --packages 5000 --releases 400"),
    ("Read throughput", 1200, "serving.deployed --seconds 1 --rounds 3"),
    ("Read scaling", 1800, "serving.scaling --members 1 3 9"),
    ("Publishing", 240, "serving.publish --nodes 1 3 --seconds 4"),
    ("Read replicas", 600, "replication.replicas --rounds 4"),
    ("Git remotes", 300, "serving.git"),
    ("Allowed sources", 300, "mirror.sources"),
    ("Startup and memory", 360, f"scale.size {HUB}"),
    ("Documentation search", 900, "serving.docs_search --processor-time"),
    ("Data growth", 1800, "scale.growth --rounds 1"),
)
"""Heading in one of the pages, seconds after which something is wrong, and the bench."""
TABLE = re.compile(r"(?:^\|.*\n)+", re.MULTILINE)
MEASURED = re.compile(r"^Measured with HexHub .*", re.MULTILINE)


def describe_run() -> str:
    """The line that names the release and the hardware below a section's tables."""
    model = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())[:1]
    processor = " ".join([*model, "cores"])
    return f"Measured with HexHub {__version__}, on {os.cpu_count()} {processor}."


def run(words: list[str], seconds: int) -> tuple[str, bool]:
    """Return a benchmark's output and whether it succeeded. Interrupt it after `seconds`."""
    command = [sys.executable, "-m", f"bench.{words[0]}", *words[1:]]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            text, _ = process.communicate(timeout=seconds)
        except subprocess.TimeoutExpired:
            process.send_signal(signal.SIGINT)  # so that it ends its nodes
            text, _ = process.communicate()
            return text, False
        return text, process.returncode == 0


def replaced(page: str, heading: str, text: str) -> str:
    """A page whose tables below this heading are those of a text, if it has the heading."""
    tables: Iterator[str] = iter(TABLE.findall(text))
    before, found, rest = page.partition(f"\n## {heading}\n")
    if not found:
        return page
    section, following, after = rest.partition("\n## ")
    section = TABLE.sub(lambda old: next(tables, ""), section).rstrip("\n") + "\n"
    section += "".join(f"\n{table}" for table in tables)
    section = MEASURED.sub(describe_run(), section)
    return before + found + re.sub(r"\n{3,}", "\n\n", section) + following + after


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", help="sections whose heading contains this")
    parser.add_argument("--dir", type=Path, help="where the hub of hex.pm's size is, or is made")
    parser.add_argument("--into", type=Path, nargs="+", default=[], help="pages to update")
    given = parser.parse_args()
    # Programs that a shell starts in the background ignore it, and so would the benches.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    nginx.needed()
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    load = " ".join(f"{each:.1f}" for each in os.getloadavg())
    print(f"{os.cpu_count()} processors, Python {platform.python_version()}, load {load}")
    failed = []
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name:
        hub = str((given.dir or Path(name) / "hub").absolute())
        sections = [each for each in SECTIONS if given.only in each[0]]
        if any(HUB in bench for _, _, bench in sections) and not Path(hub, "cluster").is_dir():
            made, well = run(["support.load", hub, *HUB_SIZE], 300)
            print(made)
            if not well:
                sys.exit("failed to generate the large test hub")
        for heading, seconds, bench in sections:
            words = [hub if word == HUB else word for word in bench.split()]
            print(f"\n## {heading}\n\n`python -m bench.{bench}`\n", flush=True)
            began = time.monotonic()
            text, well = run(words, seconds)
            print(f"{text}\n{'in' if well else 'FAILED after'} {time.monotonic() - began:.0f} s")
            if not well:
                failed.append(heading)
                continue
            for page in given.into:
                page.write_text(replaced(page.read_text(), heading, text))
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
