"""Explains why rules allow or block a release, for the CLI and the rules page."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace

from hexhub.domain.catalog import advisories, registry
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.domain.rules.release_rules import RuleSet, Verdict
from hexhub.errors import HubError, NotFound
from hexhub.formats import registry as wire
from hexhub.hub import Hub
from hexhub.mirror.release_status import State
from hexhub.schema import PUBLIC, Organization, Package, Rule

REMOVED = "the upstream removed it, and only a cached tarball is kept for lock files"


async def evaluate_release(
    hub: Hub, repository: str, name: str, version: str, extra: Iterable[Rule] = ()
) -> Verdict:
    """Evaluate a release against a repository's rules, plus inactive `extra` rules.

    Raises NotFound for an unknown repository.
    """
    return (await package_evaluator(hub, repository, name, extra))(version)


async def package_evaluator(
    hub: Hub, repository: str, name: str, extra: Iterable[Rule] = ()
) -> Callable[[str], Verdict]:
    """Load a package's metadata once and return a function that evaluates its versions."""
    with hub.store.view() as view:
        if repository != PUBLIC and view.get(Organization, repository) is None:
            raise NotFound(f"no repository {repository[:100]}")
        ours = view.get(Package, PUBLIC, name) is not None
    if repository == PUBLIC and ours and hub.source_of(repository, name) is PackageSource.HOSTED:
        free = Verdict(
            False, None, "it is published here, and the rules of hexpm apply to upstream packages"
        )
        return lambda version: free
    more = [rule for rule in extra if rule.repository == repository]
    rules = RuleSet([*hub.registry.filtered.rules.for_repository(repository).rules, *more])
    package = await _facts(hub, repository, name) if rules.needs_facts else None
    if package is not None and repository == PUBLIC and rules.asks_for_licenses and hub.mirror:
        package = await hub.mirror.licenses.attach(package)
    if package is not None and repository == PUBLIC:
        with hub.store.view() as view:
            package = advisories.with_local_advisories(view, package)

    mirror = hub.mirror if repository == PUBLIC else None
    entry = package or (await mirror.releases.cached_entry(name) if mirror else None)

    def judged(version: str) -> Verdict:
        found = rules.evaluate(name, version, package, hub.now())
        if mirror and mirror.releases.known(name, version, entry).state is State.REMOVED:
            return replace(found, why=f"{found.why}; {REMOVED}")
        return found

    return judged


async def removed_upstream(hub: Hub, repository: str, name: str, version: str) -> bool:
    """Whether the upstream is known to have removed a release."""
    if hub.mirror is None or repository != PUBLIC:
        return False
    return (await hub.mirror.releases.cached(name, version)).state is State.REMOVED


async def _facts(hub: Hub, repository: str, name: str) -> wire.RegistryPackage | None:
    """Return a package's registry entry, or None, in which case rules fail closed."""
    if repository != PUBLIC:
        with hub.store.view() as view:
            return registry.package_with_licenses(view, repository, name)
    try:
        return (await hub.mirror.package(name))[1] if hub.mirror is not None else None
    except HubError:
        return None
