"""A running cluster migrates between local and S3 storage."""

import hashlib
import os
import shutil

import pytest

from hexhub.actions.cluster_membership import cluster_changes
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from hexhub.domain.operations import storage_migration
from hexhub.errors import StateConflict
from hexhub.storage.ownership.storage_ownership import DeletionRefused
from tests.hexhub.storage import buckets
from tests.hexhub.storage.clusters import bucket_settings
from tests.hexhub.storage.object_io import put
from tests.hexhub.storage.s3_settings import settings
from tests.support.polling import eventually


async def in_bucket(member, content):
    return not await member.sharing.bucket.missing([hashlib.sha256(content).digest()])


async def copied(*members):
    await eventually(lambda: all(each.state == "copied" for each in members))


async def test_a_start_is_refused_until_every_member_is_prepared(cluster, s3_server):
    local = await bucket_settings(s3_server, "local")
    first, _, third = await cluster.form(local, local, {})

    async def assert_refused(message):
        with pytest.raises(StateConflict, match=message):
            await first.begin("s3")
        assert first.state == "none"
        await cluster.publish(first)

    with pytest.raises(StateConflict, match="already uses local"):
        await first.begin("local")
    await assert_refused("restart hub3 with S3_BUCKET")
    await third.restart(**local | {"s3_bucket": "missing"})
    await eventually(third.is_ready)
    await assert_refused("hub3 cannot open the second storage: .* no such bucket")
    await third.restart(**local | {"s3_bucket_path": "hbu"})
    await eventually(third.is_ready)
    await assert_refused("hub3 and hub1 use different buckets")
    if third.hub.node.leading:
        await third.hub.node.transfer()
    await third.stop()
    await assert_refused("no response from hub3")
    assert await first.sharing.bucket.is_empty()


@pytest.mark.release
async def test_members_on_different_storages_serve_erase_and_retain_objects(cluster, s3_server):
    local = await bucket_settings(s3_server, "local")
    first, second, third = voters = await cluster.form(local, local, local)
    replica = await cluster.add("replica", cluster_role="replica", **local)
    await cluster.publish(first)
    await eventually(replica.is_ready)
    await first.begin("s3")
    await first.begin("s3")  # resumes
    await copied(*voters, replica)
    await second.restart(storage_type="s3")
    await replica.restart(storage_type="hybrid")

    for member in (first, second, replica):
        content = await cluster.publish(member)
        assert await in_bucket(first, content)
        assert sum(each.path(content).exists() for each in voters) >= 2
    for member in (first, second):  # as the mirror stores a file
        body = member.name.encode()
        await member.hub.storage.keep(member.hub.files.spool.small(body))
        assert await in_bucket(first, body)
        assert member.path(body).exists()
        with pytest.raises(DeletionRefused, match="suspended during a storage migration"):
            await member.hub.storage.sweep([], older_than_s=0)
    await cluster.assert_served_by(*voters, replica)

    name, removed = cluster.releases.popitem()
    await first.hub.store.transact(
        removals.remove_package, OPERATOR, "hexpm", name, "leaked", first.hub.now()
    )

    async def is_erased():
        on_disk = any(each.path(removed).exists() for each in voters)
        return not on_disk and not await in_bucket(first, removed)

    await eventually(is_erased)

    with pytest.raises(StateConflict, match="restart hub1, hub3 with STORAGE_TYPE=s3"):
        await first.end()
    with pytest.raises(StateConflict, match="restart hub2, replica with STORAGE_TYPE=local"):
        await first.end(cancel=True)
    await second.restart(storage_type="local")
    await replica.restart(storage_type="local")
    await third.end(cancel=True)
    content = await cluster.publish(third)
    assert not await in_bucket(first, content)
    await cluster.assert_served_by(*voters, replica)


async def test_a_member_that_switches_before_the_copy_is_complete_waits(cluster, s3_server):
    local = await bucket_settings(s3_server, "local")
    (first,) = await cluster.form(local)
    await cluster.publish(first)
    await first.restart(copies=False)
    await first.begin("s3")
    with pytest.raises(StateConflict, match="not all objects have been copied"):
        await first.end()
    await first.restart(storage_type="s3")
    assert (await cluster.try_publish(first)).status == 503
    assert "Restore its previous STORAGE_TYPE" in (await first.storage_health())["problem"]

    await first.restart(storage_type="local")
    await copied(first)
    with first.hub.store.view() as view:
        assert storage_migration.current(view, "the ID of a restored cluster") is None


async def test_an_object_that_one_storage_lacks_is_served_and_copied(cluster, s3_server):
    (first,) = await cluster.form(await bucket_settings(s3_server, "local"))
    read, unread, lost = [await cluster.publish(first) for _ in range(3)]
    first.path(lost).unlink()
    del cluster.releases["pkg2"]
    await first.begin("s3")
    await copied(first)
    assert (await first.migration.status()).missing == 1

    first.path(read).unlink()
    await cluster.assert_served_by(first)

    await first.restart(storage_type="s3")
    for content in (read, unread):
        await first.sharing.bucket._delete(hashlib.sha256(content).digest())
    assert (await first.client.nobody.get("/repo/tarballs/pkg0-1.0.0.tar")).body == read
    await first.end()
    assert await in_bucket(first, unread)


async def test_replacing_a_voter_during_a_migration_to_disks_loses_nothing(cluster, s3_server):
    s3 = await bucket_settings(s3_server)
    (first,) = await cluster.form(s3)
    await cluster.publish(first)
    await first.begin("local")
    await copied(first)
    second = await cluster.add("second", **s3)
    await cluster.publish(second)
    leave = cluster_changes.MemberChange(action="leave", name=first.name, origin=OPERATOR)
    assert (await cluster_changes.apply(first.hub, leave)).lost == []
    await first.stop()

    await second.restart(storage_type="local")
    await second.end()
    assert all(second.path(content).exists() for content in cluster.releases.values())


async def test_hybrid_storage_does_not_evict_the_objects_of_a_migration(cluster, s3_server):
    hybrid = await bucket_settings(s3_server, "hybrid") | {"hexhub_s3_cache_size": "1048576"}
    (first,) = await cluster.form(hybrid)
    await first.begin("local")
    bodies = [os.urandom(400_000) for _ in range(4)]
    for body in bodies:
        await first.hub.storage.open(await put(first.hub.storage, first.hub.files.spool, body))
    assert all(first.path(body).exists() for body in bodies)
    await first.restart()
    assert all(first.path(body).exists() for body in bodies)


async def test_a_lost_bucket_does_not_trap_the_cluster(cluster, s3_server, monkeypatch):
    monkeypatch.setattr("hexhub.storage.s3.retries.TRIES", 1)
    name = (await buckets.make_bucket(s3_server)).name
    async with buckets.faulty(s3_server) as (proxy, faults):
        (first,) = await cluster.form(settings(proxy, name, "local"))
        await cluster.publish(first)
        await first.begin("s3")
        await copied(first)
        faults.down = True
        assert (await cluster.try_publish(first)).status == 503
        await first.end(cancel=True)
        await cluster.publish(first)

        faults.down = False
        await first.restart(storage_type="s3", copies=False)
        await first.begin("local")
        faults.down = True
        await first.restart(storage_type="local")
        await first.end(force=True)
        await cluster.publish(first)
        await cluster.assert_served_by(first)


async def test_a_single_node_does_not_start_with_an_unreachable_bucket(
    cluster, s3_server, monkeypatch
):
    monkeypatch.setattr("hexhub.storage.s3.retries.TRIES", 1)
    name = (await buckets.make_bucket(s3_server)).name
    async with buckets.faulty(s3_server) as (proxy, faults):
        (first,) = await cluster.form(settings(proxy, name, "local"))
        faults.down = True
        with pytest.raises(StateConflict, match=r"cannot open the second storage: .* unavailable"):
            await first.begin("s3")
        await cluster.publish(first)

        faults.down = False
        await first.begin("s3")
        await copied(first)


async def test_a_migration_starts_after_the_copies_of_an_earlier_one_were_deleted(
    cluster, s3_server
):
    (first,) = await cluster.form(await bucket_settings(s3_server))
    await first.restart(storage_path=str(first.folder / "objects"))
    await cluster.publish(first)
    await first.begin("local")
    await copied(first)
    await first.end(cancel=True)
    shutil.rmtree(first.folder / "objects")

    await first.begin("local")
    assert await first.hub.storage.writable()
    await cluster.publish(first)
    await copied(first)


async def test_a_member_without_its_second_storage_still_serves_reads(cluster, s3_server):
    (first,) = await cluster.form(await bucket_settings(s3_server, "local"))
    await cluster.publish(first)
    await first.begin("s3")
    await first.restart(s3_bucket="deleted")
    await first.reports("mismatch")
    assert not await first.is_ready()
    assert (await first.health("read")).status == 200
    await cluster.assert_served_by(first)
