"""Runs the seeds FIRST to END - 1: `python -m tests.operator_model FIRST END [PROCESSES]`."""

import multiprocessing
import shutil
import sys
import tempfile
import time
import traceback
from collections import Counter
from pathlib import Path

from tests.operator_model import scenario


def run_seed(seed):
    """Return the seed's steps, or None if it failed. A failed seed's directory is retained."""
    folder, started = Path(tempfile.mkdtemp(prefix=f"seed{seed}-")), time.monotonic()
    try:
        steps = scenario.run(seed, folder)
    except Exception:
        print(f"seed {seed} FAILED\n{traceback.format_exc()}", flush=True)
        return None
    shutil.rmtree(folder)
    print(
        f"seed {seed} passed in {time.monotonic() - started:.0f} s: {' '.join(steps)}", flush=True
    )
    return steps


def main(first, end, processes=1):
    with multiprocessing.get_context("spawn").Pool(processes) as pool:
        results = pool.map(run_seed, range(first, end), chunksize=1)
    print(dict(Counter(step for steps in results for step in steps or ())))
    print(f"{len(results) - results.count(None)} passed, {results.count(None)} failed")
    return int(None in results)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
