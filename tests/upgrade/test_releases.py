"""The upgrade tests include the previous release, from which most users upgrade."""

import importlib
import re

import pytest

from hexhub import __version__
from tests.support.node import ROOT
from tests.upgrade import releases
from tests.upgrade.write import ARCHIVES
from tests.upgrade.write_saved_files import archive_of


def test_every_version_in_the_changelog_is_a_known_release():
    current, *released = re.findall(r"^## (\S+)", (ROOT / "CHANGELOG.md").read_text(), re.M)
    assert current == __version__
    assert released[::-1] == list(dict.fromkeys(releases.VERSIONS.values()))


@pytest.mark.parametrize("release", releases.ALL[2:], ids=releases.label)
def test_a_release_has_saved_data(release):
    """The other tests find these files by pattern, so they would pass without them."""
    version = releases.VERSIONS[release]
    kinds = {file.name.partition("-")[0] for file in ARCHIVES.glob(f"*-{version}*")}
    assert kinds == {"backup", "fingerprint", "format", "killed"}
    assert archive_of(release).exists()


def routine_releases(test):
    marks = [mark for mark in getattr(test, "pytestmark", ()) if mark.name == "parametrize"]
    return [
        case.values[0]
        for mark in marks
        if mark.args[0] == "release"
        for case in mark.args[1]
        if not case.marks
    ]


@pytest.mark.parametrize(
    "module", sorted(file.stem for file in ARCHIVES.parent.glob("test_mixed_*.py"))
)
def test_every_mixed_cluster_test_runs_the_previous_release(module):
    for name, test in vars(importlib.import_module(f"tests.upgrade.{module}")).items():
        if name.startswith("test_"):
            assert releases.PREVIOUS in routine_releases(test), (
                f"decorate {name} with releases.previous_and"
            )
