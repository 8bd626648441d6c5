"""Shared test code is in support modules, so a test module can change without affecting others."""

import re

import pytest

from tests.support.node import ROOT

pytestmark = pytest.mark.subject("tooling")

TEST_IMPORT = re.compile(
    r"^ *(?:from|import) (?:tests\b|\.)(?:[^\n(#]*\([^)]*?|[^\n(#]*?)\btest_\w+", re.MULTILINE
)


def test_no_module_imports_a_test_module():
    importers = [
        file.relative_to(ROOT).as_posix()
        for folder in ("tests", "bench")
        for file in (ROOT / folder).rglob("*.py")
        if TEST_IMPORT.search(file.read_text("utf-8"))
    ]
    assert importers == [], "move the shared code into a support module"


@pytest.mark.parametrize(
    ("source", "is_detected"),
    [
        ("from tests.a.test_b import c", True),
        ("    import tests.a.test_b", True),
        ("from tests.a import (\n    b,\n    test_c,\n)", True),
        ("from .test_b import c", True),
        ("from aiohttp.test_utils import TestServer", False),
        ("from tests.a import b\ndef test_c(): ...", False),
    ],
)
def test_imports_of_test_modules_are_detected(source, is_detected):
    assert bool(TEST_IMPORT.search(source)) == is_detected
