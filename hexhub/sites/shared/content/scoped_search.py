"""Searches the documentation of a list of packages, and fetches that of missing public ones.

A fetched archive is an ordinary cached file. Its row is replicated and every node indexes it, so
the next search may reach any node.
"""

from __future__ import annotations

import asyncio
from collections.abc import Container
from contextlib import suppress
from dataclasses import dataclass, field, replace
from enum import Enum
from functools import partial

from hexhub.derived.package_values import Name
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import HubError, NotFound, Unavailable
from hexhub.http.call import Call
from hexhub.schema import PUBLIC
from hexhub.services.search import Results
from hexhub.services.search.scope import Scope, ScopedPackage
from hexhub.sites.shared.catalog.visible_lists import VisibleLists
from hexhub.sites.shared.content import upstream_docs
from hexhub.sites.shared.urls.docs_urls import DocsTarget
from hexhub.sites.shared.urls.upstream_targets import is_elixir

FETCHES_MAX = 100
"""Downloads that one search starts. The next search starts the others."""
INCOMPLETE = (
    "These results may be incomplete, because the search index is busy or being built. "
    "Search again in a moment."
)


class Gap(Enum):
    """The reason that a package was not searched. The value introduces a list of such packages."""

    PENDING = "Pending (search again in a moment)"
    RATE_LIMITED = "Not fetched because of your rate limit (search again in a minute)"
    FAILED = "Could not be fetched (search again in a minute)"
    SIGN_IN = "Not cached (sign in to fetch them)"
    BLOCKED = "Not fetched, because a rule blocks them"
    OFFLINE = "Not cached, and the mirror is offline (ask an administrator to import them)"
    NOT_INDEXED = "Could not be indexed (ask an administrator to check the log)"
    UNAVAILABLE = "No documentation that you can read"
    """Also for hidden, withheld and unknown names, which must be indistinguishable."""


@dataclass(slots=True)
class Coverage:
    """The searched version of each package in a scope, and the packages that were not searched."""

    searched: dict[Name, str] = field(default_factory=dict)
    gaps: dict[ScopedPackage, Gap] = field(default_factory=dict)

    @property
    def pending(self) -> list[ScopedPackage]:
        """The packages that are being fetched or indexed."""
        return [package for package, gap in self.gaps.items() if gap is Gap.PENDING]

    def describe_gaps(self) -> list[str]:
        """Return one line per reason, with its packages."""
        return [
            f"{gap.value}: {', '.join(labels)}"
            for gap in Gap
            if (labels := [each.label for each, reason in self.gaps.items() if reason is gap])
        ]


async def find(
    call: Call, lists: VisibleLists, text: str, scope: Scope | None, *, limit: int, offset: int = 0
) -> tuple[Results, Coverage]:
    """Search a scope, or else all visible documentation. Briefly waits for pending packages."""
    if scope is None:
        return await lists.docs(text, limit=limit, offset=offset), Coverage()
    coverage = await _ScopeLoader(call, lists).load(scope, wait=bool(text))
    return await lists.docs(text, within=coverage.searched, limit=limit, offset=offset), coverage


class _ScopeLoader:
    """Makes the packages of one request searchable."""

    def __init__(self, call: Call, lists: VisibleLists) -> None:
        self._call, self._lists, self._index = call, lists, call.hub.search.docs
        self._fetches_left = FETCHES_MAX
        self._has_read_list = False
        self._upstream_names: Container[str] | None = None

    async def load(self, scope: Scope, *, wait: bool) -> Coverage:
        coverage = await self._classify(scope)
        if not (wait and coverage.pending):
            return coverage
        with suppress(TimeoutError):
            async with asyncio.timeout(self._call.hub.clock.timings.search_wait_s):
                await self._index.fetches.wait_for(each.name for each in coverage.pending)
                await self._index.wait_until_indexed()
        return await self._classify(scope)

    async def _classify(self, scope: Scope) -> Coverage:
        """Decide which packages are searchable, pending or unavailable."""
        coverage = Coverage()
        for typed in scope.packages:
            package = await self._normalize_case(typed)
            names = self._visible_names(package)
            indexed = self._index.indexed
            if found := {name: indexed[name].version for name in names if name in indexed}:
                coverage.searched |= found
            else:
                coverage.gaps[package] = await self._find_gap(package, names)
                await asyncio.sleep(0)
        return coverage

    async def _normalize_case(self, package: ScopedPackage) -> ScopedPackage:
        """Read `Ecto` as `ecto`, unless it is one of the old packages with capitals."""
        is_exact = (
            package.name == package.name.lower()
            or any(name in self._index.indexed for name in self._visible_names(package))
            or package.name in (await self._read_upstream_names() or ())
        )
        return package if is_exact else replace(package, name=package.name.lower())

    def _visible_names(self, package: ScopedPackage) -> list[Name]:
        names = [
            (repository, package.name)
            for repository in self._lists.repositories
            if package.repository in (None, repository)
        ]
        return self._lists.select_visible(names) if package.is_valid else []

    async def _find_gap(self, package: ScopedPackage, names: list[Name]) -> Gap:
        for name in names:
            if (can_index := await self._index.can_index(name)) is not None:
                is_queued = can_index and name not in self._index.failed
                return Gap.PENDING if is_queued else Gap.NOT_INDEXED
        mirror = self._call.hub.mirror
        if mirror is None or (PUBLIC, package.name) not in names:
            return Gap.UNAVAILABLE
        # Without a list, every name gets the same reason, whether it is withheld or not.
        # The upstream's list lacks Elixir's applications.
        listed = [package.name] if is_elixir(package.name) else await self._read_upstream_names()
        if listed is not None and (
            package.name not in listed
            or mirror.names.source(package.name) is not PackageSource.UPSTREAM
        ):
            return Gap.UNAVAILABLE
        if mirror.upstream.settings.offline:
            return Gap.OFFLINE
        if self._call.actor.anonymous:
            return Gap.SIGN_IN
        if listed is None:
            return Gap.FAILED
        is_denied = mirror.verdicts.rules.denying_package(package.name) is not None
        return Gap.BLOCKED if is_denied else self._start_fetch(package)

    async def _read_upstream_names(self) -> Container[str] | None:
        """Return the cached list. A new hub first downloads it, which discloses no name."""
        mirror = self._call.hub.mirror
        if mirror is not None and not self._has_read_list:
            self._has_read_list = True
            self._upstream_names = await mirror.names.cached_names()
            if self._upstream_names is None and not self._call.actor.anonymous:
                with suppress(HubError, TimeoutError):
                    async with asyncio.timeout(mirror.upstream.settings.wait_s):
                        _, self._upstream_names = await mirror.entries("names")
        return self._upstream_names

    def _start_fetch(self, package: ScopedPackage) -> Gap:
        queue, clock = self._index.fetches, self._call.hub.clock
        if failure := queue.recent_failure(package.name, clock):
            return Gap.UNAVAILABLE if failure.is_missing else Gap.FAILED
        if package.name not in queue and self._fetches_left and not queue.is_full:
            if not _charge_rate_limit(self._call):
                return Gap.RATE_LIMITED
            self._fetches_left -= 1
            queue.start(package.name, partial(_fetch, self._call, package), clock)
        return Gap.PENDING


def _charge_rate_limit(call: Call) -> bool:
    """Count a download as one of the caller's read requests. Returns False if none remains."""
    user = call.actor.user.username if call.actor.user else None
    status = call.hub.limits.count(call.ip, user, call.actor.organization, call.now)
    return status is None or not status.exceeded


async def _fetch(call: Call, package: ScopedPackage) -> None:
    """Cache the docs of the named version, or of the latest allowed one. Raises the mirror's errors."""
    mirror, release = call.hub.mirror, None
    assert mirror is not None
    blocked, is_known = set[str](), bool(package.version)
    if not is_elixir(package.name):
        _, entry = await mirror.package(package.name)
        known = await mirror.releases.cached_package(package.name)
        verdicts = await mirror.verdicts.of_package(known, download=False)
        blocked = verdicts.blocked.keys() - verdicts.unchecked
        is_known = package.version in {each.version for each in entry.releases} - blocked
    if is_known:
        with suppress(NotFound):
            target = DocsTarget(PUBLIC, package.name, package.version)
            release, _ = await upstream_docs.find(call, target)
    if release is None:
        release, _ = await upstream_docs.find(
            call, DocsTarget(PUBLIC, package.name, None), skip=blocked
        )
    # The index reads the tables, and the mirror writes them only after it has returned a file.
    await mirror.require_stored((await mirror.docs(package.name, release.version)).row)
    if not await mirror.flush():
        raise Unavailable("the cluster did not store the documentation")
