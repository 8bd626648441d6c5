"""Searches the cached upstream packages by name, for a mirror that cannot query its upstream."""

from __future__ import annotations

import asyncio
from dataclasses import replace

from hexhub.derived import time_slices
from hexhub.formats.packages.version import is_stable, sort_key
from hexhub.hub import Hub
from hexhub.mirror.cache.totals import TARBALLS, CachedPackage
from hexhub.mirror.mirror import Mirror
from hexhub.schema import PUBLIC
from hexhub.search import Query, query as query_syntax
from hexhub.search.names import NameQuery, fold
from hexhub.sites.api import render
from hexhub.sites.shared.catalog import cached_lists, cached_metadata
from hexhub.sites.shared.catalog.cached_metadata import CachedMetadata


async def find(
    hub: Hub, mirror: Mirror, text: str, start: int, count: int
) -> list[dict[str, object]]:
    """Return a range of the matches in the API's format, best first. This counts as no use."""
    versions, newest = dict[str, list[str]](), []
    for name in (await _match(hub, mirror, Query.parse(text)))[start : start + count]:
        await asyncio.sleep(0)
        rows = {key: row for key, row in mirror.cached.tarballs(name).items() if not row.removed_at}
        if rows:
            versions[name] = sorted(rows, key=sort_key, reverse=True)
            row = rows[versions[name][0]]
            newest.append(
                CachedPackage(name, versions[name][0], row.fetched_at, row.checksum, row.size)
            )
    known = await cached_metadata.load(hub, newest)
    return [
        _render(hub, name, versions[name], known.get(name, CachedMetadata())) for name in versions
    ]


async def _match(hub: Hub, mirror: Mirror, query: Query) -> list[str]:
    wanted = NameQuery(query.text or (query.name or "").strip("*"))
    # Only names are known without reading every tarball, so no other filter can match.
    if not wanted.name or replace(query, text="", name=None) != Query():
        return []

    def is_match(name: str) -> bool:
        if query.name and not query_syntax.pattern_matches(PUBLIC, name, query.name):
            return False
        return not query.text or wanted.name in name or wanted.matches(name)

    groups = await mirror.totals.groups(TARBALLS)
    ranks = await time_slices.gather(
        (wanted.rank(name), len(name), name)
        if group.requested_files > group.removed and wanted.longest in fold(name) and is_match(name)
        else None
        for name, group in groups.items()
    )
    names = [name for _, _, name in sorted(filter(None, ranks))]
    hidden = cached_lists.hidden_among(hub, names)
    return [name for name in names if name not in hidden]


def _render(
    hub: Hub, name: str, versions: list[str], metadata: CachedMetadata
) -> dict[str, object]:
    """The API URLs are omitted, because they need the upstream."""
    return {
        "name": name,
        "repository": PUBLIC,
        "html_url": render.package_html_url(hub, PUBLIC, name),
        "latest_version": versions[0],
        "latest_stable_version": next(filter(is_stable, versions), None),
        "meta": {
            "description": metadata.description,
            "licenses": list(metadata.licenses),
            "links": {},
        },
        "releases": [{"version": each} for each in versions],
    }
