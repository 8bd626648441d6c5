"""Verifies that this node shares its cluster's storage, and refuses writes if it does not.

Markers (`storage/bucket_comparison.py`) cannot show which side is wrong, so each verified voter records a
digest of its storage settings. Voters that still match their record outrank all others, then the
larger group wins. The losing side refuses writes inside its backend (`storage/member_backends.py`).
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from typing import Literal, TypeAlias

import structlog

from cluster import Change, ClusterError, Member, Node
from hexhub.clock import Clock
from hexhub.domain.core import objects
from hexhub.domain.operations import storage_locations, storage_migration
from hexhub.domain.operations.storage_locations import LOCAL, Voter
from hexhub.domain.operations.storage_migration import Migration
from hexhub.errors import HubError, Unavailable
from hexhub.health import membership
from hexhub.runtime.task_runner import Task
from hexhub.schema import Setting
from hexhub.storage import Spooled, Storage
from hexhub.storage.bucket_comparison import Comparison, Peer, Progress, StorageReport
from hexhub.storage.copying.pair import StoragePair
from hexhub.storage.member_backends import MemberBucket
from hexhub.storage.ownership.storage_ownership import DeletionRefused

REFRESH_S = 60.0
"""The interval between reports of a verified member, in case it restarted during a partition."""
SAMPLE_SIZE = 10

MISMATCH, NOT_VERIFIED = "storage mismatch", "storage not verified"
BUCKET_SETTINGS = "S3_BUCKET, S3_BUCKET_PATH and AWS_S3_HOST"

Verdict: TypeAlias = Literal["verified", "unverified", "mismatch"]


@dataclass(frozen=True, slots=True)
class Problem:
    """Why this node refuses uploads. `message` names settings but no values, and can be public."""

    reason: str
    message: str
    serves_reads: bool = False
    """Whether this node can read the cluster's objects despite a mismatch."""


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """Another member's storage, compared with this node's."""

    name: str
    sharing: Verdict
    storage: str | None = None
    detail: str | None = None


@dataclass(frozen=True, slots=True)
class _Groups:
    """The voters by the result of their comparison with this node."""

    voters: list[Member]
    recorded: dict[str, str]
    location: str
    same: list[Voter]
    different: list[Voter]


class StorageSharing:
    """The policy of a member's primary storage (`storage/member_backends.py`)."""

    def __init__(self, node: Node, pair: StoragePair, clock: Clock) -> None:
        self._clock = clock
        self._node = node
        self._me = node.settings.name
        self.cluster = node.status().cluster
        self.pair = pair
        self.progress: Progress | None = None
        self._session = secrets.token_hex(8)
        self._wake = asyncio.Event()
        self._contacted: dict[str, float] = {}
        self._sample_again_at = 0.0
        self._logged: set[str] = set()
        self._comparison = Comparison(node.streams, self, self._wake)
        pair.primary.policy = self
        node.store.subscribe(self._changed)

    def _changed(self, change: Change) -> None:
        if change.keys is None or (Setting, (storage_migration.MIGRATION,)) in change.keys:
            self._contacted.clear()
            self._wake.set()

    @property
    def migration(self) -> Migration | None:
        """The migration in progress, according to this node's tables."""
        with self._node.store.view() as view:
            return storage_migration.current(view, self.cluster)

    # results

    def problem(self) -> Problem | None:
        """Why other members could not serve the objects that this node stores, or None."""
        migration = self.migration
        if migration is not None and (message := self._early_switch(migration)):
            return Problem(MISMATCH, message)
        groups = self._groups(migration)
        names = [each.name for each in groups.voters]
        if storage_locations.is_outranked(groups.same, groups.different, names):
            return Problem(MISMATCH, self._describe_mismatch(groups.different, migration))
        if migration is not None and (message := self._second_failure()):
            return Problem(MISMATCH, message, serves_reads=True)
        if awaited := self._awaited_voters(groups, migration):
            return Problem(
                NOT_VERIFIED,
                f"{self._me} is new or has new storage settings, and has not yet verified that it "
                f"shares the storage of {', '.join(awaited)}. Check that they can reach it.",
            )
        return None

    def members(self) -> list[MemberStatus]:
        """The result for each member that this node connects to."""
        migration = self.migration
        return [self._member_status(each, migration) for each in self._neighbors()]

    def reports(self) -> dict[str, StorageReport]:
        """The latest reports of this node and of the members that respond."""
        peers = {each.name: self._responding(each) for each in self._neighbors()}
        return {self._me: self.report()} | {name: p.report for name, p in peers.items() if p}

    def shares_bucket(self, name: str) -> bool | None:
        """Whether a member uses this node's bucket; None if that is not known."""
        peer = self._comparison.peers.get(name)
        return peer.same_bucket if peer else None

    def uses_second(self) -> bool:
        """Whether this node must provide a second storage.

        A misconfigured voter among local members also does, because their writes need its disk.
        """
        if self.migration is not None:
            return True
        if self.pair.kind == "local" or self._node.replica or self.problem() is None:
            return False
        return any(each.report.kind == "local" for each in self._comparison.peers.values())

    def _neighbors(self) -> list[Member]:
        """Replicas connect only to voters."""
        members = self._node.voters() if self._node.replica else self._node.members()
        return [each for each in members if each.name != self._me]

    def _responding(self, member: Member) -> Peer | None:
        peer = self._comparison.peers.get(member.name)
        return peer if peer and peer.responding and member.reachable else None

    def _shares(self, peer: Peer, migration: Migration | None) -> bool | None:
        if migration is not None or peer.report.kind == self.pair.kind == "s3":
            return peer.same_bucket
        return peer.report.kind == self.pair.kind  # local members exchange objects directly

    def _groups(self, migration: Migration | None) -> _Groups:
        """A result outlasts its member's outage: a restart must not let a wrong member write."""
        with self._node.store.view() as view:
            recorded = storage_locations.recorded(view, self.cluster)
        own = _location(self.pair.kind, self.pair.bucket_digest, migration)
        groups = _Groups(list(self._node.voters()), recorded, own, [], [])
        for member in groups.voters:
            if member.name == self._me:
                location, group = own, groups.same
            elif (peer := self._comparison.peers.get(member.name)) and (
                same := self._shares(peer, migration)
            ) is not None:
                location = _location(peer.report.kind, peer.report.bucket, migration)
                group = groups.same if same else groups.different
            else:
                continue
            established = recorded.get(member.name) == location
            group.append(Voter(member.name, established, member.role == "leader"))
        return groups

    def _awaited_voters(self, groups: _Groups, migration: Migration | None) -> list[str]:
        """The running voters that may be established, while nothing confirms this node's storage."""
        if groups.location in groups.recorded.values() or any(
            each.name != self._me for each in groups.same
        ):
            return []
        awaited = []
        for member in groups.voters:
            if member.name != self._me and member.name in groups.recorded and member.reachable:
                peer = self._comparison.peers.get(member.name)
                location = peer and _location(peer.report.kind, peer.report.bucket, migration)
                if location in (None, groups.recorded[member.name]):
                    awaited.append(member.name)
        return awaited

    def _early_switch(self, migration: Migration) -> str | None:
        if migration.state == "copying" and self.pair.kind == migration.target:
            return (
                f"{self._me} uses {migration.target} storage before the migration has copied all "
                "objects there. Restore its previous STORAGE_TYPE, and change it only after "
                f"`hexhub storage migration start --to {migration.target}` has completed."
            )
        return None

    def _second_failure(self) -> str | None:
        if self.pair.second is None and self.pair.error:
            needs = BUCKET_SETTINGS if self.pair.kind == "local" else "STORAGE_PATH"
            return (
                f"a storage migration is in progress, and {self._me} cannot open its second "
                f"storage. Check {needs} on {self._me}; its log has the error."
            )
        return None

    def _describe_mismatch(self, different: Sequence[Voter], migration: Migration | None) -> str:
        names = ", ".join(sorted(each.name for each in different))
        kinds = {self._comparison.peers[each.name].report.kind for each in different}
        if migration is None and self.pair.kind not in kinds:
            return (
                f"{self._me} uses {self.pair.kind} storage, but the cluster ({names}) uses "
                f"{kinds.pop()} storage. Correct STORAGE_TYPE on {self._me} and restart it. To "
                "change the cluster's storage, use `hexhub storage migration start`."
            )
        return (
            f"{self._me} does not share the bucket of the cluster ({names}): a marker that one "
            f"writes is missing for the other. Correct {BUCKET_SETTINGS} on {self._me} and restart "
            "it. To move to a copy of the bucket, stop all members, and start them with the copy."
        )

    def _member_status(self, member: Member, migration: Migration | None) -> MemberStatus:
        peer = self._responding(member)
        if peer is None:
            return MemberStatus(member.name, "unverified", None, f"{member.name} does not respond")
        report, same = peer.report, self._shares(peer, migration)
        if same is False:
            differs = report.kind != self.pair.kind and migration is None
            settings = "STORAGE_TYPE" if differs else BUCKET_SETTINGS
            detail = f"{member.name} and {self._me} use different storage: compare {settings}"
            return MemberStatus(member.name, "mismatch", report.kind, report.problem or detail)
        if migration is not None and report.problem:
            return MemberStatus(member.name, "mismatch", report.kind, report.problem)
        if same is None:
            detail = f"{member.name} or {self._me} cannot access the bucket"
            return MemberStatus(member.name, "unverified", report.kind, detail)
        return MemberStatus(member.name, "verified", report.kind)

    # testing

    def task(self) -> Task:
        """Return the task that compares this node's storage with that of new and restarted members."""
        interval_s = self._clock.timings.sharing_interval_s
        return Task("storage_sharing", self._step, interval_s, initial_delay_s=0, wake=self._wake)

    async def check(self, *, again: bool = False, prepare: bool = False) -> None:
        """Compare the storage with every member's. `again` also repeats completed tests.

        With `prepare`, all members open their second storage, and compare their buckets.
        """
        await self._compare(self._neighbors(), again=again or prepare, prepare=prepare)

    async def _compare(
        self, members: Sequence[Member], *, again: bool = False, prepare: bool = False
    ) -> None:
        if prepare:
            await self.prepare()
        elif self.migration is not None:
            await self.pair.open_second()
        names = [each.name for each in members if each.reachable]
        self._contacted |= dict.fromkeys(names, self._clock.monotonic())
        await self._comparison.exchange_reports(names, prepare=prepare)
        with_second = prepare or self.migration is not None
        await self._comparison.compare_buckets(
            [
                name
                for name in names
                if (peer := self._comparison.peers.get(name))
                and peer.responding
                and (again or not peer.same_bucket)
                and (with_second or peer.report.kind == self.pair.kind == "s3")
            ]
        )
        if self.uses_second():
            await self.pair.open_second()
        self._log_changes()

    async def _step(self) -> None:
        neighbors = self._neighbors()
        for name in self._comparison.peers.keys() - {each.name for each in neighbors}:
            del self._comparison.peers[name]
        verified = {each.name for each in self.members() if each.sharing == "verified"}
        now, retry_s = self._clock.monotonic(), self._clock.timings.sharing_retry_s

        def is_due(name: str) -> bool:
            last = self._contacted.get(name)
            return last is None or now - last >= (REFRESH_S if name in verified else retry_s)

        await self._compare([each for each in neighbors if is_due(each.name)])
        with suppress(ClusterError, Unavailable):  # outages are reported elsewhere
            await self._record_location()

    async def _record_location(self) -> None:
        """Make this voter established, once its storage is known to be the cluster's."""
        node = self._node
        if node.replica or not membership.is_member(node) or not node.lease_valid():
            return
        groups = self._groups(self.migration)
        if groups.recorded.get(self._me) == groups.location or self.problem():
            return
        names = {each.name for each in groups.voters}
        others = {
            name: each for name, each in groups.recorded.items() if name in names - {self._me}
        }
        if not any(each.established for each in groups.same):
            # The cluster is new, upgraded or restored, or the operator has moved all members.
            if others and 2 * len(groups.same) <= len(names):
                return
            if not await self._holds_objects():
                return
            others = {}
        locations = others | {self._me: groups.location}
        await node.store.transact(
            storage_locations.update, self.cluster, groups.recorded, locations
        )

    async def _holds_objects(self) -> bool:
        with self._node.store.view() as view:
            sample = list(islice(objects.referenced_checksums(view), SAMPLE_SIZE))
        if not sample or self._clock.monotonic() < self._sample_again_at:
            return False
        self._sample_again_at = self._clock.monotonic() + self._clock.timings.sharing_retry_s
        return 2 * len(await self.pair.primary.missing(sample)) < len(sample)

    def _log_changes(self) -> None:
        log, problem = structlog.get_logger(), self.problem()
        if problem is not None and problem.reason == MISMATCH:
            mismatches = {self._me: problem.message}
        else:
            members = self.members()
            mismatches = {m.name: m.detail or "" for m in members if m.sharing == "mismatch"}
        for name in mismatches.keys() - self._logged:
            if name == self._me:
                log.error("storage mismatch; this node is out of service", reason=mismatches[name])
            else:
                log.warning("storage mismatch", member=name, reason=mismatches[name])
        if self._me in self._logged - mismatches.keys():
            log.info("storage mismatch resolved")
        self._logged = set(mismatches)

    # comparison.Subject

    @property
    def bucket(self) -> MemberBucket | None:
        """The bucket, if it is open as the primary or the second storage."""
        return self.pair.bucket

    def report(self) -> StorageReport:
        """Describe this node's storage to another member."""
        problem = self.problem()
        return StorageReport(
            session=self._session,
            kind=self.pair.kind,
            bucket=self.pair.bucket_digest,
            problem=problem.message if problem and problem.reason == MISMATCH else None,
            second_open=self.pair.second is not None,
            second_error=self.pair.error,
            migrating=self.migration is not None,
            progress=self.progress,
        )

    async def prepare(self) -> None:
        """Open the second storage, so that it accepts objects as soon as a migration starts."""
        await self.pair.prepare_second()

    # member.Policy

    async def before_write(self) -> Storage | None:
        """Return the second storage during a migration. Raises Unavailable to refuse the write."""
        second = None if self.migration is None else await self._require_second()
        if problem := self.problem():
            raise Unavailable(f"{problem.reason}: {problem.message}")
        return second

    async def _require_second(self) -> Storage:
        second = await self.pair.open_second()
        if second is None:
            raise Unavailable(f"{MISMATCH}: {self._me} cannot open the storage of the migration")
        return second

    def before_sweep(self) -> None:
        """Raise DeletionRefused during a migration, or if this is not the cluster's storage."""
        if self.migration is not None:
            raise DeletionRefused(
                "garbage collection is suspended during a storage migration: run "
                "`hexhub storage migration finish` or `hexhub storage migration cancel` first"
            )
        if problem := self.problem():
            raise DeletionRefused(f"objects cannot be deleted: {problem.message}")

    async def erase_second(self, checksum: bytes) -> None:
        """Erase an object from the second storage. Only voters delete from a bucket."""
        if not self.uses_second() or (self._node.replica and self.pair.kind == "local"):
            return
        try:
            await (await self._require_second()).erase(checksum)
        except DeletionRefused as refusal:  # this must not stop the erasure of the primary copies
            structlog.get_logger().warning(
                "removed object remains in the second storage",
                object=checksum.hex(),
                reason=str(refusal),
            )

    async def read_second(
        self, checksum: bytes, store: Callable[[Spooled], Awaitable[None]]
    ) -> bool:
        """Pass the second storage's copy of an object to `store`. Returns whether that succeeded."""
        if self.pair.second is None or self.migration is None or self.problem():
            return False
        try:
            await self.pair.copy(self.pair.second, checksum, store)
        except (HubError, OSError):
            return False
        return True

    async def second_writable(self) -> bool:
        """Whether the second storage accepts writes; True without a migration."""
        second = self.pair.second
        return second is None or self.migration is None or await second.writable()


def _location(kind: str, bucket_digest: str, migration: Migration | None) -> str:
    """During a migration, every member uses the bucket."""
    return LOCAL if kind == "local" and migration is None else bucket_digest
