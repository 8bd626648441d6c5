"""A control is refused while a member is too old to enforce it."""

import pytest

from cluster import Member, View
from hexhub import __version__
from hexhub.domain.core import cluster_version
from hexhub.errors import MemberTooOld
from hexhub.schema import schema


def member(name, version, number):
    return Member(name, "follower", True, 1, 0, "", version, number)


def before_migration(monkeypatch, hub, *others):
    monkeypatch.setattr(View, "schema_number", schema.oldest_live)
    hub.hub.store.members = lambda: (member("hub1", __version__, schema.number), *others)


async def test_the_error_names_each_old_or_unknown_member(hub, monkeypatch):
    async def enable():
        await hub.hub.store.transact(cluster_version.require_migrated, "the gate")

    await enable()
    before_migration(monkeypatch, hub, member("hub2", "0.11.0", 10), member("hub3", "", 0))
    with pytest.raises(MemberTooOld, match=r": hub2 runs 0\.11\.0, hub3 runs an unknown version"):
        await enable()
    before_migration(monkeypatch, hub)
    with pytest.raises(MemberTooOld, match="until the data is migrated"):
        await enable()
