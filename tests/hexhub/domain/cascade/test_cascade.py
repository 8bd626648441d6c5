"""Every table declares its lifecycle, and reverts, removals, moves and deletions follow it."""

import pytest

from hexhub import schema as s
from hexhub.domain.cascade.table_lifecycles import LIFECYCLES, ChildOf, OfPackage
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.lifecycle import (
    accounts,
    organization_removal,
    package_moves,
    removals,
    retention,
)
from hexhub.domain.trusted_publishing import publishers
from hexhub.errors import Invalid, NotFound
from tests.hexhub.domain.cascade.table_rows import expire, operate, put, rows
from tests.hexhub.orphans import orphans
from tests.hexhub.packages import package


def test_every_table_declares_its_lifecycle():
    undeclared = [table.record.__name__ for table in s.schema if not LIFECYCLES.get(table.record)]
    assert not undeclared, "add these tables to hexhub/domain/cascade/table_lifecycles.py"


def test_declarations_match_the_keys():
    for record, links in LIFECYCLES.items():
        key = s.schema.of(record).key
        parents = [link for link in links if isinstance(link, ChildOf)]
        for link in parents:
            assert set(link.fields) <= set(record.__struct_fields__), record
            assert len(link.fields) == len(s.schema.of(link.parent).key), record
        if key[:2] == ("repository", "package"):
            assert any(isinstance(link, OfPackage) for link in links), record
        if "username" in key and record not in (s.User, s.FormerUser):
            assert s.User in [link.parent for link in parents], record


@pytest.fixture
async def mara(hub):
    """The administrator of acme. Each test must leave no orphaned row."""
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    yield mara
    with hub.hub.store.view() as view:
        assert orphans(view) == []


async def fill(hub, mara, repository):
    """Create core with 0.9.0 expired, 1.0.0 published, 1.1.0 staged, and every protection."""
    now, key = hub.hub.now(), {"repository": repository, "package": "core"}
    for version in ("0.9.0", "1.0.0"):
        assert (await mara.publish(package("core", version), repository=repository)).status == 201
        await put(hub, s.Downloads(**key, version=version, day="2020-01-01", count=1))
    await expire(hub, repository, "0.9.0")
    await operate(hub, publishing_rules.change, repository, "core", {"approvals": 1})
    assert (await mara.publish(package("core", "1.1.0"), repository=repository)).status == 201
    await put(
        hub,
        s.Retention(**key, keep=1, created_at=now),
        s.AllowedName(name="core", repository=repository, created_at=now),
    )
    await hub.hub.store.transact(publishing_rules.set_trusted_only, repository, "core", True, now)


@pytest.mark.extended
@pytest.mark.parametrize("reverted_by", ["this release", "0.1.0"])
async def test_new_owner_of_a_public_name_inherits_nothing(hub, mara, reverted_by):
    await fill(hub, mara, "hexpm")
    tables = (s.PublishingRules, s.Retention, s.StagedRelease, s.ExpiredRelease)
    leftovers = [row for table in tables for row in rows(hub, table)]
    assert (await mara.delete("/api/packages/core/releases/1.0.0")).status == 204
    left = [row for table in (*tables, s.AllowedName, s.Downloads) for row in rows(hub, table)]
    assert left == [s.PublishingRules(repository="acme", immutable_releases=True)]
    if reverted_by == "0.1.0":
        await put(hub, *leftovers)
    newcomer = await hub.user("newcomer")
    assert (await newcomer.publish(package("core", "2.0.0"))).status == 201
    assert (await hub.nobody.get("/tarballs/core-2.0.0.tar")).status == 200
    assert [row for table in tables for row in rows(hub, table)] == left
    assert (await newcomer.publish(package("core", "0.9.0"))).errors == {"version": "is reserved"}


async def test_preconfigured_approvals_apply_after_the_first_public_release(hub, mara):
    await operate(hub, publishing_rules.change, "hexpm", "core", {"approvals": 1}, expected=True)
    for version, status in (("1.0.0", 200), ("1.1.0", 404)):
        assert (await mara.publish(package("core", version))).status == 201
        assert (await mara.get(f"/tarballs/core-{version}.tar")).status == status


async def test_private_protections_outlive_the_last_release(hub, mara):
    await fill(hub, mara, "acme")
    assert (await mara.delete("/api/repos/acme/packages/core/releases/1.0.0")).status == 204
    assert rows(hub, s.Package) == []
    assert (await mara.publish(package("core", "1.0.0", "x"), repository="acme")).status == 403
    assert [row.approvals for row in rows(hub, s.PublishingRules) if row.package] == [1]
    assert [row.keep for row in rows(hub, s.Retention)] == [1]
    await operate(hub, publishers.restrict, "acme", "core", False)
    assert (await mara.publish(package("core", "1.0.0", "x"), repository="acme")).status == 201


@pytest.mark.extended
@pytest.mark.parametrize(
    ("version", "table"), [("0.9.0", s.ExpiredRelease), ("1.1.0", s.StagedRelease)]
)
async def test_removal_covers_staged_and_expired_releases(hub, mara, version, table):
    await fill(hub, mara, "acme")
    (row,) = rows(hub, table)
    await operate(hub, removals.remove_release, "acme", "core", version, "leaked")
    (removed,) = rows(hub, s.Removed)
    assert (removed.version, removed.objects) == (version, (row.release.outer_checksum,))
    assert rows(hub, table) == []
    assert [each.version for each in rows(hub, s.Release)] == ["1.0.0"]
    with pytest.raises(NotFound):
        await operate(hub, retention.restore, "acme", "core", version, hub.hub.admission_settings)


async def test_organization_deletion_erases_unpublished_releases(hub, mara):
    await fill(hub, mara, "acme")
    await mara.delete("/api/repos/acme/packages/core/releases/1.0.0")
    await hub.key("acme", "api", organization=True)
    for key in rows(hub, s.Key):
        await put(hub, s.KeyUse(lookup=key.lookup, used_at=hub.hub.now(), ip="", user_agent=""))
    with hub.hub.store.view() as view:
        assert organization_removal.preview(view, "acme").packages == ("core",)
    await operate(hub, organization_removal.remove, "acme", "closed")
    assert [len(row.objects) for row in rows(hub, s.Removed)] == [2]
    assert len(rows(hub, s.KeyUse)) == 1


async def test_removed_version_stays_reserved_after_a_move(hub, mara):
    for version in ("1.0.0", "1.0.1"):
        await mara.publish(package("core", version), repository="acme")
    await operate(hub, removals.remove_release, "acme", "core", "1.0.1", "leaked")
    await operate(hub, package_moves.move, "acme", "core", "hexpm")
    for repository in ("acme", "hexpm"):
        response = await mara.publish(package("core", "1.0.1"), repository=repository)
        assert response.errors == {"version": "is reserved"}


async def test_move_respects_the_targets_reservations_and_protections(hub, mara):
    for version in ("1.0.0", "1.0.1"):
        await mara.publish(package("core", version))
    key = {"repository": "acme", "package": "core"}
    await put(
        hub,
        s.Removed(**key, version="1.0.1", removed_at=hub.hub.now()),
        s.PublishingRules(**key, approvals=2, trusted_only=True),
        s.PublishingRules(repository="hexpm", package="core", approvals=1),
    )
    with pytest.raises(Invalid, match="is reserved in acme"):
        await operate(hub, package_moves.move, "hexpm", "core", "acme")
    await mara.delete("/api/packages/core/releases/1.0.1")
    await operate(hub, package_moves.move, "hexpm", "core", "acme")
    assert rows(hub, s.PublishingRules) == [
        s.PublishingRules(repository="acme", immutable_releases=True),
        s.PublishingRules(**key, approvals=2),
    ]
    assert rows(hub, s.Package)[0].trusted_only


async def test_user_deletion_cascades(hub, mara):
    await hub.user("olaf")
    await put(hub, s.ProjectDigest(username="olaf"), s.ProjectDigest(username="mara"))
    await operate(hub, accounts.delete, "olaf")
    assert rows(hub, s.ProjectDigest) == [s.ProjectDigest(username="mara")]
