"""Names the dependencies that keep clients from installing an exempted release.

A resolver skips such a release silently, and retains the vulnerable version. Exempting the
dependencies automatically would weaken their rules.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from hexhub.domain.catalog import registry
from hexhub.domain.core.typed_names import Match
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.domain.rules.release_rules import Blocked
from hexhub.errors import HubError, NotFound
from hexhub.formats.configuration.rule_names import ALLOWING, display_name
from hexhub.formats.repository import registry as wire, resolution
from hexhub.hub import Hub
from hexhub.schema import PUBLIC

TIME_LIMIT_S = 10.0
NAMED_MAX = 20


async def warn(hub: Hub, match: Match, repository: str, name: str, version: str) -> None:
    """Warn if a required dependency of a release has no allowed version, or cannot be checked."""
    rules = hub.registry.filtered.rules
    if all(
        r.kind in ALLOWING
        for each in (repository, PUBLIC)
        for r in rules.for_repository(each).rules
    ):
        return
    search, title, found = _Search(hub), f"{repository}/{name} {version}", set[str]()
    try:
        async with asyncio.timeout(TIME_LIMIT_S):
            found = await search.blockers(repository, name, f"== {version}")
    except TimeoutError:
        search.is_complete = False
    if found:
        more = f", and {len(found) - NAMED_MAX} more" * (len(found) > NAMED_MAX)
        names = ", ".join(sorted(found)[:NAMED_MAX])
        match.warn(
            f"Clients cannot install {title} until you also allow its dependencies: {names}{more}"
        )
    if not search.is_complete:
        match.warn(
            f"Some dependencies of {title} could not be looked up, so rules may still block them. "
            "When the hub can fetch or has imported them, check this release with `hexhub rules explain`"
        )


class _Search:
    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._results: dict[tuple[str, str, str], set[str]] = {}
        self.is_complete = True

    async def blockers(self, repository: str, name: str, requirement: str) -> set[str]:
        """Return the releases to allow so that a requirement can be met; none if it already can."""
        key = (repository, name, requirement)
        if key not in self._results:
            self._results[key] = set()  # ends a cycle
            self._results[key] = await self._find(*key)
        return self._results[key]

    async def _find(self, repository: str, name: str, requirement: str) -> set[str]:
        releases, blocked = await self._load(repository, name)
        matching = list(resolution.candidates(releases, requirement))
        best: set[str] = set()
        for release in [each for each in matching if each.version not in blocked] or matching[:1]:
            await asyncio.sleep(0)
            found = set()
            if (verdict := blocked.get(release.version)) and verdict.rule:
                found.add(
                    f"{repository}/{name} {release.version} (rule '{display_name(verdict.rule.id)}')"
                )
            for each in release.dependencies:
                if not each.optional:
                    found |= await self.blockers(
                        each.repository or repository, each.package, each.requirement
                    )
            if not found:
                return found
            best = best or found
        return best

    async def _load(
        self, repository: str, name: str
    ) -> tuple[Sequence[wire.RegistryRelease], Blocked]:
        hub, mirror = self._hub, self._hub.upstreams.mirror(repository)
        if mirror is None or mirror.names.source(name) is PackageSource.HOSTED:
            releases = await asyncio.to_thread(self._hosted_releases, repository, name)
            return releases, await hub.registry.filtered.blocked(repository, name)
        try:
            known = await mirror.releases.look_up_package(name)
        except HubError as error:
            self.is_complete &= isinstance(error, NotFound)
            return (), {}
        verdicts = await mirror.verdicts.of_package(known, download=False)
        blocked = {key: each for key, each in verdicts.blocked.items() if verdicts.blocks(key)}
        return list(known.releases.values()), blocked

    def _hosted_releases(self, repository: str, name: str) -> Sequence[wire.RegistryRelease]:
        with self._hub.store.view() as view:
            package = registry.package(view, repository, name)
        return package.releases if package else ()
