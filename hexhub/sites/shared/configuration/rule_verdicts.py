"""Explains why rules allow or block a release, for the CLI and the rules page."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace

from hexhub.domain.catalog import hosted_verdicts
from hexhub.domain.rules.known_package import State
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.domain.rules.release_rules import RuleSet, Verdict
from hexhub.errors import HubError, NotFound
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Organization, Rule

REMOVED = "the upstream removed it, and only a cached tarball is kept for lock files"


async def evaluate_release(
    hub: Hub, repository: str, name: str, version: str, extra: Iterable[Rule] = ()
) -> Verdict:
    """Evaluate a release against a repository's rules, plus inactive `extra` rules.

    Raises NotFound for an unknown repository.
    """
    with hub.store.view() as view:
        if repository != PUBLIC and view.get(Organization, repository) is None:
            raise NotFound(f"no repository {repository[:100]}")
        more = [rule for rule in extra if rule.repository == repository]
        rules = RuleSet([*hub.registry.filtered.rules.for_repository(repository).rules, *more])
        mirror, is_hosted = hub.mirror, hub.source_of(repository, name) is PackageSource.HOSTED
        if mirror is None or is_hosted:
            return hosted_verdicts.of_release(view, rules, repository, name, version, hub.now())
    is_requestable = False
    if rules.needs_facts:
        with suppress(HubError):  # rules then fail closed, unless the entry is cached
            await mirror.releases.package(name)
            is_requestable = True
    known = await mirror.releases.cached_package(name)
    found = await mirror.verdicts.of_release(known, version, rules=rules, download=is_requestable)
    if await removed_upstream(hub, repository, name, version):
        return replace(found.verdict, why=f"{found.verdict.why}; {REMOVED}")
    return found.verdict


async def removed_upstream(hub: Hub, repository: str, name: str, version: str) -> bool:
    """Whether the upstream is known to have removed a release."""
    if hub.mirror is None or repository != PUBLIC:
        return False
    return (await hub.mirror.releases.cached(name, version)).state is State.REMOVED
