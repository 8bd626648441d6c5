"""Checks locked releases against the registry, stored advisories and rules.

Stored advisories, `deny` rules and removals need only a name and a version, so they apply even
when the registry entry cannot be loaded.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from hexhub.derived import time_slices
from hexhub.derived.active_rules import ActiveRules
from hexhub.derived.blocked_memo import next_expiry
from hexhub.domain.accounts import viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog import advisories, hosted_verdicts, registry
from hexhub.domain.operations import mirror_transfers
from hexhub.domain.projects import accepted_advisories, lock_findings
from hexhub.domain.projects.lock_findings import (
    NO_UPSTREAM,
    OTHER_REPOSITORY,
    OUTAGE,
    UNCONFIRMED,
    CheckedRelease,
    Finding,
)
from hexhub.domain.rules import release_rules
from hexhub.domain.rules.known_package import KnownPackage, State
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.domain.rules.release_rules import ALLOWED, Blocked, Verdict
from hexhub.domain.rules.upstream_names import is_fork, is_unchecked_import
from hexhub.errors import HubError
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.formats.repository.registry_values import RegistryPackage, RegistryRelease
from hexhub.mirror.cache.running_fetches import waiting_for_misses
from hexhub.schema import PUBLIC, AcceptedAdvisory, Package, Removed
from hexhub.services.repositories import fork_advisories
from hexhub.services.repositories.outage_readiness import OutageReadiness
from hexhub.timings import Timings

if TYPE_CHECKING:
    from cluster import Store, View
    from hexhub.mirror.mirror import Mirror
    from hexhub.mirror.named_upstreams import NamedUpstreams
    from hexhub.mirror.releases.release_status import ReleaseStatus
    from hexhub.mirror.sources.sources import Sources

CONCURRENCY = 16
UPGRADES_CACHED_MAX = 32
CACHED_MAX = 3000
UNCONFIRMED_AFTER = timedelta(days=1)
"""From this age, a stale entry no longer shows that a release is free of advisories."""

PackageKey = tuple[str, str]
"""Repository and package."""


@dataclass(frozen=True, slots=True)
class RegistryFacts:
    """Registry data for a locked release.

    For a package hosted here (`own`), `package` lists only that release.
    """

    package: RegistryPackage | None = None
    release: RegistryRelease | None = None
    own: bool = False
    clash: str | None = None
    """The package's, if the hosted release has yet to be compared with the upstream's."""
    hidden: bool = False
    """Whether the package is hosted here, and the viewer may not see it."""
    not_checked: str | None = None
    stale: bool = False
    as_of: datetime | None = None
    """When the upstream last confirmed a stale entry, directly or through agreeing lists."""
    is_offline: bool = False
    """Whether the node is configured as offline, so that its entries are old by design."""
    removed: bool = False
    """Whether the upstream removed the release."""
    withheld: bool = False
    """Whether the upstream has the package, and this hub withholds it."""
    contradicted: bool = False
    signature_failure: str | None = None
    is_unconfirmed: bool = False
    flagged: RegistryPackage | None = None
    """For an upstream release in any state: that release alone, with all of its known flags."""
    inherited: Sequence[Finding] = ()
    """The original's advisories: the stored ones for a private copy, and all for a fork."""
    is_fork: bool = False
    """Whether this private package took, or may have taken, a name that the upstream had."""
    undecided_since: datetime | None = None
    """When the package was created, if only the upstream's dates show whether it is a fork."""
    original: fork_advisories.Original | None = None
    verdict: Verdict = ALLOWED
    known: KnownPackage | None = None
    blocked: Blocked = field(default_factory=dict)
    """The blocked releases of an upstream package, if the locked one needs an update."""


class LockCheck:
    """Serves one request or one pass over many lock files, and caches its registry data."""

    def __init__(
        self,
        store: Store,
        rules: ActiveRules,
        upstreams: NamedUpstreams,
        sources: Sources,
        timings: Timings,
        hub_url: str,
        viewer: Viewer = viewers.UNRESTRICTED,
        *,
        is_cache_only: bool = False,
    ) -> None:
        self._hub_url = hub_url
        self.readiness = OutageReadiness(store, upstreams, sources)
        self._sources = sources
        self._is_cache_only = is_cache_only
        self._viewer = viewer
        self._timings = timings
        self._store = store
        self._rules = rules
        self._upstreams = upstreams
        self._started_at = rules.now()
        self._cached: dict[LockedRelease, RegistryFacts] = {}
        self._upgrades: dict[tuple[PackageKey, frozenset[str]], lock_findings.Upgrades] = {}

    def for_viewer(self, viewer: Viewer, *, is_cache_only: bool = False) -> LockCheck:
        """Return a check that treats the hosted packages hidden from a viewer as missing.

        With `is_cache_only`, it sends no upstream request.
        """
        parts = self._store, self._rules, self._upstreams, self._sources, self._timings
        return LockCheck(*parts, self._hub_url, viewer, is_cache_only=is_cache_only)

    async def check(
        self,
        releases: Sequence[LockedRelease],
        in_scope: Callable[[str], bool],
        organization: str | None = None,
        project: str = "",
        file: str = "",
    ) -> list[CheckedRelease]:
        """Return each release with its findings, applying the project's accepted advisories."""
        facts = await self.load(releases, in_scope)
        if stale := {
            each: at
            for each in releases
            if (at := facts[each].as_of) and (each.organization == PUBLIC or facts[each].own)
        }:
            with self._store.view() as view:
                later = _transferred_at(view)
            facts = facts | {
                each: replace(facts[each], as_of=later)
                for each, at in stale.items()
                if later and later > at
            }
        accepted: Mapping[str, AcceptedAdvisory] = {}
        if organization is not None:
            with self._store.view() as view:
                now = self._rules.now()
                accepted = accepted_advisories.in_effect(view, organization, project, now)
        checked = await time_slices.read(
            self._store,
            releases,
            lambda view, each: self._check(view, each, facts[each], accepted, file),
        )
        fixable = [
            (index, each)
            for index, each in enumerate(checked)
            if each.findings and (known := facts[each.release]).package is not None
            if not known.withheld
        ]

        def suggest_updates() -> None:
            locked = {(each.organization, each.name): each.version for each in releases}
            needed = _requirements(facts)
            for index, each in fixable:
                known = facts[each.release]
                checked[index] = self._with_update(each, known, needed, locked, accepted)

        if fixable:  # a package can have thousands of versions to consider
            await asyncio.to_thread(suggest_updates)
        return checked

    def _check(
        self,
        view: View,
        locked: LockedRelease,
        facts: RegistryFacts,
        accepted: Mapping[str, AcceptedAdvisory],
        file: str,
    ) -> CheckedRelease:
        not_checked = facts.not_checked
        if not_checked == OTHER_REPOSITORY:
            return CheckedRelease(locked, not_checked=not_checked)
        # Evidence against a release applies even if its entry is missing or cannot be revalidated.
        if facts.flagged is not None:
            found = lock_findings.of_release(locked, facts.flagged, facts.flagged.releases[0])
        elif facts.package is not None and facts.release is not None:
            found = lock_findings.of_release(locked, facts.package, facts.release)
        else:
            found = [] if facts.hidden else _stored_advisories(view, locked)
        named = {id for each in found for id in (each.id, *each.aliases)}
        found += [each for each in facts.inherited if named.isdisjoint((each.id, *each.aliases))]
        # Without a release, the other rules block only because its data is missing.
        verdict = facts.verdict
        is_denied = verdict.rule is not None and verdict.rule.kind == "deny"
        if verdict.refused and (is_denied or facts.release is not None):
            found.append(lock_findings.of_verdict(verdict))
        found += lock_findings.of_commit(locked)
        if facts.withheld:
            found.append(lock_findings.WITHHELD)
        if (absent := self._absence(view, locked, facts, file)) is not None:
            found.append(absent)
        found.sort(key=lambda each: -lock_findings.rank(each.severity))
        pairs = [(each, lock_findings.acceptance_of(each, accepted)) for each in found]
        is_stale = facts.stale and not_checked is None
        is_recent = facts.as_of is not None and self._rules.now() - facts.as_of < UNCONFIRMED_AFTER
        if is_stale and not (is_recent or facts.is_offline):
            not_checked = UNCONFIRMED
        return CheckedRelease(
            locked,
            findings=tuple(each for each, row in pairs if row is None),
            accepted=tuple((each, row) for each, row in pairs if row is not None),
            not_checked=not_checked,
            stale=is_stale,
            as_of=facts.as_of,
            contradicted=facts.contradicted,
            signature_failure=facts.signature_failure,
            is_unconfirmed=facts.is_unconfirmed and facts.not_checked is None,
            is_hosted=facts.own,
            known=facts.known,
        )

    def _absence(
        self, view: View, locked: LockedRelease, facts: RegistryFacts, file: str
    ) -> Finding | None:
        """The finding for a release that was removed or never existed."""
        if facts.release is not None and not lock_findings.checksum_differs(locked, facts.release):
            return None
        key = (locked.organization, locked.name)
        removal = view.get(Removed, *key, locked.version) or view.get(Removed, *key, "")
        if removal and viewers.may_see(view, self._viewer, *key):
            return Finding("removed", "high", "administrator", "removed by an administrator")
        if facts.removed:
            return Finding("removed", "high", "upstream", "removed from the upstream")
        if facts.release is not None or facts.not_checked or facts.withheld:
            return None
        text = "release not found" if facts.package else "package not found"
        if file == "rebar.lock" and not facts.package:  # it may belong to any other repository
            return Finding("unknown", "medium", "missing", text)
        # It may be malware that the upstream removed before this hub cached the package.
        return Finding("unknown", "high", "missing", text)

    def _with_update(
        self,
        checked: CheckedRelease,
        facts: RegistryFacts,
        needed: Mapping[PackageKey, Mapping[str, Sequence[str]]],
        locked: Mapping[PackageKey, str],
        accepted: Mapping[str, AcceptedAdvisory],
    ) -> CheckedRelease:
        key = (checked.release.organization, checked.release.name)
        # All lock files of a pass share the evaluation of a hosted package's releases.
        shared = (key, frozenset(accepted))
        upgrades = self._upgrades.get(shared) if facts.own else None
        if upgrades is None:
            package, blocked, unfixed = facts.package, facts.blocked, set()
            if facts.own:
                with self._store.view() as view:
                    if (package := registry.package(view, *key)) is not None:
                        rules, now = release_rules.for_repository(view, key[0]), self._rules.now()
                        blocked = hosted_verdicts.of_package(view, rules, package, now)
                        if facts.original is not None:
                            unfixed = fork_advisories.list_inheriting(view, package, facts.original)
            if package is None:
                return checked
            upgrades = lock_findings.Upgrades(
                replace(package, repository=key[0]),
                lambda each: (
                    each.version in blocked or each.version in unfixed or bool(each.contradiction)
                ),
                accepted,
            )
            if facts.own and len(self._upgrades) < UPGRADES_CACHED_MAX:
                self._upgrades[shared] = upgrades
        fixes = {
            level: upgrades.lowest_passing(
                level, checked.release.version, needed.get(key, {}), locked
            )
            for level in lock_findings.LEVELS[: lock_findings.rank(checked.worst)]
        }
        clean, held_by = fixes[lock_findings.LEVELS[0]]
        checked = replace(checked, clean=clean, held_by=held_by, fixes=fixes)
        if clean or facts.own or not facts.package or not next_expiry(facts.blocked):
            return checked
        lasting = {version for version, each in facts.blocked.items() if each.until is None}
        later, _ = lock_findings.Upgrades(
            replace(facts.package, repository=key[0]),
            lambda each: each.version in lasting or bool(each.contradiction),
            accepted,
        ).lowest_passing(
            lock_findings.LEVELS[0], checked.release.version, needed.get(key, {}), locked
        )
        is_denied = later and self._rules.for_repository(key[0]).applicable(key[1], later).deny
        return checked if is_denied else replace(checked, fix_in_cooldown=later)

    async def load(
        self, releases: Sequence[LockedRelease], in_scope: Callable[[str], bool]
    ) -> dict[LockedRelease, RegistryFacts]:
        """Load the registry data of each release.

        A repository that is not `in_scope` looks exactly like a third-party repository.
        """
        found: dict[LockedRelease, RegistryFacts] = {}
        remote: dict[Mirror, list[LockedRelease]] = defaultdict(list)
        named = {each.row.name: each for each in self._upstreams}

        def load_local(each: LockedRelease) -> None:
            upstream = named.get(each.organization)
            mirror = upstream.mirror if upstream else self._upstreams.mirror(PUBLIC)
            if not in_scope(upstream.row.organization if upstream else each.organization):
                found[each] = RegistryFacts(not_checked=OTHER_REPOSITORY)
            elif facts := self._cached.get(each) or (not upstream and self._local(each, mirror)):
                found[each] = self._remember(each, facts)
            else:
                assert mirror is not None
                found[each] = RegistryFacts(not_checked=OUTAGE)  # until the upstream responds
                remote[mirror].append(each)

        await time_slices.gather(map(load_local, releases))
        # Each upstream has its own workers, so that one that hangs cannot delay the others.
        await asyncio.gather(
            *(self._load_remote(*each, found) for each in remote.items()),
            *(self._load_original(each, found) for each in found if found[each].clash),
        )
        return found

    async def _load_original(
        self, locked: LockedRelease, found: dict[LockedRelease, RegistryFacts]
    ) -> None:
        """The upstream's advisories also apply to a hosted copy, and to a private fork."""
        facts, mirror = found[locked], self._upstreams.mirror(PUBLIC)
        assert mirror is not None
        assert facts.package is not None
        assert facts.release is not None
        copies, is_public = mirror.names.hosted_copies, locked.organization == PUBLIC
        copies = copies.cache_only() if self._is_cache_only else copies
        with self._store.view() as view:
            stored = (
                [] if is_public else _stored_advisories(view, replace(locked, repository=PUBLIC))
            )
        try:
            async with asyncio.timeout(self._timings.lock_check_s):
                flagged = await copies.add_upstream_flags(
                    facts.package, needs_lists=is_public or facts.clash == "exists"
                )
                inherited = (
                    stored if stored and await copies.is_copy(locked.name, facts.release) else ()
                )
                as_of, original = await copies.stale_since(locked.name, facts.release), None
                if facts.is_fork:
                    original = await fork_advisories.load(
                        self._store, copies, locked.name, locked.version, facts.undecided_since
                    )
                if original is not None:
                    inherited, as_of = original.findings, original.stale_since
            loaded = replace(
                facts,
                clash=None,
                flagged=flagged,
                inherited=inherited,
                original=original,
                stale=as_of is not None,
                as_of=as_of,
                is_offline=copies.is_offline,
            )
            found[locked] = self._remember(locked, loaded)
        except (HubError, TimeoutError):
            found[locked] = replace(facts, not_checked=OUTAGE)

    async def _load_remote(
        self, mirror: Mirror, remote: list[LockedRelease], found: dict[LockedRelease, RegistryFacts]
    ) -> None:
        if self._is_cache_only:
            async for each in time_slices.iterate(remote):
                status = await mirror.releases.last_known(each.name, each.version)
                found[each] = await _from_status(mirror, each, status, download=False)
            return

        async def load(pending: Iterator[LockedRelease]) -> None:
            for each in pending:
                with suppress(HubError, TimeoutError):
                    facts = await _from_upstream(mirror, each, self._started_at)
                    found[each] = self._remember(each, facts)
                await asyncio.sleep(0)

        # Cached entries first, so that a hanging upstream cannot use up their time.
        cold = await time_slices.gather(mirror.cached.entry(one.name) is None for one in remote)
        pending = (remote[i] for i in sorted(range(len(remote)), key=cold.__getitem__))
        with suppress(TimeoutError), waiting_for_misses(self._timings.lock_check_s):
            async with asyncio.timeout(self._timings.lock_check_s):
                await asyncio.gather(*(load(pending) for _ in range(CONCURRENCY)))
        for each in remote:  # cached evidence also applies after a failure or the deadline
            facts = found[each]
            has_entry = facts.contradicted or (facts.signature_failure and facts.release)
            if facts.not_checked and not has_entry:
                status = await mirror.releases.cached(each.name, each.version)
                facts = await _from_status(mirror, each, status, download=False)
                found[each] = replace(facts, release=None, not_checked=OUTAGE)
                await asyncio.sleep(0)

    def _remember(self, locked: LockedRelease, facts: RegistryFacts) -> RegistryFacts:
        if len(self._cached) < CACHED_MAX:
            self._cached[locked] = facts
        return facts

    def _local(self, locked: LockedRelease, public: Mirror | None) -> RegistryFacts | None:
        """The facts from this hub's tables, or None if the upstream must be queried."""
        repository, name = locked.organization, locked.name
        mirror = public if repository == PUBLIC else None
        if mirror is not None and mirror.names.source(name) is not PackageSource.HOSTED:
            return None
        with self._store.view() as view:
            hosted = view.get(Package, repository, name)
            if not viewers.may_see(view, self._viewer, repository, name):
                if repository != PUBLIC:
                    return RegistryFacts(not_checked=OTHER_REPOSITORY)
                if hosted is not None:
                    return RegistryFacts(hidden=True, not_checked=None if public else NO_UPSTREAM)
            package = registry.package(
                view, repository, name, locked.version, hub_url=self._hub_url
            )
            rules, now = self._rules.for_repository(repository), self._rules.now()
            verdict = hosted_verdicts.of_release(view, rules, repository, name, locked.version, now)
            forked = is_fork(view, hosted) if hosted and repository != PUBLIC else False
        release = package.releases[0] if package else None
        is_ours = release is not None and not lock_findings.checksum_differs(locked, release)
        has_namesake = bool(mirror and hosted and hosted.clash == "exists")
        if has_namesake and not (is_ours or locked.commit):
            return None  # it may be a release of the package that this one displaced
        if hosted is not None or package is not None:
            package = package or RegistryPackage(name, repository)
            is_private = public and hosted and repository != PUBLIC and hosted.clash != "none"
            is_suspect = (
                is_private or has_namesake or (mirror and hosted and is_unchecked_import(hosted))
            )
            clash = hosted.clash if hosted and release and is_suspect else None
            return RegistryFacts(
                package,
                release,
                True,
                clash,
                is_fork=forked is not False,
                undecided_since=hosted.created_at if hosted and forked is None else None,
                verdict=verdict,
            )
        if repository != PUBLIC:
            return RegistryFacts(own=True, verdict=verdict)
        return RegistryFacts(not_checked=NO_UPSTREAM, verdict=verdict) if public is None else None


async def _from_upstream(mirror: Mirror, locked: LockedRelease, since: datetime) -> RegistryFacts:
    status = await mirror.releases.lookup(locked.name, locked.version, locked.checksum, since)
    return await _from_status(mirror, locked, status, download=status.state is not State.WITHHELD)


async def _from_status(
    mirror: Mirror, locked: LockedRelease, status: ReleaseStatus, *, download: bool
) -> RegistryFacts:
    known, state, verdicts = status.known, status.state, mirror.verdicts
    package, alone = known.entry, known.flagged(locked.version)
    flagged = verdicts.with_advisories(alone)
    if package and (flagged.advisories, flagged.repository) != (
        alone.advisories,
        package.repository,
    ):
        package = verdicts.with_advisories(package)
    found = await verdicts.of_release(known, locked.version, download=download)
    has_findings = found.verdict.refused or lock_findings.of_release(
        locked, flagged, flagged.releases[0]
    )
    blocked: Blocked = {}
    if has_findings or state is not State.PRESENT:
        blocked = (await verdicts.of_package(known, download=download)).blocked
    is_present = state is State.PRESENT
    is_unchecked = found.is_unchecked and is_present
    is_contradicted = state is State.CONTRADICTED or (
        state is State.REMOVED and known.is_only_listed(locked.version)
    )
    failure = mirror.releases.signature_failure(status)
    row = mirror.cached.entry(known.name) if known.entry is not None else None
    is_incomplete = bool(failure) or is_unchecked or is_contradicted or state is State.UNDETERMINED
    return RegistryFacts(
        package,
        status.release if is_present else None,
        not_checked=OUTAGE if is_incomplete else None,
        stale=status.stale,
        as_of=status.as_of if status.stale else None,
        is_offline=mirror.names.hosted_copies.is_offline,
        removed=state is State.REMOVED,
        withheld=state is State.WITHHELD,
        contradicted=is_contradicted,
        signature_failure=failure,
        is_unconfirmed=row is not None and not mirror.trust.is_confirmed(row),
        flagged=flagged,
        verdict=ALLOWED if is_unchecked else found.verdict,
        known=known,
        blocked=blocked,
    )


def _transferred_at(view: View) -> datetime | None:
    """A complete mirror's transfer also confirms the unchanged entries, which it omits."""
    state = mirror_transfers.state(view)
    return state.newest.created_at if state and not state.missing else None


def _stored_advisories(view: View, locked: LockedRelease) -> list[Finding]:
    key = (locked.organization, locked.name.lower())
    rows = advisories.of_package(view, *key)
    return lock_findings.of_advisories(
        [
            advisories.registry_entry(row)
            for row in rows
            if advisories.may_affect(row, *key, locked.version)
        ]
    )


def _requirements(
    facts: Mapping[LockedRelease, RegistryFacts],
) -> dict[PackageKey, dict[str, list[str]]]:
    """For each package, the requirements on it and the locked releases that have them."""
    needed: dict[PackageKey, dict[str, list[str]]] = {}
    for each, known in facts.items():
        for dependency in known.release.dependencies if known.release is not None else ():
            key = (dependency.repository or each.organization, dependency.package)
            dependents = needed.setdefault(key, {}).setdefault(dependency.requirement, [])
            dependents.append(f"{each.name} {each.version}")
    return needed
