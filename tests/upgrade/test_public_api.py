"""Code written for an earlier release's `cluster` package and storage protocol keeps working."""

import json
import os
import subprocess
import sys

import pytest

from tests.upgrade import public_api
from tests.upgrade.releases import ALL, check_out, label


def is_compatible(old, new):
    """Whether every call that is valid for `old` is valid for `new`."""
    if new is None or new[0] != old[0]:
        return False
    before, after = old[1], new[1]
    positions = {(name, kind): at for at, (name, kind, _) in enumerate(after)}
    return all(
        (name, kind) in positions and (kind == "KEYWORD_ONLY" or positions[name, kind] == at)
        for at, (name, kind, _) in enumerate(before)
    ) and all(optional or [name, kind, False] in before for name, kind, optional in after)


@pytest.mark.parametrize("commit", ALL, ids=label)
def test_public_names_and_arguments_still_exist(commit):
    release = check_out(commit)
    output = subprocess.check_output(
        [sys.executable, public_api.__file__], env=os.environ | {"PYTHONPATH": str(release)}
    )
    old, current = json.loads(output), public_api.describe()
    assert old["source"].startswith(str(release))
    assert {"cluster.Store.current", "cluster.Node.store", "storage.Blob.size"} <= set(old["api"])
    assert [
        name for name, entry in old["api"].items() if not is_compatible(entry, current.get(name))
    ] == []


@pytest.mark.parametrize(
    ("new", "compatible"),
    [
        (lambda a, b=0, c=0: None, True),
        (lambda a: None, False),
        (lambda a, b: None, False),
        (lambda a, c=0, b=0: None, False),
        (lambda a, b=0, *, c: None, False),
        (property(), False),
    ],
)
def test_the_signature_comparison_detects_incompatible_changes(new, compatible):
    old = public_api._describe(lambda a, b=0: None)
    assert is_compatible(old, public_api._describe(new)) is compatible
