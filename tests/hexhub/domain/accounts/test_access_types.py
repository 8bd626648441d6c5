"""A misspelled permission or owner level fails the static checks."""

import ast
import subprocess
import sys
from typing import get_args

import msgspec
import pytest

from hexhub.schema import Permission
from hexhub.schema.access_types import PERMISSION_TYPES, Domain
from tests.support.node import ROOT

USES = """
from cluster import View
from hexhub.domain.accounts import permissions
from hexhub.domain.core.actors import Actor
from hexhub.schema import Owner, Permission

def use(view: View, actor: Actor, given: Permission, owner: Owner) -> None:
    permissions.allows(actor, "releases")
    permissions.allows(actor, "relaeses")  # type: ignore[arg-type]
    permissions.require_owner(view, actor, "acme", "core", "full")
    permissions.require_owner(view, actor, "acme", "core", "ful")  # type: ignore[arg-type]
    Permission(domain="repo")  # type: ignore[arg-type]
    print(given.domain == "fech")  # type: ignore[comparison-overlap]
    print(owner.level == "maintaner")  # type: ignore[comparison-overlap]
"""


def test_the_table_has_every_permission():
    assert set(PERMISSION_TYPES) == set(get_args(Domain))


def test_a_stored_permission_of_a_later_release_decodes():
    assert msgspec.convert({"domain": "future"}, Permission).domain == "future"


@pytest.mark.release
def test_mypy_rejects_a_misspelled_permission_and_owner_level(tmp_path):
    """Strict mode reports each `type: ignore` that suppresses no error."""
    (tmp_path / "uses.py").write_text(USES)
    command = [sys.executable, "-m", "mypy", str(tmp_path / "uses.py")]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


def test_membership_tests_and_match_statements_name_known_permissions():
    """mypy checks neither form."""
    found = set()
    for path in (*ROOT.glob("hexhub/domain/a*/*.py"), ROOT / "hexhub/sites/api/auth.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Compare) and ast.unparse(node.left).endswith("domain"):
                options = node.comparators
            elif isinstance(node, ast.Match) and ast.unparse(node.subject).endswith("domain"):
                options = [case.pattern for case in node.cases]
            else:
                continue
            parts = (part for each in options for part in ast.walk(each))
            found |= {part.value for part in parts if isinstance(part, ast.Constant)}
    assert found - {None} == set(PERMISSION_TYPES)
