"""Access to the cluster's HTTP routes, and their errors."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

import pytest

from cluster import View
from hexhub.schema import empty_node
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import package

KEYS = {
    *("can_download", "download_reason", "can_publish", "publish_reason"),
    "node",
    "cluster",
    "state",
    "role",
    "replica",
    "stale_seconds",
    "pending_objects",
    "leader",
    "term",
    "quorum",
    "applied",
    "commit",
    "members",
}


@pytest.fixture
async def admin(hub: TestHub) -> Person:
    return await hub.user("ada", admin=True)


async def test_the_public_status_omits_versions_addresses_and_disk_space(hub: TestHub) -> None:
    response = await hub.nobody.get("/api/cluster/status")
    assert response.status == 200
    assert set(response.value) == KEYS
    (member,) = response.value["members"]
    assert set(member) == {"name", "role", "replica", "reachable", "applied", "lag"}
    assert (response.value["role"], response.value["leader"]) == ("leader", "hex_hub1")


async def test_the_administrator_status_includes_version_and_disk_space(
    hub: TestHub, admin: Person, mara: Person
) -> None:
    assert set((await mara.get("/api/cluster/status")).value) == KEYS
    seen = (await admin.get("/api/cluster/status")).value
    assert {"version", "disk_free"} <= set(seen)


@pytest.mark.parametrize("path", ["/api/cluster/join", "/api/cluster/leave"])
async def test_only_an_administrator_changes_the_cluster(
    hub: TestHub, admin: Person, mara: Person, path: str
) -> None:
    assert (await hub.nobody.post(path)).status == 401
    assert (await mara.post(path)).status == 403
    reader = await hub.key("ada", "api:read")
    assert (await reader.post(path)).status == 401


async def test_joining_with_existing_data_requires_discard(admin: Person) -> None:
    response = await admin.post("/api/cluster/join", {"target": "b@127.0.0.1:1"})
    assert response.status == 409
    assert "--force --discard hex_hub1" in response.value["message"]


async def test_discard_must_name_the_local_node(admin: Person) -> None:
    invalid = {"target": "b@127.0.0.1:1", "discard": "b"}
    response = await admin.post("/api/cluster/join", invalid)
    assert response.status == 422
    assert set(response.errors) == {"discard"}


@pytest.mark.extended
@pytest.mark.parametrize("target", [None, 7, "", "b", "b@h:0"])
async def test_an_invalid_join_target_is_422(admin: Person, target: object) -> None:
    response = await admin.post("/api/cluster/join", {"target": target, "discard": "hex_hub1"})
    assert response.status == 422
    assert set(response.errors) == {"target"}


async def test_a_node_cannot_join_its_own_name(admin: Person) -> None:
    own = {"target": "hex_hub1@127.0.0.1:1", "discard": "hex_hub1"}
    assert (await admin.post("/api/cluster/join", own)).status == 409


async def test_a_lone_node_has_nothing_to_leave(admin: Person) -> None:
    response = await admin.post("/api/cluster/leave")
    assert response.status == 409
    assert "only member" in response.value["message"]


@pytest.mark.parametrize(
    ("agent", "status"), [("Hex/2.1.1", 503), ("hex_core/0.10.1 (httpc) (OTP/25)", 500)]
)
async def test_a_full_write_queue_rejects_a_publish_with_retry_after(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch, agent: str, status: int
) -> None:
    """rebar3 would print a 503 as success."""
    before = hub.hub.store.applied
    monkeypatch.setattr("cluster.store.QUEUE_ITEMS_MAX", 0)
    headers = {"user-agent": agent}
    response = await mara.post("/api/publish", data=package("waits"), headers=headers)
    assert response.status == status
    assert int(response.headers["Retry-After"]) > 0
    assert hub.hub.store.applied == before


async def test_retry_after_is_omitted_during_a_long_overload(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Erlang's HTTP client repeats by itself what is to be tried again within 100 s."""
    monkeypatch.setattr("cluster.store.QUEUE_ITEMS_MAX", 0)
    reported = []
    for moment in (0, 12, 24, 26, 60):  # nobody asks from 26 to 60: that was one trouble
        hub.clock.ahead = timedelta(seconds=moment)
        response = await mara.post("/api/publish", data=package("waits"))
        reported.append("Retry-After" in response.headers)
    assert reported == [True, True, False, False, True]


async def test_a_node_is_blank_until_a_user_is_created(hub: TestHub) -> None:
    def is_blank() -> bool:
        view: View
        with hub.hub.store.view() as view:
            return empty_node.may_join_unconfirmed(view)

    assert is_blank()
    await hub.user("ada")
    assert not is_blank()


async def test_health_reports_rejected_peer_connections(
    hub: TestHub, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert "refused" not in (await hub.nobody.get("/health")).value["parts"]["cluster"]
    seen = replace(hub.hub.node.status(), refused={"10.0.0.2:5000": "another secret"})
    monkeypatch.setattr(type(hub.hub.node), "status", lambda node: seen)
    message = (await hub.nobody.get("/health")).value["parts"]["cluster"]["refused"]
    assert message == "rejected peer connections: 1; see hexhub cluster status"
