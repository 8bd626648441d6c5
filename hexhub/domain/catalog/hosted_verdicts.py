"""Decides which releases of a hosted package the rules block, for every access path."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime

from cluster import View
from hexhub.domain.catalog import registry
from hexhub.domain.rules import evaluation
from hexhub.domain.rules.precedence import RuleSet
from hexhub.domain.rules.release_rules import Blocked, Verdict, for_repository
from hexhub.formats.repository import registry as wire
from hexhub.schema import PUBLIC, Package

EXEMPT = Verdict(
    False, None, "it is published here, and the rules of hexpm apply to upstream packages"
)


def of_release(
    view: View, rules: RuleSet, repository: str, name: str, version: str, now: datetime
) -> Verdict:
    """Evaluate one release, which need not exist. The package's other releases are not read."""
    if repository == PUBLIC and view.get(Package, PUBLIC, name) is not None:
        return EXEMPT
    package = None
    if rules.needs_facts:
        package = registry.package(view, repository, name, version, dependencies=False)
    return evaluation.verdict(rules, name, version, package and _with_licenses(view, package), now)


def of_package(view: View, rules: RuleSet, package: wire.RegistryPackage, now: datetime) -> Blocked:
    """Evaluate every release of a hosted package's registry entry."""
    if package.repository == PUBLIC:
        return {}
    return evaluation.blocked(rules, _with_licenses(view, package), now)


def blocked_releases(view: View, repository: str, name: str, now: datetime) -> Blocked:
    """Like `of_package`, with the stored rules, for a package that need not exist."""
    rules = for_repository(view, repository)
    package = registry.package(view, repository, name, dependencies=False) if rules.rules else None
    return of_package(view, rules, package, now) if package else {}


def _with_licenses(view: View, package: wire.RegistryPackage) -> wire.RegistryPackage:
    row = view.get(Package, package.repository, package.name)
    return replace(package, licenses=row.meta.licenses if row else None)
