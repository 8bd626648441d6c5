"""Upgrades members, and waits for the migration."""

from hexhub.schema import schema
from tests.support.node import ROOT
from tests.support.polling import until


def upgrade(node, members):
    assert node.stop() == 0
    node.root = ROOT
    node.start()
    members.wait_until_healthy()
    node.allow_public_packages()  # the upgrade step for a hub that publishes publicly


def wait_for_migration(members):
    until(
        lambda: all(
            node.operator("GET", "/cluster")["schema"] == schema.number for node in members
        ),
        "the data is migrated",
    )
