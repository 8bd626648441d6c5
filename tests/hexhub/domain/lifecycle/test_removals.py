"""Permanent removal of releases, packages and organizations."""

from __future__ import annotations

from contextlib import nullcontext

import pytest

from cluster import Transaction
from hexhub.domain.core import mail_queue, objects
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import organization_removal, removals
from hexhub.errors import Invalid, NotFound
from hexhub.schema import (
    AuditRecord,
    ExpiredRelease,
    FormerName,
    Owner,
    Package,
    Quota,
    Release,
    Removed,
)
from hexhub.services.mail.text import render_email
from tests.hexhub.hubs import Person, Response, TestHub
from tests.support.packages import tarball


async def publish(who: Person, version: str, repository: str | None = None) -> Response:
    tar = tarball("acorn", version, {"src/a.erl": b"-module(a).\n"})
    return await who.publish(tar, repository=repository)


async def remove_package(hub: TestHub, repository: str = "hexpm", reason: str = "malware") -> None:
    await hub.hub.store.transact(
        removals.remove_package, OPERATOR, repository, "acorn", reason, hub.hub.now()
    )


async def test_a_removed_package_is_unavailable_and_its_name_is_reserved(
    hub: TestHub, mara: Person
) -> None:
    await publish(mara, "1.0.0")
    assert (await hub.nobody.get("/tarballs/acorn-1.0.0.tar")).status == 200

    await remove_package(hub)

    for path in ("/packages/acorn", "/tarballs/acorn-1.0.0.tar", "/api/packages/acorn"):
        assert (await hub.nobody.get(path)).status == 404, path
    again = await publish(mara, "2.0.0")
    assert (again.status, again.errors) == (422, {"name": "is reserved"})
    with hub.hub.store.view() as view:
        mail = mail_queue.newest(view, 1)[0]
    assert (mail.to, mail.template) == ("mara@example.org", "package_removed")
    assert mail.values["reason"] == "malware"
    for version, subject in (("", "Package oak"), ("1.0.0", "Version 1.0.0 of oak")):
        values = {**mail.values, "package": "oak", "version": version}
        assert f"{subject} was removed" in render_email(mail.template, values, "").subject


async def test_a_removed_version_is_reserved_and_others_stay(hub: TestHub, mara: Person) -> None:
    await publish(mara, "1.0.0")
    await publish(mara, "1.1.0")
    store, now = hub.hub.store, hub.hub.now()

    await store.transact(
        removals.remove_release, OPERATOR, "hexpm", "acorn", "1.1.0", "a password in it", now
    )

    assert (await hub.nobody.get("/tarballs/acorn-1.1.0.tar")).status == 404
    assert (await hub.nobody.get("/tarballs/acorn-1.0.0.tar")).status == 200
    again = await publish(mara, "1.1.0")
    assert (again.status, again.errors) == (422, {"version": "is reserved"})
    assert (await publish(mara, "1.2.0")).status == 201
    log = (await hub.nobody.get("/api/packages/acorn/audit-logs")).value
    removed = next(entry for entry in log if entry["action"] == "release.remove")
    assert removed["params"]["reason"] == "a password in it"


async def test_removing_needs_a_reason_and_something_to_remove(hub: TestHub, mara: Person) -> None:
    await publish(mara, "1.0.0")
    with pytest.raises(Invalid):
        await remove_package(hub, reason="")
    with pytest.raises(NotFound):
        await remove_package(hub, repository="forest")


async def test_deleting_an_organization_revokes_its_keys_and_reserves_its_name(
    hub: TestHub, mara: Person
) -> None:
    await hub.organization("forest", mara)
    forest = await hub.key("forest", "api", organization=True)
    await publish(mara, "1.0.0", "forest")
    store, now = hub.hub.store, hub.hub.now()
    with store.view() as view:
        there = organization_removal.preview(view, "forest")
    assert (there.packages, there.members, there.keys) == (("acorn",), ("mara",), 1)

    await store.transact(organization_removal.remove, OPERATOR, "forest", "closed", now)

    assert (await mara.get("/api/orgs/forest")).status == 404
    assert (await forest.get("/api/orgs")).status == 401
    with pytest.raises(Invalid, match="taken"):
        await hub.organization("forest", mara)


async def test_the_sole_owner_organization_of_a_public_package_cannot_be_deleted(
    hub: TestHub, mara: Person
) -> None:
    await hub.organization("forest", mara)
    await publish(mara, "1.0.0")
    body = {"level": "full", "transfer": True}
    assert (await mara.put("/api/packages/acorn/owners/forest", body)).status == 204

    with pytest.raises(Invalid, match="only owner of public packages: acorn"):
        await hub.hub.store.transact(
            organization_removal.remove, OPERATOR, "forest", "closed", hub.hub.now()
        )


@pytest.mark.extended
@pytest.mark.parametrize("version", ["1.0.0", None])
async def test_a_removal_is_a_revocation_that_frees_quota_and_is_reported(hub, mara, version):
    await hub.user("tomas")
    await hub.organization("forest", mara, tomas="write")
    store, now = hub.hub.store, hub.hub.now()
    await store.transact(lambda tx: tx.put(Quota(repository="forest", updated_at=now)))
    for each in ("1.0.0", "1.1.0"):
        await publish(mara, each, "forest")
    for name in ("forest", "tomas"):
        owner = Owner(repository="forest", package="acorn", username=name)
        await store.transact(Transaction.put, owner)

    def remove(tx):
        if version:
            removals.remove_release(tx, OPERATOR, "forest", "acorn", version, "leak", now)
        else:
            removals.remove_package(tx, OPERATOR, "forest", "acorn", "leak", now)
        return tx.is_revocation({})

    assert await store.transact(remove)
    with store.view() as view:
        assert view.get(Quota, "forest").used_bytes == sum(row.size for row in view.scan(Release))
        assert view.count(Owner, "forest") == (2 if version else 0)
        assert view.get(Removed, "forest", "acorn", version or "") is not None
        actions = {row.action for row in view.scan(AuditRecord)}
        mails = [each for each in mail_queue.newest(view, 9) if each.template == "package_removed"]
    assert ("release.remove" if version else "package.remove") in actions
    assert sorted(each.to for each in mails) == ["mara@example.org", "tomas@example.org"]


async def test_removing_the_last_release_removes_the_package_and_withholds_its_name(hub, mara):
    await publish(mara, "1.0.0")
    store, now = hub.hub.store, hub.hub.now()

    def remove(version, reason="leak"):
        return store.transact(
            removals.remove_release, OPERATOR, "hexpm", "acorn", version, reason, now
        )

    with pytest.raises(NotFound):
        await remove("2.0.0")
    for reason in (None, "x" * (removals.REASON_LENGTH_MAX + 1)):
        with pytest.raises(Invalid):
            await remove("1.0.0", reason)
    await remove("1.0.0")
    with store.view() as view:
        assert (view.count(Package), view.count(FormerName)) == (0, 1)


async def test_a_package_with_only_an_expired_release_can_be_removed(hub, mara):
    await publish(mara, "1.0.0")

    def expire(tx):
        (release,), (package,) = tx.scan(Release), tx.scan(Package)
        tx.delete(release)
        tx.delete(package)
        key = {"repository": "hexpm", "package": "acorn", "version": "1.0.0"}
        tx.put(ExpiredRelease(**key, release=release, expired_at=release.created_at))
        return release.outer_checksum

    checksum = await hub.hub.store.transact(expire)
    with hub.hub.store.view() as view:
        assert list(objects.referenced_checksums(view)) == [checksum]
    await remove_package(hub)
    with hub.hub.store.view() as view:
        assert [row.objects for row in view.scan(Removed)] == [(checksum,)]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("own", "other", "is_needed"),
    [
        ("full", "full", False),
        ("full", "maintainer", True),
        ("maintainer", "maintainer", False),
        ("maintainer", None, True),
    ],
)
async def test_an_organization_is_deleted_unless_a_public_package_needs_it(
    hub, mara, own, other, is_needed
):
    await hub.organization("forest", mara)
    store, now = hub.hub.store, hub.hub.now()
    for name, level in (("forest", own), ("mara", other))[: 2 if other else 1]:
        owner = Owner(repository="hexpm", package="acorn", username=name, level=level)
        await store.transact(Transaction.put, owner)
    with pytest.raises(Invalid) if is_needed else nullcontext():
        await store.transact(organization_removal.remove, OPERATOR, "forest", "closed", now)
    with store.view() as view:
        assert (view.get(Owner, "hexpm", "acorn", "forest") is not None) == is_needed
        actions = {row.action for row in view.scan(AuditRecord)}
        assert ("organization.delete" in actions) != is_needed
        with nullcontext() if is_needed else pytest.raises(NotFound):
            organization_removal.preview(view, "forest")


async def test_the_first_batch_reserves_the_name_and_ends_public_ownership(hub, mara, monkeypatch):
    monkeypatch.setattr("hexhub.domain.core.budget.BATCH_SIZE", 1)
    await hub.organization("forest", mara)
    await publish(mara, "1.0.0")
    for version in ("1.0.0", "1.1.0"):
        await publish(mara, version, "forest")
    store, now = hub.hub.store, hub.hub.now()
    owner = Owner(repository="hexpm", package="acorn", username="forest")
    await store.transact(Transaction.put, owner)
    started = await store.transact(organization_removal.remove, OPERATOR, "forest", "closed", now)
    assert started.job is not None
    with store.view() as view:
        assert [row.username for row in view.scan(Owner, "hexpm")] == ["mara"]
        assert view.get(Removed, "forest", "acorn", "") is not None
