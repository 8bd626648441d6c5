"""Object storage with a read replica: quorums, the cache, and role changes."""

import hashlib
from unittest.mock import DEFAULT, Mock, patch

import pytest

from cluster import NoQuorum
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from hexhub.errors import NotFound, Unavailable
from hexhub.http import auth
from hexhub.services.object_copying import replica_objects
from hexhub.services.object_copying.cluster_objects import ObjectCopy
from hexhub.storage import open_referenced
from hexhub.storage.backends import backend_of
from hexhub.storage.caches import replica_cache
from hexhub.storage.peers import protocol
from tests.hexhub.packages import package
from tests.hexhub.storage.maintenance import backdate
from tests.hexhub.storage.peer_nodes import storage_nodes

A, B, C = (letter * 1000 for letter in (b"a", b"b", b"c"))


def name(content):
    return hashlib.sha256(content).digest()


@pytest.fixture
async def nodes(tmp_path):
    async with storage_nodes(tmp_path, 4) as nodes:
        nodes[3].role = "replica"
        yield nodes


@pytest.fixture
def voters(nodes):
    return nodes[:3]


@pytest.fixture
def replica(nodes):
    return nodes[3]


async def store(nodes, *contents):
    for node in nodes:
        for content in contents:
            await node.local.put(node.spooled(content))


async def evict(replica, size_max, after_s=replica_cache.IN_USE_S):
    """Run an eviction and return the contents that remain on the disk."""
    replica.clock.advance(after_s)
    await replica_objects.evict(replica.storage, replica.cache, size_max)
    return {path.read_bytes() for path in (replica.folder / "cache").glob("??/*")}


@pytest.mark.parametrize("uploader", [0, 3])
async def test_only_voters_count_toward_the_quorum(nodes, voters, uploader):
    node = nodes[uploader]
    voters[2].stop_responding()
    await node.storage.put(node.spooled(A))
    assert [voter.holds(name(A)) for voter in voters] == [True, True, False]
    voters[1].stop_responding()
    await node.storage._pool._close_idle("n2")
    with pytest.raises(NoQuorum):
        await node.storage.put(node.spooled(B))


async def test_voters_never_contact_or_wait_for_a_replica(voters, replica):
    handler = Mock()
    replica.streams.serve(protocol.SERVICE, handler)
    await voters[0].storage.put(voters[0].spooled(A))
    with pytest.raises(NotFound):
        await voters[0].read(name(B))
    handler.assert_not_called()
    replica.reachable = False
    assert await voters[0].storage.sweep([], older_than_s=-1) == 1


async def test_least_recently_used_objects_are_evicted(voters, replica):
    await store(voters, A, B, C)
    for content in (A, B, C, A):
        assert await replica.read(name(content)) == content
    assert await evict(replica, 2000) == {A, C}
    assert (replica.cache.hits, replica.cache.misses, replica.cache.size) == (1, 3, 2000)
    assert await replica.local.is_empty()
    assert await replica.read(name(B)) == B


async def test_a_scan_does_not_displace_requested_objects(voters, replica):
    await store(voters, A, B, C)
    await replica.read(name(A))
    with replica_cache.bulk_reads():
        await replica.read(name(B))
        await replica.read(name(C))
    assert await evict(replica, 1000) == {A}


async def test_an_object_in_use_is_not_evicted(voters, replica):
    replica.clock.stop()
    await store(voters, A)
    await replica.read(name(A))
    assert await evict(replica, 0, after_s=replica_cache.IN_USE_S - 1) == {A}
    assert await evict(replica, 0, after_s=2) == set()


async def test_the_last_copy_is_retained_and_returned_to_the_voters(voters, replica):
    await store(voters, A, B)
    await store([replica], C)  # from its time as a voter, or in a shared directory
    for content in (A, B, C):
        await replica.read(name(content))
    for voter in voters:
        voter.path(name(A)).unlink()
        voter.storage.wanted[name(A)] = None
    assert await evict(replica, 0) == {A}
    await replica.storage.supply_voters()
    assert all(voter.holds(name(A)) for voter in voters)
    assert await evict(replica, 0) == set()
    assert replica.holds(name(C))


async def test_a_disconnected_replica_evicts_nothing_and_records_no_damage(voters, replica):
    await store(voters, A, B)
    await replica.cache.put(replica.spooled(A))
    for voter in voters:
        voter.stop_responding()
        voter.reachable = False
    assert await evict(replica, 0) == {A}
    assert await replica.read(name(A)) == A
    with pytest.raises(Unavailable, match="cannot reach a voter"):
        await open_referenced(replica.storage, name(B))
    assert replica.storage.damaged == 0


async def test_a_partitioned_replica_dials_no_unreachable_voter(voters, replica):
    await store(voters, A, B)
    for voter in voters:
        voter.reachable = False
    assert await replica.read(name(A)) == A  # it may only be reconnecting
    replica.cut_off = True
    with pytest.raises(Unavailable, match="cannot reach a voter"):
        await replica.read(name(B))
    voters[0].reachable = True
    assert await replica.read(name(B)) == B


async def test_a_corrupt_cached_copy_is_replaced(voters, replica):
    await store(voters, A)
    await replica.cache.put(replica.spooled(A))
    (path,) = (replica.folder / "cache").glob("??/*")
    path.write_bytes(B)
    assert await replica.read(name(A)) == A
    assert (replica.storage.damaged, replica.cache.size) == (0, 1000)


async def test_a_mirrored_file_reaches_a_voter(voters, replica):
    await replica.storage.keep(replica.spooled(A))
    assert any(voter.holds(name(A)) for voter in voters)


async def test_erased_and_unreferenced_objects_leave_the_cache(replica):
    for content in (A, B, C):
        await replica.cache.put(replica.spooled(content))
    await replica.storage.erase(name(A))
    assert await replica.cache.sweep({name(A), name(C)}, older_than_s=-1) == 1
    assert (await evict(replica, None), replica.cache.size) == ({C}, 1000)


async def test_a_promoted_replica_moves_its_cache_into_storage(replica):
    await replica.cache.put(replica.spooled(A))
    replica.role = "follower"
    assert await evict(replica, 5000) == {A}
    await replica.storage.fetch(name(A))
    assert await evict(replica, 5000) == set()
    assert replica.holds(name(A))


@pytest.mark.parametrize(
    "after", [{"n2", "n3"}, {"n1", "n2", "n3", "n4"}], ids=["demote", "promote"]
)
async def test_a_role_change_waits_for_the_new_quorum(nodes, replica, after):
    await store(nodes[:2], A)
    await replica.read(name(A))  # a cached copy does not count
    copy = ObjectCopy(
        clock=replica.clock,
        inventory=nodes[0].storage.inventory,
        members=nodes[0].storage._members.current,
        targets=sorted(after),
        copies=len(after) // 2 + 1,
    )
    await copy.run({name(A), name(b"lost")}, 0)
    assert (copy.pending, copy.lost) == ({name(A)}, {name(b"lost")})
    last = nodes[len(after | {"n1"}) - 1]
    assert list(last.storage.wanted) == [name(A)]
    await last.storage.fetch(name(A))
    assert await copy.run({name(A)}, 0)
    for node in nodes[2:]:
        node.stop_responding()
    replica.clock.timings.copy_no_response_s = 0
    with pytest.raises(Unavailable, match="cannot list the objects on n3"):
        await copy.run({name(A)}, 0)


async def test_the_cache_shrinks_on_a_nearly_full_disk(voters, replica):
    await store(voters, A, B)
    for content in (A, B):
        await replica.read(name(content))
    with patch("shutil.disk_usage", return_value=Mock(free=replica_cache.FREE_BYTES_MIN - 1)):
        assert await evict(replica, 5000) == {B}


async def test_publishing_does_not_wait_for_replica_leases(hub, mara):
    store = hub.hub.store
    await hub.organization("acme", mara)
    with patch.object(store, "wait_for_revocation") as waited:
        for version in ("1.0.0", "1.1.0"):
            assert (await mara.publish(package("acorn", version))).status == 201
            assert (await mara.publish(package("inner", version), repository="acme")).status == 201
        waited.assert_not_called()
        await mara.delete("/api/keys")
        waited.assert_called()


async def test_removing_a_release_waits_for_replica_leases(hub, mara):
    store = hub.hub.store
    for version in ("1.0.0", "1.1.0"):
        await mara.publish(package("acorn", version))
    with patch.object(store, "wait_for_revocation") as waited:
        release = ("hexpm", "acorn", "1.1.0")
        await store.transact(removals.remove_release, OPERATOR, *release, "leak", hub.hub.now())
    waited.assert_awaited_once()


async def test_a_replica_catches_up_before_it_rejects_a_key(hub, mara):
    node = hub.hub.node
    with (
        patch.object(type(node), "replica", True),
        patch.object(node.store, "barrier") as barrier,
        patch.object(auth, "_key_rows", wraps=auth._key_rows, side_effect=[[], DEFAULT]),
    ):
        assert (await mara.get("/api/users/me")).status == 200
    barrier.assert_awaited_once()


async def test_the_sweep_retains_referenced_objects(hub, mara, replica):
    await mara.publish(package("acorn"))
    for content in (A, package("acorn")):
        await replica.cache.put(replica.spooled(content))
    backdate(replica.folder / "cache")
    await replica_objects.sweep(hub.hub.node, replica.cache, hub.timings)
    assert await evict(replica, None) == {package("acorn")}


async def test_a_former_cache_is_deleted_only_after_its_last_copies_are_stored(hub, replica):
    tarball, storage = package("pine"), hub.hub.storage
    mara = await hub.user("mara")
    assert (await mara.post("/api/publish", data=tarball)).status == 201
    await storage.erase(name(tarball))
    for content in (tarball, A):
        await replica.cache.put(replica.spooled(content))
    folder = replica.folder / "cache"
    arguments = hub.hub.node, storage, hub.hub.files.spool, folder

    with (
        patch.object(backend_of(storage), "put", side_effect=Unavailable("down")),
        pytest.raises(Unavailable),
    ):
        await replica_objects.remove_former_cache(*arguments, hub.clock)
    assert await replica.cache.missing([name(tarball)]) == []

    await replica_objects.remove_former_cache(*arguments, hub.clock)
    assert await storage.missing([name(tarball), name(A)]) == [name(A)]
    assert not folder.exists()
