"""A control is refused while a member is too old to enforce it."""

import pytest

from cluster import Member, View
from hexhub.domain.core import cluster_version
from hexhub.errors import MemberTooOld
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package


def member(name, version, schema, first_release=False):
    return Member(name, "follower", True, 1, 0, "", version, schema, first_release)


def before_migration(monkeypatch, hub, *others):
    monkeypatch.setattr(View, "schema_number", 1)
    hub.hub.store.members = lambda: (member("hub1", "0.2.0", 2), *others)


async def test_the_error_names_each_old_or_unknown_member(hub, monkeypatch):
    async def enable():
        await hub.hub.store.transact(cluster_version.require, "0.2.0", "the gate")

    await enable()
    before_migration(monkeypatch, hub, member("hub2", "0.1.0", 1), member("hub3", "", 0))
    with pytest.raises(MemberTooOld, match=r": hub2 runs 0\.1\.0, hub3 runs an unknown version"):
        await enable()
    before_migration(monkeypatch, hub)
    with pytest.raises(MemberTooOld, match="until the data is migrated"):
        await enable()


async def test_controls_of_the_second_release_are_refused_only_beside_the_first(
    tmp_path, monkeypatch
):
    async with operated(tmp_path) as node:
        mara = await node.hub.user("mara")
        await node.hub.organization("acme", mara)
        await mara.publish(package("acorn"))
        await node("issuer", "add", "ci", node.hub.url, "--kind", "github")
        await node("publisher", "add", "hexpm/acorn", "--issuer=ci", "--claim=repository=a/b")
        for command in (
            "package publishing hexpm/acorn --approvals 1",
            "org publishing acme --secret-scan block",
            "publisher only hexpm/acorn",
            "rules license deny AGPL-*",
            f"hook add {node.hub.url} --event *",
        ):
            before_migration(monkeypatch, node.hub, member("hub2", "0.1.0", 1, first_release=True))
            refused = await node(*command.split())
            assert (refused.code, "hub2 runs 0.1.0" in refused.err) == (5, True), refused
            before_migration(monkeypatch, node.hub, member("hub2", "0.1.0", 1))
            assert (await node(*command.split())).code == 0
