"""A hub grows from one node to three, and loses nodes and takes them back."""

from __future__ import annotations

import json
import secrets
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.ports import free_port
from tests.support import members
from tests.support.members import MemberNode, Members
from tests.support.packages import rebar3_project, tarball
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster")

CONTENT = tarball("first", "1.0.0", rebar3_project("first", "1.0.0"))


@pytest.fixture
def lone(tmp_path: Path) -> Iterator[Members]:
    """Three nodes, each alone; the first has a user, a key and a package."""
    nodes = members.start(tmp_path, 3, together=False)
    try:
        first = nodes.nodes[0]
        first.create_user("mara")
        first.must_publish(CONTENT, first.create_key("mara", "api"))
        yield nodes
    finally:
        codes = nodes.stop()
    assert codes == [0, 0, 0]
    for node in nodes:
        assert "Traceback" not in node.log_text(), node.log_text()[-8000:]


def _address(node: MemberNode) -> str:
    return f"{node.name}@127.0.0.1:{node.environment['CLUSTER_PORT']}"


def _post(node: MemberNode, path: str, value: object, key: str) -> int:
    headers = {"content-type": "application/json"}
    body = json.dumps(value).encode()
    return node.request("POST", path, key=key, body=body, headers=headers).status


def _serves(node: MemberNode) -> bool:
    return node.request("GET", "/repo/tarballs/first-1.0.0.tar").body == CONTENT


def _healthy(count: int, *nodes: MemberNode) -> None:
    until(lambda: all(node.healthy_among(count) for node in nodes), f"{count} members")


def test_a_node_with_data_grows_to_three_and_members_leave_and_rejoin(lone: Members) -> None:
    first, second, third = lone.nodes
    assert second.command("cluster", "join", _address(first)) == f"joined {_address(first)}"
    _healthy(2, first, second)
    assert _serves(second)
    assert second.public_key() == first.public_key()

    third.create_user("nora")
    refused = third.try_command("cluster", "join", _address(first))
    assert refused.code == 5
    assert "--force --discard hub3" in refused.stderr
    third.command("user", "admin", "nora")
    key = third.create_key("nora", "api")
    wanted = {"target": _address(second), "discard": "hub3"}
    assert _post(third, "/api/cluster/join", wanted, key) == 200
    _healthy(3, *lone)
    assert third.request("GET", "/api/users/me", key=key).status == 401
    assert _serves(third)
    assert third.try_command("user", "list").stdout == first.try_command("user", "list").stdout
    again = third.try_command("cluster", "join", _address(first), "--force", "--discard", "hub3")
    assert again.code == 5, again

    plan = json.loads(first.command("cluster", "restart-plan", "--json"))
    assert plan["ready"]
    assert plan["plan"][-1]["member"] == first.state()["leader"]

    first.command("user", "admin", "mara")
    assert _post(third, "/api/cluster/leave", {}, first.create_key("mara", "api", name="a")) == 200
    _healthy(2, first, second)
    _healthy(1, third)
    assert third.state()["cluster"] != first.state()["cluster"]
    assert third.request("GET", "/repo/tarballs/first-1.0.0.tar").status == 503
    third.command("cluster", "join", _address(first))
    _healthy(3, *lone)

    second.kill()
    assert first.command("cluster", "remove", "hub2") == "hub2 is no longer a member"
    _healthy(2, first, third)
    shutil.rmtree(second.environment["DATA_DIR"])
    second.start()
    second.command("cluster", "join", _address(third))
    _healthy(3, *lone)
    assert _serves(second)
    _the_last_disk_is_a_cluster_again(lone)


def _the_last_disk_is_a_cluster_again(lone: Members) -> None:
    """By the operator's word, who names each member that is gone."""
    first, _, third = lone.nodes
    before = first.state()["cluster"]
    for node in lone:
        node.kill()
    named = first.try_command("cluster", "recover", "--discard-others", "hub2")
    assert named.code == 5
    assert "hub3" in named.stderr
    output = first.command("cluster", "recover", "--discard-others", "hub2", "hub3")
    assert "index" in output
    assert "acknowledged are lost" in output
    first.start()
    _healthy(1, first)
    assert first.state()["cluster"] != before
    assert _serves(first)
    third.start()
    until(lambda: third.state() and not third.state()["quorum"], "hub3 takes no writes")
    _healthy(1, first)


def test_fresh_nodes_on_one_machine_discover_each_other(tmp_path: Path) -> None:
    # A secret of its own: nodes of other tests run from this checkout too.
    nodes = members.start(
        tmp_path,
        3,
        together=False,
        CLUSTERING_ENABLED="true",
        SECRET_KEY_BASE=secrets.token_hex(32),
    )
    try:
        nodes.wait_until_healthy()
        assert len({node.state()["cluster"] for node in nodes}) == 1
    finally:
        nodes.stop()


def test_a_member_removed_while_offline_detects_its_removal(lone: Members) -> None:
    first, second, third = lone.nodes
    for node in (second, third):
        node.command("cluster", "join", _address(first))
    _healthy(3, *lone)
    second.kill()
    first.command("cluster", "remove", "hub2")
    _healthy(2, first, third)
    second.start()
    until(lambda: second.state() and not second.state()["quorum"], "hub2 takes no writes")
    _healthy(2, first, third)


def test_joining_with_a_wrong_secret_or_a_duplicate_name_is_rejected(
    lone: Members, tmp_path: Path
) -> None:
    first, second, _ = lone.nodes
    port = free_port()
    for number, (settings, words) in enumerate(
        [
            ({"SECRET_KEY_BASE": "another secret, which is long enough all the same"}, "secret"),
            ({"COOKIE": "another cookie, which is long enough all the same"}, "secret"),
        ]
    ):
        folder = tmp_path / f"stranger{number}"
        stranger = MemberNode(folder, "hub9", {"CLUSTER_PORT": str(port), **settings})
        try:
            refused = stranger.try_command("cluster", "join", _address(first))
            assert refused.code in (5, 6)
            assert words in refused.stderr
        finally:
            stranger.stop()
    second.command("cluster", "join", _address(first))
    _healthy(2, first, second)
    same = MemberNode(tmp_path / "same", "hub2", {"CLUSTER_PORT": str(port)})
    try:
        refused = same.try_command("cluster", "join", _address(first))
        assert refused.code == 5
        assert "a member named hub2 already exists" in refused.stderr
    finally:
        same.stop()


def _health(node: MemberNode) -> set[int]:
    return {node.request("GET", f"/health/{check}").status for check in ("read", "ready")}


def test_drained_and_former_members_fail_their_health_checks(lone: Members) -> None:
    first, left, removed = lone.nodes
    for node in (left, removed):
        node.command("cluster", "join", _address(first))
    _healthy(3, *lone)
    key = first.create_key("mara", "api", name="valid")

    assert first.command("cluster", "drain") == "hub1 is drained"
    assert _health(first) == {503}
    assert first.state()["leader"] != "hub1"
    assert _serves(first)
    first.must_publish(tarball("second", "1.0.0", rebar3_project("second", "1.0.0")), key)
    first.command("cluster", "undrain")
    until(lambda: _health(first) == {200}, "it is back in service")
    assert first.try_command("cluster", "init").code == 5

    assert all(_serves(removed) for _ in range(3))  # the response is cached now
    first.command("cluster", "remove", removed.name)
    marker = b"hexhub_node_former_member 1.0"
    until(lambda: marker in removed.request("GET", "/metrics").body, "it learns of its removal")
    left.command("cluster", "leave")
    _healthy(1, left)
    for node in (left, removed):
        for restart in (False, True):
            if restart:
                assert node.stop() == 0
                node.start()
            assert _health(node) == {503}
            assert node.request("GET", "/repo/tarballs/first-1.0.0.tar").status == 503
            assert node.request("GET", "/api/users/me", key=key).status == 503
            assert marker in node.request("GET", "/metrics").body
        assert node.try_command("cluster", "status").code == 6
        assert "no longer a cluster member" in node.try_command("doctor").text

    removed.command("cluster", "init")
    assert _health(removed) == {200}
    assert removed.public_key() != first.public_key()
    left.command("cluster", "join", _address(first))
    until(lambda: _health(left) == {200}, "it is a member again")
    assert _serves(left)

    first.kill()
    until(lambda: left.request("GET", "/health/read?max_stale=1").status == 503, "it is stale")
    assert left.request("GET", "/health/read?max_stale=3600").status == 200
    assert left.request("GET", "/health/read?max_stale=soon").status == 400
    until(lambda: not left.state()["quorum"], "the quorum is lost")
    assert "member hub1" in left.try_command("doctor").text
