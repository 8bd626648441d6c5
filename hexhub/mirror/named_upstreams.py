"""Keeps one `Mirror` open for each named upstream, and replaces it when the upstream changes.

Each upstream is a row, and a change of its URL or a key replaces its `Mirror`. Upstreams and
organizations share one namespace. `permissions.governing_repository` maps an upstream's name to the
organization whose permissions apply.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Protocol

from cachetools import LRUCache

from cluster import Change
from hexhub.clock import Clock
from hexhub.domain.core import encryption
from hexhub.domain.operations import cached_files, upstreams
from hexhub.errors import HubError, NotFound
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.totals import CacheTotals, Totals
from hexhub.mirror.client.organization_key import OrganizationKey, find_api
from hexhub.mirror.client.settings import UpstreamSettings
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.operator_tasks import repository_check
from hexhub.mirror.settings_override import SettingsOverride
from hexhub.mirror.signatures.trust import (
    Trust,
)
from hexhub.mirror.upstream_trust import UpstreamTrust
from hexhub.runtime.outbound import http_client
from hexhub.runtime.task_runner import Task, TaskRunner
from hexhub.schema import PUBLIC, NamedUpstream

if TYPE_CHECKING:
    from cluster import Store

RETIRED_FOR_S = 60.0
"""How long a replaced mirror stays open for the requests that are still using it."""
RECONCILE_EVERY_S = 60.0
KEYS_MAX = 256


@dataclass(slots=True)
class OpenUpstream:
    """A named upstream on this node."""

    row: NamedUpstream
    key: str | None = field(repr=False)
    """The vendor's key; None if there is none, or if it cannot be decrypted."""
    mirror: Mirror

    async def names(self) -> list[str]:
        """Return the upstream's own name and those of its known packages, without a request."""
        found, index = [self.row.name, *self.row.packages], self.mirror.index
        async for rows in index.batches("packages/"):
            found += [row.path.removeprefix("packages/") for row in rows]
        with suppress(HubError):
            if (names := index.get("names")) is not None:
                found += await self.mirror.verified.read_list(names)
        return found

    async def has_package(self, name: str) -> bool:
        """Whether the upstream is known to have a package, without a request."""
        if not upstreams.PACKAGE_NAME.fullmatch(name):
            return False
        if name in self.row.packages or self.mirror.index.get_any(entry_path(name)) is not None:
            return True
        names = self.mirror.index.get("names")
        with suppress(HubError):
            return names is not None and name in await self.mirror.verified.read_list(names)
        return False


class Services(Protocol):
    """Builds clients and mirrors that are connected to the node's storage and cluster."""

    @property
    def clock(self) -> Clock:
        """The node's clock."""

    def open_upstream(self, settings: UpstreamSettings) -> Upstream:
        """Create an HTTP client."""

    def open_mirror(self, settings: UpstreamSettings, trust: Trust) -> Mirror:
        """Create a mirror."""


class NamedUpstreams:
    def __init__(
        self,
        store: Store,
        sealing_key: bytes,
        defaults: SettingsOverride,
        services: Services,
        public: Mirror | None,
        trust: UpstreamTrust,
    ) -> None:
        self._trust = trust
        self._store = store
        self._sealing_key = sealing_key
        self._defaults = defaults
        self._services = services
        self._public = public
        self._disabled_cache: tuple[CacheIndex, CacheTotals] | None = None
        self._open: dict[str, OpenUpstream] = {}
        self._organization_keys: LRUCache[tuple[str, str], OrganizationKey] = LRUCache(KEYS_MAX)
        self._retired: dict[Mirror, asyncio.Task[None]] = {}
        self._closing = asyncio.Event()
        self._changed = asyncio.Event()
        if public is not None:
            public.names.is_known_elsewhere = partial(self._is_known_elsewhere, PUBLIC)
            public.names.names_elsewhere = self._known_names
        self._unsubscribe = store.subscribe(self._on_change)
        self._reconcile()

    def __iter__(self) -> Iterator[OpenUpstream]:
        return iter(list(self._open.values()))

    def get(self, name: str) -> OpenUpstream | None:
        """Return a named upstream as the tables have it now, or None."""
        if name == PUBLIC or not upstreams.NAME.fullmatch(name):
            return None
        with self._store.view() as view:
            row = view.get(NamedUpstream, name)
        found = self._open.get(name)
        if row != (found.row if found else None):  # the notification is still queued
            self._reconcile()
        return self._open.get(name)

    def mirror(self, name: str) -> Mirror | None:
        """Return the mirror of a named upstream, or of the public repository."""
        if name == PUBLIC:
            return self._public
        found = self.get(name)
        return found.mirror if found else None

    def mirrors(self) -> list[Mirror]:
        """Return the mirrors of all upstreams, starting with the public one."""
        named = [each.mirror for each in self]
        return named if self._public is None else [self._public, *named]

    async def cache_totals(self, clock: Clock) -> list[Totals]:
        """Return the totals of every cache. A disabled mirror's files still take space."""
        caches = [mirror.totals for mirror in self.mirrors()]
        if self._public is None:
            if self._disabled_cache is None:
                index = CacheIndex(self._store, clock)
                self._disabled_cache = index, CacheTotals(index)
            caches.append(self._disabled_cache[1])
        return [await each.read() for each in caches]

    def uncheckable_files(self) -> set[str]:
        """Return the row keys of the files whose signature failures make checks incomplete."""
        keys: set[str] = set()
        for mirror in self.mirrors():
            failures = mirror.signature_failures
            # After the end of a signature, the list stands for thousands of entries.
            paths = ["names"] if failures.prevents_check("names") else failures.current()
            keys.update(map(mirror.index.key, filter(failures.prevents_check, paths)))
        return keys

    def connect(self, name: str, url: str, key: str | None) -> Upstream:
        """Return a separate client for a test, which reports the first failure. Close it."""
        settings = replace(self._settings_for(name, url, key), retry_attempts=0)
        return self._services.open_upstream(settings)

    def _settings_for(self, name: str, url: str, key: str | None) -> UpstreamSettings:
        return replace(
            self._defaults.effective,
            name=name,
            urls={"repo": url, "api": url, "builds": url},
            auth_key=key,
            organization_key=self._organization_key(name, url, key) if key else None,
            key_unknown=False,
            allowed=http_client.is_not_link_local,
        )

    def _organization_key(self, name: str, url: str, key: str) -> OrganizationKey | None:
        """A mirror and its tests share one token, because each one is a session at hex.pm."""
        server = url.removesuffix(f"/repos/{name}")
        api = find_api(server, self._defaults.effective.urls) if server != url else None
        if api is None:
            return None
        new = OrganizationKey(api, name, key, self._services.clock)
        return self._organization_keys.setdefault((url, key), new)

    async def _is_known_elsewhere(self, upstream: str, name: str) -> bool:
        others = (each for each in self if each.row.name != upstream)
        return any([await each.has_package(one) for each in others for one in {name, name.lower()}])

    async def _known_names(self) -> list[str]:
        return [name.lower() for each in self for name in await each.names()]

    def _on_change(self, change: Change) -> None:
        if change.keys is None or any(record is NamedUpstream for record, _ in change.keys):
            self._reconcile()

    def _reconcile(self) -> None:
        if self._closing.is_set():
            return
        with self._store.view() as view:
            rows = {row.name: row for row in view.scan(NamedUpstream)}
        for name in self._open.keys() - rows.keys():
            self._retire(self._open.pop(name))
        for name, row in rows.items():
            old = self._open.get(name)
            key = self._decrypt(row, old)
            if old is not None and _identity(old.row, old.key) == _identity(row, key):
                old.row = row
            else:
                if old is not None:
                    self._retire(old)
                self._open[name] = self._start(row, key)
            self._open[name].mirror.names.declared = frozenset(row.packages)
        self._changed.set()

    def _decrypt(self, row: NamedUpstream, old: OpenUpstream | None) -> str | None:
        if row.auth_key is None:
            return None
        plain = encryption.decrypt(self._sealing_key, upstreams.PURPOSE, row.auth_key)
        if plain is not None:
            return plain.decode()
        # A root secret rotation re-encrypts the key before this node restarts with the new secret.
        return old.key if old is not None and old.row.url == row.url else None

    def _start(self, row: NamedUpstream, key: str | None) -> OpenUpstream:
        trust = self._trust.of_named(row)
        mirror = self._services.open_mirror(self._settings_for(row.name, row.url, key), trust)
        mirror.names.is_known_elsewhere = partial(self._is_known_elsewhere, row.name)
        mirror.eviction.can_download = partial(self._can_download, row.name)
        self._defaults.attach(mirror)
        return OpenUpstream(row, key, mirror)

    async def check(self, row: NamedUpstream, key: str | None) -> repository_check.Outcome:
        """Test stored or proposed settings, bypassing the cache and the circuit breaker."""
        packages, found = dict.fromkeys(row.packages), self.get(row.name)
        if found is not None:  # packages that were downloaded are covered by the license
            async for rows in found.mirror.index.batches("tarballs/"):
                files = (each.path.removeprefix("tarballs/") for each in rows)
                packages |= dict.fromkeys(file.partition("-")[0] for file in files)
        return await self._test(row, key, list(packages))

    async def _test(
        self, row: NamedUpstream, key: str | None, packages: list[str]
    ) -> repository_check.Outcome:
        trust = self._trust.of_named(row)
        async with self.connect(row.name, row.url, key) as upstream:
            trust.connect(upstream.fetch_key_list, self._services.clock, self._store)
            try:
                return await repository_check.run(upstream, trust, packages)
            finally:
                await trust.close()

    async def _can_download(self, name: str, package: str) -> bool:
        if (found := self.get(name)) is None:
            return False
        outcome = await self._test(found.row, found.key, [package])
        return outcome.status == "ok" and not outcome.field  # it may cover only older releases

    def _retire(self, old: OpenUpstream) -> None:
        mirror = old.mirror
        self._defaults.detach(mirror)

        async def close_later() -> None:
            await mirror.coordinator.close()  # peers reconnect to the successor
            with suppress(TimeoutError):
                async with asyncio.timeout(RETIRED_FOR_S):
                    await self._closing.wait()
            try:
                await mirror.close()
            finally:
                del self._retired[mirror]

        self._retired[mirror] = asyncio.get_running_loop().create_task(close_later())

    def task(self, runner: TaskRunner) -> Task:
        """Return the task that starts and stops the background tasks of each upstream."""
        running: dict[Mirror, AsyncExitStack] = {}

        async def step() -> None:
            current = [each.mirror for each in self]
            for mirror in running.keys() - current:
                await running.pop(mirror).aclose()
            for mirror in current:
                if mirror not in running:
                    stack = running[mirror] = AsyncExitStack()
                    await stack.enter_async_context(runner.temporarily(mirror.tasks()))

        @asynccontextmanager
        async def stopping() -> AsyncIterator[None]:
            try:
                yield
            finally:
                while running:
                    await running.popitem()[1].aclose()

        return Task(
            "named_upstreams",
            step,
            RECONCILE_EVERY_S,
            initial_delay_s=0,
            wake=self._changed,
            resources=stopping,
        )

    async def repair(self, key: str) -> None:
        """Download a cached file of any upstream again. Raises NotFound."""
        mirror = self.mirror(cached_files.split_key(key)[0])
        if mirror is None:
            raise NotFound
        await mirror.repair(key)

    def count_hits(self, key: str, state: str, times: int) -> None:
        """Count the responses that the response cache sent for a file of any upstream."""
        found = self._open.get(cached_files.split_key(key)[0])
        if (mirror := found.mirror if found else self._public) is not None:
            mirror.count_hits(key, state, times)

    async def close(self) -> None:
        """Close the mirrors of all named upstreams."""
        self._unsubscribe()
        if self._disabled_cache is not None:
            index, totals = self._disabled_cache
            await totals.close()
            await index.close()
        self._closing.set()
        while self._open:
            self._retire(self._open.popitem()[1])
        await asyncio.gather(*self._retired.values())


def _identity(row: NamedUpstream, key: str | None) -> tuple[object, ...]:
    """The values that a `Mirror` is built with."""
    return row.url, row.public_key, row.created_at, key
