"""Run some steps, and list the largest transactions.

python -m tests.aged_hub [--size tiny|small|large] [SCENARIO or STEP ...]
"""

from __future__ import annotations

import argparse
import asyncio
import sys
import tempfile
from pathlib import Path

from hexhub.runtime.telemetry import logs
from tests.aged_hub import scenarios
from tests.aged_hub.ledger import Ledger, required_routes
from tests.support import aged_hub as aged

TINY = aged.Size(
    releases=200,
    downloaded_releases=3,
    members=10,
    contractors=3,
    publishers=5,
    job_keys=10,
    keys=3,
    tokens=3,
    projects=5,
    advisories=5,
    undelivered_events=8,
)
SIZES = {
    "tiny": TINY,
    "small": aged.SMALL,
    "large": aged.LARGE,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--size", choices=SIZES, default="tiny")
    parser.add_argument("names", nargs="*")
    given, ledger = parser.parse_args(), Ledger()
    logs.configure("pretty", "error")
    chosen = [
        tuple(step for step in steps if not given.names or {name, step.__name__} & {*given.names})
        for name, steps in (scenarios.DATA | scenarios.MAINTENANCE).items()
    ]
    if not any(chosen):
        parser.error("no scenario or step has such a name")
    with tempfile.TemporaryDirectory() as folder:
        run = scenarios.run(Path(folder), SIZES[given.size], ledger, filter(None, chosen))
        failures = asyncio.run(run)
    if not given.names:
        failures += [f"not covered: {each}" for each in sorted(required_routes() - ledger.covered)]
    for name, (size, step) in sorted(ledger.largest.items(), key=lambda item: item[1])[-15:]:
        print(f"{size:9,} B  {name} during {step}")
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    main()
