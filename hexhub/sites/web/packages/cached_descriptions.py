"""Finds the descriptions that lists show for upstream packages."""

from __future__ import annotations

from collections.abc import Iterable

from hexhub.actions.catalog import cached_lists, cached_metadata
from hexhub.hub import Hub


async def load(hub: Hub, names: Iterable[str]) -> dict[str, str]:
    """Return descriptions by package name, for the packages that have a cached tarball."""
    wanted = set(names)
    packages = [each for each in await cached_lists.newest(hub) if each.name in wanted]
    found = await cached_metadata.load(hub, packages)
    return {name: metadata.description for name, metadata in found.items()}
