"""Only the cluster that owns a bucket or directory deletes objects there."""

import hashlib
import shutil

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from hexhub.schema import AuditRecord
from hexhub.storage.ownership.storage_ownership import DeletionRefused
from hexhub.storage.probe import probe
from tests.hexhub.cli.commands import operated
from tests.hexhub.storage import buckets
from tests.hexhub.storage.maintenance import (
    backdate,
    doctor,
    metric,
    path_of,
    plant,
    publish,
    run_task,
    storage_checks_only as storage_checks_only,
)
from tests.hexhub.storage.ownership_checks import SECRET, assert_collects, back_up, offline
from tests.hexhub.storage.s3_settings import settings


@pytest.fixture
def shared_folder(tmp_path):
    return tmp_path / "shared"


@pytest.fixture
def start(tmp_path, shared_folder):
    def start(name, **more):
        given = {"storage_path": str(shared_folder), "secret_key_base": SECRET} | more
        return operated(tmp_path / name, **given)

    return start


async def assert_deletes_nothing(node, folder, *, empty=False):
    backdate(folder)
    before = set(folder.glob("??/*"))
    refused = await node("storage", "sweep")
    advice = "hexhub backup restore" if empty else "hexhub takeover"
    assert (refused.code, advice in refused.err) == (5, True), refused
    assert "0 would be deleted" in (await node("storage", "sweep", "--dry-run")).out
    await run_task(node.hub, "storage_sweep")
    await run_task(node.hub, "removed_objects")
    with pytest.raises(DeletionRefused):
        await node.hub.hub.storage.sweep([], older_than_s=0)
    assert set(folder.glob("??/*")) == before
    assert ("bad: this hub has no releases" if empty else "note: disabled") in await doctor(node)
    assert await metric(node.hub, "hexhub_storage_gc_enabled") == 0


async def test_second_writer_blocks_both_clusters_until_a_claim(start, shared_folder):
    async with start("owner") as owner, start("other") as other:
        await run_task(other.hub, "storage_ownership")  # an idle node claims nothing
        await publish(owner.hub, "acorn")
        await assert_deletes_nothing(other, shared_folder, empty=True)
        assert not any(
            step.error for step in await probe(other.hub.hub.storage, other.hub.hub.files.spool)
        )
        await assert_collects(owner, shared_folder)

        await publish(other.hub, "birch")
        assert (await owner("storage", "claim", "--dry-run")).code == 0
        await assert_deletes_nothing(owner, shared_folder)
        assert other.hub.hub.node.status().cluster in await doctor(owner)
        assert await metric(owner.hub, "hexhub_storage_other_writers") == 1

        assert (await owner("storage", "claim")).code == 0
        await assert_collects(owner, shared_folder)
        with owner.hub.hub.store.view() as view:
            assert [row.action for row in view.scan(AuditRecord)].count("storage.claim") == 1
        await publish(other.hub, "cedar")
        await assert_deletes_nothing(owner, shared_folder)


async def test_running_owner_blocks_a_mistaken_claim(start, shared_folder):
    async with start("owner") as owner, start("other") as other:
        await publish(owner.hub, "acorn")
        assert (await other("takeover", "--force")).code == 0
        await run_task(owner.hub, "storage_ownership")
        await assert_deletes_nothing(other, shared_folder)


async def test_new_hub_never_claims_storage_that_held_objects(start, shared_folder):
    plant(shared_folder, b"from another hub")
    async with start("new") as node:
        await publish(node.hub, "acorn")
    async with start("new") as node:
        await assert_deletes_nothing(node, shared_folder)


async def test_upgraded_cluster_claims_unmarked_storage_but_its_copy_does_not(
    start, shared_folder, tmp_path
):
    async with start("owner") as owner:
        await publish(owner.hub, "acorn")
        backup = await back_up(owner, tmp_path / "backup.tar.gz")
        await publish(owner.hub, "birch")
    shutil.rmtree(shared_folder / ".hexhub")  # earlier releases wrote no markers
    await offline(tmp_path / "copy", shared_folder, "backup", "restore", backup)
    async with start("copy") as copy:
        hub = copy.hub.hub
        await hub.store.transact(
            removals.remove_package, OPERATOR, "hexpm", "acorn", "drill", hub.now()
        )
        await assert_deletes_nothing(copy, shared_folder)
    await offline(tmp_path / "intact", shared_folder, "backup", "restore", backup)
    async with start("intact") as copy:
        await assert_deletes_nothing(copy, shared_folder)
    async with start("owner") as owner:
        await assert_collects(owner, shared_folder)

    empty = tmp_path / "empty"
    await offline(tmp_path / "moved", empty, "backup", "restore", backup)
    async with start("moved", storage_path=str(empty)) as moved:
        await assert_collects(moved, empty)


async def test_node_that_left_before_the_upgrade_is_a_former_member(start):
    async with start("left") as node:
        pass
    (node.data_dir / "cluster/alone").write_bytes(b"")  # as 0.1.0 wrote it
    for _ in range(2):
        async with start("left") as node:
            assert (await node.hub.nobody.get("/health/read")).status == 503
    async with start("left") as node:
        node.hub.hub.node.start_new_cluster()
    async with start("left") as node:
        assert (await node.hub.nobody.get("/health/read")).status == 200


async def test_used_hub_that_left_before_the_upgrade_serves_but_claims_nothing(
    start, shared_folder
):
    async with start("left") as node:
        await publish(node.hub, "acorn")
    plant(shared_folder, b"from its former cluster")
    shutil.rmtree(shared_folder / ".hexhub")
    (node.data_dir / "cluster/alone").write_bytes(b"")
    async with start("left") as node:
        assert (await node.hub.nobody.get("/health/read")).status == 200
        await assert_deletes_nothing(node, shared_folder)


async def test_recovered_cluster_needs_a_claim(start, shared_folder, tmp_path, monkeypatch):
    async with start("hub") as node:
        await publish(node.hub, "acorn")
    shutil.rmtree(shared_folder / ".hexhub")
    monkeypatch.setattr("cluster.members_on_disk", lambda _: ("lost",))
    await offline(tmp_path / "hub", shared_folder, "cluster", "recover", "--discard-others", "lost")
    async with start("hub") as node:
        await assert_deletes_nothing(node, shared_folder)
        assert (await node("storage", "claim")).code == 0
        await assert_collects(node, shared_folder)


async def test_unreadable_marker_and_removed_member_delete_nothing(
    start, shared_folder, monkeypatch
):
    async with start("hub") as node:
        await publish(node.hub, "acorn")
        with monkeypatch.context() as patch:
            patch.setattr(node.hub.hub.node, "former_member", True)
            with pytest.raises(DeletionRefused, match="no longer"):
                await node.hub.hub.storage.sweep([], older_than_s=0)
        (shared_folder / ".hexhub/owner").write_bytes(b"\xff not JSON")
        await assert_deletes_nothing(node, shared_folder)


async def test_data_directory_is_protected_when_another_hub_uses_it(start, tmp_path):
    folder = tmp_path / "owner/data/storage"
    async with (
        start("owner", storage_path=str(folder)) as owner,
        start("other", storage_path=str(folder)) as other,
    ):
        await publish(owner.hub, "acorn")
        await publish(other.hub, "birch")
        await assert_deletes_nothing(other, folder)
        await assert_deletes_nothing(owner, folder)


async def test_bucket_and_cache_follow_the_ownership_rule(start, shared_folder, s3_server):
    bucket = (await buckets.make_bucket(s3_server)).name
    async with start("local") as local:
        on_disk = path_of(shared_folder, await publish(local.hub, "acorn"))
    async with (
        start("owner", **settings(s3_server, bucket)) as owner,
        start("other", **settings(s3_server, bucket, "hybrid")) as other,
    ):
        checksum = hashlib.sha256(await publish(owner.hub, "acorn")).digest()
        assert (await owner("storage", "sweep")).code == 0
        await publish(other.hub, "birch")
        for node in (owner, other):
            with pytest.raises(DeletionRefused):
                await node.hub.hub.storage.erase(checksum)
            with pytest.raises(DeletionRefused):
                await node.hub.hub.storage.sweep([], older_than_s=-60)
        assert on_disk.exists()
        assert (await owner("storage", "claim")).code == 0
        assert await owner.hub.hub.files.collector.sweep(-60) == 1
        assert (await owner("storage", "verify", "--deep")).code == 0
