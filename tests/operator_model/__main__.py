"""Runs the seeds FIRST to END - 1: `python -m tests.operator_model FIRST END [PROCESSES]`."""

import multiprocessing
import sys
from collections import Counter

from tests.operator_model import scenario


def main(first, end, processes=1):
    with multiprocessing.get_context("spawn").Pool(processes) as pool:
        results = pool.map(scenario.run_and_report, range(first, end), chunksize=1)
    print(dict(Counter(step for steps in results for step in steps or ())))
    print(f"{len(results) - results.count(None)} passed, {results.count(None)} failed")
    return int(None in results)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
