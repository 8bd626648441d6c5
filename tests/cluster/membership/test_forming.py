"""Empty nodes join an existing cluster, or form one through exclusive promises."""

from __future__ import annotations

import asyncio

import pytest

from cluster import Node, NoLeader, recover
from cluster.discovery import Discovery, Peer
from cluster.maintenance import recovery
from cluster.membership import forming
from cluster.membership.promises import load_promise, save_promise
from tests.cluster.members import FakeDiscovery, Members, get, known, peers_of
from tests.cluster.tables import Counter, increment
from tests.support.polling import eventually


@pytest.fixture(autouse=True)
def _short_discovery_interval(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(forming, "GATHER_SECONDS", 0.05)


async def fresh(members: Members, name: str, seen: Discovery, expect: int = 3) -> Node:
    return await members.open(name, clustering=True, expect=expect, discovery=seen)


def joined(node: Node) -> bool:
    return node.status().role in ("leader", "follower") and node.status().quorum


async def test_three_fresh_nodes_form_one_cluster(members: Members) -> None:
    seen = FakeDiscovery()
    nodes = [await fresh(members, name, seen) for name in ("b", "c", "a")]
    with pytest.raises(NoLeader):
        _ = nodes[0].raft
    seen.found = peers_of(*nodes)
    await eventually(lambda: all(joined(node) for node in nodes))
    assert len({node.status().cluster for node in nodes}) == 1
    assert {member.name for member in nodes[0].members()} == {"a", "b", "c"}
    assert await nodes[1].store.transact(increment, "c") == 1
    one = Counter(name="c", value=1)  # who has just met the others may show it a moment later
    await eventually(lambda: all(get(node, Counter, "c") == one for node in nodes))


async def test_nodes_form_a_cluster_when_discovery_returns_their_host_names(
    members: Members,
) -> None:
    seen = FakeDiscovery()
    nodes = [await fresh(members, name, seen, expect=2) for name in ("a", "b")]
    seen.found = [Peer(node.settings.name, "localhost", node.address[1]) for node in nodes]
    await eventually(lambda: all(map(joined, nodes)) or "found a, b" in nodes[0].waits_for)
    assert all(map(joined, nodes))


async def test_too_few_fresh_nodes_form_nothing(members: Members) -> None:
    seen = FakeDiscovery()
    nodes = [await fresh(members, name, seen) for name in ("a", "b")]
    seen.found = peers_of(*nodes)
    await eventually(lambda: all(node.status().lacks == 1 for node in nodes))
    await seen.rounds(6)
    assert [node.status().role for node in nodes] == ["joining", "joining"]
    assert "3 fresh nodes" in nodes[0].status().waits_for
    assert recovery.is_fresh(nodes[0].settings.directory)


@pytest.mark.parametrize("names", ["aaa", "abb"])
async def test_nodes_with_one_name_report_it_instead_of_missing_nodes(members, caplog, names):
    seen, nodes = FakeDiscovery(), []
    for number, name in enumerate(names):
        more = {"clustering": True, "expect": 3, "directory": members.root / str(number)}
        nodes.append(await members.open(name, discovery=seen, **more))
        members.nodes[str(number)] = members.nodes.pop(name)
    seen.found = peers_of(*nodes)
    await eventually(lambda: all(node.status().duplicate_name == names[-1] for node in nodes))
    await seen.rounds(6)
    for node in nodes:
        assert node.status().lacks == 0
        assert node.waits_for.endswith(f"are each named {names[-1]}")
        assert node.waits_for.count("127.0.0.1:") == names.count(names[-1])
    assert caplog.text.count("unique node names") == 3

    for number in (1, 2):
        await members.nodes.pop(str(number)).close()
    nodes[1:] = [await fresh(members, name, seen) for name in "bc"]
    seen.found = peers_of(*nodes)
    await eventually(lambda: all(map(joined, nodes)))
    assert not nodes[0].status().duplicate_name


async def test_a_node_with_two_addresses_is_no_duplicate(members: Members) -> None:
    seen = FakeDiscovery()
    nodes = [await fresh(members, name, seen) for name in "ab"]
    seen.found = [*peers_of(*nodes), *(Peer("", "localhost", node.address[1]) for node in nodes)]
    await eventually(lambda: all(node.status().lacks == 1 for node in nodes))


async def test_a_fresh_node_joins_an_existing_cluster_regardless_of_expect(
    members: Members,
) -> None:
    a = await members.open("a")
    await a.store.transact(increment, "c")
    b = await fresh(members, "b", known(a), expect=2)
    await eventually(lambda: joined(b))
    assert b.status().cluster == a.status().cluster
    assert get(b, Counter, "c").value == 1


async def test_a_bootstrap_promise_is_exclusive_and_survives_a_restart(members: Members) -> None:
    """Kept across a restart; without it two nodes could form with the same third."""
    seen = FakeDiscovery()
    c = await fresh(members, "c", seen)
    save_promise(c.settings.directory, "a")
    c = await members.reopen("c", clustering=True, expect=3, discovery=seen)
    b = await fresh(members, "b", seen, expect=2)
    seen.found = peers_of(b, c)
    await eventually(lambda: "promises" in b.status().waits_for)
    await seen.rounds(6)
    assert load_promise(c.settings.directory) == "a"
    assert b.status().role == c.status().role == "joining"


async def test_two_nodes_of_one_name_do_not_form(members: Members) -> None:
    seen = FakeDiscovery()
    first = await fresh(members, "a", seen, expect=2)
    second = await members.open(
        "a", directory=members.root / "other", clustering=True, expect=2, discovery=seen
    )
    members.nodes["first"] = first
    seen.found = peers_of(first, second)
    await seen.rounds(8)
    assert first.status().role == second.status().role == "joining"


async def test_a_node_with_a_journal_never_forms(members: Members) -> None:
    seen = FakeDiscovery()
    b = await members.open("b")
    await b.store.transact(increment, "c")
    cluster = b.status().cluster
    b = await members.reopen("b", clustering=True, expect=3, discovery=seen)
    assert b.status().cluster == cluster
    assert await b.store.transact(increment, "c") == 2


async def test_repeated_connection_refusals_are_logged_once(
    members: Members, caplog: pytest.LogCaptureFixture
) -> None:
    a = await members.open("a")
    secret = b"another secret than theirs"
    seen = FakeDiscovery(a)
    b = await members.open("b", secret=secret, clustering=True, expect=2, discovery=seen)
    where = "{}:{}".format(*a.address)
    await eventually(lambda: where in b.status().refused)
    assert "different cluster secret" in b.status().refused[where]
    await seen.rounds(3)
    records = [record for record in caplog.records if "no link with" in record.getMessage()]
    assert len(records) == 1
    assert records[0].levelname == "WARNING"
    assert a.status().refused == {}
    await a.close()
    await eventually(lambda: b.status().refused == {})


async def test_a_fresh_node_does_not_choose_between_two_clusters(members: Members) -> None:
    a, other = await members.open("a"), await members.open("other")
    b = await fresh(members, "b", known(a, other), expect=1)
    await eventually(lambda: b.has_cluster or "different ones" in b.waits_for)
    assert not b.has_cluster
    await other.close()
    await eventually(lambda: joined(b))
    assert b.status().cluster == a.status().cluster


async def test_a_fresh_node_ignores_the_survivor_of_a_recovered_cluster(members: Members) -> None:
    a = await members.open("a")
    b = await members.join("b", a)
    await b.store.barrier()
    await members.close()
    recover(a.settings.directory, name="a")
    a, b = await members.open("a"), await members.open("b")
    c = await fresh(members, "c", known(a, b))
    await eventually(lambda: joined(c) or "different ones" in c.waits_for)
    assert c.status().cluster == a.status().cluster


@pytest.mark.parametrize("turns", range(1, 8))
async def test_waiting_for_a_cluster_can_be_canceled(members: Members, turns: int) -> None:
    node = await fresh(members, "a", FakeDiscovery())
    waiting = asyncio.create_task(node.store.barrier())
    for _ in range(turns):
        await asyncio.sleep(0)
    waiting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await waiting
