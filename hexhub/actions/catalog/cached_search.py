"""Searches cached upstream packages by name, description and license."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from hexhub.actions.catalog import cached_lists, cached_metadata
from hexhub.actions.catalog.cached_metadata import CachedMetadata
from hexhub.derived import time_slices
from hexhub.hub import Hub
from hexhub.mirror.cache.totals import TARBALLS, CachedPackage
from hexhub.schema import PUBLIC
from hexhub.services.search import Query, query as query_syntax
from hexhub.services.search.names import NameQuery, fold

INCOMPLETE = (
    "The descriptions and licenses of some cached packages could not be read in time. "
    "Search again to include them."
)
_UNKNOWN = CachedMetadata()


@dataclass(frozen=True, slots=True)
class CachedResults:
    """The matching packages, best first, and their descriptions by name."""

    packages: list[CachedPackage] = field(default_factory=list)
    descriptions: dict[str, str] = field(default_factory=dict)
    is_complete: bool = True


async def find(hub: Hub, query: Query, wait_s: float) -> CachedResults:
    """Search the cache. No package matches a filter that applies only to hosted packages."""
    rest = replace(query, text="", name=None, description=None, license=None)
    if query == rest or rest not in (Query(), Query(repository=PUBLIC)):
        return CachedResults()
    packages = await cached_lists.newest(hub)
    known = await cached_metadata.load(hub, packages, wait_s)
    wanted = NameQuery(query.text or (query.name or "").strip("*"))
    words, described = (query_syntax.stems(each or "") for each in (query.text, query.description))

    def rank(name: str) -> tuple[int, int, int, str] | None:
        metadata = known.get(name, _UNKNOWN)
        shared = len(words.intersection(metadata.words))
        is_match = (
            (not query.text or shared or query.text in name or wanted.matches(name))
            and (query.name is None or query_syntax.pattern_matches(PUBLIC, name, query.name))
            and (query.description is None or not described.isdisjoint(metadata.words))
            and (
                query.license is None or query_syntax.has_license(metadata.licenses, query.license)
            )
        )
        return (wanted.rank(name), -shared, len(name), name) if is_match else None

    ranks = await time_slices.gather(rank(each.name) for each in packages)
    ranked = {key: each for key, each in zip(ranks, packages, strict=True) if key}
    hidden = (
        cached_lists.hidden_among(hub, [each.name for each in ranked.values()]) if ranked else ()
    )
    found = [ranked[key] for key in sorted(ranked) if ranked[key].name not in hidden]
    descriptions = {each.name: known.get(each.name, _UNKNOWN).description for each in found}
    return CachedResults(found, descriptions, is_complete=len(known) == len(packages))


async def match_names(hub: Hub, query: Query) -> list[str]:
    """Return the matching names of all packages with a servable tarball, best first."""
    wanted = NameQuery(query.text or (query.name or "").strip("*"))
    # Only names are known without reading every tarball, so no other filter can match.
    if hub.mirror is None or not wanted.name or replace(query, text="", name=None) != Query():
        return []

    def is_match(name: str) -> bool:
        if query.name and not query_syntax.pattern_matches(PUBLIC, name, query.name):
            return False
        return not query.text or wanted.name in name or wanted.matches(name)

    hides = hub.mirror.upstream.settings.hides_unrequested
    ranks = await time_slices.gather(
        (wanted.rank(name), len(name), name)
        if (group.requested_files if hides else group.files) > group.removed
        and wanted.longest in fold(name)
        and is_match(name)
        else None
        for name, group in (await hub.mirror.totals.groups(TARBALLS)).items()
    )
    names = [name for _, _, name in sorted(filter(None, ranks))]
    hidden = cached_lists.hidden_among(hub, names)
    return [name for name in names if name not in hidden]
