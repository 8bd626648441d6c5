"""Stores the dependency policies of organizations, and builds their registry resources."""

from __future__ import annotations

import re
from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.accounts import organizations
from hexhub.domain.core import audit, change_notices, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.rules import policy_input
from hexhub.domain.rules.policy_input import ACTIONS, REASONS, SEVERITIES, Given
from hexhub.errors import Invalid, NotFound
from hexhub.formats.repository import registry as wire
from hexhub.schema import Policy, PolicyOverride, PolicyRules

__all__ = [
    "ACTIONS",
    "REASONS",
    "SEVERITIES",
    "all_of",
    "delete",
    "find",
    "put",
    "resource",
    "serialize",
]

NAME = re.compile(r"[a-z0-9][a-z0-9_.-]{1,62}[a-z0-9]")
RESERVED = frozenset({"new", "package-suggestions", "version-suggestions"})
POLICIES_MAX = 100


def find(view: View, organization: str, name: str) -> Policy:
    """Return a policy by name. Raises NotFound."""
    policy = view.get(Policy, organization, name)
    if policy is None:
        raise NotFound
    return policy


def all_of(view: View, organization: str) -> list[Policy]:
    """The policies of an organization, by name."""
    return list(view.scan(Policy, organization))


def put(
    tx: Transaction,
    origin: Origin,
    organization: str,
    name: str,
    given: Given,
    now: datetime,
    *,
    quiet: bool = False,
) -> Policy:
    """Create or replace a policy. Raises Invalid."""
    organizations.find(tx, organization)
    before = tx.get(Policy, organization, name)
    validation.check({"name": _name_problem(name)})
    if before is None and tx.count(Policy, organization) >= POLICIES_MAX:
        raise Invalid({"name": f"an organization can have at most {POLICIES_MAX} policies"})
    policy_input.check(given)
    description, visibility = given.get("description"), str(given.get("visibility", "private"))
    policy = Policy(
        organization=organization,
        name=name,
        description=str(description) if description else None,
        visibility=visibility,
        rules=policy_input.parse_rules(given.get("repositories"), organization, visibility),
        created_at=before.created_at if before else now,
        updated_at=now,
    )
    change_notices.note_replaced(
        tx, f"the policy {name}", _describe, None if quiet else before, policy
    )
    tx.put(policy)
    action = "policy.update" if before else "policy.create"
    audit.record(tx, origin, action, _params(policy), now, organization=organization)
    return policy


def delete(tx: Transaction, origin: Origin, organization: str, name: str, now: datetime) -> None:
    """Delete a policy. Raises NotFound."""
    policy = find(tx, organization, name)
    tx.delete(policy)
    audit.record(tx, origin, "policy.delete", _params(policy), now, organization=organization)


def _describe(policy: Policy) -> list[str]:
    found = [("visibility", policy.visibility), ("description", policy.description)]
    for each in policy.rules:
        found += [
            (f"{each.repository} cooldown", each.cooldown),
            (f"{each.repository} severity", each.advisory_min_severity),
            *((f"{each.repository} retirement reason", word) for word in each.retirement_reasons),
            *((f"{each.repository} exception", f"{o.action} {o.package}") for o in each.overrides),
        ]
    return [f"{name} {value}" for name, value in found if value]


def _params(policy: Policy) -> audit.Params:
    return {"organization": {"name": policy.organization}, "policy": serialize(policy)}


def serialize(policy: Policy) -> audit.Params:
    """Serialize a policy in the format that `put` accepts."""
    return {
        "name": policy.name,
        "description": policy.description,
        "visibility": policy.visibility,
        "repositories": [
            {
                "repository": one.repository,
                "advisory_min_severity": one.advisory_min_severity,
                "retirement_reasons": list(one.retirement_reasons),
                "cooldown": one.cooldown,
                "overrides": [
                    {
                        "action": each.action,
                        "package": each.package,
                        "requirement": each.requirement,
                        "advisory_id": each.advisory_id,
                        "retirement_reason": each.retirement_reason,
                        "comment": each.comment,
                    }
                    for each in one.overrides
                ],
            }
            for one in policy.rules
        ],
    }


def _name_problem(name: str) -> str | None:
    if not NAME.fullmatch(name):
        return "has invalid format"
    return "is reserved" if name in RESERVED else None


def resource(policy: Policy) -> wire.Policy:
    """Build the registry resource to sign. Rules that block nothing have no restriction."""
    return wire.Policy(
        repository=policy.organization,
        name=policy.name,
        visibility=wire.Visibility[policy.visibility.upper()],
        description=policy.description,
        repositories=tuple(
            wire.RepositoryPolicy(
                repository=one.repository,
                restriction=_restriction(one),
                overrides=tuple(map(_exception, one.overrides)),
            )
            for one in policy.rules
        ),
    )


def _exception(one: PolicyOverride) -> wire.Override:
    reason = one.retirement_reason
    return wire.Override(
        wire.OverrideAction[one.action.upper()],
        one.package,
        one.requirement,
        advisory_id=one.advisory_id,
        retirement_reason=wire.RetirementReason[reason.upper()] if reason is not None else None,
        comment=one.comment,
    )


def _restriction(one: PolicyRules) -> wire.Restriction | None:
    severity = one.advisory_min_severity
    if severity is None and not one.retirement_reasons and one.cooldown is None:
        return None
    return wire.Restriction(
        advisory_min_severity=wire.Severity[severity.upper()] if severity is not None else None,
        retirement_reasons=tuple(
            wire.RetirementReason[word.upper()] for word in one.retirement_reasons
        ),
        cooldown=one.cooldown,
    )
