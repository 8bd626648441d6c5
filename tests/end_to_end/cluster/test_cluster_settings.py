"""Inherited settings on real nodes: joins, restarts, and the commands that let a value lapse."""

import json
from contextlib import ExitStack

import pytest

from tests.hexhub.packages import package
from tests.support.members import MemberNode, start
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster")

TARBALL = "/tarballs/pine-1.0.0.tar"
LOOSENS = "this loosens ANONYMOUS_READ from false to true on"


@pytest.fixture
def cluster(tmp_path):
    """Only hub1 closes anonymous access. hub3 has a reader process and a settings file."""
    (tmp_path / "hub3.toml").touch()
    own = {
        "hub1": {"ANONYMOUS_READ": "false", "HEXHUB_BACKUP_KEEP": "30"},
        "hub3": {"WORKERS": "2", "HEXHUB_CONFIG": str(tmp_path / "hub3.toml")},
    }
    members = start(tmp_path, 3, own=own, HEXHUB_README_PICTURES="false")
    with ExitStack() as stack:
        for node in members:
            stack.callback(node.kill)
        members.wait_until_healthy()
        first = members.nodes[0]
        first.create_user("mara")
        members.nodes[2].must_publish(package("pine"), first.create_key("mara", "api"))
        yield members.nodes
    assert not any("Traceback" in each.log_text() for each in members)


def statuses(node):
    """Repeated requests also reach the response caches of all processes."""
    return {node.request("GET", TARBALL).status for _ in range(20)}


def test_a_value_applies_without_a_quorum_until_a_recovery_names_it(cluster, tmp_path):
    _, second, third = cluster
    assert statuses(second) == statuses(third) == {404}
    assert "ANONYMOUS_READ=false is inherited from hub1 on hub2, hub3" in second.command("doctor")
    shown = {each["name"]: each for each in json.loads(third.command("config", "show", "--json"))}
    assert shown["ANONYMOUS_READ"].items() >= {
        ("value", "false"),
        ("source", "inherited from hub1"),
    }

    for node in cluster:
        node.kill()
    stopped = third.try_command("config", "show")
    assert (stopped.code, "inherited values are not shown" in stopped.stderr) == (0, True)
    third.start()
    assert statuses(third) == {404}
    (tmp_path / "hub3.toml").write_text("anonymous_read = true")
    reloaded = third.try_command("config", "reload")
    assert (reloaded.code, reloaded.stdout) == (0, "ANONYMOUS_READ has changed\n")
    assert "ANONYMOUS_READ differs: false on hub1, hub2; true on hub3" in reloaded.stderr
    assert statuses(third) == {200}
    (tmp_path / "hub3.toml").write_text("")
    third.command("config", "reload")
    assert statuses(third) == {404}

    third.kill()
    recovered = third.try_command("cluster", "recover", "--discard-others", "hub1", "hub2")
    assert (recovered.code, f"{LOOSENS} hub3" in recovered.stderr) == (0, True)
    third.start()
    assert statuses(third) == {200}


@pytest.mark.parametrize("role", ["voter", "replica"])
def test_a_new_member_of_a_single_node_inherits_before_its_first_request(tmp_path, role):
    with ExitStack() as stack:
        first = MemberNode(tmp_path / "hub1", "hub1", {"ANONYMOUS_READ": "false"})
        stack.callback(first.kill)
        first.create_user("mara")
        first.must_publish(package("pine"), first.create_key("mara", "api"))
        address = f"hub1@127.0.0.1:{first.environment['CLUSTER_PORT']}"
        replica = {"CLUSTER_NODES": address, "CLUSTER_ROLE": role, "CLUSTERING_ENABLED": "true"}
        new = MemberNode(
            tmp_path / "hub2", "hub2", replica if role == "replica" else {"CLUSTER_JOIN": address}
        )
        stack.callback(new.kill)

        def served():
            try:
                return {new.request("GET", TARBALL).status} - {503}
            except ConnectionError:  # it closes its connections when it has joined
                return None

        assert until(served, "the new member serves") == {404}
        assert "hub1 could become a new hub on an empty disk" in new.try_command("doctor").stdout


@pytest.mark.parametrize("action", ["remove", "leave", "demote"])
def test_a_membership_change_names_what_it_loosens(cluster, action):
    first, second, third = cluster
    if action == "leave":
        output = first.try_command("cluster", action, "--json")
    else:
        output = second.try_command("cluster", action, "hub1", "--json")
    assert (output.code, f"{LOOSENS} hub2, hub3" in output.stderr) == (0, True), output
    loosened = {each["setting"] for each in json.loads(output.stdout)["loosened"]}
    assert loosened == {"ANONYMOUS_READ", "HEXHUB_BACKUP_KEEP"}
    until(lambda: statuses(third) == {200}, "the default applies")


def test_a_restore_accepts_the_root_secret_and_names_what_it_loosens(cluster, tmp_path):
    node, archive, passphrase = cluster[2], str(tmp_path / "hub.tar.gz"), tmp_path / "passphrase"
    options = ("--passphrase-file", str(passphrase), "--json")
    passphrase.write_text("the passphrase of one voter")
    node.command("backup", "create", archive, *options)
    node.kill()
    passphrase.write_text("the passphrase of another voter")
    node.environment["HEXHUB_BACKUP_DIR"] = str(tmp_path / "backups")
    restored = json.loads(node.command("backup", "restore", archive, "--replace", *options))
    assert restored["more_open"] == ["HEXHUB_BACKUP_KEEP"]
    node.start()
    assert 200 not in statuses(node)


def test_config_show_does_not_warn_on_a_stopped_single_node(tmp_path):
    node = MemberNode(tmp_path / "hub1", "hub1", {})
    node.stop()
    shown = node.try_command("config", "show")
    assert (shown.code, shown.stderr) == (0, "")
