"""Members verify that they share their storage, and the odd one stops serving."""

import asyncio
from dataclasses import replace

import pytest

from hexhub.actions.cluster_membership import cluster_changes, cluster_safety, storage_sharing
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations.storage_locations import Voter, is_outranked
from hexhub.errors import StateConflict
from hexhub.storage.disk import disk_reserve
from hexhub.storage.ownership import owner_markers
from tests.hexhub.storage import buckets
from tests.hexhub.storage.clusters import bucket_settings
from tests.hexhub.storage.s3_settings import settings
from tests.support.polling import eventually


async def assert_out_of_service(cluster, member, setting):
    await eventually(lambda: member.hub.node.status().quorum)  # "no quorum" is reported first
    for check in ("ready", "read"):
        response = await member.health(check)
        assert (response.status, response.value["status"]) == (503, "storage mismatch")
    health = await member.storage_health()
    assert (health["ok"], health["sharing"]) == (False, "mismatch")
    assert setting in health["problem"]
    refused = await cluster.try_publish(member)
    assert refused.status == 503
    assert setting.encode() in refused.body


async def keys_of(member):
    return [item["Key"] async for item in member.sharing.bucket.connection.list_keys("hub/")]


async def copy_prefix(member, to):
    client, name = member.sharing.bucket.connection.client, member.sharing.bucket.bucket_name
    for key in await keys_of(member):
        source = {"Bucket": name, "Key": key}
        await client.copy_object(Bucket=name, Key=to + key.removeprefix("hub"), CopySource=source)


async def test_other_endpoints_and_hybrid_storage_share_a_bucket_and_leave_it_unused(
    cluster, s3_server
):
    s3 = await bucket_settings(s3_server)
    async with buckets.faulty(s3_server) as (proxy, _):
        first, second = await cluster.form(s3, settings(proxy, s3["s3_bucket"], "hybrid"))
        await first.reports("verified")
        await second.reports("verified")

        async def is_clean():
            return not await keys_of(first)

        await eventually(is_clean)
        await first.sharing.bucket.write_member_marker("left-by-a-crash")
        assert await owner_markers.is_unused(first.sharing.bucket)
        await cluster.publish(second)
        await cluster.assert_served_by(first)


async def test_joining_members_with_other_storage_never_outrank_the_cluster(cluster, s3_server):
    s3 = await bucket_settings(s3_server)
    (first,) = await cluster.form(s3)
    await cluster.publish(first)
    await cluster.established(first)
    typo = s3 | {"s3_bucket_path": "hbu"}
    odd = {
        await cluster.add("typo1", **typo): "S3_BUCKET_PATH",
        await cluster.add("typo2", **typo): "S3_BUCKET_PATH",
        await cluster.add("replica", cluster_role="replica", **typo): "S3_BUCKET_PATH",
        await cluster.add("disk", cluster_role="replica"): "STORAGE_TYPE",
    }
    for member, setting in odd.items():
        await member.reports("mismatch")
        await assert_out_of_service(cluster, member, setting)
    await first.reports("member mismatch")
    assert set((await first.storage_health())["mismatched_members"]) == {m.name for m in odd}
    await cluster.publish(first)

    corrected = next(iter(odd))
    await corrected.restart(**s3)
    await cluster.publish(corrected)
    await cluster.assert_served_by(first, corrected)


async def test_a_copied_bucket_is_refused_until_all_members_have_moved(cluster, s3_server):
    s3 = await bucket_settings(s3_server)
    first, second, third = members = await cluster.form(s3, s3, s3)
    await cluster.publish(first)
    await cluster.established(*members)
    await copy_prefix(first, "copy")
    for member in (second, third):
        await member.restart(s3_bucket_path="copy")
        await member.reports("mismatch")
        await assert_out_of_service(cluster, member, "S3_BUCKET_PATH")
    await eventually(first.is_ready)

    await first.stop()
    await eventually(lambda: not all(each.reachable for each in second.hub.node.members()))
    await eventually(lambda: second.hub.node.status().leader in (second.name, third.name))
    await assert_out_of_service(cluster, second, "S3_BUCKET_PATH")

    await first.start(s3_bucket_path="copy")
    for member in members:
        await cluster.publish(member)
    await cluster.assert_served_by(*members)
    await cluster.established(*members)


async def test_an_s3_voter_among_local_ones_still_stores_their_objects(cluster, s3_server):
    (first,) = await cluster.form({})
    await cluster.publish(first)
    await cluster.established(first)
    odd = await cluster.add("odd", **await bucket_settings(s3_server))
    await odd.reports("mismatch")
    await assert_out_of_service(cluster, odd, "hexhub storage migration start")
    await eventually(lambda: len(first.hub.node.voters()) == 2 and odd.sharing.pair.second)

    assert odd.path(await cluster.publish(first)).exists()  # two voters need both disks
    assert await odd.sharing.bucket.is_empty()

    # It would skip the copy, because its own storage is a bucket.
    removal = cluster_changes.MemberChange(action="remove", name=first.name, origin=OPERATOR)
    with pytest.raises(StateConflict, match="run this command on another member"):
        await cluster_changes.apply(odd.hub, removal)
    assert "storage mismatch" in (await cluster_safety.check(odd.hub, 1))["waiting_for"]
    assert storage_sharing.disk_for_member_change(odd.hub, leaving=True) is odd.sharing.pair.disk


async def test_the_hub_is_not_left_to_a_voter_with_other_storage(cluster, s3_server):
    (first,) = await cluster.form(await bucket_settings(s3_server))
    await cluster.publish(first)
    await cluster.established(first)
    odd = await cluster.add("odd")
    await odd.reports("mismatch")
    await eventually(lambda: len(first.hub.node.voters()) == 2)

    async def is_reported():
        return "Correct STORAGE_TYPE" in (await cluster_safety.check(first.hub, 1))["waiting_for"]

    leave = cluster_changes.MemberChange(action="leave", name=first.name, origin=OPERATOR)
    with pytest.raises(StateConflict, match="the storage of odd differs"):
        await cluster_changes.apply(first.hub, leave)
    await eventually(is_reported)
    await cluster_changes.apply(first.hub, replace(leave, action="remove", name="odd"))
    assert (await cluster_safety.check(first.hub, 1))["safe"]


async def test_an_outage_or_a_dead_member_is_not_verified(cluster, s3_server, monkeypatch):
    monkeypatch.setattr("hexhub.storage.s3.retries.TRIES", 1)
    s3 = await bucket_settings(s3_server)
    async with buckets.faulty(s3_server) as (proxy, faults):
        first, second, third = await cluster.form(s3, s3, settings(proxy, s3["s3_bucket"]))
        await cluster.publish(first)
        await cluster.established(first, second, third)
        faults.down = True
        await third.restart()
        await asyncio.gather(first.reports("unverified"), third.reports("unverified"))
        assert (await third.health("read")).status == 200
        await cluster.publish(first)

        faults.down = False
        await asyncio.gather(first.reports("verified"), third.reports("verified"))
        await third.stop()
        await first.reports("unverified")
        await cluster.publish(first)


async def test_a_reconfigured_member_refuses_uploads_until_it_is_verified(
    cluster, s3_server, monkeypatch
):
    monkeypatch.setattr("hexhub.storage.s3.retries.TRIES", 1)
    s3 = await bucket_settings(s3_server)
    async with buckets.faulty(s3_server) as (proxy, faults):
        (first,) = await cluster.form(settings(proxy, s3["s3_bucket"]))
        await cluster.publish(first)
        await cluster.established(first)
        faults.down = True
        odd = await cluster.add("odd", **s3 | {"s3_bucket_path": "hbu"})
        await eventually(lambda: len(odd.hub.node.voters()) == 2)
        assert (await cluster.try_publish(odd)).status == 503
        assert (await odd.storage_health())["sharing"] == "unverified"
        faults.down = False
        await odd.reports("mismatch")


def test_exactly_one_of_two_groups_is_outranked():
    old, new = Voter("a", established=True), Voter("b", established=False)
    leader, other = Voter("c", established=False, leading=True), Voter("d", established=False)
    for winner, loser in [
        ([old], [new, leader, other]),
        ([new, other], [leader]),
        ([leader], [other]),
        ([other], [new]),
    ]:
        assert is_outranked(loser, winner, "abcd")
        assert not is_outranked(winner, loser, "abcd")


def test_one_unestablished_voter_does_not_take_a_replica_out_of_service():
    assert not is_outranked([], [Voter("a", established=False)], "abc")
    assert is_outranked([], [Voter("a", established=True)], "abc")
    assert is_outranked([], [Voter("a", established=False), Voter("b", established=False)], "abc")


async def test_the_cache_of_a_hybrid_voter_respects_the_disk_reserve(
    cluster, s3_server, monkeypatch
):
    (first,) = await cluster.form(await bucket_settings(s3_server, "hybrid"))
    monkeypatch.setattr(disk_reserve, "free_bytes", lambda folder: disk_reserve.HEADROOM)
    content = await cluster.publish(first)
    await cluster.assert_served_by(first)
    assert not first.path(content).exists()
