"""Every check that needs only a node's data, with the operator route that supplies it."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import KW_ONLY, dataclass
from datetime import datetime
from enum import Enum, auto
from typing import Any

from hexhub.monitoring.findings import (
    access,
    backups,
    cluster,
    mirror,
    node,
    packages,
    sso,
    storage,
    tables,
    trust_store,
)
from hexhub.monitoring.findings.finding import Finding, unchecked

RETRY = "check the node and its log, then run the checks again"
HEALTH, CLUSTER, TRANSFER = "/health/all", "/cluster", "/mirror/transfer"
VENDOR_TESTS = "/upstreams/{name}/test"
"""Stands for the list of this route's responses for all named upstreams."""


class Cost(Enum):
    """What a route reads, which determines its schedule."""

    MEMORY = auto()
    TABLES = auto()
    """A table scan. Its findings can name users, keys and packages."""
    IO = auto()
    """Files, the backup destination or other members."""
    VENDOR = auto()
    """A download with a vendor's license key."""


@dataclass(frozen=True)
class Check:
    """`about` is the ID under which a missing result is reported."""

    about: str
    function: Callable[..., Iterable[Finding]]
    _: KW_ONLY
    is_per_member: bool = False
    """Whether the members share their results. Otherwise, any member can check the whole hub."""
    needs_time: bool = False
    failure_level: str = "bad"
    if_missing: tuple[Finding, ...] | None = None
    """The findings if a 404 is a result."""
    if_error: Callable[[str], Finding] | None = None
    """Builds the finding if any other error response is a result."""

    def evaluate(self, value: Any, now: datetime) -> list[Finding]:
        """Return the findings in the route's JSON."""
        return list(self.function(value, now) if self.needs_time else self.function(value))

    def evaluate_error(self, reason: str, *, is_missing: bool) -> list[Finding] | None:
        """Return the findings for an error response, or None if the check has failed."""
        if not is_missing:
            return [self.if_error(reason)] if self.if_error else None
        return None if self.if_missing is None else list(self.if_missing)

    def report_failure(self, reason: str, fix: str = RETRY) -> Finding:
        """Return the finding for a check that could not be completed."""
        return unchecked(self.about, reason, fix, level=self.failure_level)


class Source:
    """A route and its checks."""

    def __init__(self, route: str, cost: Cost, *checks: Check) -> None:
        self.route, self.cost, self.checks = route, cost, checks


SOURCES = (
    Source(HEALTH, Cost.MEMORY, Check("node", node.check_health, is_per_member=True)),
    Source("/public-key", Cost.MEMORY, Check("keys", access.check_signing_key)),
    Source("/keys/narrowed", Cost.TABLES, Check("keys", access.check_organization_keys)),
    Source("/secrets/keys", Cost.TABLES, Check("keys", access.check_exposed_keys, if_missing=())),
    Source(
        "/grants/review", Cost.TABLES, Check("grants", access.check_grants, failure_level="note")
    ),
    Source(
        "/packages/review",
        Cost.TABLES,
        Check("packages", access.check_public_packages),
    ),
    Source(
        "/public-packages",
        Cost.TABLES,
        Check("packages", packages.check_public_choice, if_missing=()),
    ),
    Source("/unattended", Cost.TABLES, Check("administrators", access.check_administrators)),
    # A member without the SSO settings finds nothing.
    Source("/sso/status", Cost.TABLES, Check("sso", sso.check_deprovisioning, is_per_member=True)),
    Source(
        "/secret/status",
        Cost.TABLES,
        Check("encryption", sso.check_encrypted_values, is_per_member=True),
    ),
    Source(
        "/setup/file", Cost.MEMORY, Check("set-up", access.check_hub_config, is_per_member=True)
    ),
    Source(
        CLUSTER,
        Cost.MEMORY,
        Check("membership", cluster.check_membership, is_per_member=True),
        Check("membership", cluster.check_cluster),
        Check("members", cluster.check_members),
    ),
    Source(
        "/cluster/clocks",
        Cost.IO,
        Check("members", cluster.check_clocks),
        Check("members", cluster.check_own_clock, is_per_member=True),
    ),
    Source(
        "/tables",
        Cost.MEMORY,
        Check("tables", tables.check_comparison),
        Check("tables", tables.check_own_tables, is_per_member=True),
    ),
    Source(
        "/backups",
        Cost.IO,
        Check(
            "backups",
            backups.check_backups,
            is_per_member=True,
            needs_time=True,
            if_missing=(backups.NOT_SCHEDULED,),
            if_error=backups.report_unreadable,
        ),
    ),
    Source(
        "/tasks",
        Cost.MEMORY,
        Check("tasks", node.check_background_tasks, is_per_member=True, failure_level="note"),
    ),
    Source(
        VENDOR_TESTS,
        Cost.VENDOR,
        Check("upstreams", mirror.check_upstreams, is_per_member=True, if_missing=()),
    ),
    Source("/rules/review", Cost.TABLES, Check("rules", packages.check_rules)),
    Source(
        "/packages/limits",
        Cost.TABLES,
        Check("packages", packages.check_client_limits, failure_level="note", if_missing=()),
    ),
    Source("/names/withheld", Cost.TABLES, Check("names", packages.check_withheld_names)),
    Source("/names/clashes", Cost.TABLES, Check("name clashes", packages.check_removed_names)),
    Source(
        "/mirror/trust",
        Cost.TABLES,
        Check("signatures", mirror.check_trust, is_per_member=True),
    ),
    Source(
        "/mirror/rejected",
        Cost.MEMORY,
        Check("mirror", mirror.check_rejected_files, is_per_member=True),
    ),
    Source(
        "/mirror/complete",
        Cost.MEMORY,
        Check("complete mirror", mirror.check_complete_mirror, if_missing=()),
    ),
    Source(
        "/mirror/suspension",
        Cost.MEMORY,
        Check("read-ahead", mirror.check_read_ahead, is_per_member=True, if_missing=()),
    ),
    Source(TRANSFER, Cost.MEMORY, Check("transfer", mirror.check_transfer, if_missing=())),
    Source("/mirror/evicted", Cost.TABLES, Check("mirror", mirror.check_prefetches, if_missing=())),
    Source(
        "/sources",
        Cost.TABLES,
        Check("sources", mirror.check_git, is_per_member=True, if_missing=()),
    ),
    Source(
        "/storage/status",
        Cost.MEMORY,
        Check(
            "garbage collection", storage.check_collection, is_per_member=True, failure_level="note"
        ),
        Check("files", node.check_open_files, is_per_member=True, failure_level="note"),
    ),
    Source(
        "/storage/sharing",
        Cost.MEMORY,
        Check(
            "shared storage",
            storage.check_sharing,
            is_per_member=True,
            failure_level="note",
        ),
    ),
    Source(
        "/trust-store",
        Cost.IO,
        Check(
            trust_store.ABOUT,
            trust_store.check_trust_store,
            is_per_member=True,
            failure_level="note",
        ),
    ),
)
