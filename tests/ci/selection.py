"""Reads a list of tests, such as .ci/gate.txt.

Each line is a file, a test function or one parametrized test, written as pytest prints its ID. `*`
matches any text, including `/`. Files start in the order of their first line.
"""

import re
from dataclasses import dataclass
from functools import cache, cached_property
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
GATE = ROOT / ".ci/gate.txt"


@cache
def _compile(pattern):
    """Not fnmatch, which reads the brackets of a parametrized test as a character class."""
    return re.compile(".*".join(map(re.escape, pattern.split("*"))) + r"($|::|\[)")


def matches(pattern, test_id):
    return _compile(pattern).match(test_id) is not None


@dataclass(frozen=True)
class Selection:
    patterns: tuple[str, ...]

    @classmethod
    def read(cls, file):
        lines = map(str.strip, file.read_text("utf-8-sig").splitlines())
        return cls(tuple(line for line in lines if line and not line.startswith("#")))

    def position(self, test_id):
        """The index of the first line that names this test's file, or None."""
        file = test_id.partition("::")[0]
        for index, pattern in enumerate(self.patterns):
            if matches(pattern.partition("::")[0], file):
                return index
        return None

    def includes(self, test_id):
        return self._expression.match(test_id) is not None

    @cached_property
    def _expression(self):
        """One expression for all lines, because each worker checks thousands of tests."""
        return re.compile("|".join(_compile(each).pattern for each in self.patterns) or "(?!)")

    def unmatched(self, test_ids):
        """The lines that select none of these tests."""
        return [
            pattern
            for pattern in self.patterns
            if not any(matches(pattern, test_id) for test_id in test_ids)
        ]
