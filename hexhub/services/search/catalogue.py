"""In-memory catalog of hosted packages, for searching, sorting and totals.

Derived from the tables. Changed packages are reloaded and reindexed before the next query.
"""

from __future__ import annotations

import heapq
import sys
from collections.abc import Collection, Iterable, Sequence
from datetime import date, datetime
from operator import attrgetter
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec
from cachetools import LRUCache
from msgspec.structs import replace

from cluster import Change
from hexhub.derived.download_summaries import DownloadSummaries
from hexhub.derived.package_values import Name, PerPackage
from hexhub.derived.release_lists import ReleaseList, ReleaseLists
from hexhub.derived.saved_values import Basis, SavedValues
from hexhub.domain.accounts import users
from hexhub.domain.catalog import packages, release_meta
from hexhub.domain.publishing import import_history
from hexhub.schema import Downloads, Package, Release
from hexhub.services.search import query as query_syntax
from hexhub.services.search.names import NameQuery
from hexhub.services.search.orders import Order, Recent, sort_key
from hexhub.services.search.query import Query
from hexhub.services.search.words import InvertedIndex, TextIndex

if TYPE_CHECKING:
    from cluster import Store, View

SORTS = ("name", "recent_downloads", "total_downloads", "inserted_at", "updated_at")
PUBLISHED_MAX = 5

LISTED = 5
"""Increment when the computation of catalog entries changes, to invalidate saved ones."""

EVERYTHING = Query()

REMEMBERED_MAX = 64
"""Cached search results; they are dropped when a package changes."""

SearchKey = tuple[frozenset[str], Query, str]


class PublishedRelease(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A release with its publisher and publication time, and the facts that lists show."""

    repository: str
    package: str
    version: str
    publisher: str | None
    at: datetime
    description: str = ""
    retired: bool = False
    has_docs: bool = False


class PackageSummary(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A package summary. `requires` has the dependencies of all releases as `repository/package`.

    The metadata and `retired` are those of `latest`. `docs` is the latest release with documentation.
    """

    repository: str
    name: str
    description: str
    words: tuple[str, ...]
    licenses: tuple[str, ...]
    extra: dict[str, Any]
    created_at: datetime
    updated_at: datetime
    latest: str | None
    stable: str | None
    retired: bool
    releases: int
    docs: PublishedRelease | None
    build_tools: tuple[str, ...]
    requires: tuple[str, ...]
    recent_downloads: int
    total_downloads: int
    published: tuple[PublishedRelease, ...]

    @property
    def key(self) -> Name:
        """The (repository, name) pair that identifies the package."""
        return self.repository, self.name


class PackageCatalog:
    """Package summaries with their search indexes, sort orders and recent releases."""

    def __init__(self, store: Store, releases: ReleaseLists) -> None:
        self._store = store
        self._releases = releases
        self.downloads = DownloadSummaries(store)
        self._packages: PerPackage[PackageSummary] = PerPackage(
            store, self._make, changed=self._update_indexes
        )
        self._day: date | None = None
        self._counted: set[Name] = set()
        """Packages that were downloaded today; these downloads count from tomorrow."""
        self._words = TextIndex()
        self._requiring = InvertedIndex()
        self._orders: dict[str, Order[PackageSummary]] = {}
        self._recent: Recent[PublishedRelease] | None = None
        self._found: LRUCache[SearchKey, list[PackageSummary]] = LRUCache(REMEMBERED_MAX)
        self._totals: dict[str, tuple[int, int, int]] = {}
        self.derived_values: dict[str, Any] = {}
        """Cache for values that callers derive from all packages. Cleared on any change."""
        store.subscribe(self._changed)

    def _changed(self, change: Change) -> None:
        if change.keys is None:
            self._packages.invalidate_all()
            return
        today = self._day.isoformat() if self._day else ""
        for record, key in change.keys:
            if record is Downloads and key[3] >= today:
                self._counted.add((key[0], key[1]))
            elif record in (Package, Release, Downloads):
                self._packages.invalidate((key[0], key[1]))

    def persist_to(self, path: Path) -> None:
        """Persist the catalog in this file, and reuse entries saved before a restart."""
        self._packages.persist_to(SavedValues(path, PackageSummary, _intern_strings), self._basis)

    async def save(self) -> None:
        """Save the catalog to disk to speed up the next start."""
        await self._packages.save()

    def _basis(self, view: View, key: Name) -> Basis:
        assert self._day is not None
        counted = self.downloads.get(view, *key, self._day).by_period()
        return (
            LISTED,
            *view.revision(Package, *key),
            *self._releases.revision(view, *key),
            counted.get("recent", 0),
            counted.get("all", 0),
        )

    async def refresh(self, today: date) -> None:
        """Load new and changed packages. Once a day, also reload those with downloads."""
        if self._day != today:
            self._day = today
            counted = {key for key, each in self.listed.items() if each.total_downloads}
            for key in counted | self._counted:
                self._packages.invalidate(key)
            self._counted.clear()
        await self._packages.refresh()

    @property
    def listed(self) -> dict[Name, PackageSummary]:
        """The package summaries as of the last refresh."""
        return self._packages.values

    def _make(self, view: View, package: Package) -> PackageSummary:
        assert self._day is not None
        key = package.repository, package.name
        counted = self.downloads.get(view, *key, self._day).by_period()
        return _summarize(view, package, self._releases.get_in_slice(view, *key), counted)

    def _update_indexes(
        self, key: Name, before: PackageSummary | None, after: PackageSummary | None
    ) -> None:
        self._found.clear()
        self.derived_values.clear()
        self._words.update(key, before.words if before else None, after.words if after else None)
        self._requiring.update(key, _dependency_terms(before), _dependency_terms(after))
        for order in self._orders.values():
            order.update(before, after)
        if self._recent is not None:
            self._recent.update(
                before.published if before else (), after.published if after else ()
            )
        counts = self._totals.get(key[0], (0, 0, 0))
        for each, sign in ((before, -1), (after, 1)):
            if each is not None:
                packages_, releases, all_ = counts
                counts = (
                    packages_ + sign,
                    releases + sign * each.releases,
                    all_ + sign * each.total_downloads,
                )
        self._totals[key[0]] = counts

    async def find(
        self, repositories: Iterable[str], query: Query, sort: str, today: date
    ) -> Sequence[PackageSummary]:
        """The matching packages of these repositories, by relevance or by `sort`."""
        await self.refresh(today)
        wanted = frozenset(repositories)
        cache_key = (wanted, query, sort)
        found = self._found.get(cache_key)
        if found is None:
            found = self._find(wanted, query, sort)
            if query.owner is not None:
                return found  # ownership changes do not invalidate the cache
            self._found[cache_key] = found
        return found

    def _find(self, wanted: frozenset[str], query: Query, sort: str) -> list[PackageSummary]:
        if query == EVERYTHING:
            return [each for each in self._in_order(sort) if each.repository in wanted]
        order = "updated_after" if query.updated_after is not None else sort
        by = "name" if order == "relevance" else order
        if query.text:
            keys = (key for key in self._words.matching(query.text) if key[0] in wanted)
            listed = sorted((self.listed[key] for key in keys), key=sort_key(by))
        elif query.depends is not None:
            keys = (key for key in self._dependents(query.depends) if key[0] in wanted)
            listed = sorted((self.listed[key] for key in keys), key=sort_key(by))
        else:
            listed = [each for each in self._in_order(by) if each.repository in wanted]
        found = _matching(listed, query)
        if query.depends is not None:
            dependents = self._dependents(query.depends)
            found = [each for each in found if each.key in dependents]
        if query.owner is not None:
            with self._store.view() as view:
                owned = {
                    (each.repository, each.package)
                    for each in users.list_ownerships(view, query.owner)
                }
            found = [each for each in found if each.key in owned or each.repository == query.owner]
        if order == "relevance":
            rank = NameQuery(query.text).rank
            found.sort(key=lambda each: (rank(each.name), -each.recent_downloads, len(each.name)))
        return found

    def _dependents(self, typed: str) -> Collection[Name]:
        """Hex's API spells `repository/package` with a colon."""
        return self._requiring.lookup(typed.replace(":", "/"))

    def _in_order(self, sort: str) -> list[PackageSummary]:
        if sort not in self._orders:
            self._orders[sort] = Order(self.listed.values(), sort_key(sort))
        return self._orders[sort].values

    async def recent(
        self, repositories: Iterable[str], count: int, today: date
    ) -> list[PublishedRelease]:
        """The newest publishes in these repositories."""
        await self.refresh(today)
        if self._recent is None or self._recent.exhausted:
            all_of = (each for listed in self.listed.values() for each in listed.published)
            self._recent = Recent(all_of, lambda each: each.at)
        wanted = frozenset(repositories)
        shown = [each for each in self._recent.values if each.repository in wanted]
        if len(shown) < count and not self._recent.complete:
            own = (
                each
                for listed in self.listed.values()
                if listed.repository in wanted
                for each in listed.published
            )
            shown = heapq.nlargest(count, own, key=lambda each: each.at)
        return shown[:count]

    def get(self, repository: str, name: str) -> PackageSummary | None:
        """Return a package as last loaded. Call after `refresh`, `find` or `recent`."""
        return self.listed.get((repository, name))

    def totals(self, repositories: Iterable[str]) -> tuple[int, int, int]:
        """The number of packages, releases and downloads in these repositories."""
        wanted = set(repositories)
        each = [self._totals.get(repository, (0, 0, 0)) for repository in wanted]
        each += [(0, 0, count) for key, count in self._count_today().items() if key[0] in wanted]
        return sum(one[0] for one in each), sum(one[1] for one in each), sum(one[2] for one in each)

    def with_today(self, found: Sequence[PackageSummary], sort: str) -> Sequence[PackageSummary]:
        """Add today's downloads to a result of `find`, for a page. Hex's API omits them."""
        if not (counts := self._count_today()):
            return found
        added = [
            msgspec.structs.replace(
                each,
                recent_downloads=each.recent_downloads + count,
                total_downloads=each.total_downloads + count,
            )
            if (count := counts.get((each.repository, each.name)))
            else each
            for each in found
        ]
        if sort.endswith("downloads"):
            added.sort(key=attrgetter(sort), reverse=True)
        return added

    def _count_today(self) -> dict[tuple[str, ...], int]:
        with self._store.view() as view:
            counts = self.downloads.of_today(view, self._day) if self._day else {}
        return {key: sum(versions.values()) for key, versions in counts.items()}


def _summarize(
    view: View, package: Package, found: ReleaseList, counted: dict[str, int]
) -> PackageSummary:
    releases, latest, documented = found.all, found.latest, found.with_docs.latest
    meta = package.meta
    if latest and (latest.meta or latest is not releases[0]):  # else it needs no audit log search
        meta = release_meta.of_release(view, package, latest)

    def brief(each: Release) -> PublishedRelease:
        return PublishedRelease(
            each.repository,
            each.package,
            each.version,
            import_history.known_publisher(view, each),
            each.created_at,
            (each.meta or meta).description or "",
            each.retirement is not None,
            each.has_docs,
        )

    stable = packages.latest_stable([latest] if latest else [])
    newest = heapq.nlargest(PUBLISHED_MAX, releases, key=attrgetter("created_at"))
    listed = PackageSummary(
        repository=package.repository,
        name=package.name,
        description=meta.description or "",
        words=tuple(sorted(query_syntax.stems(meta.description or ""))),
        licenses=tuple(meta.licenses),
        extra=meta.extra,
        created_at=package.created_at,
        updated_at=package.updated_at,
        latest=latest.version if latest else None,
        stable=stable.version if stable else None,
        retired=latest is not None and latest.retirement is not None,
        releases=len(releases),
        docs=brief(documented) if documented else None,
        build_tools=tuple(sorted(found.build_tools)),
        requires=tuple(sorted(found.required)),
        recent_downloads=counted.get("recent", 0),
        total_downloads=counted.get("all", 0),
        published=tuple(map(brief, newest)),
    )
    return _intern_strings(listed)


def _intern_strings(listed: PackageSummary) -> PackageSummary:
    """Intern the strings that many packages share, to save memory."""
    intern = sys.intern

    def of_release(each: PublishedRelease) -> PublishedRelease:
        return replace(
            each,
            repository=intern(each.repository),
            package=intern(each.package),
            version=intern(each.version),
            publisher=each.publisher and intern(each.publisher),
            description=intern(each.description),
        )

    return replace(
        listed,
        repository=intern(listed.repository),
        name=intern(listed.name),
        words=tuple(map(intern, listed.words)),
        licenses=tuple(map(intern, listed.licenses)),
        latest=intern(listed.latest) if listed.latest else None,
        stable=intern(listed.stable) if listed.stable else None,
        build_tools=tuple(map(intern, listed.build_tools)),
        requires=tuple(map(intern, listed.requires)),
        description=intern(listed.description),
        docs=listed.docs and of_release(listed.docs),
        published=tuple(map(of_release, listed.published)),
    )


def _matching(listed: list[PackageSummary], query: Query) -> list[PackageSummary]:
    """The packages that match every filter but the text, dependency and owner, in the same order."""
    if query.name is not None:
        matches, name = query_syntax.pattern_matches, query.name
        listed = [each for each in listed if matches(each.repository, each.name, name)]
    if query.description is not None:
        words = query_syntax.stems(query.description)
        listed = [each for each in listed if not words.isdisjoint(each.words)]
    if query.build_tool is not None:
        listed = [each for each in listed if query.build_tool in map(str.lower, each.build_tools)]
    if query.updated_after is not None:
        listed = [each for each in listed if each.updated_at >= query.updated_after]
    if query.license is not None:
        listed = [each for each in listed if query_syntax.has_license(each.licenses, query.license)]
    if query.repository is not None:
        listed = [each for each in listed if each.repository == query.repository]
    for wanted in query.extra:
        listed = [each for each in listed if query_syntax.contains(each.extra, wanted)]
    return listed


def _dependency_terms(listed: PackageSummary | None) -> set[str]:
    """Return each dependency as `repository/package` and as a bare name."""
    names = [each.lower() for each in listed.requires] if listed else []
    return {*names, *(each.partition("/")[2] for each in names)}
