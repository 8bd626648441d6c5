"""Patterns that give one trusted publisher or key several of an organization's names.

A pattern is a prefix, which may be empty, and a final `*`. A publisher's target is the name or
pattern of packages, or `project:` and the name or pattern of projects.
"""

from __future__ import annotations

PROJECT = "project:"
"""The prefix of a publisher's target when its jobs upload a project's lock file."""
WILDCARD = "*"


def is_pattern(target: str) -> bool:
    """Whether a target can cover several names."""
    return target.endswith(WILDCARD)


def covers(target: str, name: str) -> bool:
    """Whether a target includes a name, or every name of another pattern."""
    if not is_pattern(target):
        return target == name
    is_same_kind = target.startswith(PROJECT) == name.startswith(PROJECT)
    return is_same_kind and bool(name) and name.startswith(target.removesuffix(WILDCARD))


def covers_resource(given: str | None, wanted: str | None) -> bool:
    """Like `covers`, for the `REPOSITORY/NAME` of a permission."""
    repository, _, target = (given or "").partition("/")
    wanted_repository, _, name = (wanted or "").partition("/")
    return repository == wanted_repository and covers(target, name)


def list_covering(name: str) -> list[str]:
    """Return every target that covers a name: the name itself, then the longest patterns."""
    prefixes = (name[:length] + WILDCARD for length in range(len(name), -1, -1))
    return list(dict.fromkeys([name, *(each for each in prefixes if covers(each, name))]))


def to_example(target: str) -> str:
    """Return a name that is valid exactly if the target is a valid name or pattern."""
    return target.removesuffix(WILDCARD) + "aa" if is_pattern(target) else target
