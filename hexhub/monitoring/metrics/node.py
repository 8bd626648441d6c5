"""Prometheus metrics for Raft, the database, membership, storage, email and backups."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterator
from itertools import accumulate
from typing import TYPE_CHECKING, Protocol

from prometheus_client import Metric
from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
)
from prometheus_client.registry import Collector

from cluster import Figures
from cluster.files import used_bytes
from hexhub.backup.ownership import is_suspended
from hexhub.backup.schedules.base import Schedule
from hexhub.derived import node_state, table_scans
from hexhub.health import membership, reports
from hexhub.monitoring.findings import conditions
from hexhub.monitoring.metrics.tables import table_metrics
from hexhub.monitoring.metrics.tasks import task_metrics
from hexhub.schema import PUBLIC, Mail, Release
from hexhub.storage.backends import cache_usage

if TYPE_CHECKING:
    from hexhub.hub import Hub

ROLES = ("leader", "follower", "candidate", "joining", "replica")
SUMS_GOOD_FOR_S = 60.0
SUMS_WAIT_S = 0.25
"""How long a scrape waits for table totals. Scanning large tables takes seconds."""


class ServerStats(Protocol):
    """Statistics of the public HTTP server."""

    @property
    def connected(self) -> int:
        """The number of open HTTP connections."""
        ...

    @property
    def cache_hits(self) -> int:
        """Requests served from the response cache without full parsing."""
        ...


class NodeCollector(Collector):
    """Reads node state on each scrape. Table totals are recomputed at most once a minute."""

    def __init__(self) -> None:
        self.hub: Hub | None = None
        self.listening: ServerStats | None = None
        self.backups: Schedule | None = None
        self._sums: Counter[str] = Counter()
        self._summed_at = float("-inf")
        self._summing: asyncio.Task[None] | None = None
        self.everything = False
        """Whether to include private packages, which requires an authorized scraper."""

    async def refresh_totals(self) -> None:
        """Recompute expired table totals. If that is slow, the scrape uses the previous ones."""
        hub, is_idle = self.hub, self._summing is None or self._summing.done()
        if hub and is_idle and hub.clock.monotonic() - self._summed_at > SUMS_GOOD_FOR_S:
            self._summing = asyncio.create_task(self._sum(hub))
        if self._summing is not None:
            await asyncio.wait((self._summing,), timeout=SUMS_WAIT_S)

    async def _sum(self, hub: Hub) -> None:
        self._sums, self._summed_at = await _sums(hub), hub.clock.monotonic()

    async def close(self) -> None:
        """Cancel a running table scan. Call before the database is closed."""
        if self._summing is not None:
            self._summing.cancel()
            await asyncio.gather(self._summing, return_exceptions=True)

    @property
    def _summed(self) -> bool:
        return self._summed_at > float("-inf")

    def collect(self) -> Iterator[Metric]:
        """Yield the node's Raft, task, disk, storage, queue and connection metrics."""
        if self.hub is None:
            return
        yield from _service(self.hub)
        yield from _raft(self.hub)
        yield from _membership(self.hub)
        yield _broken_members(self.hub)
        yield _findings(self.hub)
        yield _conditions(self.hub)
        yield from task_metrics(self.hub.tasks)
        yield from _disk(self.hub)
        yield from table_metrics(self.hub.node)
        yield from _storage(self.hub)
        if self._summed:
            yield from self._objects()
        yield from self._queues(self.hub)
        yield _gauge(
            "hexhub_smtp_configured", "1 if this node has a mail server.", self.hub.sender.enabled
        )
        if self.listening is not None:
            yield from _connections(self.listening)
        if self.backups is not None:
            yield from _backups(self.backups)
        if self.hub.assistants:
            yield _assistants(self.hub)

    def _own(self, what: str) -> int:
        """Return a total over hosted releases, including private ones only if authorized."""
        return self._sums[what] + (self._sums[f"private {what}"] if self.everything else 0)

    def _objects(self) -> Iterator[Metric]:
        family = GaugeMetricFamily(
            "hexhub_storage_bytes",
            "Bytes of stored objects in use: published tarballs and cached upstream files.",
            labels=["class"],
        )
        family.add_metric(["own"], self._own("bytes"))
        family.add_metric(["kept"], self._sums["kept"])
        yield family
        yield _gauge("hexhub_releases", "Releases published here.", self._own("releases"))
        yield _gauge("hexhub_mails_waiting", "Queued emails.", self._sums["mails"])
        yield _gauge("hexhub_mails_failed", "Emails that failed permanently.", self._sums["failed"])

    def _queues(self, hub: Hub) -> Iterator[Metric]:
        family = GaugeMetricFamily("hexhub_queue_length", "Items in each queue.", labels=["queue"])
        family.add_metric(["proposals"], hub.store.waiting[0])
        family.add_metric(["passwords"], hub.auth.passwords.waiting)
        if self._summed:
            family.add_metric(["mails"], self._sums["mails"])
        family.add_metric(["objects"], hub.storage.behind)
        family.add_metric(["upstream"], hub.mirror.statistics().under_way if hub.mirror else 0)
        yield family


def _service(hub: Hub) -> Iterator[Metric]:
    for action, (can, _) in hub.findings.service().answers().items():
        meaning = f"1 if clients can {action}, as this node sees it; NaN if that is unknown."
        yield _gauge(f"hexhub_can_{action}", meaning, float("nan") if can is None else can)


def _membership(hub: Hub) -> Iterator[Metric]:
    yield _gauge("hexhub_node_drained", "1 while this node is drained.", hub.node.drained)
    yield _gauge(
        "hexhub_node_former_member",
        "1 after this node left its cluster or was removed.",
        membership.has_departed(hub.node),
    )
    states = GaugeMetricFamily("hexhub_node_state", "1 for this node's state.", labels=["state"])
    for each in node_state.NAMES:
        states.add_metric([each], float(each == hub.state.current.name))
    yield states
    yield _gauge(
        "hexhub_node_started_stale",
        "1 while this node holds back email and webhooks, because it started as a stale copy.",
        hub.node.lease_valid() and hub.state.started_stale,
    )
    yield _gauge(
        "hexhub_settings_conflicts",
        "Settings whose effective values differ between members, except deliberately.",
        sum(each.kind == "conflict" for each in hub.settings.differences()),
    )
    if hub.backups is not None:
        yield _gauge(
            "hexhub_backup_suspended",
            "1 if this hub may not write to its backup destination.",
            is_suspended(hub.backups.ownership(hub.backup_source()).status),
        )
    seen = hub.node.status()
    for name, description, value in (
        (
            "node_suspended",
            "1 while this node is a rejected copy or diverged.",
            bool(seen.suspended),
        ),
        (
            "node_set_aside",
            "Data directories set aside to resynchronize.",
            len(hub.node.set_aside()),
        ),
        ("raft_duplicates", "Running copies of members that are rejected.", len(seen.duplicates)),
        ("raft_conflicts", "Connected members with a conflicting history.", len(seen.conflicts)),
    ):
        yield _gauge(f"hexhub_{name}", description, value)


def _broken_members(hub: Hub) -> Metric:
    family = GaugeMetricFamily(
        "hexhub_member_broken",
        "1 if a member fails at work that another voter can do.",
        labels=["member", "work"],
    )
    # The names of vendor repositories are private.
    failures = hub.health.verdict.failures
    broken = {(each.member, each.work.partition("/")[0]) for each in failures if each.is_isolated}
    for member in hub.node.members():
        for work in reports.KINDS:
            family.add_metric([member.name, work], (member.name, work) in broken)
    return family


def _findings(hub: Hub) -> Metric:
    family = GaugeMetricFamily(
        "hexhub_findings",
        "Problems, missing results and notes in the list that hexhub doctor shows.",
        labels=["check", "level", "member"],
    )
    counts = Counter(
        (each.kind, each.severity, member)
        for each in hub.findings.current()
        if each.level != "ok"
        for member in each.members or ("",)
    )
    for labels, count in counts.items():
        family.add_metric(labels, count)
    return family


def _conditions(hub: Hub) -> Metric:
    family = GaugeMetricFamily(
        "hexhub_conditions",
        "The entries of the overview: one per cause, rated by its effect on clients.",
        labels=["cause", "check", "impact", "member"],
    )
    counts = Counter(
        (each.cause, each.findings[0].kind, each.impact, member)
        for each in conditions.group(hub.findings.current())
        for member in each.members or ("",)
    )
    for labels, count in counts.items():
        family.add_metric(labels, count)
    return family


def _assistants(hub: Hub) -> Metric:
    family = CounterMetricFamily(
        "hexhub_mcp_requests",
        "MCP requests, by reported client name.",
        labels=["client"],
    )
    for name, count in hub.assistants.items():
        family.add_metric([name], count)
    return family


def _storage(hub: Hub) -> Iterator[Metric]:
    yield _gauge("hexhub_storage_damaged", "Missing or corrupt objects.", hub.storage.damaged)
    yield _gauge(
        "hexhub_storage_missing", "Referenced objects that are missing.", hub.storage.damage.missing
    )
    yield _gauge(
        "hexhub_storage_writable", "1 if the storage accepts writes.", hub.files.integrity.writable
    )
    yield from _garbage_collection(hub)
    repaired = CounterMetricFamily(
        "hexhub_storage_repaired", "Objects repaired from an intact copy."
    )
    repaired.add_metric([], hub.storage.repaired)
    yield repaired
    yield _gauge(
        "hexhub_storage_behind", "Objects awaiting replication to this node.", hub.storage.behind
    )
    if cache := cache_usage(hub.storage):
        yield _gauge(
            "hexhub_storage_cache_bytes",
            "Size of the local object cache.",
            cache.cached_bytes,
        )
        reads = CounterMetricFamily(
            "hexhub_storage_cache_requests",
            "Lookups in the local object cache.",
            labels=["result"],
        )
        reads.add_metric(["hit"], cache.hits)
        reads.add_metric(["miss"], cache.misses)
        yield reads


def _garbage_collection(hub: Hub) -> Iterator[Metric]:
    collector = hub.files.collector
    status = collector.ownership.status
    yield _gauge(
        "hexhub_storage_gc_enabled", "1 if this cluster may delete objects.", not status.problem
    )
    yield _gauge(
        "hexhub_storage_other_writers",
        "Other clusters that write to this storage.",
        len(status.other_writers),
    )
    yield _gauge(
        "hexhub_storage_gc_halted",
        "1 if the safety limit stopped the last sweep.",
        bool(collector.halted),
    )
    yield CounterMetricFamily(
        "hexhub_storage_gc_deleted", "Objects deleted by garbage collection.", collector.deleted
    )


def _connections(listening: ServerStats) -> Iterator[Metric]:
    yield _gauge(
        "hexhub_http_connections", "Open connections to the public port.", listening.connected
    )
    family = CounterMetricFamily(
        "hexhub_http_hot_answers",
        "Responses served from the response cache. Included in request totals, but not in the in-flight gauge.",
    )
    family.add_metric([], listening.cache_hits)
    yield family


async def _sums(hub: Hub) -> Counter[str]:
    sums: Counter[str] = Counter()
    async for releases in table_scans.rows(hub.store, Release, pause_s=0):
        for release in releases:
            private = "" if release.repository == PUBLIC else "private "
            sums[f"{private}bytes"] += release.size
            sums[f"{private}releases"] += 1
    sums["kept"] = sum(each.overall.size for each in await hub.upstreams.cache_totals(hub.clock))
    async for mails in table_scans.rows(hub.store, Mail, pause_s=0):
        sums["mails"] += sum(mail.due is not None for mail in mails)
        sums["failed"] += sum(mail.due is None and bool(mail.error) for mail in mails)
    return sums


def _raft(hub: Hub) -> Iterator[Metric]:
    state = hub.node.status()
    yield _gauge("hexhub_raft_applied_index", "Last log entry applied.", state.applied)
    yield _gauge("hexhub_raft_commit_index", "Last log entry committed.", state.commit)
    yield _gauge("hexhub_raft_term", "Current term.", state.term)
    # An inactive node may lead a hub of its own, which must not mask a missing leader.
    current = "" if hub.state.is_outside_hub else state.role
    yield _gauge("hexhub_raft_is_leader", "1 if this node is the leader.", current == "leader")
    yield _gauge("hexhub_raft_has_quorum", "1 if the node has a quorum for writes.", state.quorum)
    role = GaugeMetricFamily("hexhub_raft_role", "1 for the role of this node.", labels=["role"])
    for each in ROLES:
        role.add_metric([each], current == each)
    yield role
    voters = [member.reachable for member in state.members if not member.replica]
    yield _gauge("hexhub_raft_members", "Voting members of the cluster.", len(voters))
    yield _gauge("hexhub_raft_members_reachable", "Reachable voters.", sum(voters))
    replicas = [member.reachable for member in state.members if member.replica]
    yield _gauge("hexhub_raft_replicas", "Read replicas of the cluster.", len(replicas))
    yield _gauge("hexhub_raft_replicas_reachable", "Reachable read replicas.", sum(replicas))
    yield _gauge(
        "hexhub_raft_stale_seconds",
        "Time since this node was last in sync with a leader.",
        float("inf") if state.staleness is None else state.staleness,
    )
    lag = GaugeMetricFamily(
        "hexhub_raft_lag_entries", "Replication lag, in log entries.", labels=["member"]
    )
    for member in state.members:
        if member.reachable or not member.replica:  # or scaling down would raise a lag alert
            lag.add_metric([member.name], member.lag)
    yield lag
    yield _gauge("hexhub_disk_free_bytes", "Available space on the data disk.", state.disk_free)


def _disk(hub: Hub) -> Iterator[Metric]:
    folder = hub.node.settings.directory
    yield from _figures(hub.node.figures())
    for name, part, meaning in (
        ("hexhub_tables_bytes", "state", "Disk used by the tables."),
        ("hexhub_log_bytes", "raft", "Disk used by the log."),
        ("hexhub_snapshot_bytes", "snapshots", "Disk used by the snapshot."),
    ):
        yield _gauge(name, meaning, used_bytes(folder / part))
    try:
        taken = (folder / "snapshots" / "META").stat().st_mtime
    except OSError:
        return
    yield _gauge("hexhub_snapshot_timestamp_seconds", "When the newest snapshot was taken.", taken)


def _figures(figures: Figures) -> Iterator[Metric]:
    yield _gauge("hexhub_lmdb_used_bytes", "Size of the LMDB pages in use.", figures.tables)
    yield _gauge("hexhub_lmdb_map_bytes", "LMDB map size, which grows automatically.", figures.map)
    yield _gauge("hexhub_log_entries", "Entries retained in the Raft log.", figures.entries)
    yield _gauge("hexhub_queue_bytes", "Size of queued Raft proposals.", figures.waiting_bytes)
    if figures.syncs is None:
        return
    bounds = [str(bound) for bound in figures.syncs.BOUNDS] + ["+Inf"]
    counts = accumulate(list(figures.syncs.counts))
    yield HistogramMetricFamily(
        "hexhub_log_fsync_duration_seconds",
        "Raft log fsync latency.",
        buckets=list(zip(bounds, map(float, counts), strict=True)),
        sum_value=figures.syncs.seconds,
    )


def _backups(schedule: Schedule) -> Iterator[Metric]:
    last = schedule.last.timestamp() if schedule.last else 0.0
    yield _gauge(
        "hexhub_backup_last_success_timestamp_seconds",
        "Start time of the last successful scheduled backup; 0: never.",
        last,
    )
    failures = CounterMetricFamily("hexhub_backup_failures", "Scheduled backups that failed.")
    failures.add_metric([], schedule.failures)
    yield failures
    yield CounterMetricFamily(
        "hexhub_backup_prune_failures",
        "Failed attempts to prune backups in S3.",
        value=schedule.prune_failures,
    )
    yield CounterMetricFamily(
        "hexhub_backup_written_bytes",
        "Bytes written to the backup destination.",
        value=schedule.written_bytes,
    )


def _gauge(name: str, meaning: str, value: float) -> GaugeMetricFamily:
    return GaugeMetricFamily(name, meaning, value=float(value))
