"""Runs the manual's commands for adding and replacing nodes, and for restoring an intact cluster.

test_cluster_page.py runs the `cluster.sh` commands, and test_disaster_recovery.py the recovery
from lost disks.
"""

import re
import shlex
import subprocess
import sys
from contextlib import ExitStack

import pytest

from tests.hexhub.packages import package
from tests.ports import free_ports
from tests.support.members import MemberNode, Members, start as start_cluster
from tests.support.node import ROOT
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster")

NAMES = ("hub1", "hub2", "hub3", "hub4")
SETTINGS = {"HEXHUB_README_PICTURES": "false"}


class Node(MemberNode):
    """A node that is started with the arguments of a documented `hexhub serve` command."""

    def __init__(self, folder, name, settings, arguments):
        self._arguments = arguments
        super().__init__(folder, name, settings)

    def launch(self):
        if self._arguments == ["serve"]:
            super().launch()
            return
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                [sys.executable, *self.program, *self._arguments],
                cwd=self.root,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )


class Site:
    """Machines with fixed cluster addresses. The first, hub1, has a release."""

    def __init__(self, folder, stack):
        self._folder, self._stack, self._started = folder, stack, []
        self._ports = dict(zip(NAMES, free_ports(len(NAMES)), strict=True))
        (folder / "passphrase").write_text("correct horse battery\n")
        self.first = self.start("hub1")
        self.first.create_user("mara")
        self.key = self.first.create_key("mara", "api")
        self.public_key = self.first.public_key()
        self.first.must_publish(package("pine"), self.key)

    def start(self, name, arguments=("serve",)):
        folder = self._folder / f"{len(self._started)}-{name}"
        settings = SETTINGS | {"CLUSTER_PORT": str(self._ports[name])}
        self._started.append(Node(folder, name, settings, list(arguments)))
        self._stack.callback(self._started[-1].kill)
        return self._started[-1]

    def grow_to_three(self):
        nodes = [self.first]
        for name in NAMES[1:3]:
            nodes.append(self.start(name))
            nodes[-1].command("cluster", "join", f"hub1@127.0.0.1:{self._ports['hub1']}")
            Members(nodes).wait_until_healthy()
        self.first.command("cluster", "status", "--wait")
        return nodes

    def commands(self, page, heading):
        """Each `hexhub` command under a heading, in order: its arguments and the preceding text."""
        text = (ROOT / "docs/operations" / page).read_text("utf-8")
        section = re.split(r"^#{2,} ", text.split(f"# {heading}\n")[1], flags=re.M)[0]
        for documented, actual in (
            ("10.0.0.1:5000", f"127.0.0.1:{self._ports['hub1']}"),
            ("/etc/hexhub", str(self._folder)),
            ("/backup/", f"{self._folder}/"),
        ):
            section = section.replace(documented, actual)
        found = re.finditer(r"(?:^|`)hexhub ([^`\n]+)", section, flags=re.M)
        return [(shlex.split(each[1]), section[: each.start()]) for each in found]

    def command(self, page, heading, start):
        """The arguments of the first command under a heading that starts with these words."""
        words = start.split()
        found = [each for each, _ in self.commands(page, heading) if each[: len(words)] == words]
        assert found, f"{page} has no `hexhub {start}` under {heading}"
        return found[0]

    def assert_one_hub(self, nodes):
        Members(nodes).wait_until_healthy()
        until(lambda: nodes[-1].publish(package("oak"), self.key).status == 201, "a publish")
        for node in nodes:
            members = {each["name"] for each in node.state()["members"]}
            assert (members, node.public_key()) == ({each.name for each in nodes}, self.public_key)
            for name in ("pine", "oak"):
                assert node.request("GET", f"/tarballs/{name}-1.0.0.tar").status == 200


@pytest.fixture
def site(tmp_path):
    with ExitStack() as stack:
        yield Site(tmp_path, stack)


def test_the_documented_commands_add_nodes(site):
    second = site.start("hub2", site.command("cluster.md", "Add nodes", "serve --join"))
    Members([site.first, second]).wait_until_healthy()
    third = site.start("hub3")
    third.command(*site.command("cluster.md", "Add nodes", "cluster join"))
    site.assert_one_hub([site.first, second, third])


def test_the_documented_commands_replace_a_voter(site):
    """The old node is the leader."""
    old, *others = site.grow_to_three()
    new = site.start("hub4")
    for arguments, before in site.commands("cluster-recovery.md", "Replace a voter"):
        arguments[:] = [old.name if each == "hub2" else each for each in arguments]
        (old if "on the old node" in before else new).command(*arguments)
    assert old.request("GET", "/tarballs/pine-1.0.0.tar").status == 503
    assert old.stop() == 0
    site.assert_one_hub([*others, new])


def test_the_documented_commands_replace_a_dead_node(site):
    first, dead, third = site.grow_to_three()
    dead.kill()
    remove, serve, wait = (
        site.command("cluster-recovery.md", "Replace a dead node", start)
        for start in ("cluster remove", "serve --join", "cluster status --wait")
    )
    third.command(*remove)
    new = site.start(dead.name, serve)
    new.command(*wait)
    assert len(first.state()["members"]) == 3
    site.assert_one_hub([first, third, new])


def test_the_documented_commands_replace_and_add_nodes_with_discovery(site, tmp_path):
    (folder := tmp_path / "discovery").mkdir()
    first, dead, third = cluster = start_cluster(folder, 3, **SETTINGS)
    with ExitStack() as stack:
        for each in cluster:
            stack.callback(each.kill)
        cluster.wait_until_healthy()
        dead.kill()
        remove = site.command("cluster-recovery.md", "Replace a dead node", "cluster remove")
        until(lambda: third.try_command(*remove).code == 0, "the removal")
        nodes, listed, (port,) = [first, third], dead.environment["CLUSTER_NODES"], free_ports(1)
        for name, section, cluster_port, entry in (
            (
                "hub2",
                ("cluster-recovery.md", "Replace a dead node"),
                dead.environment["CLUSTER_PORT"],
                "",
            ),
            ("hub4", ("cluster.md", "Add nodes"), str(port), f",hub4@127.0.0.1:{port}"),
        ):
            settings = SETTINGS | {
                "CLUSTERING_ENABLED": "true",
                "CLUSTER_NODES": listed + entry,
                "CLUSTER_PORT": cluster_port,
            }
            nodes.append(
                Node(folder / f"new-{name}", name, settings, site.command(*section, "serve"))
            )
            stack.callback(nodes[-1].kill)
            Members(nodes).wait_until_healthy()


def test_the_documented_commands_restore_an_intact_cluster(site):
    nodes = first, *others = site.grow_to_three()
    first.command(*site.command("backup.md", "Create a backup", "backup create"))
    first.must_publish(package("mistake"), site.key)
    takeover, join = (
        site.command("backup.md", "Restore an intact cluster", start)
        for start in ("takeover", "cluster join")
    )

    assert Members(nodes).stop() == [0, 0, 0]
    first.command(*site.command("backup.md", "1. Restore on one node", "backup restore"))
    first.start()
    first.command(*takeover)
    for node in others:
        node.start()
        assert node.state()["state"] == "superseded"
        assert node.request("GET", "/tarballs/mistake-1.0.0.tar").status == 503
        node.command(*(node.name if word == "hub2" else word for word in join))

    site.assert_one_hub(nodes)
    assert {node.request("GET", "/packages/mistake").status for node in nodes} == {404}
