"""Compares local names with the upstream's name list, so that no private name is sent upstream.

The transaction that deletes a package writes a `FormerName`. This module recovers the names that
earlier releases deleted from the audit log.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Set
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

import structlog

from hexhub.derived import table_scans, time_slices
from hexhub.derived.applied_memo import AppliedMemo
from hexhub.domain.rules import package_sources, upstream_names
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import BadUpstreamResponse, HubError, NotFound
from hexhub.formats.packages.elixir_applications import APPLICATIONS
from hexhub.formats.repository import registry as wire, resource_path
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.registry.hosted_copies import HostedCopies
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.schema import (
    PUBLIC,
    AllowedName,
    AuditRecord,
    FormerName,
    Organization,
    Package,
    Release,
    Removed,
    ReservedName,
)

if TYPE_CHECKING:
    from cluster import Change

BATCH_MAX = 200
ABSENCE_RECHECK = timedelta(seconds=10)
"""Clients' requests for unknown names revalidate the list at most this often."""
PACKAGE_NAME = re.compile(rf"[A-Za-z][A-Za-z0-9_]{{0,{resource_path.NAME_MAX - 1}}}")
"""Valid upstream package names. hex.pm used to allow uppercase letters."""
UNLISTED_DOCS = frozenset({*APPLICATIONS, "hex"})
"""hex.pm has their documentation, but no package."""
CLAIMS = frozenset({Package, FormerName, ReservedName, AllowedName})
"""The tables that `package_sources` reads."""


class PrivateNames:
    def __init__(
        self, upstream: Upstream, index: CacheIndex, cache: FileCache, files: VerifiedFiles
    ) -> None:
        self._index = index
        self._cache = cache
        self._upstream = upstream
        self._files = files
        self.hosted_copies = HostedCopies(upstream, index, cache, files)
        self._store = store = self._index.store
        self._now = self._cache.now
        self._is_public = upstream.name == PUBLIC
        self._backfilled: bytes | None = None
        """The log history whose former names are complete."""
        self.is_known_elsewhere: Callable[[str], Awaitable[bool]] = _never
        """Whether a named upstream other than this one has a package of this name."""
        self.names_elsewhere: Callable[[], Awaitable[list[str]]] = _no_names
        """The names of all named upstreams and their packages."""
        self.declared: frozenset[str] = frozenset()
        """The packages that an administrator declared this named upstream to have."""
        self.changes = 0
        """Incremented when the source of any name may have changed."""
        self._absent_at = datetime.fromtimestamp(0, UTC)
        """When a revalidated list last lacked a requested name."""
        self._hosted: set[str] | None = None
        self._sources = AppliedMemo(store, package_sources.resolve)
        self._unsubscribe = store.subscribe(self._changed)

    def close(self) -> None:
        """Stop following the tables."""
        self._unsubscribe()
        self._sources.close()

    def _changed(self, change: Change) -> None:
        if change.keys is None:
            self.changes += 1
            self._hosted = None
        elif any(record in CLAIMS for record, _ in change.keys):
            self.changes += 1
            if self._hosted is not None:
                with self._store.view() as view:
                    for name in {key[1] for record, key in change.keys if record is Package}:
                        exists = next(view.find(Package, "name", name), None) is not None
                        (self._hosted.add if exists else self._hosted.discard)(name)

    @property
    def hosted(self) -> Set[str]:
        """Names of all hosted packages, in any repository."""
        if self._hosted is None:
            with self._store.view() as view:
                self._hosted = {package.name for package in view.scan(Package)}
        return self._hosted

    def source(self, name: str) -> PackageSource:
        """Return the source of a name in this upstream's repository."""
        if not self._is_public:
            # Clients name this repository explicitly, so no package can be confused.
            return PackageSource.UPSTREAM
        return self._sources.get(name)

    def require_public(self, name: str) -> None:
        """Raise NotFound for an invalid or withheld name, exactly as for an unknown package."""
        if not PACKAGE_NAME.fullmatch(name) or self.source(name) is not PackageSource.UPSTREAM:
            raise NotFound

    async def require_requestable(
        self, name: str, path: str | None = None, *, since: datetime | None = None
    ) -> None:
        """Raise NotFound unless a package, or its file at `path`, may be requested.

        A name that the complete list lacks may be that of an unpublished private package. Without
        such a list, only the names of other repositories are held back, which raises the errors of
        fetching the list. Those are not withheld outright, or a vendor could make any public
        package unavailable. With `since`, only a list that was validated later shows an absence.
        """
        self.require_public(name)
        index = self._index
        if name in self.declared or index.get_any(entry_path(name)) is not None:
            return
        if self._is_public:
            with self._store.view() as view:
                if "upstream" in package_sources.claims(view, name).exceptions.values():
                    return
        is_hosted = not self._is_public and name.lower() in self.hosted
        if is_hosted or await self.is_known_elsewhere(name):
            is_listed = name in (await self._files.entries("names"))[1]
            if not is_listed and name not in (await self._files.entries("names", since))[1]:
                raise NotFound
        elif path and (index.get(path) or name in UNLISTED_DOCS):
            return
        elif await self._is_absent(lambda listed: listed.proves_absent(name), since):
            raise NotFound

    async def _is_absent(
        self, is_proof: Callable[[ListEntries], bool], since: datetime | None = None
    ) -> bool:
        """Whether a current list proves an absence. Concurrent callers share one request."""
        settings, now = self._upstream.settings, self._now()
        if settings.offline:
            return False  # nothing is sent, and the cache explains the miss
        cached = await self._cached_list()
        if cached is not None and not is_proof(cached):
            return False
        is_recent = timedelta() <= now - self._absent_at < ABSENCE_RECHECK
        if cached is not None and is_recent and (since is None or since < self._absent_at):
            return True
        try:
            # A stale list is returned after one wait, and a first one is awaited for two.
            async with asyncio.timeout(2 * settings.wait_s):
                copy, entries = await self._files.entries("names", since or now)
        except (HubError, TimeoutError):
            return False
        if copy.state == "stale" or not is_proof(entries):
            return False
        self._absent_at = now if since is None else max(self._absent_at, since)
        return True

    def withheld_among(self, names: Iterable[str]) -> set[str]:
        """Return the names that must not be requested from the upstream or served from it."""
        if not self._is_public:
            return set()
        with self._store.view() as view:
            return package_sources.not_upstream(view, names, self.hosted)

    async def leaks_private_name(self, text: str) -> bool:
        """Whether forwarding a search would leak a local package name or an organization name.

        Substrings of hosted, former and vendor names count, unless a public name has them too. So
        does a searched name that no listed package contains, which may be an unpublished one.
        """
        text = text.lower()
        words = set(re.findall("[a-z0-9_]+", text))
        with self._store.view() as view:
            if any(
                package_sources.resolve(view, word) is not PackageSource.UPSTREAM for word in words
            ):
                return True
            named = [row.name for row in view.scan(Organization) if _mentions(text, row.name)]
            ours = [*self.hosted, *(row.name for row in view.scan(FormerName))]
        ours += await self.names_elsewhere()
        parts = [word for word in words if any(word in name for name in ours)]
        if (searched := _searched_names(text)) and await self._is_absent(
            lambda listed: any(_is_in_no_name(each, listed) for each in searched)
        ):
            return True
        if not named and not parts:
            return False
        for newer_than in (None, self._now()):  # revalidate, as the package may be new upstream
            try:
                _, theirs = await self._files.entries("names", newer_than)
            except (HubError, TimeoutError):
                return True
            if all(name in theirs for name in named) and all(
                any(part in name for name in theirs) for part in parts
            ):
                return False
        return True

    async def may_have_package(self, name: str) -> bool:
        """Whether a package may exist upstream, using `names` so that the name is never sent.

        True if the upstream has no valid list. A stale list is authoritative only in offline mode,
        because otherwise a missing package may simply be new. Raises NotFound for a withheld name.
        """
        self.require_public(name)
        if self._index.get("names") is None and self._has_documents(name):
            return True  # without a list, the lookup would fail during an outage
        try:
            copy, entries = await self._files.entries("names")
            if self._upstream.settings.offline:
                return name in entries
            return copy.failed or not entries.proves_absent(name)
        except (NotFound, BadUpstreamResponse):
            return True

    def _has_documents(self, name: str) -> bool:
        """Whether an API response about a package or one of its releases is cached."""
        path, index = f"api/packages/{name}", self._index
        with self._store.view() as view:
            below = next(index.scan(view, f"{path}/"), None)
        return index.get(path) is not None or (
            below is not None and below.path.startswith(f"{path}/")
        )

    async def check_collision(self, name: str) -> str:
        """Whether the upstream has a name, which is not sent: `exists`, `none` or `unchecked`.

        Cached files of any age prove that it has, and only a current, complete list that it has not.
        """
        if self._index.get_any(entry_path(name)) is not None:
            return "exists"
        entries, is_current = await self._listed_names()
        if entries is not None and is_current and entries.proves_absent(name):
            return "none"
        return "exists" if name in (entries or ()) else "unchecked"

    async def missing_names(self, names: set[str]) -> frozenset[str]:
        """Return the names that are absent upstream or withheld; empty without a list."""
        entries = (await self._listed_names())[0] if names else None
        if entries is None:
            return frozenset()
        hidden = self.withheld_among(names)
        return frozenset(name for name in names if entries.proves_absent(name) or name in hidden)

    async def _listed_names(self) -> tuple[ListEntries | None, bool]:
        """Return the best available `names`, and whether it is current."""
        settings = self._upstream.settings
        with suppress(TimeoutError, HubError):
            async with asyncio.timeout(settings.wait_s):
                copy, entries = await self._files.entries("names")
                return entries, settings.offline or not copy.failed
        return await self._cached_list(), False

    async def cached_names(self) -> Mapping[str, bytes] | None:
        """Return the cached `names` without a request; None if it is missing or unreadable."""
        return await self._cached_list()

    async def is_unlisted(self, name: str) -> bool:
        """Whether the cached `names` proves an absence. An offline hub has no better evidence."""
        entries = await self._cached_list()
        return entries is not None and entries.proves_absent(name)

    async def _cached_list(self) -> ListEntries | None:
        row = self._index.get("names")
        try:
            return await self._files.read_list(row) if row else None
        except HubError:
            return None

    async def check_names(self) -> None:
        """Record and log new collisions of hosted and former names with upstream names."""
        own_names = self.hosted
        former = [
            row
            async for rows in table_scans.rows(self._store, FormerName, pause_s=0)
            for row in rows
            if row.state == upstream_names.WITHHELD and row.clash != "exists"
        ]
        if not own_names and not former:
            return
        with self._store.view() as view:
            unchecked = upstream_names.list_unchecked(view)
        published = max((each.created_at for each in unchecked), default=None)
        try:
            copy, entries = await self._files.entries("names", published)
        except HubError:
            return
        offline = self._upstream.settings.offline

        def since(name: str) -> datetime | None:
            # Behind an air gap, an unchecked package may have been in use for months.
            return None if offline else _updated_at(entries.get(name))

        if entries.is_partial:
            # The upstream hub may be paused or air-gapped, so neither package wins for good.
            unchecked, former = [], [row for row in former if row.clash != "unchecked"]
        # An older list cannot show that a name was free.
        mine = [each for each in unchecked if each.name in entries or offline or not copy.failed]
        with self._store.view() as view:
            for name in entries.keys() & own_names:
                mine += [each for each in view.find(Package, "name", name) if each.clash == "none"]
        for package in mine:
            clash = "exists" if package.name in entries else "none"
            try:
                is_copy = (
                    clash == "exists" and not offline and await self._is_imported_copy(package)
                )
            except HubError:
                continue  # it remains unchecked until the next run
            await self._store.transact(
                upstream_names.record_clash,
                package.repository,
                package.name,
                clash,
                since(package.name),
                is_copy=is_copy,
            )
            if clash == "exists":
                _log_clash(package.repository, package.name)
        for row in former:
            if row.name in entries:
                await self._store.transact(
                    upstream_names.record_former_clash, row.name, since(row.name)
                )
                _log_clash(row.repository, row.name)

    async def _is_imported_copy(self, package: Package) -> bool:
        """Whether an import with a working upstream would have skipped the package."""
        if not upstream_names.is_unchecked_import(package):
            return False
        checksums = await table_scans.read_in_thread(
            self._store,
            lambda view: {
                row.version: row.outer_checksum for row in view.scan(Release, PUBLIC, package.name)
            },
        )
        return await self.hosted_copies.are_copies(package.name, checksums)

    async def backfill(self) -> None:
        """Record the names of the packages that a release before 0.4.0 deleted, once per start."""
        with self._store.view() as view:
            history = view.history
        if self._backfilled == history:
            return
        found = {
            row.package: row.repository
            async for rows in table_scans.rows(self._store, Removed, pause_s=0)
            for row in rows
        }
        found = dict(await time_slices.gather(self._audited_packages())) | found
        unrecorded = await time_slices.read(self._store, found, upstream_names.is_unrecorded)
        names = [(found[name], name) for name, new in zip(found, unrecorded, strict=True) if new]
        for start in range(0, len(names), BATCH_MAX):
            batch = names[start : start + BATCH_MAX]
            await self._store.transact(upstream_names.backfill_former, batch, self._now())
        self._backfilled = history

    def _audited_packages(self) -> Iterator[tuple[str, str]]:
        """Yield the name and repository of each package in the audit log, from one record each."""
        after: tuple[str, ...] | None = None
        while True:
            with self._store.view() as view:
                row = next(view.find(AuditRecord, "package", after=after), None)
            if row is None or row.package is None:
                return
            after = (row.package,)
            package = row.params.get("package")
            repository = package.get("repository") if isinstance(package, dict) else None
            yield row.package.partition("/")[0], repository or row.organization or PUBLIC


def _updated_at(entry: bytes | None) -> datetime | None:
    """The date in a package's entry of `names`."""
    with suppress(HubError):
        if entry is not None:
            return wire.decode_names_chunk(entry).updated_at
    return None


async def _never(_name: str) -> bool:
    return False


async def _no_names() -> list[str]:
    return []


def _log_clash(repository: str, name: str) -> None:
    structlog.get_logger().warning(
        "hosted package name also exists upstream", repository=repository, package=name
    )


def _searched_names(text: str) -> set[str]:
    """Return the names in a search: its only plain term, and those after `name:` or `depends:`."""
    terms = re.findall(r"\b(?:name|depends):\s*(\S+)", text)
    if len(plain := re.sub(r"\b\w+:\s*\S+", " ", text).split()) == 1:
        terms += plain
    return {word for term in terms for word in re.findall("[a-z0-9_]+", re.split("[:/]", term)[-1])}


def _is_in_no_name(part: str, listed: ListEntries) -> bool:
    return listed.proves_absent(part) and not any(part in name.lower() for name in listed)


def _mentions(text: str, organization: str) -> bool:
    """Whether a lower-case text contains this name, alone or separated by a `_`."""
    return re.search(rf"(?<![a-z0-9]){re.escape(organization)}(?![a-z0-9])", text) is not None
