"""The `deny` rules with which an organization's administrators block its own releases.

A `deny` rule can only block, so no such rule weakens another. Every other way of writing a rule
stores it as the hub's, which takes over an organization's rule with the same ID.
"""

from __future__ import annotations

from datetime import datetime

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts import permissions
from hexhub.domain.core import cluster_version
from hexhub.domain.core.audit import Origin
from hexhub.domain.rules import release_rules
from hexhub.errors import Forbidden, Invalid
from hexhub.formats.configuration import rule_names
from hexhub.schema import Rule

RULES_MAX = 200
"""Any user can create an organization, and each download evaluates its rules."""


def block(
    tx: Transaction,
    origin: Origin,
    organization: str,
    pattern: object,
    requirement: object,
    reason: object,
    now: datetime,
) -> Rule:
    """Add a `deny` rule, or replace the organization's own. Raises NotFound, Forbidden, Invalid."""
    permissions.require_access(tx, origin.actor, organization, "admin")
    rule = release_rules.build_rule("deny", pattern, requirement, None, now, organization, reason)
    # An older member would export the rule to hub.yaml as the hub's.
    cluster_version.require_migrated(tx, "an organization's own rules")
    is_new = _find_own(tx, organization, rule.id) is None
    if is_new and sum(each.by_organization for each in tx.scan(Rule, organization)) >= RULES_MAX:
        problem = f"{organization} already has {RULES_MAX} rules: combine some into ranges"
        raise Invalid({"pattern": problem})
    return release_rules.add(tx, origin, replace(rule, by_organization=True))


def unblock(tx: Transaction, origin: Origin, organization: str, id: str, now: datetime) -> None:
    """Remove one of the organization's own rules. Raises NotFound, Forbidden."""
    permissions.require_access(tx, origin.actor, organization, "admin")
    _find_own(tx, organization, rule_names.stored_id(id))
    release_rules.remove(tx, origin, id, now, organization)


def _find_own(view: View, organization: str, id: str) -> Rule | None:
    """Return the rule with this ID, if any. Raises Forbidden if it is the hub's."""
    rule = view.get(Rule, organization, id)
    if rule is not None and not rule.by_organization:
        raise Forbidden(
            f"The rule '{rule_names.display_name(id)}' is in effect, and belongs to the hub's "
            "administrators. Ask one of them to change or remove it."
        )
    return rule
