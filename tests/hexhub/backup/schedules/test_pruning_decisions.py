"""Which backups and blobs may be deleted, and when a hub adopts an unmarked directory."""

import asyncio
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock, Mock

import pytest

from hexhub.backup import InvalidBackup, catalog
from hexhub.backup.incremental import exclusion, prune
from hexhub.backup.incremental.backend import BlobKey
from hexhub.backup.incremental.checksums import ChecksumSet
from hexhub.backup.incremental.inventory import Inventory
from hexhub.backup.ownership import BackupOwnership, NotOwner
from hexhub.backup.schedules import directory
from hexhub.backup.schedules.directory_archives import ArchiveSchedule
from hexhub.errors import Unavailable
from tests.support.clock import ManualClock

START = datetime(2026, 1, 1, tzinfo=UTC)
A, B = b"a" * 32, b"b" * 32


def header(cluster="ours", applied=1, *, empty=False, epoch=catalog.FIRST_EPOCH):
    return SimpleNamespace(
        cluster=cluster,
        applied=applied,
        empty=empty,
        is_dispensable=empty,
        epoch=epoch,
        tables_only=False,
    )


def entry(day, *, complete=True, size=1):
    at = START + timedelta(day)
    name = catalog.format_name(at, catalog.ARCHIVE_SUFFIX, complete=complete)
    return catalog.Entry(at, complete, name, size)


class Directory:
    """A schedule that retains one backup, in a directory with these headers."""

    def __init__(self, folder, monkeypatch, headers):
        self.source, self.guard = MagicMock(longest_retention=lambda members: 0), AsyncMock()
        self.guard.rule = Mock(cluster="ours", replaced_clusters=set)
        self.schedule = ArchiveSchedule(
            every=timedelta(1), keep=1, passphrase=None, folder=folder, tables_only=False
        )
        self.schedule.ownership = lambda source: self.guard
        monkeypatch.setattr(directory.BackupFolder, "read_headers", AsyncMock(return_value=headers))
        monkeypatch.setattr(directory.backups, "outcomes", lambda view: {})
        self.folder, self.entries = folder, list(headers)
        for each in headers:
            (folder / each.name).touch()

    async def prune(self):
        await self.schedule._prune(directory.BackupFolder(self.folder), self.source)

    def retained_days(self):
        return [(e.at - START).days for e in self.entries if (self.folder / e.name).exists()]


OURS, THEIRS, EMPTY = header(), header("theirs"), header("theirs", empty=True)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("headers", "with_releases", "without_releases"),
    [
        ([OURS], True, True),
        ([THEIRS, OURS], True, False),
        ([OURS, THEIRS], False, False),
        ([EMPTY], True, False),
        ([EMPTY, OURS], True, True),
        ([OURS, None], True, False),
        ([None], False, False),
    ],
)
async def test_an_unmarked_directory_is_adopted_only_if_its_backups_match_the_hub(
    tmp_path, monkeypatch, headers, with_releases, without_releases
):
    found = {entry(day): each for day, each in enumerate(headers)} | {entry(9, size=0): None}
    place = Directory(tmp_path, monkeypatch, found)
    for has_releases, expected in ((True, with_releases), (False, without_releases)):
        place.guard.rule.may_be_replacement.return_value = not has_releases
        assert await place.schedule._is_ours(place.source) == expected, has_releases


@pytest.mark.parametrize(
    ("state", "is_member"), [("unclaimed", True), ("unclaimed", False), ("foreign", True)]
)
async def test_only_a_member_adopts_a_directory_and_only_without_an_owner(
    tmp_path, monkeypatch, state, is_member
):
    place, claim = Directory(tmp_path, monkeypatch, {entry(0): OURS}), AsyncMock()
    monkeypatch.setattr(directory.owner_markers, "write_claim", claim)
    place.guard.check.return_value.state = state
    place.guard.rule.is_member.return_value = is_member
    await place.schedule._check_ownership(Mock(), place.source)
    assert claim.called == (state == "unclaimed" and is_member)


async def test_pruning_retains_the_newest_complete_backup_and_the_current_one(
    tmp_path, monkeypatch
):
    headers = {
        entry(0): header(applied=2),
        entry(1): header(applied=3),
        entry(2, complete=False): header(applied=4),
        entry(3, complete=False): header(applied=5),
        entry(4): header(applied=1),  # after a rollback under an older release
    }
    place = Directory(tmp_path, monkeypatch, headers)
    place.schedule.last = entry(4).at + timedelta(microseconds=1)
    place.guard.require_owner.side_effect = NotOwner("claimed during the backup")
    with pytest.raises(NotOwner):
        await place.prune()
    assert place.retained_days() == [0, 1, 2, 3, 4]
    place.guard.require_owner.side_effect = None
    await place.prune()
    assert place.retained_days() == [1, 3, 4]


@pytest.mark.parametrize(
    ("first", "days"),
    [
        (header(empty=True), [0, 1, 2]),
        (header(empty=True, epoch=catalog.FIRST_EPOCH + 1), [1, 0, 2]),
        (header(), [1, 0, 2]),
    ],
)
def test_the_owners_backup_is_the_newest_unless_its_hub_was_never_used(first, days):
    headers = {entry(0): first, entry(1): THEIRS, entry(2): None}
    assert catalog.order(headers, "ours") == list(map(entry, days))


async def test_a_former_member_claims_and_prunes_nothing():
    guard = BackupOwnership.__new__(BackupOwnership)
    guard.rule, guard.check = Mock(is_member=lambda: False), AsyncMock()
    with pytest.raises(NotOwner, match="no longer a cluster member"):
        await guard.claim(Mock(), set(), force=True)
    with pytest.raises(NotOwner, match="no longer a cluster member"):
        await guard.require_owner(Mock())


async def test_pruning_distrusts_a_listing_without_the_new_backup():
    bucket = AsyncMock(entries=AsyncMock(return_value=[]))
    with pytest.raises(InvalidBackup, match="listing is unreliable"):
        await prune.prune(bucket, Mock(), Inventory(), "newest", 7)


async def test_a_lease_is_not_confirmed_after_a_takeover_or_a_long_check():
    ownership, clock = AsyncMock(), ManualClock()
    lease = exclusion.Lease(Mock(), Mock(clock=clock), ownership, "ours", "token", None)
    lease.renew = AsyncMock(side_effect=lambda: clock.advance(2 * exclusion.RENEW_S))
    for owner, error in (("theirs", NotOwner), ("ours", Unavailable)):
        ownership.require_owner.return_value = owner
        with pytest.raises(error):
            async with lease.confirmed():
                pytest.fail("the block must not run")


class Bucket:
    """Stores keys and tombstones. A deletion is unconfirmed unless `confirms`."""

    def __init__(self, *keys):
        self.keys, self.tombstones, self.confirms = set(keys), {}, True

    async def blob_keys(self):
        for key in self.keys:
            yield key

    async def read_tombstones(self):
        return {key for keys in self.tombstones.values() for key in keys}

    async def write_tombstone(self, name, keys):
        self.tombstones[name] = keys

    async def delete_tombstone(self, name):
        del self.tombstones[name]

    def at_generation(self, generation):
        async def upload(spooled):
            self.keys.add(BlobKey(spooled.checksum, generation))

        async def delete_blob(checksum):
            assert BlobKey(checksum, generation) in await self.read_tombstones()
            if self.confirms:
                self.keys.remove(BlobKey(checksum, generation))
            return self.confirms

        return Mock(upload=upload, delete_blob=delete_blob)


async def load(bucket):
    inventory = Inventory()
    await inventory.load(bucket)
    return inventory


async def unused(inventory, *needed):
    checksums = ChecksumSet()
    for each in needed:
        checksums.add(each)
    return set(await inventory.unused(checksums))


async def test_every_generation_of_a_needed_blob_is_retained():
    inventory = await load(Bucket(BlobKey(A, 0), BlobKey(A, 1), BlobKey(B, 1)))
    assert (A in inventory, B in inventory) == (True, False)
    assert await unused(inventory, A) == {BlobKey(B, 1)}
    assert await unused(inventory, B) == {BlobKey(A, 0), BlobKey(A, 1)}


@pytest.mark.parametrize("confirms", [True, False])
async def test_a_key_is_used_again_only_after_a_confirmed_deletion(confirms):
    bucket = Bucket(BlobKey(A, 0))
    inventory, bucket.confirms = await load(bucket), confirms
    await inventory.delete(bucket, MagicMock(), [BlobKey(A, 0)])
    assert await unused(inventory) == set()
    assert bool(bucket.tombstones) != confirms
    for each in (inventory, await load(bucket)):
        assert A not in each
        await each.upload(bucket, Mock(checksum=A))
        assert A in each
        assert max(bucket.keys) == BlobKey(A, 0 if confirms else 1)


async def test_a_failed_deletion_is_repeated_by_the_next_pruning():
    bucket = Bucket(BlobKey(A, 0))
    inventory = await load(bucket)
    with pytest.raises(NotOwner):
        await inventory.delete(bucket, Mock(confirmed=Mock(side_effect=NotOwner)), [BlobKey(A, 0)])
    assert await unused(inventory) == {BlobKey(A, 0)}


async def test_a_destination_without_its_marker_or_a_refused_claim_changes_nothing(monkeypatch):
    guard = BackupOwnership.__new__(BackupOwnership)
    guard.rule, guard.require_usable = AsyncMock(is_member=lambda: True), Mock()
    guard.check = AsyncMock(return_value=Mock(owner=None))
    with pytest.raises(NotOwner, match="lost the ownership marker"):
        await guard.require_owner(Mock())
    monkeypatch.setattr("hexhub.backup.ownership.require_claimable", Mock(side_effect=NotOwner))
    with pytest.raises(NotOwner):
        await guard.claim(Mock(), set(), force=False)
    assert not guard.rule.claim.called


async def test_the_lease_is_renewed_while_it_is_held_and_then_released(monkeypatch):
    renewed, source = asyncio.Event(), Mock(clock=ManualClock())
    monkeypatch.setattr(exclusion.Lease, "renew", AsyncMock(side_effect=renewed.set))
    transact = source.node.store.transact = AsyncMock()
    async with asyncio.timeout(60), exclusion.hold(Mock(), source, AsyncMock()) as lease:
        await source.clock.wait_for_sleeper(exclusion.RENEW_S)
        source.clock.advance(exclusion.RENEW_S)
        await renewed.wait()
    transact.assert_awaited_with(exclusion.backups.renew_lease, lease.token, None)


@pytest.mark.parametrize(
    ("kinds", "keep", "days"),
    [("ccciiii", 3, [0, 1, 2, 4, 5, 6]), ("ccciiii", 1, [2, 6]), ("ciicc", 2, [3, 4])],
)
async def test_incomplete_archives_displace_no_complete_one(
    tmp_path, monkeypatch, kinds, keep, days
):
    headers = {entry(day, complete=kind == "c"): OURS for day, kind in enumerate(kinds)}
    place = Directory(tmp_path, monkeypatch, headers)
    place.schedule.keep = keep
    await place.prune()
    assert place.retained_days() == days
