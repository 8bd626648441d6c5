"""Clusters from before the previous release: stopped upgrades work, and rolling ones are refused."""

from contextlib import ExitStack, contextmanager

import pytest

from hexhub import __version__
from hexhub.schema import schema
from tests.hexhub.packages import package
from tests.support.members import MemberNode, start
from tests.support.node import ROOT, RunningNode
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import install, upgrade_stopped, wait_for_migration
from tests.upgrade.saved_stores import check
from tests.upgrade.write import fill

BOTH_WAYS = (f"first install {releases.PREVIOUS_VERSION} on every member", "stop all members")
OLD_SCHEMA = releases.SCHEMAS["0.8.0"]


@contextmanager
def filled_cluster(tmp_path, release):
    members = start(tmp_path, 3, root=releases.check_out(release), HEXHUB_README_PICTURES="false")
    try:
        members.wait_until_healthy()
        fill(members.leader)
        yield members
    finally:
        members.stop()


def wait_until_held(node):
    until(lambda: node.state().get("state") == "unmigrated", f"{node.name} waits for the migration")


def assert_serves_no_client(node, key):
    assert node.request("GET", "/health/live").status == 200
    for path in ("/health", "/health/read", "/health/ready", "/tarballs/decimal-1.0.0.tar", "/"):
        assert node.request("GET", path).status == 503, path
    assert node.publish(package("refused"), key).status == 503
    assert node.request("POST", "/api/cluster/leave", key=key).status == 503
    assert (
        'hexhub_node_state{state="unmigrated"} 1' in node.request("GET", "/metrics").body.decode()
    )
    refused = node.try_command("user", "disable", "nils")
    assert all(each in refused.text for each in BOTH_WAYS), refused.text
    assert {each["name"] for each in node.operator("GET", "/tasks")} <= {
        "migration",
        "storage_backfill",
    }


def assert_equal_data(members, names=()):
    members.wait_until_healthy()
    for node in members:
        for name in ("decimal", *names):
            assert node.request("GET", f"/tarballs/{name}-1.0.0.tar").body == package(name)


def assert_equal_tables(node):
    report = node.operator("POST", "/tables/check")
    assert (report["comparison"], len(report["digests"])) == ("equal", 3), report


@pytest.mark.parametrize("release", releases.cases(releases.ALL), ids=releases.label)
def test_a_stopped_cluster_upgrades(tmp_path, release):
    with filled_cluster(tmp_path, release) as members:
        key = members.leader.create_key("mara", "api")
        before = members.leader.request("GET", "/api/packages/decimal", key=key).json()
        upgrade_stopped(members)
        assert_equal_data(members)
        first = members.nodes[0]
        after = first.request("GET", "/api/packages/decimal", key=key).json()
        for field in ("name", "inserted_at", "latest_version", "meta"):
            assert after[field] == before[field], field
        check(first)
        first.command("cluster", "status", "--wait")
        assert_equal_tables(first)


@pytest.mark.parametrize("outcome", ["finished", "rolled_back"])
def test_a_refused_rolling_upgrade_loses_nothing(tmp_path, outcome):
    with filled_cluster(tmp_path, releases.V0_8_0) as members:
        last = members.leader
        first, second = members.others(last)
        key = last.create_key("mara", "api")
        assert first.stop() == 0
        first.root = ROOT
        preview = first.command("serve", "--dry-run")
        assert all(each in preview for each in BOTH_WAYS), preview
        first.start()
        wait_until_held(first)
        assert_serves_no_client(first, key)
        refusal = f"{first.name} ({__version__}) cannot share a cluster with {last.name} (0.8.0)"
        for node in (first, last):
            until(lambda n=node: refusal in n.try_command("cluster", "status").text, refusal)
        assert "0.8.0 can still open it" in first.try_command("cluster", "status").text
        waited = first.try_command("cluster", "status", "--wait", "--timeout", "1")
        assert (waited.code, BOTH_WAYS[0] in waited.text) == (6, True), waited.text
        last.must_publish(package("meanwhile"), key)

        install([second], ROOT)  # the operator ignores the error
        until(lambda: first.state().get("quorum"), "the upgraded members have a leader")
        for node in (first, second):
            assert_serves_no_client(node, key)
            assert node.operator("GET", "/cluster")["schema"] == OLD_SCHEMA

        if outcome == "finished":
            install([last], ROOT)
            wait_for_migration(members)
        else:
            install([first, second], last.root)
        assert_equal_data(members, ["meanwhile"])
        check(first)
        assert_equal_tables(first)
        stored = first.operator("GET", "/cluster")["schema"]
        assert stored == (schema.number if outcome == "finished" else OLD_SCHEMA)


@pytest.mark.parametrize("release", [releases.V0_1_0, releases.V0_10_0], ids=releases.label)
def test_removing_a_lost_voter_ends_the_wait(tmp_path, release):
    with filled_cluster(tmp_path, release) as members:
        members.stop()
        lost = members.nodes.pop()
        install(members.nodes, ROOT)
        first = members.nodes[0]
        wait_until_held(first)
        waits = f"waits for {lost.name}"
        until(lambda: waits in first.try_command("cluster", "status").text, waits)
        first.command("cluster", "remove", lost.name)
        wait_for_migration(members)
        assert_equal_data(members)
        check(first)


def test_a_lone_survivor_recovers(tmp_path):
    with filled_cluster(tmp_path, releases.V0_8_0) as members:
        survivor = members.leader
        members.stop()
        install([survivor], ROOT)
        wait_until_held(survivor)
        assert survivor.stop() == 0
        survivor.command(
            "cluster", "recover", "--discard-others", *(n.name for n in members.others(survivor))
        )
        survivor.start()
        until(lambda: survivor.healthy_among(1), "the survivor serves")
        check(survivor)


def test_a_refused_join_names_the_nodes_to_upgrade(tmp_path):
    settings = {"HEXHUB_README_PICTURES": "false"}
    with ExitStack() as stack:
        old = MemberNode(tmp_path / "old", "old", settings, releases.check_out(releases.V0_10_0))
        stack.callback(old.stop)
        new = MemberNode(tmp_path / "new", "new", settings)
        stack.callback(new.stop)

        def refusal(node, target):
            address = f"{target.name}@127.0.0.1:{target.environment['CLUSTER_PORT']}"
            refused = node.try_command("cluster", "join", address)
            assert refused.code == 5, refused.text
            return refused.stderr

        # Upgrading only the named member of an old cluster would take it out of service.
        advice = refusal(new, old)
        assert all(each in advice for each in BOTH_WAYS), advice
        assert f"upgrade old to {__version__}" in refusal(old, new)


@pytest.mark.parametrize("release", [releases.V0_2_0, releases.V0_10_0], ids=releases.label)
def test_the_cli_changes_nothing_on_an_older_node(tmp_path, release):
    node = RunningNode(tmp_path, {"HEXHUB_README_PICTURES": "false"}, releases.check_out(release))
    try:
        node.create_user("mara")
        node.root = ROOT  # only the CLI
        for command in ("user disable mara", "doctor", "cluster status --wait"):
            refused = node.try_command(*command.split())
            assert (refused.code, len(refused.text.splitlines())) == (6, 1), refused.text
            assert f"needs {releases.PREVIOUS_VERSION} or later" in refused.stderr
        assert [each["disabled"] for each in node.operator("GET", "/users")] == [False]
    finally:
        node.stop()
