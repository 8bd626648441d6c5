"""pyproject.toml names everything that is imported: on a fresh machine nothing else is there."""

from __future__ import annotations

import ast
import re
import sys
import tomllib
from functools import cache
from importlib.metadata import packages_distributions
from pathlib import Path
from typing import Any

import pytest

ROOT = Path(__file__).resolve().parents[2]
OWN = {"bench", "cluster", "hexhub", "scripts", "tests"}


def project() -> dict[str, Any]:
    return tomllib.loads((ROOT / "pyproject.toml").read_text())


installed = cache(packages_distributions)


def name(requirement: str) -> str:
    """The name of a package, however it is spelled."""
    return re.sub(r"[-_.]+", "-", re.split(r"[^\w.-]", requirement)[0]).lower()


def declared(*extras: str) -> set[str]:
    found = project()["project"]
    groups = (found["dependencies"], *(found["optional-dependencies"][extra] for extra in extras))
    return {name(requirement) for group in groups for requirement in group}


def imported(folder: str) -> dict[str, Path]:
    """The modules of others that the files of a folder import, each with a file that does."""
    found: dict[str, Path] = {}
    for path in (ROOT / folder).rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            names = [each.name for each in node.names] if isinstance(node, ast.Import) else []
            if isinstance(node, ast.ImportFrom) and not node.level:
                names = [node.module or ""]
            found |= {each.partition(".")[0]: path for each in names}
    return {each: at for each, at in found.items() if each not in sys.stdlib_module_names | OWN}


@pytest.mark.parametrize(
    ("folder", "extras"),
    [
        ("cluster", ()),
        ("hexhub", ("diagrams", "otel", "s3")),
        ("scripts", ("dev",)),
        ("tests", ("dev",)),
        ("bench", ("dev",)),
    ],
)
def test_every_import_is_declared(folder: str, extras: tuple[str, ...]) -> None:
    known, packages = declared(*extras), installed()
    missing = {
        module: str(path)
        for module, path in imported(folder).items()
        if not known & {name(each) for each in packages.get(module, ())}
    }
    assert missing == {}


def test_build_requirements_are_in_the_dev_extra() -> None:
    """The image's test builds a wheel without the network."""
    assert set(project()["build-system"]["requires"]) <= set(
        project()["project"]["optional-dependencies"]["dev"]
    )
