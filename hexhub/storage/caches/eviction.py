"""Decides whether a cache may delete its copy of an object that is still referenced.

Garbage collection and erasure delete objects that nothing references; `guard` checks those.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Container, Iterable
from typing import TypeAlias

FindMissing: TypeAlias = Callable[[list[bytes]], Awaitable[Iterable[bytes]]]


async def evictable(
    candidates: Iterable[bytes], damaged: Container[bytes], missing_at_origin: FindMissing | None
) -> set[bytes]:
    """Return the candidates whose origin has an intact copy. Raises Unavailable.

    The others may be the last copy, or be needed to repair the origin. `damaged` has the objects
    that are known to be missing or corrupt there. `missing_at_origin` is None if an upload, a
    download or a scan has already confirmed each candidate.
    """
    found = list(candidates)
    missing = set(await missing_at_origin(found)) if found and missing_at_origin else set()
    return {each for each in found if each not in missing and each not in damaged}
