"""Explains why rules allow or block a release, for the CLI and the rules page."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from hexhub.actions.catalog import typed_packages
from hexhub.actions.rules import blocked_dependencies, rule_effects
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog import packages
from hexhub.domain.catalog.typed_packages import Intent
from hexhub.domain.core.typed_names import Match
from hexhub.domain.rules import precedence, release_rules
from hexhub.domain.rules.known_package import State
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.domain.rules.precedence import RuleSet
from hexhub.domain.rules.release_rules import Verdict
from hexhub.formats.configuration.rule_names import ALLOWING
from hexhub.formats.repository.resource_path import NAME_MAX
from hexhub.hub import Hub
from hexhub.mirror.releases.tarball_downloads import Lookup
from hexhub.schema import PUBLIC, Rule

REMOVED = "the upstream removed it, and only a cached tarball is kept for lock files"
UNCONFIRMED = {
    Lookup.NOT_FOUND: "was not found",
    Lookup.NOT_CACHED: "is not cached, so the hub has not confirmed that it exists",
    Lookup.UNAVAILABLE: "was evaluated with cached data, because the upstream is unavailable",
}


async def evaluate_release(
    hub: Hub, repository: str, name: str, version: str, extra: Iterable[Rule] = ()
) -> Verdict:
    """Evaluate a release against a repository's rules, plus inactive `extra` rules.

    Raises NotFound for an unknown repository.
    """
    return (await _preview_download(hub, repository, name, version, extra))[0]


async def explain(
    hub: Hub, viewer: Viewer, repository: str, name: str, version: str
) -> tuple[Verdict, Match, Lookup]:
    """Like `evaluate_release` for a typed name, which may not be that of any release."""
    verdict, lookup = await _preview_download(hub, repository, name, version, ())
    if lookup is None:
        with hub.store.view() as view:
            release = packages.get_visible_release(view, viewer, repository, name, version)
        lookup = Lookup.FOUND if release else Lookup.NOT_FOUND
    title = f"{repository}/{name[:NAME_MAX]} {version[:NAME_MAX]}"
    if lookup is Lookup.FOUND:
        match = Match([title])
        if repository == PUBLIC:  # the default, so the repository may have been omitted
            (found,) = await typed_packages.resolve_all(hub, viewer, [(PUBLIC, name, Intent.EXACT)])
            if found.matched and found.suggestions:
                match.warn(f"This verdict applies only to {title}", found.suggestions)
    else:
        match = await typed_packages.check(hub, viewer, repository, name, version, Intent.EXACT)
        if lookup is not Lookup.NOT_FOUND or not match.warnings:
            likely, match = match.suggestions, Match()
            match.warn(f"{title} {UNCONFIRMED[lookup]}", likely)
    if verdict.refused and verdict.rule is not None and lookup is not Lookup.NOT_FOUND:
        rule_effects.warn_of_client_caches(hub, match, verdict.rule)
    if (
        not verdict.refused
        and lookup is Lookup.FOUND
        and _is_exempted(hub, repository, name, version)
    ):
        await blocked_dependencies.warn(hub, match, repository, name, version)
    return verdict, match, lookup


def _is_exempted(hub: Hub, repository: str, name: str, version: str) -> bool:
    rules = hub.registry.filtered.rules.for_repository(repository).rules
    return any(each.kind in ALLOWING and precedence.matches(each, name, version) for each in rules)


async def _preview_download(
    hub: Hub, repository: str, name: str, version: str, extra: Iterable[Rule]
) -> tuple[Verdict, Lookup | None]:
    """Return a download's verdict and, unless the name is hosted, whether the mirror finds it."""
    with hub.store.view() as view:
        release_rules.require_repository(view, repository)
    filtered, mirror = hub.registry.filtered, hub.upstreams.mirror(repository)
    more = [rule for rule in extra if rule.repository == repository]
    stored = filtered.rules.for_repository(repository).rules
    rules = RuleSet(list({rule.id: rule for rule in (*stored, *more)}.values()))
    if mirror is None or mirror.names.source(name) is PackageSource.HOSTED:
        return filtered.verdict(repository, name, version, rules), None
    verdict, lookup = await mirror.preview_tarball(name, version, rules)
    if await removed_upstream(hub, repository, name, version):
        verdict = replace(verdict, why=f"{verdict.why}; {REMOVED}")
    return verdict, lookup


async def removed_upstream(hub: Hub, repository: str, name: str, version: str) -> bool:
    """Whether the upstream is known to have removed a release."""
    if (mirror := hub.upstreams.mirror(repository)) is None:
        return False
    return (await mirror.releases.cached(name, version)).state is State.REMOVED
