"""The rule by which both the load balancer and the hub assign a package to a voter."""

from __future__ import annotations

import zlib
from collections.abc import Iterable

HAPROXY_INDEX = "path,word(-1,/),word(1,-),crc32,mod({count})"
"""`preferred(subject(path), ...)` as an index into servers that are sorted by their members' names."""


def subject(path: str) -> str:
    """Return the package's name in the path of an entry or an archive."""
    return path.rpartition("/")[2].partition("-")[0]


def preferred(package: str, voters: Iterable[str]) -> str:
    """Return the name of the voter that serves a package while it is available."""
    names = sorted(voters)
    return names[zlib.crc32(package.encode()) % len(names)]
