"""A starting voter is ready only when the connected voters can send it objects."""

from dataclasses import replace

import pytest

from cluster import NoQuorum
from hexhub.actions.node_status import health_checks
from hexhub.storage.peers import reachability
from tests.hexhub.storage.peer_nodes import storage_nodes


@pytest.fixture
async def nodes(tmp_path):
    async with storage_nodes(tmp_path, 3) as nodes:
        yield nodes


async def delays(node):
    check = node.storage.reachability
    node.clock.advance(reachability.RETRY_S)
    return await check.delays_reads(), await check.delays_writes()


async def test_a_voter_waits_until_its_address_reaches_it(nodes):
    address = nodes[0].address
    nodes[0].stop_responding()
    assert await delays(nodes[0]) == (True, True)
    assert nodes[0].storage.reachability.is_pending()
    nodes[0].address = address
    assert await delays(nodes[0]) == (False, False)
    assert not nodes[0].storage.reachability.is_pending()
    nodes[0].stop_responding()
    assert await delays(nodes[0]) == (False, False)


async def test_another_member_at_the_former_address_does_not_count(nodes):
    nodes[0].address = nodes[1].address
    assert await delays(nodes[0]) == (True, True)


async def test_a_copy_on_the_wrong_member_does_not_count_toward_the_quorum(tmp_path):
    async with storage_nodes(tmp_path, 4) as nodes:
        nodes[2].address = nodes[1].address
        nodes[3].stop_responding()
        with pytest.raises(NoQuorum):
            await nodes[0].storage.put(nodes[0].spooled(b"content"))


@pytest.mark.parametrize(
    "state",
    [{"reachable": False}, {"role": "replica"}, {"address": ("127.0.0.1", 1)}],
)
async def test_dead_and_replica_peers_cause_no_delay(nodes, state):
    nodes[0].stop_responding()
    for peer in nodes[1:]:
        vars(peer).update(state)
    assert await delays(nodes[0]) == (False, False)


async def test_a_replica_does_not_wait(nodes):
    nodes[0].stop_responding()
    nodes[0].role = "replica"
    assert await delays(nodes[0]) == (False, False)


async def test_voters_that_connect_later_delay_writes_but_do_not_interrupt_reads(nodes):
    nodes[0].stop_responding()
    nodes[1].reachable = nodes[2].reachable = False
    assert await delays(nodes[0]) == (False, False)
    nodes[1].reachable = True
    assert await delays(nodes[0]) == (False, True)


async def test_a_voter_that_is_never_reached_eventually_serves_reads(tmp_path):
    async with storage_nodes(tmp_path, 2) as nodes:
        nodes[0].stop_responding()
        assert await delays(nodes[0]) == (True, True)
        nodes[0].clock.advance(reachability.READ_DELAY_MAX_S)
        assert await delays(nodes[0]) == (False, True)


async def test_both_health_checks_fail_until_the_voter_is_reached(hub, nodes):
    voter = replace(hub.hub, storage=nodes[0].storage)

    async def statuses():
        nodes[0].clock.advance(reachability.RETRY_S)
        return [(await check(voter))[1] for check in (health_checks.read, health_checks.ready)]

    address = nodes[0].address
    nodes[0].stop_responding()
    assert await statuses() == [503, 503]
    nodes[0].address = address
    assert await statuses() == [200, 200]


async def test_the_inventory_of_the_wrong_member_is_ignored(nodes):
    nodes[2].address = nodes[1].address
    assert await nodes[0].storage.inventory.missing_on(["n2", "n3"], []) == {"n2": set()}
