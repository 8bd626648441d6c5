"""Upgrades members, and waits for the migration."""

from contextlib import suppress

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
    """A node that waited for the migration closes its control socket while it reopens."""
    until(
        lambda: all(
            node.state().get("state") != "unmigrated" and _schema_of(node) == schema.number
            for node in members
        ),
        "the data is migrated",
    )


def _schema_of(node):
    with suppress(OSError):
        return node.operator("GET", "/cluster")["schema"]
