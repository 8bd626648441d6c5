"""Generates fake credentials from the scanner's patterns."""

from __future__ import annotations

import random
import re._constants as op
import re._parser as parser
import string
from typing import Any

ANY = string.ascii_letters + string.digits


def matching(pattern: str, chance: random.Random) -> str:
    """A random text that an expression matches, with as few repetitions as it takes."""
    return _generate(parser.parse(pattern), chance)


def _generate(nodes: Any, chance: random.Random) -> str:
    return "".join(_one(kind, value, chance) for kind, value in nodes)


def _one(kind: Any, value: Any, chance: random.Random) -> str:
    if kind is op.LITERAL:
        return chr(value)
    if kind is op.IN:
        return chance.choice(_characters(value))
    if kind in (op.MAX_REPEAT, op.MIN_REPEAT):
        least, _, inner = value
        return "".join(_generate(inner, chance) for _ in range(least))
    if kind is op.SUBPATTERN:
        return _generate(value[3], chance)
    if kind is op.BRANCH:
        return _generate(value[1][0], chance)
    if kind in (op.ANY, op.NOT_LITERAL):
        return "x"
    assert kind is op.AT, kind
    return ""


def _characters(choices: Any) -> str:
    found = ""
    for kind, value in choices:
        if kind is op.NEGATE:
            taken = _characters(choices[1:])
            return "".join(each for each in ANY + " \n" if each not in taken)
        if kind is op.LITERAL:
            found += chr(value)
        elif kind is op.RANGE:
            found += "".join(map(chr, range(value[0], value[1] + 1)))
        else:
            assert kind is op.CATEGORY, kind
            found += {op.CATEGORY_SPACE: " ", op.CATEGORY_NOT_SPACE: ANY}.get(value, ANY)
    return found
