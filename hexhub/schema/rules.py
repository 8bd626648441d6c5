"""Tables for dependency policies, quotas and release rules."""

from __future__ import annotations

from datetime import datetime

from cluster import Record
from hexhub.schema.base import Value, schema


class PolicyOverride(Value, kw_only=True):
    """An exception to a dependency policy.

    `action` and `retirement_reason` are lowercase member names of `OverrideAction` and
    `RetirementReason` in `formats.repository.registry`.
    """

    action: str
    package: str
    requirement: str | None = None
    advisory_id: str | None = None
    retirement_reason: str | None = None
    comment: str | None = None


class PolicyRules(Value, kw_only=True):
    """A dependency policy's rules for one repository."""

    repository: str
    advisory_min_severity: str | None = None
    retirement_reasons: tuple[str, ...] = ()
    cooldown: str | None = None
    overrides: tuple[PolicyOverride, ...] = ()


@schema.table("policies", key=("organization", "name"))
class Policy(Record, kw_only=True):
    """A signed dependency policy of an organization; `visibility` is `private` or `public`."""

    organization: str
    name: str
    description: str | None = None
    visibility: str = "private"
    rules: tuple[PolicyRules, ...] = ()
    created_at: datetime
    updated_at: datetime


@schema.table("quotas", key=("repository",))
class Quota(Record, kw_only=True):
    """A repository's limits (None: unlimited) and its current usage."""

    repository: str
    bytes: int | None = None
    packages: int | None = None
    used_bytes: int = 0
    used_packages: int = 0
    updated_at: datetime


@schema.table("rules", key=("repository", "id"))
class Rule(Record, kw_only=True):
    """A rule that allows or blocks releases.

    `kind` is in `rule_names.NAMED`, or `cooldown`, `retired`, `advisory` or `licence`. `pattern` is a
    package name with `*` wildcards, and `requirement` limits the rule to some versions. `value` is
    the cooldown in seconds, the minimum advisory severity, `deny` or `allow` and a license, or the
    exempted advisory. Only that exemption has `expires_on`, its last day.
    """

    repository: str
    id: str
    kind: str
    pattern: str = "*"
    requirement: str | None = None
    value: str | None = None
    reason: str | None = None
    expires_on: str | None = None
    by_organization: bool = False
    """Whether the repository's own administrators added it, and may therefore change it."""
    created_at: datetime
