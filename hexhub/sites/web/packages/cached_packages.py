"""Lists and searches upstream packages for the home and search pages."""

from __future__ import annotations

import heapq
from collections.abc import Collection
from dataclasses import replace

from hexhub.actions.catalog import cached_search
from hexhub.actions.catalog.cached_lists import hidden_among
from hexhub.actions.catalog.cached_search import CachedResults
from hexhub.derived import time_slices
from hexhub.errors import HubError
from hexhub.hub import Hub
from hexhub.services.search import Query
from hexhub.services.search.names import NameQuery, fold

FOUND_MAX = 20


async def search(hub: Hub, query: Query, wait_s: float) -> tuple[CachedResults, list[str]]:
    """Return the matching cached packages and other upstream names, exact matches first."""
    cached = await cached_search.find(hub, query, wait_s)
    wanted = NameQuery(query.text or (query.name or "").strip("*"))
    # Only names are known for the other packages, so no other filter can match.
    if hub.mirror is None or not wanted.name or replace(query, text="", name=None) != Query():
        return cached, []
    candidates = {name for name in await names(hub) if wanted.longest in fold(name)}
    candidates -= {each.name for each in cached.packages} | hidden_among(hub, candidates)
    ranks = await time_slices.gather(
        (wanted.rank(name), len(name), name)
        if wanted.name in name or wanted.matches(name)
        else None
        for name in candidates
    )
    return cached, [name for _, _, name in heapq.nsmallest(FOUND_MAX, filter(None, ranks))]


async def names(hub: Hub) -> Collection[str]:
    """Return all upstream package names; empty if the list is unavailable and not cached."""
    if hub.mirror is None:
        return ()
    try:
        _, entries = await hub.mirror.entries("names")
    except HubError:
        return ()
    return entries
