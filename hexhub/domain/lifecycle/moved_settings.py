"""Moves a package's deny rules, and the marks of its publishers that hub.yaml manages.

Neither table is keyed by package, so `table_lifecycles` cannot declare this.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.managed_items import get_managed, managed_row
from hexhub.domain.rules import release_rules
from hexhub.domain.trusted_publishing import config_values, publishers
from hexhub.errors import Invalid
from hexhub.formats.configuration import hub_config_file
from hexhub.schema import PUBLIC, Rule

RULES_MAX = 100
"""They move in the transaction that makes the package visible in its target."""
PACKAGE_KINDS = (
    "allowed name",
    *(f"package {each.replace('_', ' ')}" for each in hub_config_file.Package.__struct_fields__),
)
"""The kinds of hub.yaml items whose name is a repository and a package."""

Name = tuple[str, ...]


def deny_rules(view: View, repository: str, name: str, target: str) -> list[Rule]:
    """Return the rules that follow a package. Raises Invalid if there are too many.

    The rules of the public repository apply to upstream packages, so none enters or leaves it.
    """
    if PUBLIC in (repository, target):
        return []
    rules = [
        row
        for row in view.scan(Rule, repository)
        if (row.kind, row.pattern.lower()) == ("deny", name)
    ]
    if len(rules) > RULES_MAX:
        raise Invalid(
            {"name": f"has more than {RULES_MAX} deny rules: combine them into ranges first"}
        )
    return rules


def publisher_names(view: View, repository: str, name: str) -> dict[str, Name]:
    """Return the item names of a package's publishers by ID. A move changes these names."""
    return {
        row.id: config_values.name_of(row) for row in publishers.of_package(view, repository, name)
    }


def move(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    target: str,
    former_publishers: Mapping[str, Name],
    now: datetime,
) -> tuple[list[str], list[str]]:
    """Call this after the publishers have moved. Returns the rules' IDs and the managed kinds."""
    items: list[tuple[str, Name, Name]] = [
        (kind, (repository, name), (target, name)) for kind in PACKAGE_KINDS
    ]
    for id, moved in publisher_names(tx, target, name).items():
        if id in former_publishers:
            items.append(("publisher", former_publishers[id], moved))
    rules = deny_rules(tx, repository, name, target)
    for rule in rules:  # the original still stops the cached copies of projects that name it
        if tx.get(Rule, target, rule.id) is None:  # a prune must spare the target's own rule
            copy = replace(rule, repository=target, by_organization=False, created_at=now)
            release_rules.add(tx, origin, copy)
            items.append(("rule", (repository, rule.id), (target, rule.id)))
    managed = set()
    for kind, before, after in items:
        if (row := get_managed(tx, kind, before)) is not None:
            tx.delete(row)
            # The file does not name the target yet, so the next prune deletes what is managed there.
            if kind == "publisher":
                tx.put(managed_row(kind, after, now))
            managed.add(kind)
    return [rule.id for rule in rules], sorted(managed)
