"""Searches and lists the hosted packages and documentation that a caller may see."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from hexhub.derived.package_values import Name
from hexhub.domain.accounts import permissions, viewers
from hexhub.http.call import Call
from hexhub.schema import Package
from hexhub.services.search import PackageSummary, PublishedRelease, Query, Results


class VisibleLists:
    """The search indexes as one caller sees them, optionally only `within` some repositories."""

    def __init__(self, call: Call, within: Collection[str] | None = None) -> None:
        self._hub, self._viewer, self._today = call.hub, call.viewer, call.now.date()
        with call.hub.store.view() as view:
            visible = viewers.repositories(view, call.viewer)
        self.repositories = [name for name in visible if within is None or name in within]

    async def packages(self, query: Query, sort: str) -> Sequence[PackageSummary]:
        """Return all matching packages, by relevance or by `sort`."""
        return await self._hub.search.packages.find(self.repositories, query, sort, self._today)

    async def packages_with_today(self, query: Query, sort: str) -> Sequence[PackageSummary]:
        """Like `packages`, but the download counts include today."""
        return self._hub.search.packages.with_today(await self.packages(query, sort), sort)

    async def docs(
        self, text: str, *, within: Collection[Name] | None = None, limit: int, offset: int = 0
    ) -> Results:
        """Search the documentation of all packages or of some, best matches first."""
        index = self._hub.search.docs
        names = self.select_visible(index.indexed if within is None else within)
        found = await index.find(text, names, limit=limit, offset=offset)
        hits = [hit for hit in found.hits if self.includes(hit.repository, hit.package)]
        has_failures = self.select_visible(
            index.failed if within is None else index.failed & {*names}
        )
        return replace(found, hits=hits, is_complete=found.is_complete and not has_failures)

    def select_visible(self, names: Iterable[Name]) -> list[Name]:
        """Return the packages that the caller may see, whether or not they exist."""
        found = [name for name in names if name[0] in self.repositories]
        if not permissions.is_restricted(self._viewer.actor):
            return found
        with self._hub.store.view() as view:
            return [name for name in found if viewers.may_see(view, self._viewer, *name)]

    async def recent(self, count: int) -> list[PublishedRelease]:
        """Return the newest releases."""
        found = await self._hub.search.packages.recent(self.repositories, count, self._today)
        return [each for each in found if self.includes(each.repository, each.package)]

    async def totals(self) -> tuple[int, int, int]:
        """Count the packages, releases and downloads."""
        await self._hub.search.packages.refresh(self._today)
        return self._hub.search.packages.totals(self.repositories)

    def includes(self, repository: str, name: str) -> bool:
        """Whether the caller may see a package."""
        with self._hub.store.view() as view:
            return viewers.may_see(view, self._viewer, repository, name)


async def summarize(call: Call, package: Package) -> PackageSummary | None:
    """Return the summary of a package that a lookup has returned, with today's downloads."""
    await call.hub.search.packages.refresh(call.now.date())
    listed = call.hub.search.packages.get(package.repository, package.name)
    return listed and call.hub.search.packages.with_today([listed], "name")[0]
