"""Scan exemptions in package metadata: `secret_scan: [ignore: ["test/fixtures/**"]]`.

Hex 2.5.2 and later send this key. With older clients, put it under `extra`, which all send.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

PATTERNS_MAX = 100
PATTERN_LENGTH_MAX = 500
_PARTS = re.compile(r"\*\*/?|\*|\?|\{[^{}/]*\}|.", re.DOTALL)


def ignore_patterns(metadata: Mapping[str, object]) -> tuple[str, ...]:
    """Return the valid ignore patterns in a package's metadata."""
    extra = metadata.get("extra")
    found: list[str] = []
    for options in (metadata.get("secret_scan"), _get(extra, "secret_scan")):
        listed = _get(options, "ignore")
        if isinstance(listed, str):
            listed = [listed]
        if isinstance(listed, list | tuple):
            found += [each for each in listed if isinstance(each, str) and each]
    return tuple(
        each for each in dict.fromkeys(found[:PATTERNS_MAX]) if len(each) <= PATTERN_LENGTH_MAX
    )


def _get(value: object, name: str) -> object:
    """Look up a key in a map or a list of pairs. Clients send either form."""
    if isinstance(value, Mapping):
        return value.get(name)
    if isinstance(value, list | tuple):
        pairs = (each for each in value if isinstance(each, list | tuple) and len(each) == 2)
        return next((each[1] for each in pairs if each[0] == name), None)
    return None


def globs_to_regex(globs: Sequence[str]) -> str | None:
    """Translate globs to one regular expression, or None if there are none.

    `**` crosses directories, `*` and `?` do not, and `{a,b}` matches either alternative.
    """
    return "|".join(map(_glob_to_regex, globs)) or None


def _glob_to_regex(glob: str) -> str:
    glob = glob.removeprefix("./")
    if glob.endswith("/"):
        glob += "**"
    regex = ""
    for part in _PARTS.findall(glob):
        match part:
            case "**/":
                regex += "(?:.*/)?"
            case "**":
                regex += ".*"
            case "*":
                regex += "[^/]*"
            case "?":
                regex += "[^/]"
            case _ if len(part) > 1:
                regex += f"(?:{'|'.join(map(re.escape, part[1:-1].split(',')))})"
            case _:
                regex += re.escape(part)
    return f"(?:{regex})"
