"""The import contracts ignore imports for type checking, which can hide a cycle."""

import ast
from graphlib import TopologicalSorter
from pathlib import Path

from hexhub.mirror import client


def imported_modules(path):
    for node in ast.walk(ast.parse(path.read_text("utf-8"))):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield node.module
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


def test_the_client_has_no_import_cycle():
    graph = {
        f"{client.__name__}.{path.stem}": set(imported_modules(path))
        for path in Path(client.__file__).parent.glob("*.py")
    }
    assert f"{client.__name__}.retries" in graph[f"{client.__name__}.upstream"]
    TopologicalSorter(graph).prepare()  # raises CycleError
