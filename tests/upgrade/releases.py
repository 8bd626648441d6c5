"""The source code of earlier releases, from the Git history."""

import fcntl
import subprocess
import sys
from functools import cache

import pytest

from tests.programs import skip_or_fail
from tests.support import matrix, nursery, run_directory
from tests.support.node import ROOT

V0_1_0_INITIAL = "786dbe0b16cca50f6c3f1719a7b7f1ea54e4a18f"
V0_1_0 = "f7dc888b0a8bf9e3565c932434600454bb37b7bb"
V0_2_0 = "ec30c8d1f03683240efe275e115a7cf692198e6e"
V0_3_0 = "93f07a44085fbc9339dc9045cdc820dc7a84141a"
V0_4_0 = "22149cbb46b9acc6cb73f05b714364f8c15905c1"
V0_5_0 = "7631e019d3f1912e7e39aedad95d643156db9cf7"
V0_6_0 = "3aaaa392911de533aa530a988d170950d50c65d7"
V0_7_0 = "96c7968e582a49795165fbc7b269672f21f4dc5c"
V0_8_0 = "0ebc0afe0723adfb9a99b48653b4a94343d359c7"
V0_9_0 = "1659325c3b9e1595634a8a30766c9edd020aaf8a"
V0_10_0 = "92c983a46a75846203dc9944cb17dfe1db9d608a"
V0_11_0 = "fabe2ff76bebb56640a27fd9775e0d5df7655951"
V0_12_0 = "f0f83e336db04dabb11e11150ad6aba440ba4d6d"
VERSIONS = {
    V0_1_0_INITIAL: "0.1.0",
    V0_1_0: "0.1.0",
    V0_2_0: "0.2.0",
    V0_3_0: "0.3.0",
    V0_4_0: "0.4.0",
    V0_5_0: "0.5.0",
    V0_6_0: "0.6.0",
    V0_7_0: "0.7.0",
    V0_8_0: "0.8.0",
    V0_9_0: "0.9.0",
    V0_10_0: "0.10.0",
    V0_11_0: "0.11.0",
    V0_12_0: "0.12.0",
}
"""The version that each release reports, oldest first."""
SCHEMAS = {
    "0.1.0": 1,
    "0.2.0": 2,
    "0.3.0": 3,
    "0.4.0": 4,
    "0.5.0": 4,
    "0.6.0": 5,
    "0.7.0": 6,
    "0.8.0": 7,
    "0.9.0": 8,
    "0.10.0": 9,
    "0.11.0": 10,
    "0.12.0": 11,
}
ALL = tuple(VERSIONS)
PREVIOUS = ALL[-1]
PREVIOUS_VERSION = VERSIONS[PREVIOUS]


def label(commit):
    """A release's name in test IDs. `previous` lets .ci/gate.txt follow the newest one."""
    return {V0_1_0_INITIAL: "first", PREVIOUS: "previous"}.get(commit, VERSIONS[commit])


def cases(commits):
    """Parameters for these releases. The routine run has the oldest one and the previous one."""
    return matrix.cases(commits, routine=[min(commits, key=ALL.index), PREVIOUS])


previous = pytest.mark.parametrize("release", cases([PREVIOUS]), ids=label)
"""Run a test with the only `release` that shares a cluster or a CLI with this one."""


def previous_and(*older):
    """Run a test of stored data with each of these commits as `release`, and every later one."""
    later = ALL[max(map(ALL.index, older or [PREVIOUS])) :]
    return pytest.mark.parametrize(
        "release", cases(dict.fromkeys([PREVIOUS, *older, *later])), ids=label
    )


def is_before(commit, other):
    return ALL.index(commit) < ALL.index(other)


@cache
def check_out(commit):
    """Return a folder with the code of a release, without its tests. Do not modify it.

    All processes of a test run share the folder, so Python compiles each module only once.
    """
    folder = run_directory.path() / f"hexhub-{commit[:8]}"
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            _extract(commit, folder.with_suffix(".partial")).rename(folder)
    nursery.read_only_roots.add(folder)
    return folder


def _extract(commit, folder):
    command = ["git", "archive", commit, "--", ".", ":!tests"]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        skip_or_fail(f"this clone does not contain commit {commit}")
    folder.mkdir(exist_ok=True)
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    if sys.version_info < (3, 11, 5):
        _work_around_python_bug(folder / "hexhub/formats/lockfile.py")
    return folder


def _work_around_python_bug(file):
    """On this Python, a bug in `re` makes releases before 0.5.0 reject every mix.lock.

    An atomic group gives them the behavior that they have on later Pythons.
    """
    if file.exists():
        file.write_text(file.read_text().replace(r"(?:\s++|[#%]", r"(?>\s++|[#%]"))
