"""Commands exit only with members of `ExitCode`. mypy checks the arguments of `Failed`."""

import ast
from pathlib import Path

import pytest

import hexhub.cli
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.commands import EXIT_CODES


def bare_codes(source):
    """Yield the numbers that are passed to an exit call or compared with an exit code."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)):
                if name in ("exit", "Exit", "SystemExit", "Failed", "_fail"):
                    yield from numbers([*node.args, *(each.value for each in node.keywords)])
            case ast.Compare(left=ast.Attribute(attr="exit_code")):
                yield from numbers(node.comparators)


def numbers(nodes):
    for node in nodes:
        match node:
            case ast.Constant(value=int()):
                yield node
            case ast.IfExp():
                yield from numbers([node.body, node.orelse])
            case ast.Tuple() | ast.Set():
                yield from numbers(node.elts)


@pytest.mark.extended
def test_no_command_uses_a_bare_exit_code():
    files = sorted(Path(hexhub.cli.__file__).parent.rglob("*.py"))
    assert files
    assert not [f"{file}:{node.lineno}" for file in files for node in bare_codes(file.read_text())]


@pytest.mark.parametrize(
    "source", ["sys.exit(3)", "Failed(text, a if b else 3)", "error.exit_code in (a, 3)"]
)
def test_bare_exit_codes_are_detected(source):
    assert [node.value for node in bare_codes(source)] == [3]


def test_every_exit_code_is_documented():
    assert list(EXIT_CODES) == list(ExitCode)
