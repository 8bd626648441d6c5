"""Runs seeds FIRST to END - 1: `python -m tests.operator_model FIRST END [PROCESSES [BACKUP_TYPE]]`."""

import multiprocessing
import shutil
import sys
from collections import Counter
from functools import partial

from tests.operator_model import scenario


def main(first, end, processes=1, backup_type="archive"):
    if missing := [each for each in ("nginx", "minio") if not shutil.which(each)]:
        sys.exit(
            f"{' and '.join(missing)} not found in PATH (see ./scripts/test.sh --release --install)"
        )
    context = multiprocessing.get_context("spawn")
    parts = context.SimpleQueue()
    for part in range(processes):
        parts.put(part)
    with context.Pool(processes, scenario.take_ports, (parts, processes)) as pool:
        run = partial(scenario.run_and_report, backup_type=backup_type)
        results = pool.map(run, range(first, end), chunksize=1)
    print(dict(Counter(step for steps in results for step in steps or ())))
    print(f"{len(results) - results.count(None)} passed, {results.count(None)} failed")
    return int(None in results)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:4]), *sys.argv[4:]))
