"""Applies the ownership rule to a node's object storage, before it writes or deletes objects."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Protocol, TypeAlias

import msgspec
import structlog

from cluster import ClusterError, markers
from hexhub.errors import StateConflict, Unavailable
from hexhub.runtime.task_runner import Task
from hexhub.schema import empty_node
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.disk.marker_files import OWNER, WRITER
from hexhub.storage.ownership import owner_markers
from hexhub.storage.ownership.owner_markers import Status, evaluate, write_claim
from hexhub.storage.ownership.rule import (
    EMPTY_PREDECESSOR,
    RESTORE_ADVICE,
    Rule,
    describe_empty_hub,
    require_claimable,
)
from hexhub.storage.s3.storage import S3Storage

if TYPE_CHECKING:
    from hexhub.storage.custom import CustomStorage

Backend: TypeAlias = "LocalStorage | S3Storage | CustomStorage"

TOKEN_PAUSE_S = 1.0
ATTACHMENT_TIMEOUT_S = 10.0
DETACHED = "the storage holds neither this hub's releases nor its markers"
AWAITS_VOTERS = "no reachable voter has them (start the other voters)"
DETACHED_ADVICE = (
    "mount the volume or correct the storage settings, and restart the node. "
    "To use a new location, first copy or migrate the objects (docs/operations/storage.md). "
    "If the objects are lost, restore a backup, or run `hexhub storage claim` to continue without them"
)


class DeletionRefused(StateConflict):
    """This cluster cannot prove that the objects in the storage are its own."""


class Tenant(Protocol):
    """The cluster that uses the storage."""

    def is_copy(self) -> bool:
        """Whether the tables were restored or recovered from another cluster."""
        ...

    def own_objects(self) -> list[bytes]:
        """A sample of the referenced objects; empty if the tables were copied from another cluster."""
        ...

    def is_read_only(self) -> bool:
        """Whether the hub must not store objects in another cluster's storage."""
        ...

    def predecessor(self) -> str | None:
        """The single-node cluster that this node dissolved by joining, until `set_predecessor(None)`."""
        ...

    def set_predecessor(self, cluster: str | None) -> None:
        """Record the single-node cluster that this node dissolved, or clear it with None."""


class Attachment(Protocol):
    """Compares the storage with the recorded location of the hub's releases."""

    is_confirmed: bool
    """Whether the last completed check passed."""

    def has_moved(self) -> bool:
        """Whether another location is recorded."""
        ...

    async def check(self, *, is_mounted: bool, is_writer: bool) -> str | None:
        """Return why the storage is detached, or None. Raises if the storage is unavailable.

        `is_mounted`: it has markers. `is_writer`: it has this cluster's. Both hold if it needs none.
        """
        ...

    async def record_if_verified(self) -> None:
        """Record a new location that holds the releases."""

    async def record(self) -> None:
        """Record this location, whatever it holds."""


class Ownership:
    """Guards a node's object storage.

    `private`: the storage is part of this node's data directory, so it needs no marker until
    another cluster leaves one there.
    """

    def __init__(
        self,
        backend: Backend,
        rule: Rule,
        tenant: Tenant,
        attachment: Attachment | None,
        *,
        private: bool,
    ) -> None:
        self._backend = backend
        self.rule = rule
        self._tenant = tenant
        self._attachment = attachment
        self._private = private
        self._writer = WRITER + rule.cluster
        self._is_writer = False
        self._lock = asyncio.Lock()
        self.cluster = rule.cluster
        self.status = Status("owned" if private else "unknown")
        """The result of the last check, for reporting. Deletion always checks again."""

    async def register_writer(self) -> None:
        """Record this cluster as a writer before it stores an object. Raises Unavailable."""
        if self._private:
            if self._is_unconfirmed():
                _require_attached(await self.refresh())
            return
        if self._tenant.is_read_only() and (await self.refresh()).state == "foreign":
            raise Unavailable(
                "this hub is a read-only copy, and stores nothing beside its original: "
                "see `hexhub cluster status`"
            )
        # The marker is never cached, because another cluster's claim can delete it at any time.
        name = self.rule.copy_marker if self.status.state == "stale" else self._writer
        is_registered = await self._backend.read_marker(name) is not None
        if not is_registered or self._is_unconfirmed():
            _require_attached(await self.refresh(writing=True))
        self._is_writer = True

    async def require_exclusive(self) -> None:
        """Raise DeletionRefused unless this cluster is the owner and the only writer."""
        self.require_member()
        status = await self.refresh()
        if status.owner is not None and not status.problem:
            status = await self.rule.confirm(self._backend, self.refresh, force=False)
        if status.needs_restore:
            raise DeletionRefused(
                f"objects cannot be deleted: {describe_empty_hub('the storage')}. {RESTORE_ADVICE}."
            )
        if status.detached:
            raise DeletionRefused(
                f"objects cannot be deleted: {status.problem}; {DETACHED_ADVICE}."
            )
        if status.problem:
            raise DeletionRefused(
                f"objects cannot be deleted: {status.problem}. If no other hub uses this storage "
                "or the backup destination, run `hexhub takeover`."
            )

    async def refresh(self, *, writing: bool = False) -> Status:
        """Read the markers, and claim the storage automatically where that is safe."""
        async with self._lock:
            await self._succeed_predecessor()
            names = await owner_markers.list_claims(self._backend)
            if not names:
                self.rule.fence.finish_first_check()
            if detachment := await self._check_attachment(names):
                found = await evaluate(self._backend, self.cluster, names)
                return self._update(replace(found, detachment=detachment))
            if self._private and not names:
                return self._update(Status("owned"))
            if self._writer in names:
                self._is_writer = True
            elif self.rule.is_member() and not (names and self._tenant.is_read_only()):
                await self._register(names, writing=writing)
            is_copy = self._tenant.is_copy()
            listed = names if self._writer in names else None  # registering may add markers
            status = await self.rule.check(self._backend, is_copy=is_copy, names=listed)
            return self._update(status)

    def _is_unconfirmed(self) -> bool:
        return self._attachment is not None and not self._attachment.is_confirmed

    async def _check_attachment(self, names: list[str]) -> str | None:
        if self._attachment is None:
            return None
        return await self._attachment.check(
            is_mounted=self._private or bool(names),
            is_writer=self._private or self._writer in names,
        )

    async def find_detachment(self) -> str | None:
        """Return why the storage is detached, or None.

        Raises Unavailable if a new location cannot be checked. An outage of the recorded one is no
        sign of a mistake.
        """
        if self._attachment is None or self._attachment.is_confirmed:
            return None
        try:
            async with asyncio.timeout(ATTACHMENT_TIMEOUT_S):
                await self.refresh()
        except (Unavailable, OSError):
            if self._attachment.has_moved():
                raise Unavailable(
                    "the storage settings have changed, and the new location is unavailable: "
                    "see `hexhub doctor`"
                ) from None
        return self.status.detachment

    async def poll_original(self) -> bool:
        """See `Rule.poll_original`."""
        return await self.rule.poll_original(self._backend)

    def task(self) -> Task:
        """Return the task that checks the markers and advances the fencing token."""

        async def step() -> None:
            if (status := await self.refresh()).detached:
                return
            if status.owner is not None:
                await self.rule.renew(self._backend, status)
            if self._attachment and self.rule.is_member():
                with suppress(ClusterError):  # the next step retries the write
                    await self._attachment.record_if_verified()

        return self.rule.fence.task("storage_ownership", step, TOKEN_PAUSE_S)

    async def unregister_writer(self) -> None:
        """Stop blocking the garbage collection of the hub that superseded this one."""
        async with self._lock:
            if not self._private and await owner_markers.read_owner(self._backend) != self.cluster:
                await self._backend.delete_marker(self._writer)

    async def dissolve(self) -> None:
        """Record that this cluster ends, because its only member joins another one.

        It may still store objects until it closes, so its markers are replaced after the restart.
        """
        await asyncio.to_thread(self._tenant.set_predecessor, self.cluster)
        with self.rule.node.store.view() as view:
            contents = empty_node.read_contents(view)
        if empty_node.may_discard_backups(contents):
            directory = self.rule.node.settings.directory
            await asyncio.to_thread(markers.write, directory, EMPTY_PREDECESSOR, self.cluster)

    async def _succeed_predecessor(self) -> None:
        """Replace the markers of a dissolved cluster, which would block deletion indefinitely."""
        predecessor = self._tenant.predecessor()
        if predecessor in (None, self.cluster) or not self.rule.is_member():
            return
        if await owner_markers.read_owner(self._backend) == predecessor:
            await write_claim(self._backend, self.rule.marker())
        await self._backend.delete_marker(f"{WRITER}{predecessor}")
        await asyncio.to_thread(self._tenant.set_predecessor, None)

    async def _register(self, names: list[str], *, writing: bool) -> None:
        """Write this cluster's markers if it uses the storage.

        The automatic claim is decided only here, before the first write. Afterwards a newcomer
        references stored objects too, and would look like an upgraded cluster.
        """
        established = self._private or await self._stored_objects_before()
        if not (established or writing or self._is_writer):
            return
        # Another member may have registered and stored an object since `names` was listed.
        first_use = not self._is_writer and await self._backend.read_marker(self._writer) is None
        if OWNER not in names and ((established and first_use) or await self._backend.is_empty()):
            await self._write(OWNER)
        await self._write(self._writer)
        self._is_writer = True

    async def _stored_objects_before(self) -> bool:
        sample = self._tenant.own_objects()
        return len(await self._backend.missing(sample)) < len(sample)

    async def claim(self, *, force: bool = False) -> Status:
        """Take ownership and unregister all other writers. A running writer registers again."""
        self.require_member()
        before = await self.refresh()
        require_claimable(before, "the storage", force=force)
        if self._attachment:
            await self._attachment.record()
        if before.detached:
            before = await self.refresh()
        async with self._lock:
            if self._private and before == Status("owned"):  # other members may have markers
                now = self.rule.now()
                await self.rule.fence.record_takeover(self._backend, set(), now, supersede=False)
            else:
                await self.rule.claim(self._backend, before, set())
        structlog.get_logger().warning("storage claimed", cluster=self.cluster)
        return await self.refresh()

    def require_member(self) -> None:
        """Raise DeletionRefused if this node is no longer a cluster member."""
        if not self.rule.is_member():
            raise DeletionRefused(
                "this node is no longer a cluster member: run the command on a member"
            )

    def _is_blank(self) -> bool:
        with self.rule.node.store.view() as view:
            return empty_node.may_join_unconfirmed(view)

    def _update(self, status: Status) -> Status:
        if status.problem and status.problem != self.status.problem:
            log = structlog.get_logger()
            if status.problem.endswith(AWAITS_VOTERS):
                log.info("storage is waiting for the other voters", reason=status.problem)
            elif status.state == "foreign" and self._is_blank():
                log.info("storage is waiting for this empty node to join", reason=status.problem)
            else:
                log.warning("garbage collection is disabled", reason=status.problem)
                if status.detached:
                    log.error("storage detached", reason=status.problem, fix=DETACHED_ADVICE)
        self.status = status
        return status

    async def _write(self, name: str) -> None:
        await self._backend.write_marker(name, msgspec.json.encode(self.rule.marker()))


def advise_detached(problem: str) -> str:
    """Return the next step. A voter that has not responded yet is no sign of lost data."""
    wait = "wait for the other voters. Only if they are lost: " * problem.endswith(AWAITS_VOTERS)
    return wait + DETACHED_ADVICE


def _require_attached(status: Status) -> None:
    if status.detached:  # clients receive this message, so it names no location
        raise Unavailable("the storage does not hold this hub's releases: see `hexhub doctor`")
