"""Changes of the voter set, on hubs in this process whose object transfers can be blocked."""

import asyncio
import hashlib
import json
from contextlib import AsyncExitStack
from functools import partial
from unittest.mock import AsyncMock

import pytest

from cluster import OutcomeUnknown
from hexhub.actions.cluster_membership import cluster_changes, cluster_safety
from hexhub.domain.accounts import first_run_tokens
from hexhub.domain.core.audit import OPERATOR
from hexhub.errors import StateConflict, Unavailable
from hexhub.node import app
from hexhub.schema import AuditRecord, CachedFile
from hexhub.storage.peers import protocol, reachability
from tests.hexhub import hubs
from tests.hexhub.cli.commands import run
from tests.hexhub.packages import package
from tests.ports import free_ports
from tests.support.polling import eventually

pytestmark = pytest.mark.release  # members hold real elections

LEAVE = "/api/admin/cluster/leave"
ON_HUB1 = {"Hexhub-Node": "hub1"}


class Cluster:
    """hub1 starts alone, and `block` keeps the others from fetching its objects."""

    def __init__(self, folder):
        self.folder = folder
        self.ports = dict(zip(("hub1", "hub2", "hub3"), free_ports(3), strict=True))
        self.stacks = {}

    async def add(self, name, **settings):
        self.stacks[name] = AsyncExitStack()
        running = hubs.running(
            self.folder / name,
            node_name=name,
            secret_key_base="the secret that all hubs of this test share",
            clustering_enabled="true",
            cluster_expect="1" if name == "hub1" else "3",
            cluster_port=str(self.ports[name]),
            cluster_discovery_type="nodes",
            cluster_nodes=f"hub1@127.0.0.1:{self.ports['hub1']}",
            hexhub_readme_pictures="false",
            **settings,
        )
        hub = await self.stacks[name].enter_async_context(running)
        await eventually(lambda: hub.hub.node.members()[0].role != "joining")
        await eventually(lambda: all(each.reachable for each in hub.hub.node.members()))
        return hub

    async def stop(self, name):
        await self.stacks.pop(name).aclose()

    def block(self):
        self.first.hub.node.streams.serve(protocol.SERVICE, AsyncMock())

    def unblock(self):
        self.first.hub.node.streams.serve(protocol.SERVICE, self.first.hub.storage._server.serve)

    async def publish(self, name):
        content = package(name, "1.0.0")
        assert (await self.admin.publish(content)).status == 201
        return hashlib.sha256(content).digest()


@pytest.fixture(autouse=True)
def _linked(monkeypatch):
    monkeypatch.setattr(app, "open_hub", partial(app.open_hub, linked=True))


@pytest.fixture
async def cluster(tmp_path):
    found = Cluster(tmp_path)
    try:
        found.first = await found.add("hub1")
        found.admin = await found.first.user("ada", admin=True, permissions=("admin", "api"))
        found.old = await found.publish("early")
        found.block()
        yield found
    finally:
        for name in list(found.stacks):
            await found.stop(name)


async def records(hub):
    await hub.hub.store.barrier()
    with hub.hub.store.view() as view:
        return [row for row in view.scan(AuditRecord) if row.action.startswith("membership.")]


async def lacks(hub, *checksums):
    return await hub.hub.storage.missing(checksums)


def change(hub, action, name, **more):
    request = cluster_changes.MemberChange(action=action, name=name, origin=OPERATOR, **more)
    return cluster_changes.apply(hub.hub, request)


async def cache(hub, content):
    """Store a file as the mirror does: on one node, without a quorum."""
    spooled = hub.hub.files.spool.small(content)
    await hub.hub.storage.keep(spooled)
    row = CachedFile(
        path=f"tarballs/{content.decode()}-1.0.0.tar",
        checksum=spooled.checksum,
        size=spooled.size,
        upstream="http://127.0.0.1:1",
        etag=None,
        fetched_at=hub.hub.now(),
    )
    await hub.hub.store.transact(lambda tx: tx.put(row))
    return spooled.checksum


async def test_leave_succeeds_only_after_the_copy(cluster):
    mirrored = await cache(cluster.first, b"cached")
    second = await cluster.add("hub2")
    waiting = await cluster.admin.post(f"{LEAVE}?wait=0", headers=ON_HUB1)
    assert (waiting.status, waiting.value["pending_objects"]) == (202, 2)
    assert "left" not in waiting.value
    assert await records(second) == []

    leaving = asyncio.create_task(cluster.admin.post("/api/cluster/leave"))
    meanwhile = await cluster.publish("meanwhile")
    assert not leaving.done()
    cluster.unblock()
    response = await leaving
    assert (response.status, response.value["left"], response.value["lost"]) == (200, "hub1", [])
    assert await lacks(second, cluster.old, mirrored, meanwhile) == []
    assert [(row.action, row.user) for row in await records(second)] == [
        ("membership.leave", "ada")
    ]
    metrics = (await cluster.first.nobody.get("/metrics")).body
    assert b"hexhub_raft_is_leader 0.0" in metrics


@pytest.mark.parametrize("outcome", ["leaves", "refused", "refused while drained"])
async def test_leave_drains_the_node_only_after_its_checks_and_until_it_ends(cluster, outcome):
    first = cluster.first
    first.timings.leave_drain_s = 3600

    async def health():
        responses = [await first.nobody.get(f"/health/{check}") for check in ("read", "ready")]
        return [each.value["status"] for each in responses]

    await cluster.add("hub2")
    assert (await change(first, "leave", "hub1", wait_s=0)).pending_objects
    assert (await health())[0] == "ok"
    cluster.unblock()
    await cluster.add("hub3")
    if outcome == "refused while drained":
        await first.hub.node.drain()

    leaving = asyncio.create_task(change(first, "leave", "hub1"))
    await first.hub.clock.wait_for_sleeper(3600)
    assert await health() == ["drained", "drained"]
    await cluster.publish("meanwhile")
    if outcome != "leaves":
        await cluster.stop("hub3")
    first.hub.clock.advance(3600)

    if outcome == "leaves":
        assert (await leaving).lost == []
        assert first.hub.node.former_member
        return
    with pytest.raises(StateConflict, match="hub3"):
        await leaving
    assert (await health())[0] == ("ok" if outcome == "refused" else "drained")


async def test_objects_from_just_before_the_commit_are_copied(cluster, monkeypatch):
    cluster.unblock()
    second, third = await cluster.add("hub2"), await cluster.add("hub3")
    commit, late = cluster_changes._commit, []

    async def write_first(*arguments):
        cluster.block()
        late.append(await cache(cluster.first, b"late"))
        await commit(*arguments)

    monkeypatch.setattr(cluster_changes, "_commit", write_first)
    assert (await change(second, "remove", "hub1")).lost == []
    assert await lacks(second, cluster.old, *late) == await lacks(third, cluster.old, *late) == []


async def test_a_stalled_copy_is_refused_and_skipping_it_names_the_loss(cluster):
    second = await cluster.add("hub2")
    cluster.first.timings.copy_stall_s = second.timings.copy_stall_s = 0
    refused = await cluster.admin.post("/api/cluster/leave")
    assert refused.status == 503
    assert "could not be copied to hub2" in refused.value["message"]
    assert "--skip-copy" in refused.value["message"]
    assert (len(second.hub.node.voters()), await records(second)) == (2, [])

    done = await cluster.admin.post(f"{LEAVE}?skip_copy=true", headers=ON_HUB1)
    assert [each["used_by"] for each in done.value["lost"]] == ["hexpm/early 1.0.0 tarball"]
    assert (await records(second))[0].params["lost"] == ["hexpm/early 1.0.0 tarball"]


async def test_a_member_that_fails_during_the_copy_is_removed_only_by_a_new_command(
    cluster, monkeypatch
):
    second, third = await cluster.add("hub2"), await cluster.add("hub3")
    await second.hub.node.transfer("hub2")
    started = await change(second, "remove", "hub1", wait_s=0)
    assert started.pending_objects == 1
    await cluster.stop("hub1")
    await eventually(lambda: not second.hub.node.members()[1].reachable)
    with monkeypatch.context() as patch:
        patch.setattr(second.timings, "copy_no_response_s", 0)
        with pytest.raises(Unavailable, match="cannot list the objects on hub1"):
            await change(second, "remove", "hub1", sources=frozenset(started.sources))
    assert (await cluster_safety.check(third.hub, 0))["waiting_for"] == "no response from hub1"
    with pytest.raises(StateConflict, match="no quorum"):
        await change(second, "remove", "hub3", skip_copy=True)

    (lost,) = (await change(second, "remove", "hub1")).lost
    assert (lost.used_by, lost.object) == ("hexpm/early 1.0.0 tarball", cluster.old.hex())
    assert (await cluster_safety.check(second.hub, 0))["lost"] == [lost]


async def test_a_replica_sends_its_last_copies_before_it_is_removed(cluster):
    cluster.unblock()
    replica = await cluster.add("hub2", cluster_role="replica")
    await replica.hub.storage.open(cluster.old)
    await cluster.first.hub.storage.erase(cluster.old)
    removal = asyncio.create_task(change(cluster.first, "remove", "hub2"))
    await eventually(lambda: cluster.old in cluster.first.hub.storage.wanted)
    await replica.hub.storage.supply_voters()
    assert (await removal).lost == []
    assert await lacks(cluster.first, cluster.old) == []


async def test_an_abandoned_request_changes_nothing(cluster, monkeypatch):
    second = await cluster.add("hub2")
    apply, tasks = cluster_changes.apply, []

    async def observed(*arguments):
        tasks.append(asyncio.create_task(apply(*arguments)))
        return await asyncio.shield(tasks[0])

    monkeypatch.setattr(cluster_changes, "apply", observed)
    request = asyncio.create_task(cluster.admin.post("/api/cluster/leave"))
    await eventually(lambda: bool(tasks))
    request.cancel()
    with pytest.raises(Unavailable, match="interrupted"):
        await tasks[0]
    assert len(second.hub.node.voters()) == 2


async def test_an_unconfirmed_change_is_reported_as_unknown(cluster, monkeypatch):
    cluster.unblock()
    second = await cluster.add("hub2")
    monkeypatch.setattr(cluster.first.hub.node, "remove", AsyncMock(side_effect=OutcomeUnknown))
    response = await cluster.admin.post("/api/admin/cluster/members/hub2/remove")
    assert response.status == 504
    assert "outcome is unknown" in response.value["message"]
    assert [row.params.get("uncertain") for row in await records(second)] == [None, True]


async def test_status_is_safe_only_when_every_voter_has_every_object(cluster):
    second = await cluster.add("hub2")
    unsafe = (await cluster.admin.get("/api/admin/cluster/safety")).value
    assert (unsafe["safe"], unsafe["waiting_for"]) == (False, "hub2 lacks 1 object")
    members = (await cluster.admin.get("/api/admin/cluster?objects=true")).value["members"]
    assert members[1]["missing_objects"] in (None, 1)
    assert (await cluster.admin.get("/api/admin/cluster/safety?wait=soon")).status == 422
    path = "/api/admin/cluster/safety?leaving="
    for names, obstacle in (("hub2", ""), ("hub1", "hub2 lacks"), ("hub1,hub2", "no voter would")):
        result = (await cluster.admin.get(path + names)).value
        assert (result["safe"], obstacle in result["waiting_for"]) == (not obstacle, True)
    assert (await cluster.admin.get(path + "hub9")).status == 404

    cluster.unblock()
    assert (await cluster.admin.get("/api/admin/cluster/safety?wait=120")).value["safe"]
    assert await lacks(second, cluster.old) == []


async def test_status_is_not_safe_on_a_voter_that_cannot_receive_objects(cluster):
    cluster.unblock()
    cluster.first.hub.node.streams.serve(reachability.SERVICE, AsyncMock())  # never confirms
    second = await cluster.add("hub2")
    result = await cluster_safety.check(second.hub, 120)
    assert result["waiting_for"] == "another voter cannot connect to hub2 yet"


async def test_status_is_not_safe_after_a_cluster_port_has_closed(cluster):
    cluster.unblock()
    second = await cluster.add("hub2")
    assert (await cluster_safety.check(second.hub, 120))["safe"]
    cluster.first.hub.node.streams.serve(reachability.SERVICE, AsyncMock())
    result = await cluster_safety.check(second.hub, 120)
    assert result["waiting_for"] == "hub1 cannot connect to the cluster port of hub2"


async def test_recovery_on_a_voter_lists_the_objects_that_it_lacks(cluster):
    await cluster.add("hub2")
    await cluster.publish("late")
    for name in ("hub2", "hub1"):
        await cluster.stop(name)
    output = await asyncio.to_thread(
        run,
        *("cluster", "recover", "--discard-others", "hub1", "--json"),
        environ={"DATA_DIR": str(cluster.folder / "hub2/data"), "NODE_NAME": "hub2"},
    )
    assert output.code == 0, output
    assert json.loads(output.out)["missing_objects"] == [
        {"used_by": "hexpm/early 1.0.0 tarball", "object": cluster.old.hex()}
    ]
    assert "lacks 1 of the hub's objects" in output.err


async def test_a_refused_leave_does_not_advise_deleting_the_last_copy(cluster):
    with pytest.raises(StateConflict, match="join another node first"):
        await change(cluster.first, "leave", "hub1")
    cluster.first.hub.node.former_member = True
    with pytest.raises(StateConflict, match="has already left its cluster"):
        await change(cluster.first, "leave", "hub1")


async def test_the_first_run_link_works_on_every_member(tmp_path):
    found = Cluster(tmp_path)
    try:
        first, second = await found.add("hub1"), await found.add("hub2")
        token = first.hub.first_run_token
        assert (await second.nobody.get(f"/first-run?token={token}")).status == 200
        extended = f"{int(token[:12], 16) + 3600:012x}{token[12:]}"
        assert (await second.nobody.get(f"/first-run?token={extended}")).status == 404
        foreign = first_run_tokens.issue(first.hub.keys.hashing_key, "other", first.hub.now())
        assert (await second.nobody.get(f"/first-run?token={foreign}")).status == 404
    finally:
        for name in list(found.stacks):
            await found.stop(name)
