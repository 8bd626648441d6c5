"""Builds, signs and caches the registry of hosted packages.

Every node produces identical bytes from the same rows (sorted input, deterministic signature, gzip
without a timestamp). A file is invalidated before the transaction that changes one of its rows
returns. `names` and `versions` are built in `chunks.py`.

`packages/NAME` is built on demand, and on a thread if it has more than 100 releases. Large lists
are signed and compressed on a thread. The result is not cached if a row changes meanwhile.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, TypeVar

from cachetools import LRUCache

from cluster import Change
from hexhub.domain.catalog import registry
from hexhub.domain.rules import policies
from hexhub.errors import NotFound
from hexhub.formats.crypto import attestation
from hexhub.formats.repository import registry as wire
from hexhub.runtime.single_flight import SingleFlight
from hexhub.schema import PUBLIC, Package, Policy, Release
from hexhub.services.repositories import SignedResource
from hexhub.services.repositories.chunks import Chunks
from hexhub.services.repositories.registry_key import RegistryKey, affects_key

if TYPE_CHECKING:
    from pathlib import Path

    from cluster import Store
    from hexhub.derived.release_lists import ReleaseLists

T = TypeVar("T")

OFF_LOOP_SIZE = 32_768
"""Payloads above this many bytes are signed and compressed on a thread."""

OFF_LOOP_RELEASES = 100
"""The entry of a package with more releases is built on a thread."""

MEMO_MAX = 20_000
"""Package entries kept in memory, one or two kilobytes each."""


class HostedRegistry:
    def __init__(
        self, store: Store, releases: ReleaseLists, key: RegistryKey, hub_url: str = ""
    ) -> None:
        self.hub_url = hub_url
        self._store = store
        self._releases = releases
        self._key = key
        self._executor = ThreadPoolExecutor(1, "registry")
        self._memo: LRUCache[tuple[str, str], SignedResource] = LRUCache(MEMO_MAX)
        self._chunks: dict[str, Chunks] = {}
        self._changes: dict[str, int] = {}
        self._generation = 0
        self._building = SingleFlight[SignedResource]()
        store.subscribe(self._changed)

    async def get(self, repository: str, path: str) -> SignedResource:
        """`names`, `versions`, `packages/NAME` or `policies/NAME` of a repository. Raises NotFound.

        The caller checks that the repository exists and may be read.
        """
        memo = self._memo.get((repository, path))
        if memo is not None:
            return memo
        kind, _, name = path.partition("/")
        if kind == "packages":
            return await self._package(repository, name)
        if kind == "policies":
            return self._policy(repository, name)
        return await self._get_list(repository, path)

    async def entries(self, repository: str, path: str) -> dict[str, bytes]:
        """Return each package's up-to-date encoded entry in `names` or `versions`."""
        chunks = self._chunks_of(repository)
        await chunks.refresh()
        return chunks.entries(path)

    async def warm(self) -> None:
        """Build the public lists ahead of the first request."""
        for path in ("names", "versions"):
            await self._get_list(PUBLIC, path)

    def persist_to(self, path: Path) -> None:
        """Persist the public lists in this file, and reuse entries saved before a restart."""
        self._chunks_of(PUBLIC).persist_to(path)

    async def save(self) -> None:
        """Save the public lists to disk to speed up the next start."""
        await self._chunks_of(PUBLIC).packages.save()

    def state(self, repository: str) -> tuple[int, int]:
        """Return a value that changes with the signing key and the repository's packages."""
        return self._generation, self._changes.get(repository, 0)

    async def run_in_thread(self, build: Callable[[], T]) -> T:
        """Run a slow build on the registry's thread, which `close` waits for."""
        return await asyncio.get_running_loop().run_in_executor(self._executor, build)

    def is_large(self, repository: str, name: str) -> bool:
        """Whether a package's entry takes too long to build on the event loop."""
        with self._store.view() as view:
            return view.count(Release, repository, name) > OFF_LOOP_RELEASES

    async def _package(self, repository: str, name: str) -> SignedResource:
        key = repository, f"packages/{name}"

        async def build_large() -> SignedResource:
            signed = await self.run_in_thread(lambda: self._build_package(repository, name))
            if self._building.is_current(key):  # otherwise, a concurrent write outdated it
                self._memo[key] = signed
            return signed

        if self.is_large(repository, name):
            return await self._building.run(key, build_large)
        signed = self._memo[key] = self._build_package(repository, name)
        return signed

    def _build_package(self, repository: str, name: str) -> SignedResource:
        with self._store.view() as view:
            package = registry.package(view, repository, name, hub_url=self.hub_url)
        if package is None:
            raise NotFound
        return self._sign(wire.encode_package(package))

    def _policy(self, repository: str, name: str) -> SignedResource:
        with self._store.view() as view:
            policy = policies.find(view, repository, name)
        signed = self._sign(wire.encode_policy(policies.resource(policy)))
        self._memo[repository, f"policies/{name}"] = signed
        return signed

    async def _get_list(self, repository: str, path: str) -> SignedResource:
        """`names` or `versions`; simultaneous callers share one build."""
        return await self._building.run((repository, path), lambda: self._build(repository, path))

    async def _build(self, repository: str, path: str) -> SignedResource:
        chunks = self._chunks_of(repository)
        await chunks.refresh()
        seen = self.state(repository)
        runs = chunks.runs(path)

        def build() -> SignedResource:
            return _tagged(chunks.seal(path, runs, self._key.private))

        if sum(len(joined) for _, joined in runs) <= OFF_LOOP_SIZE:
            signed = build()
        else:
            signed = await self.run_in_thread(build)
        # Do not cache a result that a concurrent write may have outdated.
        if self.state(repository) == seen:
            self._memo[repository, path] = signed
        return signed

    def _chunks_of(self, repository: str) -> Chunks:
        if repository not in self._chunks:
            self._chunks[repository] = Chunks(self._store, self._releases, repository)
        return self._chunks[repository]

    def _sign(self, payload: bytes) -> SignedResource:
        return _tagged(wire.seal(payload, self._key.private))

    def _changed(self, change: Change) -> None:
        if affects_key(change):
            self._memo.clear()
            self._building.forget_all()
            self._generation += 1
        if change.keys is None:
            for chunks in self._chunks.values():
                chunks.packages.invalidate_all()
            return
        for record, key in change.keys:
            if record in (Package, Release):
                self._invalidate(key[0], key[1])
            elif record is Policy:
                self._memo.pop((key[0], f"policies/{key[1]}"), None)

    def _invalidate(self, repository: str, name: str) -> None:
        self._changes[repository] = self._changes.get(repository, 0) + 1
        for path in (f"packages/{name}", "names", "versions"):
            self._memo.pop((repository, path), None)
            self._building.forget((repository, path))
        if repository in self._chunks:
            self._chunks[repository].packages.invalidate((repository, name))

    def attest(self, statement: bytes) -> attestation.Envelope:
        """Sign an attestation statement with the registry key."""
        return attestation.sign(statement, self._key.private)

    def close(self) -> None:
        """Shut down the executor after its pending work finishes."""
        self._executor.shutdown(wait=True)


def _tagged(body: bytes) -> SignedResource:
    return SignedResource(body, f'"{hashlib.sha256(body).hexdigest()[:32]}"')
