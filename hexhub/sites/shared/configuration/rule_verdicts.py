"""Explains why rules allow or block a release, for the CLI and the rules page."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog import packages
from hexhub.domain.catalog.typed_packages import Intent
from hexhub.domain.core.typed_names import Match
from hexhub.domain.rules import release_rules
from hexhub.domain.rules.known_package import State
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.domain.rules.release_rules import RuleSet, Verdict
from hexhub.hub import Hub
from hexhub.schema import Rule
from hexhub.sites.shared.catalog import typed_packages
from hexhub.sites.shared.configuration import rule_effects

REMOVED = "the upstream removed it, and only a cached tarball is kept for lock files"


async def evaluate_release(
    hub: Hub, repository: str, name: str, version: str, extra: Iterable[Rule] = ()
) -> Verdict:
    """Evaluate a release against a repository's rules, plus inactive `extra` rules.

    Raises NotFound for an unknown repository.
    """
    return (await _preview_download(hub, repository, name, version, extra))[0]


async def explain(
    hub: Hub, viewer: Viewer, repository: str, name: str, version: str
) -> tuple[Verdict, Match]:
    """Like `evaluate_release` for a typed name, which may not be that of any release."""
    verdict, is_found = await _preview_download(hub, repository, name, version, ())
    if is_found is None:
        with hub.store.view() as view:
            is_found = bool(packages.get_visible_release(view, viewer, repository, name, version))
    if is_found:
        match = Match([f"{repository}/{name} {version}"])
        if verdict.refused and verdict.rule is not None:
            rule_effects.warn_of_older_members(hub, match, verdict.rule, name)
        return verdict, match
    match = await typed_packages.check(hub, viewer, repository, name, version, Intent.EXACT)
    if not match.warnings:
        match.warn("The upstream did not confirm this release, so the verdict uses cached data")
    return verdict, match


async def _preview_download(
    hub: Hub, repository: str, name: str, version: str, extra: Iterable[Rule]
) -> tuple[Verdict, bool | None]:
    """Return a download's verdict and, unless the name is hosted, whether the mirror finds it."""
    with hub.store.view() as view:
        release_rules.require_repository(view, repository)
    filtered, mirror = hub.registry.filtered, hub.upstreams.mirror(repository)
    more = [rule for rule in extra if rule.repository == repository]
    rules = RuleSet([*filtered.rules.for_repository(repository).rules, *more])
    if mirror is None or mirror.names.source(name) is PackageSource.HOSTED:
        return filtered.verdict(repository, name, version, rules), None
    verdict, is_found = await mirror.preview_tarball(name, version, rules)
    if await removed_upstream(hub, repository, name, version):
        verdict = replace(verdict, why=f"{verdict.why}; {REMOVED}")
    return verdict, is_found


async def removed_upstream(hub: Hub, repository: str, name: str, version: str) -> bool:
    """Whether the upstream is known to have removed a release."""
    if (mirror := hub.upstreams.mirror(repository)) is None:
        return False
    return (await mirror.releases.cached(name, version)).state is State.REMOVED
