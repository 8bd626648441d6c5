"""Adds `--shard N/COUNT` and `--store-durations` to pytest.

A shard has whole files, because the tests of a module share their nodes. pytest-split would divide
modules, and each of its workers would import every file.
"""

import argparse
import json
import re
import zlib
from collections import Counter, defaultdict

import pytest

from tests import tiers

DURATIONS = tiers.ROOT / ".ci/durations.json"
"""The seconds that each file's `routine` and `matrix` tests of the release tier took."""
_seconds = pytest.StashKey[dict[str, int]]()
_shards = pytest.StashKey[dict[str, int]]()


def parse_shard(text):
    found = re.fullmatch(r"(\d{1,3})/(\d{1,3})", text)
    if not found or not 1 <= int(found[1]) <= int(found[2]):
        raise argparse.ArgumentTypeError(f"{text!r} is not a shard. For the second of six, use 2/6")
    return int(found[1]), int(found[2])


def pytest_addoption(parser):
    parser.addoption(
        "--shard", type=parse_shard, metavar="N/COUNT", help="run one of COUNT balanced shards"
    )
    parser.addoption(
        "--store-durations", action="store_true", help="record this run in .ci/durations.json"
    )


def balance(seconds, count):
    """Give each file, longest first, to the shortest shard. Returns each file's shard number."""
    totals, shards = dict.fromkeys(range(1, count + 1), 0), {}
    for file in sorted(seconds, key=lambda file: (-seconds[file], file)):
        shards[file] = min(totals, key=totals.get)
        totals[shards[file]] += seconds[file]
    return shards


@pytest.hookimpl(trylast=True)  # after the tiers have chosen the marker expression
def pytest_configure(config):
    option = config.option
    is_release_run = option.markexpr in (tiers.RELEASE, tiers.COMPLETE)
    filters = ("shard", "keyword", "selection", "lf", "deselect")
    is_partial = any(config.getoption(name, None) for name in filters)
    if option.store_durations and (is_partial or not is_release_run):
        # Recording one shard would move files between it and the shards that have not run yet.
        raise pytest.UsageError(
            "use --store-durations with scripts/test.sh --release or --complete, "
            "and narrow that run only with --subject"
        )
    kinds = ("routine", "matrix") if option.markexpr == tiers.COMPLETE else ("routine",)
    recorded = json.loads(DURATIONS.read_text()) if is_release_run else {}
    config.stash[_seconds] = {
        file: sum(times.get(kind, 0) for kind in kinds) for file, times in recorded.items()
    }
    if option.shard:
        config.stash[_shards] = balance(config.stash[_seconds], option.shard[1])


def _is_in_shard(config, file):
    if not config.option.shard:
        return True
    number, count = config.option.shard
    return number == config.stash[_shards].get(file, zlib.crc32(file.encode()) % count + 1)


def _file(test):
    return test.nodeid.partition("::")[0]


def pytest_ignore_collect(collection_path, config):
    if not (config.option.shard and collection_path.match("test_*.py")):
        return None
    return not _is_in_shard(config, collection_path.relative_to(config.rootpath).as_posix()) or None


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """The longest files start first, so that the workers end together."""
    items[:] = [item for item in items if _is_in_shard(config, _file(item))]  # those named by path
    items.sort(key=lambda item: -config.stash[_seconds].get(_file(item), 0))


def store_durations(path, reports):
    """Update the files that ran, and remove those that no longer exist or take under a second."""
    measured = defaultdict(Counter)
    for report in reports:
        kind = "matrix" if "matrix" in report.keywords else "routine"
        measured[_file(report)][kind] += report.duration
    recorded = json.loads(path.read_text())
    for file, times in measured.items():
        recorded.setdefault(file, {}).update({kind: round(times[kind]) for kind in times})
    lines = [
        f"  {json.dumps(file)}: {json.dumps(times, sort_keys=True)}"
        for file, times in sorted(recorded.items())
        if any(times.values()) and (tiers.ROOT / file).exists()
    ]
    path.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def pytest_terminal_summary(terminalreporter, exitstatus, config):
    if not config.option.store_durations or hasattr(config, "workerinput"):
        return
    if exitstatus != pytest.ExitCode.OK:
        terminalreporter.write_line("The durations were not stored, because the run did not pass.")
        return
    reports = [each for group in terminalreporter.stats.values() for each in group]
    store_durations(DURATIONS, [each for each in reports if isinstance(each, pytest.TestReport)])
    terminalreporter.write_line(f"Stored the durations in {DURATIONS}")
