"""Tests of this node's dependencies. Each returns its problem or an empty text, or raises."""

from __future__ import annotations

import os
import secrets
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TypeAlias

from cluster import DiskReadOnly, Node
from hexhub.actions.cluster_membership import storage_sharing
from hexhub.backup.incremental.bucket_backend import BucketUnavailable
from hexhub.backup.schedules.base import Schedule
from hexhub.backup.schedules.directory import DirectorySchedule
from hexhub.backup.threads import run_in_thread
from hexhub.errors import StorageFull
from hexhub.health import reports
from hexhub.hub import Hub
from hexhub.services.oidc.sso_client import (
    AuthorizationRequest,
    InvalidGrant,
    RequestRejected,
    SignInError,
)
from hexhub.services.oidc.sso_client.endpoints import ClientOrCodeRejected, ClientRejected
from hexhub.storage.backends import layers_of

Probe: TypeAlias = Callable[[], Awaitable[str]]

IN_SYNC_S = 3.0
"""Longer than an election."""
FAILED_BACKUP_S = 300.0
"""How long a failed backup counts against a destination that can be read."""


def sample(node: Node) -> dict[str, str]:
    """Run the tests that need no request. A replica may lag: it has HEXHUB_REPLICA_MAX_STALE."""
    try:
        disk = "" if node.settings.takes_writes() else "the disk is full"
    except DiskReadOnly:
        disk = "the disk is read-only"
    is_current = node.replica or node.in_sync_within(IN_SYNC_S)
    return {
        reports.REPLICATION: "" if is_current else "not in sync with a leader",
        reports.WRITE: disk,
    }


def configured(hub: Hub) -> dict[str, Probe]:
    """Return the probes of the dependencies that this node uses now."""
    node = hub.node
    probes: dict[str, Probe] = {reports.STORAGE: partial(_probe_storage, hub)}
    for voter in node.voters():
        if voter.reachable and voter.name != node.settings.name:
            probes[reports.connection_work(voter.name)] = partial(_probe_member, node, voter.name)
    probes |= logins(hub)
    if node.replica or not hub.state.is_active:
        return probes
    if hub.backups is not None:
        probes[reports.BACKUP] = partial(_probe_backups, hub, hub.backups)
    return probes | upstreams(hub)


def upstreams(hub: Hub) -> dict[str, Probe]:
    """Return the probes of the public upstream and the vendor repositories."""
    probes: dict[str, Probe] = {}
    for mirror in hub.upstreams.mirrors() if hub.state.is_active else ():
        settings = mirror.upstream.settings
        if not (settings.offline or settings.key_unknown):
            probes[reports.upstream_work(settings.name)] = mirror.access_probe.run
    return probes


def logins(hub: Hub) -> dict[str, Probe]:
    """Return the probes of the identity provider and the mail server."""
    probes: dict[str, Probe] = {}
    provider = hub.auth.sso.settings
    if provider is not None and not provider.is_group_disputed:  # or it refuses every sign-in
        probes[reports.SSO] = partial(_probe_provider, hub)
    if hub.sender.enabled and not hub.node.replica:
        probes[reports.EMAIL] = hub.sender.probe
    return probes if probes and hub.state.is_active else {}


def is_storage_in_doubt(hub: Hub) -> bool:
    """Whether the storage's own checks have found a problem."""
    has_failed = not hub.files.integrity.writable or hub.files.spool.write_check.is_in_doubt
    return has_failed or bool(_wrong_storage(hub))


def _wrong_storage(hub: Hub) -> str:
    is_detached = hub.files.collector.ownership.status.detached
    return storage_sharing.mismatch(hub) or ("storage detached" if is_detached else "")


async def _probe_storage(hub: Hub) -> str:
    if await hub.storage.writable():
        problem = _wrong_storage(hub) or await hub.files.spool.write_check.find_problem()
        return problem or (await _probe_storage_write(hub) if _must_prove_writes(hub) else "")
    bucket = layers_of(hub.storage).bucket
    diagnosis = bucket.connection.diagnosis if bucket else None
    return str(diagnosis) if diagnosis else "the storage cannot be written"


def _must_prove_writes(hub: Hub) -> bool:
    """A voter's success displaces a failing member, and storage that is full still serves reads."""
    if hub.node.replica or hub.state.is_outside_hub or hub.state.is_copy:
        return False
    return any(each.work == reports.STORAGE for each in hub.health.verdict.failures)


async def _probe_storage_write(hub: Hub) -> str:
    used = [layers_of(hub.storage)]
    sharing = hub.files.migration.sharing if hub.files.migration else None
    if sharing and sharing.migration and sharing.pair.second:
        used.append(layers_of(sharing.pair.second))
    probes = {hub.files.spool.write_check.probe_write: None}  # ordered, without duplicates
    for layers in used:
        if layers.bucket:
            probes[layers.bucket.probe_write] = None
        if layers.directory:
            probes |= dict.fromkeys(each.probe_write for each in layers.directory.write_checks)
    for probe in probes:
        if problem := await probe():
            return problem
    return ""


async def _probe_member(node: Node, name: str) -> str:
    return "" if await node.can_connect_to(name) else f"{node.member_name} cannot connect to it"


async def _probe_provider(hub: Hub) -> str:
    """Redeem an unknown code. Every client has that grant, but not every one may refresh tokens."""
    request = AuthorizationRequest(
        state="",
        nonce="",
        verifier=secrets.token_urlsafe(32),
        back_to=f"{hub.url}/login/sso/callback",
    )
    try:
        with suppress(InvalidGrant, ClientOrCodeRejected):
            await hub.auth.sso.exchange_code(request, "hexhub-availability-check", ask_groups=False)
    except ClientRejected as error:
        raise reports.CredentialRejected(error.cause) from None
    except RequestRejected as error:
        # A refusal without an OAuth error code comes from a web filter.
        return error.cause if error.cause.endswith("403 (no reason)") else ""
    except SignInError as error:
        return error.cause
    return ""


async def _probe_backups(hub: Hub, schedule: Schedule) -> str:
    """A probe writes nothing, so only a real backup reveals a full or write-protected destination."""
    try:
        await schedule.probe_destination()
        if isinstance(schedule, DirectorySchedule):
            await run_in_thread(_require_writable, schedule.folder)
    except BaseException:  # including the probe's timeout
        schedule.last_failure = None  # this explains it, and a later probe detects the repair
        raise
    if schedule.last_failure is None:
        return ""
    failed_at, kind, message = schedule.last_failure
    is_recent = hub.clock.monotonic() - failed_at < FAILED_BACKUP_S
    if is_recent and issubclass(kind, OSError | BucketUnavailable | StorageFull):
        return f"its last backup failed: {message}"
    return ""


def _require_writable(folder: Path) -> None:
    existing = next(each for each in (folder, *folder.parents) if each.exists())
    if not (existing.is_dir() and os.access(existing, os.W_OK)):
        raise PermissionError(f"{existing} is not a writable directory")
