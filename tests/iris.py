"""IRI validation for `jsonschema`, which uses the package rfc3987-syntax.

That package compiles 40 grammars on import, which takes longer than all other test imports
together. This module compiles only the required grammar, on first use.
"""

from __future__ import annotations

import sys
from functools import cache
from importlib.metadata import distribution
from types import ModuleType
from typing import Any

NAME = "rfc3987_syntax"


@cache
def _parser(term: str) -> Any:
    from lark import Lark

    grammar = distribution(NAME).locate_file(f"{NAME}/syntax_rfc3987.lark").read_text()
    return Lark(grammar, start=term, parser="earley")


def is_valid_syntax(term: str, value: str) -> bool:
    """Whether this is an `iri` or an `iri_reference`."""
    from lark.exceptions import LarkError

    try:
        _parser(term).parse(value)
    except LarkError:
        return False
    return True


def use() -> None:
    """Register this module in place of the package. Call it before importing `jsonschema`."""
    module = ModuleType(NAME, __doc__)
    module.is_valid_syntax = is_valid_syntax  # type: ignore[attr-defined]
    sys.modules.setdefault(NAME, module)
