"""Upgrades members, and waits for the migration."""

from concurrent.futures import ThreadPoolExecutor

from hexhub.schema import schema
from tests.support.node import ROOT
from tests.support.polling import until


def upgrade(node, members):
    assert node.stop() == 0
    node.root = ROOT
    node.start()
    members.wait_until_healthy()
    node.allow_public_packages()  # the upgrade step for a hub that publishes publicly


def install(nodes, root):
    """Stop these nodes, and start them together with other code."""
    with ThreadPoolExecutor() as pool:
        assert not any(pool.map(lambda node: node.runs and node.stop(), nodes))
        for node in nodes:
            node.root = root
        list(pool.map(lambda node: node.start(), nodes))


def upgrade_stopped(members):
    """The upgrade from any release."""
    install(members.nodes, ROOT)
    wait_for_migration(members)
    members.wait_until_healthy()
    members.nodes[0].allow_public_packages()


def wait_for_migration(members):
    until(
        lambda: all(
            (state := node.operator("GET", "/cluster"))["schema"] == schema.number
            and state["state"] != "unmigrated"
            for node in members
        ),
        "the data is migrated",
    )
