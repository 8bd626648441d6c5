"""Every regular expression in the source runs in linear time, or has a stated bound.

`re` holds the interpreter lock, so a slow match blocks the node even from a thread.
"""

import ast
import importlib
import random
import re
import subprocess
import sys
from pathlib import Path

import pytest

import hexhub
from tests.programs import require, skip_or_fail
from tests.support.regex_growth import superlinear_input

ROOT = Path(hexhub.__file__).parent
METHODS = {"match", "fullmatch", "search", "sub", "subn", "split", "findall", "finditer"}

METHOD_OF = {
    "elixir_terms.py:_TOKEN": "match",
    "webhooks.py:HOSTS": "fullmatch",
    "lockfile.py:_ERLANG_TOKEN": "match",
    "image_proxy.py:SIGNATURES": "match",
    "tar_stream.py:_INTEGER": "fullmatch",
    "version.py:_PESSIMISTIC": "fullmatch",
}
"""How patterns are applied that are used under another name. The default is `search`."""
REVIEWED = {
    "build_downloads.py:DownloadPlan": "a fixed platform name, in a file name of 200 characters",
    "oauth_clients.py:_matches": "an escaped host with one wildcard label",
    "docs_entries.py:_element": "a tag name, without repetition",
    "form_errors.py:SENTENCES": "applied to the hub's own validation messages",
    "keys.py:_free_name": "an escaped name and at most nine digits",
    "private_names.py:_mentions": "an escaped name",
    "projects.py:_SHORT": "the caller collapses whitespace first",
    "readme.py:_Diagrams": "runs in the rendering process, under its CPU limit",
    "readme.py:_add_accessibility": "runs in the rendering process, under its CPU limit",
    "list_filter.py:remove_denied": "fnmatch.translate, which uses atomic groups",
    "request_matcher.py:layout_of": "a fixed sequence of escaped names, each with one value",
    "request_matcher.py:_request_pattern": "anchored, and each line matches in one way",
    "rules.py:FILES": "one pass per segment of a path, in the secret scan's process",
    "sources.py:_FROM_KUBERNETES": "names of environment variables, at startup",
    "package_sources.py:not_upstream": "fnmatch.translate, which uses atomic groups",
}
"""Patterns that are superlinear or built at run time, by file and name, and why each is safe."""


def patterns(path):
    """The name, compiled pattern (None if built at run time) and methods of each use of `re`."""
    source = path.read_text()
    if not re.search(r"\bimport re\b", source):
        return
    parts = path.relative_to(ROOT.parent).with_suffix("").parts
    namespace = vars(importlib.import_module(".".join(parts).removesuffix(".__init__")))
    for statement in ast.parse(source).body:
        for call in ast.walk(statement):
            match call:
                case ast.Call(func=ast.Attribute(ast.Name("re"), method)):
                    if method not in METHODS | {"compile"}:
                        continue
                case _:
                    continue
            name = getattr(statement, "name", None) or re.match(r"\w*", ast.unparse(statement))[0]
            methods = {method}
            arguments = call.args[:1]
            if method == "compile":
                methods = set(re.findall(rf"\b{name}\.(\w+)", source)) & METHODS
                methods = methods or {METHOD_OF.get(f"{path.name}:{name}", "search")}
                arguments = call.args
            arguments = arguments + [each.value for each in call.keywords if each.arg == "flags"]
            try:
                pattern = re.compile(*(eval(ast.unparse(each), namespace) for each in arguments))
            except NameError:
                pattern = None
            yield name, pattern, sorted(methods)


@pytest.mark.release
def test_source_has_no_unreviewed_superlinear_pattern():
    findings = {}
    for path in sorted(ROOT.rglob("*.py")):
        for name, pattern, methods in patterns(path):
            for method in methods:
                if found := superlinear_input(pattern, method) if pattern else "built at run time":
                    findings[f"{path.name}:{name}"] = f"{method}: {found}"
    new = [f"{key} {found}" for key, found in findings.items() if key not in REVIEWED]
    assert not new, "Rewrite these patterns, or add their bound to REVIEWED:\n" + "\n".join(new)
    outdated = sorted(REVIEWED.keys() - findings.keys())
    assert not outdated, f"Remove these entries from REVIEWED: {outdated}"


SYSTEM_PYTHON = "/usr/bin/python3"
SPANS = """
import ast, re, sys
for pattern, flags, texts in ast.literal_eval(sys.stdin.read()):
    print([match and match.span() for match in map(re.compile(pattern, flags).match, texts)])
"""
FRAGMENTS = ["a", "Ab", "1", "22", " ", "\n", "\\", '"', "'", "<<1", ">>", "%{", "x" * 61, "/", "."]


@pytest.mark.release
def test_possessive_groups_match_alike_on_the_system_python():
    """Before Python 3.11.5, as on Debian 12, a failed repetition of such a group can consume text.

    Make the group atomic, `(?>…)*+`, if this fails.
    """
    require(SYSTEM_PYTHON)
    if subprocess.run([SYSTEM_PYTHON, "-c", "import re; re.compile('a++')"]).returncode:
        skip_or_fail(f"{SYSTEM_PYTHON} is older than 3.11")
    chance, cases = random.Random(1), {}
    for path in sorted(ROOT.rglob("*.py")):
        for name, pattern, _ in patterns(path):
            if pattern and re.search(r"\)([*+?]|\{[\d,]+\})\+", source := str(pattern.pattern)):
                parts = [*FRAGMENTS, *sorted(set(re.sub(r"[\w()|*?^\[\]]", "", source)))]
                texts = [
                    "".join(chance.choices(parts, k=chance.randint(1, 6))) for _ in range(3000)
                ]
                if isinstance(pattern.pattern, bytes):
                    texts = [each.encode() for each in texts]
                cases[f"{path.name}:{name}"] = (pattern.pattern, pattern.flags, texts)
    given = ascii(list(cases.values()))
    ours, theirs = (
        subprocess.check_output([python, "-c", SPANS], input=given, text=True).splitlines()
        for python in (sys.executable, SYSTEM_PYTHON)
    )
    assert "lockfile.py:_first_term_offset" in cases
    assert [name for name, a, b in zip(cases, ours, theirs, strict=True) if a != b] == []


@pytest.mark.parametrize(
    ("method", "superlinear", "linear"),
    [
        ("fullmatch", r"(a+)+b", r"(a++)+b"),
        ("fullmatch", r"\d+\.?\d*", r"\d+(\.\d*)?"),
        ("match", r"x\s*,?\s*y", r"x\s*+,?\s*y"),
        ("search", r"[ \t]+$", r"(?<![ \t])[ \t]+$"),
        ("search", r"(?m)^\s*key", r"(?m)^ *key"),
        ("sub", r"<a[^>]*+>", r"<a[^<>]*>"),
        ("sub", r"\w+://", r"\w{1,30}://"),
    ],
)
def test_detector_separates_superlinear_from_linear(method, superlinear, linear):
    assert superlinear_input(re.compile(superlinear), method)
    assert not superlinear_input(re.compile(linear), method)
