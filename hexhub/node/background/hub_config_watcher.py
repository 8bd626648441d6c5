"""Watches the hub.yaml file in HEXHUB_APPLY, and applies each change once, on the leader."""

from __future__ import annotations

import asyncio
from functools import partial
from pathlib import Path

import structlog

from cluster import ClusterError, TooLarge, View
from hexhub.actions.hub_config.hub_config import apply
from hexhub.config import hub_config_files
from hexhub.domain.core.audit import Origin
from hexhub.domain.hub_config import applied_files, batches
from hexhub.errors import Errors, HubError, Invalid, Malformed, MemberTooOld, StateConflict
from hexhub.formats.configuration.hub_config_file import HubFile
from hexhub.formats.text.times import format_time
from hexhub.health import membership
from hexhub.hub import Hub
from hexhub.runtime.task_runner import Task
from hexhub.schema import AppliedFile

POLL_INTERVAL_S = 5.0
"""Poll interval for file changes, leadership, and applies by other members."""
BY_FILE = Origin(operator=True, user_agent="HEXHUB_APPLY")
REPLACED = (
    "skipped: this content was applied before and has been replaced. To reapply it, edit the file "
    "(a comment is enough)"
)


def task(hub: Hub, *, shared: bool = False) -> Task:
    """Return the task that applies hub.yaml at startup, on change and after a settings reload."""
    return Task(
        "hub_config_file",
        _Watcher(hub, shared=shared).poll,
        POLL_INTERVAL_S,
        initial_delay_s=0,
        wake=hub.config_file.look,
        retry_s=POLL_INTERVAL_S / 4,  # the backoff then ends at the interval
    )


class _Watcher:
    """Holds the parsed file between polls."""

    def __init__(self, hub: Hub, *, shared: bool) -> None:
        self._hub = hub
        self._reloads: int | None = None
        self._stamp_when_read: object = None
        self._previous_stamp: object = None
        self._files: list[HubFile] = []
        self._digest = ""
        # A shared file is never stale, so earlier content at startup is a revert.
        with hub.store.view() as view:
            self._matched = applied_files.latest(view) if shared else None

    async def poll(self) -> None:
        path, reloads = self._hub.config_file.path, self._hub.config_file.reloads
        if path is None or not membership.is_member(self._hub.node):
            return
        stamp = await asyncio.to_thread(hub_config_files.stat_files, path)
        # A changed file is read once it is the same in two polls: a writer may still be active.
        if reloads != self._reloads or stamp == self._previous_stamp != self._stamp_when_read:
            self._files, self._digest = await _read(self._hub, path)
            self._stamp_when_read, self._reloads = stamp, reloads
        self._previous_stamp = stamp
        if self._digest:
            matched = await apply_if_needed(self._hub, self._files, self._digest, self._matched)
            self._matched = matched or self._matched
        file = self._hub.config_file
        # During a rollout, a member's content is replaced until the new file reaches it.
        if file.level == "bad" and file.state != REPLACED:
            raise HubError(f"HEXHUB_APPLY: {file.state}")


async def _read(hub: Hub, path: Path) -> tuple[list[HubFile], str]:
    """Return the parsed files and their digest, which is empty if there is nothing to apply."""
    try:
        files, content = await asyncio.to_thread(hub_config_files.read_with_content, path, _warn)
    except Malformed as error:
        _set_state(hub, str(error), "bad")
        return [], ""
    if all(file == HubFile() for file in files):
        _set_state(hub, "is empty", "bad")
        return [], ""
    return files, hub.secret_hash(f"set-up {content}")


async def apply_if_needed(
    hub: Hub, files: list[HubFile], digest: str, previous: AppliedFile | None = None
) -> AppliedFile | None:
    """Apply the files if this node must, and report their state.

    Returns their record if they are the latest content: the `previous` of later calls.
    """
    with hub.store.view() as view:
        latest = applied_files.latest(view)
        if latest is not None and latest.digest == digest:
            _set_state(hub, *_state_of(view, latest))
            return latest
        if not applied_files.may_apply(view, digest, previous):
            _set_state(hub, REPLACED, "bad")
            return None
    if not hub.node.leading:
        _set_state(hub, "waiting for the leader, which needs the same file", "note")
        return None
    now, of = hub.now(), hub.config_file
    note = partial(
        applied_files.record_applied,
        digest=digest,
        node=hub.node.settings.name,
        now=now,
        previous=previous,
    )
    try:
        changes, _ = await apply(
            hub, BY_FILE, files, now, prune=of.prune, first=note, digest=digest
        )
    except MemberTooOld as error:
        _set_state(hub, f"waiting for the upgrade: {error}", "note")
        return None
    except TooLarge as error:
        _set_state(hub, f"refused: {error}", "bad")
        return None
    except (StateConflict, ClusterError):
        return None  # The next poll retries.
    except HubError as error:
        reason = _format_errors(error.errors) if isinstance(error, Invalid) else str(error)
        _set_state(hub, f"refused: {reason}", "bad")
        return None
    structlog.get_logger().info(
        "hub configuration applied", file=str(of.path), changes=len(changes)
    )
    for change in changes:
        for warning in change.warnings:
            _warn(warning)
    return await apply_if_needed(hub, files, digest)


def _warn(warning: str) -> None:
    structlog.get_logger().warning("hub configuration warning", reason=warning)


def _state_of(view: View, file: AppliedFile) -> tuple[str, str]:
    """Return the state and level of the latest content."""
    job = file.unfinished_job
    if job is None:
        return f"applied {format_time(file.applied_at)} by {file.node}", "ok"
    if job == batches.running_job(view):
        return f"being applied by job {job}", "note"
    return (
        f"partially applied: job {job} failed or was stopped. To apply the rest, edit the file "
        "(a comment is enough)",
        "bad",
    )


def _format_errors(errors: Errors) -> str:
    return "; ".join(
        f"{part}: {message if isinstance(message, str) else _format_errors(message)}"
        for part, message in errors.items()
    )


def _set_state(hub: Hub, state: str, level: str) -> None:
    """Record the state for `hexhub doctor`, and log it if it changed."""
    of = hub.config_file
    if state != of.state:
        of.state, of.level = state, level
        log = structlog.get_logger()
        (log.warning if level == "bad" else log.info)(
            "hub configuration file", file=str(of.path), state=state
        )
