"""A member without a local source rebuilds its tables from the leader, or refuses with advice."""

import asyncio
import shutil

import pytest

from cluster import Damaged, NotJoined
from tests.cluster.damage import change_value, state_file, zero_pages
from tests.cluster.maintenance.sample_rows import ROW, assert_intact, fill
from tests.cluster.tables import increment
from tests.support.polling import eventually


async def lose_tables(node):
    await node.store.transact(increment, "c")
    await node.snapshot()
    await node.close()
    zero_pages(state_file(node.settings.directory), ROW)
    shutil.rmtree(node.settings.directory / "snapshots")


async def test_lost_tables_come_from_the_leader_and_only_the_last_files_stay(members):
    a, _, c = await members.three()
    await a.store.transact(fill)
    member = c.raft.member
    for _ in range(2):
        await lose_tables(c)
        c = await members.open("c", bind=c.address)
        await eventually(lambda c=c: c.has_cluster and c.lease_valid() and not c.raft.abstains)
        assert_intact(c)
    assert c.raft.member == member
    [reason] = c.set_aside().values()
    assert "is damaged" in reason


async def test_one_of_two_voters_refuses_with_advice(members):
    a = await members.open("a")
    b = await members.join("b", a)
    await a.store.transact(fill)
    with pytest.raises(NotJoined, match="no majority"):
        await b.rebuild()
    await lose_tables(b)
    with pytest.raises(Damaged, match="recover the cluster from it"):
        await members.open("b")
    assert state_file(b.settings.directory).exists()


async def test_a_rebuild_is_refused_directly_after_another_one_started(members):
    _, b, c = await members.three()
    await b.rebuild()
    with pytest.raises(NotJoined, match="wait until another rebuild has finished"):
        await c.rebuild()
    assert not c.suspended


async def test_concurrent_rebuilds_do_not_both_start(members):
    _, b, c = await members.three()
    results = await asyncio.gather(b.rebuild(), c.rebuild(), return_exceptions=True)
    assert any(isinstance(result, NotJoined) for result in results)
    assert not (b.suspended and c.suspended)


async def test_a_differing_leader_is_rebuilt_and_is_no_source(members):
    a, b, c = await members.three()
    await a.store.transact(fill)
    change_value(state_file(a.settings.directory), ROW, ROW.upper())
    await b.integrity.compare()
    with pytest.raises(NotJoined, match="rebuild the leader first"):
        await b.rebuild()
    await a.rebuild()
    assert a.reopen_requested.is_set()
    a = await members.reopen("a", bind=a.address)
    await eventually(lambda: a.has_cluster and a.lease_valid())
    assert_intact(a)
    await eventually(lambda: all(member.reachable for member in c.members()))
    await c.integrity.compare()
    assert (c.integrity.differing, c.integrity.not_compared) == ([], {})
