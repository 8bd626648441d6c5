"""No coroutine is suspended while it has an open view.

Growing LMDB's map waits for the open views and blocks new ones. The next view would block the event
loop, so the suspended one could never close.
"""

import ast

import pytest

from tests.support.node import ROOT

pytestmark = pytest.mark.subject("tooling")

SUSPENSIONS = (ast.Await, ast.AsyncFor, ast.AsyncWith)


def opens_view(node):
    return isinstance(node, ast.With) and any(
        ast.unparse(item.context_expr).endswith((".view()", ".reading()")) for item in node.items
    )


def suspended_lines(source):
    blocks = filter(opens_view, ast.walk(ast.parse(source)))
    return [
        node.lineno for each in blocks for node in ast.walk(each) if isinstance(node, SUSPENSIONS)
    ]


def test_an_await_inside_a_view_is_found():
    source = "async def f():\n with store.view():\n  await a\n await b"
    assert suspended_lines(source) == [3]


@pytest.mark.extended
def test_the_source_never_awaits_inside_a_view():
    files = [path for name in ("hexhub", "cluster") for path in (ROOT / name).rglob("*.py")]
    sources = {path.relative_to(ROOT): path.read_text("utf-8") for path in files}
    assert not [
        f"{path}:{line}"
        for path, source in sources.items()
        if ".view()" in source or ".reading()" in source
        for line in suspended_lines(source)
    ]
