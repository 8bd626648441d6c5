"""Serves organization registries with rule-blocked releases filtered out.

Hosted public packages are never filtered: the rules of `hexpm` apply only to upstream releases.
"""

from __future__ import annotations

from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING

from cachetools import LRUCache

from hexhub.derived.active_rules import ActiveRules
from hexhub.derived.blocked_memo import BlockedMemo, next_expiry
from hexhub.domain.catalog import hosted_verdicts, registry
from hexhub.domain.rules.precedence import RuleSet
from hexhub.domain.rules.release_rules import ALLOWED, Blocked, Verdict
from hexhub.errors import NotFound
from hexhub.formats.repository import registry as wire
from hexhub.runtime.single_flight import SingleFlight
from hexhub.schema import PUBLIC, Package, Release
from hexhub.services.repositories import SignedResource, signing
from hexhub.services.repositories.hosted import HostedRegistry
from hexhub.services.repositories.registry_key import RegistryKey
from hexhub.services.repositories.signing import Signed, SignedMemo

if TYPE_CHECKING:
    from cluster import Change, Store, View

MEMO_MAX = 2000


class FilteredRepositories:
    def __init__(
        self, own: HostedRegistry, rules: ActiveRules, store: Store, key: RegistryKey
    ) -> None:
        self.rules = rules
        self._own = own
        self._store = store
        self._key = key
        self._memo = SignedMemo[tuple[str, str]](MEMO_MAX)
        self._building = SingleFlight[Signed]()
        self._blocked = BlockedMemo()
        self._revisions: LRUCache[tuple[str, str], object] = LRUCache(MEMO_MAX)
        """A unique token for each evaluated package, which a change discards."""
        store.subscribe(self._changed)

    def _changed(self, change: Change) -> None:
        # A change without keys also increments `rules.changes`.
        for record, key in change.keys or ():
            if record in (Package, Release) and key[0] != PUBLIC:
                self._revisions.pop((key[0], key[1]), None)

    async def get(self, repository: str, path: str) -> SignedResource:
        """A registry file without blocked releases. Raises NotFound, RefusedByRule."""
        ruled = repository != PUBLIC and bool(self.rules.for_repository(repository).rules)
        if not ruled or path.startswith("policies/"):
            return await self._own.get(repository, path)
        source = (self._own.state(repository), self.rules.changes)
        cached = self._memo.get((repository, path), source, self.rules.now())
        if cached is None:
            rules = self.rules.for_repository(repository)
            make = partial(self._make, repository, path, rules, source)
            kind, _, name = path.partition("/")
            if kind == "packages" and not self._own.is_large(repository, name):
                built = make()
            else:
                build = partial(self._own.run_in_thread, make)
                built = await self._building.run((repository, path, source), build)
            cached = self._memo.put((repository, path), built)
        return cached.resource

    async def blocked(self, repository: str, name: str) -> Blocked:
        """Return the releases that `packages/NAME` omits, with their reasons."""
        rules = self.rules.for_repository(repository)
        if repository == PUBLIC or not rules.rules:
            return {}
        evaluate = partial(self._evaluate, repository, name, rules)

        async def build() -> Blocked:
            if self._own.is_large(repository, name):
                return await self._own.run_in_thread(evaluate)
            return evaluate()

        source = (self._revisions.setdefault((repository, name), object()), self.rules.changes)
        return await self._blocked.get((repository, name), source, self.rules.now(), build)

    def is_blocked(self, repository: str, name: str, version: str) -> bool:
        """Whether `packages/NAME` omits a release. The package's other releases are not read."""
        return self.verdict(repository, name, version).refused

    def require_unblocked(self, release: Release) -> None:
        """Raise RefusedByRule for a hosted release that a rule blocks."""
        name, version = release.package, release.version
        self.rules.enforce(name, version, self.verdict(release.repository, name, version))

    def verdict(
        self, repository: str, name: str, version: str, rules: RuleSet | None = None
    ) -> Verdict:
        """Decide on the download of a hosted release. `rules` replaces the active ones."""
        rules, now = rules or self.rules.for_repository(repository), self.rules.now()
        if not rules.rules:
            return ALLOWED
        with self._store.view() as view:
            return hosted_verdicts.of_release(view, rules, repository, name, version, now)

    def _evaluate(self, repository: str, name: str, rules: RuleSet) -> Blocked:
        with self._store.view() as view:
            found = registry.package(view, repository, name, dependencies=False)
            return hosted_verdicts.of_package(view, rules, found, self.rules.now()) if found else {}

    def _make(
        self, repository: str, path: str, rules: RuleSet, source: tuple[object, ...]
    ) -> Signed:
        with self._store.view() as view:
            if path.startswith("packages/"):
                name = path.removeprefix("packages/")
                found = registry.package(view, repository, name, hub_url=self._own.hub_url)
                if found is None:
                    raise NotFound
                blocked = hosted_verdicts.of_package(view, rules, found, self.rules.now())
                payload = wire.encode_package(signing.remove_blocked(found, blocked))
                until = next_expiry(blocked)
            else:
                payload, until = self._list(view, repository, path, rules)
        return Signed(source, signing.sign(payload, self._key.private, until))

    def _list(
        self, view: View, repository: str, path: str, rules: RuleSet
    ) -> tuple[bytes, datetime | None]:
        """`names` or `versions`, and when the next release is unblocked."""
        now = self.rules.now()
        chunks: list[bytes] = []
        untils: list[datetime] = []
        for row in view.scan(Package, repository):
            found = registry.package(view, repository, row.name, dependencies=False)
            if found is None:
                continue
            blocked = hosted_verdicts.of_package(view, rules, found, now)
            untils += [each.until for each in blocked.values() if each.until]
            free = {release.version for release in found.releases} - blocked.keys()
            if free:
                chunks.append(_entry(view, row, path, free))
        return wire.join(chunks, repository), min(untils, default=None)


def _entry(view: View, row: Package, path: str, free: set[str]) -> bytes:
    if path == "names":
        return wire.names_chunk(registry.names_entry(row))
    releases = [
        release
        for release in registry.sorted_releases(view, row.repository, row.name)
        if release.version in free
    ]
    about = registry.relevant_advisories(view, row.repository, row.name, releases)
    return wire.versions_chunk(registry.versions_entry(row.name, releases, about))
