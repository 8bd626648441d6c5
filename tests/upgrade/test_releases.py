"""The upgrade tests include the previous release, from which most users upgrade."""

import ast
import importlib
import re

import pytest

from hexhub import OLDEST_SUPPORTED, __version__
from hexhub.schema import schema
from tests.support.node import ROOT
from tests.upgrade import releases
from tests.upgrade.write import ARCHIVES
from tests.upgrade.write_saved_files import archive_of

GATE = re.compile(r"cluster_version\.(is|require)_migrated\(|\bPREVIOUS_CLI\b")


def test_every_version_in_the_changelog_is_a_known_release():
    pages = "".join(
        (ROOT / name).read_text() for name in ("CHANGELOG.md", "docs/archive/changelog.md")
    )
    current, *released = re.findall(r"^## (\S+)", pages, re.M)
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
            assert routine_releases(test) == [releases.PREVIOUS], (
                f"decorate {name} with releases.previous"
            )


def test_the_floor_is_the_previous_release():
    assert OLDEST_SUPPORTED == releases.PREVIOUS_VERSION
    assert schema.oldest_live == releases.SCHEMAS[OLDEST_SUPPORTED]


def find_gates(root):
    """Return the name of each function that waits for the migration, with its file's name."""
    return {
        (file.name, function.name)
        for file in (root / "hexhub").rglob("*.py")
        if GATE.search(text := file.read_text("utf-8"))
        for function in ast.walk(ast.parse(text))
        if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef)
        and GATE.search(ast.unparse(function))
    }


def test_no_gate_outlives_its_release():
    outlived = find_gates(ROOT) & find_gates(releases.check_out(releases.PREVIOUS))
    assert not outlived, "every member now runs the release of these gates: delete them"


def test_no_other_code_branches_on_a_schema_number():
    comparing = {
        file.relative_to(ROOT).as_posix()
        for file in (ROOT / "hexhub").rglob("*.py")
        if re.search(r"[._]schema(_number)? [<>]|[<>]=? [\w.]*_SCHEMA", file.read_text("utf-8"))
    }
    assert comparing == {
        "hexhub/backup/archive/read.py",
        "hexhub/cli/server/upgrade_preview.py",
        "hexhub/derived/node_state.py",
        "hexhub/domain/core/cluster_version.py",
    }
