"""Clients reach one hub after a node is replaced or a cluster is restored, as the manual describes."""

import json
import re
import shlex
from contextlib import ExitStack

import pytest

from hexhub.backup.archive.read import read_header
from tests.hexhub.packages import package
from tests.ports import free_ports
from tests.support import hex_upstream
from tests.support.issuer import issuing_beside as on_thread
from tests.support.members import SECRET, MemberNode, Members
from tests.support.node import ROOT
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster")

TARBALL = "/tarballs/pine-1.0.0.tar"
NAMES = ("hub1", "hub2", "hub3")
ADMIN = {"HEXHUB_ADMIN_PASSWORD": "a good long password", "HEXHUB_ADMIN_EMAIL": "root@example.org"}


class Site:
    """Three machines with fixed addresses, and without `CLUSTERING_ENABLED`."""

    def __init__(self, folder, stack):
        self.folder, self._stack, self._count = folder, stack, 0
        self.ports = dict(zip(NAMES, free_ports(3), strict=True))
        (folder / "passphrase").write_text("correct horse battery\n")
        self.passphrase = ("--passphrase-file", str(folder / "passphrase"))

    def address(self, name):
        return f"{name}@127.0.0.1:{self.ports[name]}"

    def start(self, name, **settings):
        self._count += 1
        port = {"CLUSTER_PORT": str(self.ports[name])} if name in self.ports else {}
        # With the common secret, an empty node could discover and join another test's restored hub.
        secret = {"SECRET_KEY_BASE": f"{SECRET} {self.ports['hub1']}"}
        node = MemberNode(self.folder / f"{self._count}-{name}", name, secret | port | settings)
        self._stack.callback(node.kill)
        return node

    def first(self, **settings):
        node = self.start("hub1", **settings)
        node.create_user("mara")
        self.key = node.create_key("mara", "api")
        node.must_publish(package("pine"), self.key)
        return node

    def cluster(self, **settings):
        nodes = [self.first(**settings)]
        for name in NAMES[1:]:
            nodes.append(self.start(name, CLUSTER_JOIN=self.address("hub1"), **settings))
            Members(nodes).wait_until_healthy()
        nodes[0].command("cluster", "status", "--wait")
        return nodes

    def back_up(self, node):
        node.command("backup", "create", str(self.folder / "hub.tar.gz"), *self.passphrase)

    def restore(self, node):
        node.stop()
        node.command(
            "backup", "restore", str(self.folder / "hub.tar.gz"), *self.passphrase, "--replace"
        )
        node.start()


@pytest.fixture
def site(tmp_path):
    with ExitStack() as stack:
        yield Site(tmp_path, stack)


def restart(node):
    assert node.stop() == 0
    node.start()


def wait_for_state(node, state):
    until(lambda: node.state().get("state") == state and node.has_tables(), f"{node.name} {state}")


def statuses(node):
    return [node.request("GET", path).status for path in ("/health/read", "/health/ready", TARBALL)]


def assert_inactive(node, state, advice):
    assert (node.state()["state"], statuses(node)) == (state, [503] * 3)
    assert (
        f'hexhub_node_state{{state="{state}"}} 1.0'.encode() in node.request("GET", "/metrics").body
    )
    status = node.try_command("cluster", "status")
    assert (status.code, advice in status.stdout) == (6, True), status


def assert_one_hub(site, nodes, name):
    Members(nodes).wait_until_healthy()
    until(lambda: nodes[-1].publish(package(name), site.key).status == 201, "a publish")
    for node in nodes:
        assert node.request("GET", f"/tarballs/{name}-1.0.0.tar").status == 200
        assert node.request("GET", TARBALL).status == 200


def manual_command(site, page, heading, start):
    section = (ROOT / "docs/operations" / page).read_text().partition(f"# {heading}\n")[2]
    line = re.search(rf"hexhub ({start}[^`\n]*)", section)[1]
    return shlex.split(line.replace("hub1@10.0.0.1:5000", site.address("hub1")))


def test_a_replacement_serves_nothing_until_it_has_joined(site):
    listed = ",".join(map(site.address, NAMES))
    first, second, third = site.cluster(CLUSTER_NODES=listed)
    third.kill()
    third = site.start("hub3", CLUSTER_NODES=listed, HEXHUB_ADMIN_USER="root", **ADMIN)
    assert_inactive(third, "unjoined", "hexhub cluster join")
    assert (
        "join a current member"
        in site.start("other").try_command("cluster", "join", site.address("hub3")).stderr
    )

    for node in (first, second, third):  # the evidence outlasts the peers and a restart
        node.stop()
    third.start()
    assert_inactive(third, "unjoined", "hexhub cluster init")
    third.kill()
    for node in (first, second):
        node.launch()
    until(lambda: first.healthy_among(2), "a quorum")

    _, _, target = manual_command(
        site, "cluster-recovery.md", "Replace a dead node", "serve --join"
    )
    third = site.start("hub3", CLUSTER_JOIN=target)
    until(lambda: "already exists" in third.try_command("cluster", "status").stdout, "the cause")
    assert statuses(third) == [503] * 3
    first.command("cluster", "remove", "hub3")
    assert_one_hub(site, [first, second, third], "oak")

    third.command("cluster", "leave")  # the setting does not make it return
    third.command("cluster", "init")
    restart(third)
    assert (third.state()["state"], len(third.state()["members"])) == ("active", 1)


def wait_for_reason(node, reason):
    until(lambda: reason in node.try_command("cluster", "status").stdout, reason)
    assert statuses(node) == [503] * 3


def test_a_node_joins_a_hub_with_shared_storage_without_a_warning(site):
    shared = {"STORAGE_PATH": str(site.folder / "objects"), "LOG_FORMAT": "json"}
    first = site.first(**shared)
    second = site.start("hub2", CLUSTER_JOIN=site.address("hub1"), **shared)
    Members([first, second]).wait_until_healthy()
    records = [json.loads(line) for line in second.log_text().splitlines() if line[:1] == "{"]
    levels = {each["event"]: each["level"] for each in records}
    assert {"joined a cluster", "storage is waiting for this empty node to join"} <= levels.keys()
    assert set(levels.values()) == {"info"}, levels


def test_empty_nodes_with_the_member_list_wait_until_one_is_initialized(site):
    listed = ",".join(map(site.address, NAMES))
    nodes = [site.start(name, CLUSTER_JOIN=listed) for name in NAMES]
    for node in nodes:
        wait_for_reason(node, "no listed node responds as a member")
    nodes[2].command("cluster", "init")
    Members(nodes).wait_until_healthy()


def test_a_node_with_the_member_list_never_joins_a_former_members_hub(site):
    listed = ",".join(map(site.address, NAMES))
    first = site.first()
    former = site.start("hub2", CLUSTER_JOIN=listed)
    Members([first, former]).wait_until_healthy()
    former.command("cluster", "leave")
    former.command("cluster", "init")
    wait_for_state(former, "active")

    third = site.start("hub3", CLUSTER_JOIN=listed)
    wait_for_reason(third, "belong to different clusters")
    first.stop()
    wait_for_reason(third, "left the cluster of hub1")
    emptied = site.start("hub1", CLUSTER_JOIN=listed)
    wait_for_reason(emptied, "left the cluster of hub1")
    wait_for_reason(third, "left the cluster of hub1")

    emptied.kill()
    former.kill()
    first.environment["CLUSTER_JOIN"] = listed  # a node with data ignores it
    first.start()
    assert_one_hub(site, [first, third], "oak")


def test_a_node_that_lost_its_volume_is_unjoined_when_its_peers_return(site):
    listed = ",".join(map(site.address, NAMES))
    nodes = site.cluster(CLUSTER_NODES=listed)
    for node in nodes:
        node.kill()
    third = site.start("hub3", CLUSTER_NODES=listed, HEXHUB_ADMIN_USER="root", **ADMIN)
    assert "root" in third.command("user", "list")
    nodes[0].start()
    wait_for_state(third, "unjoined")
    assert statuses(third) == [503] * 3


def test_a_replacement_with_data_from_its_settings_claims_nothing_and_rejoins(site):
    backups, file = site.folder / "backups", site.folder / "hub.yaml"
    file.write_text("rules: [deny evil]")
    shared = {
        "CLUSTER_NODES": ",".join(map(site.address, NAMES)),
        "HEXHUB_BACKUP_DIR": str(backups),
    }
    first, second, lost = site.cluster(**shared)
    first.command("backup", "run")
    owner = (backups / ".hexhub-backup/owner").read_bytes()
    for node in (first, second, lost):
        node.kill()
    with on_thread(hex_upstream.serving) as upstream:
        upstream.publish("jason", "1.0.0")
        own = {name.upper(): value for name, value in upstream.settings(site.folder).items()}
        own |= {"HEXHUB_APPLY": str(file), "HEXHUB_BACKUP_DIR": str(site.folder / "own")}
        third = site.start("hub3", HEXHUB_ADMIN_USER="root", **ADMIN, **shared | own)
        until(lambda: "evil" in third.command("rules", "list"), "the file is applied")
        assert third.request("GET", "/tarballs/jason-1.0.0.tar").status == 200
        header, _ = read_header(site.folder / "own" / third.operator("POST", "/backups")["name"])
        assert (header.empty, header.is_dispensable) == (True, True)

    third.environment |= shared | {"UPSTREAM_ENABLED": "false"}
    restart(third)
    assert third.try_command("backup", "run").code == third.try_command("takeover").code == 5
    first.start()
    second.start()
    wait_for_state(third, "unjoined")
    until(lambda: first.try_command("cluster", "remove", "hub3").code == 0, "the removal")
    third.command("cluster", "join", site.address("hub1"), "--force", "--discard", "hub3")
    assert_one_hub(site, [first, second, third], "oak")
    assert (backups / ".hexhub-backup/owner").read_bytes() == owner


def test_an_empty_node_becomes_a_hub_without_evidence_or_on_request(site):
    listed = ",".join(map(site.address, NAMES))
    first, second = (site.start(name, CLUSTER_NODES=listed) for name in NAMES[:2])
    assert [node.state()["state"] for node in (first, second)] == ["active"] * 2
    first.create_user("mara")
    wait_for_state(second, "unjoined")
    second.command("cluster", "init")
    restart(second)
    assert [node.request("GET", "/health/ready").status for node in (first, second)] == [200] * 2


@pytest.mark.parametrize("way_out", ["join", "takeover", "own storage"])
def test_an_empty_node_on_another_hubs_storage_is_unjoined(site, way_out):
    shared = {"STORAGE_PATH": str(site.folder / "objects")}
    first = site.first(**shared)
    second = site.start("hub2", HEXHUB_ADMIN_USER="root", **ADMIN, **shared)
    assert_inactive(second, "unjoined", "hexhub backup restore")
    if way_out == "join":
        second.command("cluster", "join", site.address("hub1"))
        assert_one_hub(site, [first, second], "oak")
    elif way_out == "takeover":
        first.stop()
        assert second.try_command("takeover", "--yes").code == 5
        second.command("takeover", "--yes", "--force")
    else:
        del second.environment["STORAGE_PATH"]
        restart(second)
    until(lambda: "root" in second.try_command("user", "list").stdout, "the first administrator")


def test_restoring_an_intact_cluster_ends_in_one_hub(site):
    shared = {"STORAGE_PATH": str(site.folder / "objects")}
    nodes = first, second, third = site.cluster(**shared)
    site.back_up(first)
    first.must_publish(package("mistake"), site.key)
    third.stop()
    site.restore(first)
    # A restored hub may be a drill, so it supersedes nobody. After some seconds without a leader,
    # the old member only finds that the node at a voter's address no longer lists it.
    assert second.state()["state"] in ("active", "unjoined")
    first.command("takeover", "--yes")
    wait_for_state(second, "superseded")
    third.start()
    until(third.has_tables, "a start")
    for node in (second, third):
        assert_inactive(node, "superseded", f"join {site.address('hub1')} --force --discard")
        assert node.try_command("doctor").code == 1
    until(lambda: second.state()["quorum"], "the old cluster's quorum")
    assert "which is running" in second.try_command("takeover", "--yes").stderr
    owners = json.loads(first.command("takeover", "--dry-run", "--json"))
    assert owners["storage"]["ownership"] == "owned"

    join = manual_command(site, "backup.md", "Restore an intact cluster", "cluster join")
    for node in (second, third):
        node.command(*join[:-1], node.name)
    assert_one_hub(site, nodes, "oak")
    assert {node.request("GET", "/packages/mistake").status for node in nodes} == {404}


def test_a_restore_can_be_undone_and_a_staging_hub_supersedes_nothing(site):
    first, second, third = site.cluster()
    site.back_up(first)
    first.must_publish(package("later"), site.key)
    first.command("cluster", "status", "--wait")
    first.stop()
    staging = site.start("staging", CLUSTER_PORT=str(site.ports["hub1"]))  # only the name differs
    site.restore(staging)
    staging.command("takeover", "--yes")
    restart(second)  # a start checks for successors before it listens
    until(second.has_tables, "a start")
    assert [node.state()["state"] for node in (second, third, staging)] == ["active"] * 3
    staging.stop()

    site.restore(first)
    first.command("takeover", "--yes")
    for node in (second, third):
        wait_for_state(node, "superseded")
    first.stop()
    restart(third)
    until(third.has_tables, "a start")
    assert third.state()["state"] == "superseded"
    until(lambda: second.try_command("takeover", "--yes").code == 0, "the undo")
    for node in (second, third):
        wait_for_state(node, "active")
        assert node.request("GET", "/tarballs/later-1.0.0.tar").status == 200


def test_voters_that_return_after_a_recovery_are_superseded(site):
    nodes = first, *others = site.cluster()
    for node in nodes:
        node.kill()
    first.command("cluster", "recover", "--discard-others", "hub2", "hub3")
    first.start()
    first.command("takeover", "--yes")
    for node in others:  # the first has no quorum
        node.start()
        until(node.has_tables, "a start")
        assert_inactive(node, "superseded", f"--force --discard {node.name}")


def test_a_hub_that_only_mirrors_is_never_unjoined(site):
    first = site.start("hub1")
    first.command("rules", "deny", "evil")
    second = site.start("hub2", CLUSTER_JOIN=site.address("hub1"))
    Members([first, second]).wait_until_healthy()
    for command in ("leave", "init"):
        first.command("cluster", command)
    restart(second)  # a start checks for evidence before it listens
    assert (second.state()["state"], "evil" in second.command("rules", "list")) == ("active", True)


@pytest.mark.parametrize("names_itself", [True, False])
def test_nodes_that_lost_their_volumes_end_in_the_restored_hub(site, names_itself):
    lost = site.first()
    site.back_up(lost)
    lost.kill()
    join = {"CLUSTER_JOIN": site.address("hub1")}
    nodes = first, second = (
        site.start("hub1", **join if names_itself else {}),
        site.start("hub2", **join),
    )
    if names_itself:
        until(lambda: "is this node" in first.try_command("cluster", "status").stdout, "the cause")
        assert statuses(first) == statuses(second) == [503] * 3
    else:
        Members(nodes).wait_until_healthy()
    site.restore(first)
    assert_one_hub(site, nodes, "oak")


def test_backups_continue_under_a_leader_without_the_settings(site):
    folder = site.folder / "backups"
    first = site.first(HEXHUB_BACKUP_DIR=str(folder), HEXHUB_BACKUP_EVERY="1h")
    nodes = [first]
    for name in NAMES[1:]:
        nodes.append(site.start(name, CLUSTER_JOIN=site.address("hub1")))
        Members(nodes).wait_until_healthy()
    first.command("cluster", "drain")
    until(lambda: first.operator("GET", "/cluster")["backup_voters"] == ["hub1"], "the settings")

    def is_unassigned(node):
        return node.operator("GET", "/cluster")["backups_unassigned"]

    first.stop()
    until(lambda: all(map(is_unassigned, nodes[1:])), "a report on every node")
    assert "no available voter has the backup settings" in nodes[1].try_command("doctor").stdout
    for file in folder.glob("*.tar.gz"):
        file.unlink()
    first.start()
    until(lambda: list(folder.glob("hexhub-*.tar.gz")), "a backup")
    assert first.state()["role"] == "follower"
    assert not any(map(is_unassigned, nodes))
