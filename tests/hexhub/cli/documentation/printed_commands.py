"""Finds the texts that contain `hexhub` commands."""

from __future__ import annotations

import ast
import html
import re
from pathlib import Path

from hexhub import snippets

ROOT = Path(__file__).resolve().parents[4]
TARGET = snippets.Target("https://hub.example.com", "acme")
TEXT_FILES = (
    "README.md",
    "docs/**/*.md",
    "hexhub/**/*.html",
    "hexhub/**/*.txt",
    "k8s/**/NOTES.txt",
)
COMMAND = re.compile(
    r"(?:^ *|[`\"']|<code>|\$\(|[:;,] |&& |-- |=\S+ |\b(?:run|with|by|see|or|then) )"
    r"hexhub ([a-z-](?:(?<= )\"[^\"\n]*\"|(?<= )'[^'\n]*'|\\\||(?![.,:](?:\s|$))[^`\"'\n;()<>|&#])*)",
    re.MULTILINE,
)


def strings(node):
    """The string literals of a module, with X for interpolated values."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(part.value if isinstance(part, ast.Constant) else "X" for part in node.values)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    else:
        for child in ast.iter_child_nodes(node):
            yield from strings(child)


def texts():
    for pattern in TEXT_FILES:
        for file in ROOT.glob(pattern):
            text = html.unescape(file.read_text()).replace("\\\n", "")
            yield file.name, re.sub(r'" ~ [\w.]+ ~ "|\{\{-? [^"}]*\}\}', "X", text)
    for file in (ROOT / "hexhub").rglob("*.py"):
        if re.search(r"hexhub (?!import [_a-z, ]+\n)", source := file.read_text()):
            yield file.name, "\n".join(strings(ast.parse(source))).replace("\\\n", "")
    for name in snippets.CATALOG:
        yield name, snippets.render(name, TARGET).replace("\\\n", "")
