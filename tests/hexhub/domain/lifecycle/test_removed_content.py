"""A removal leaves none of a release's content behind, and notifies the responsible users."""

from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from hexhub import schema as s
from hexhub.domain.core import objects
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import organization_removal, removals
from hexhub.errors import Invalid, NotFound
from tests.hexhub.packages import docs, package
from tests.support.packages import docs_archive
from tests.support.polling import eventually


@pytest.fixture
async def mara(hub):
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    return mara


def rows(hub, table):
    with hub.hub.store.view() as view:
        return list(view.scan(table))


async def operate(hub, function, *arguments):
    await hub.hub.jobs.operations.run(function, OPERATOR, *arguments, hub.hub.now())


@pytest.mark.parametrize(("removed", "expected"), [("1.1.0", "of 2.0.0"), ("2.0.0", "of 1.1.0")])
async def test_description_comes_from_the_last_remaining_release(hub, mara, removed, expected):
    for version in ("1.0.0", "2.0.0", "1.1.0"):
        await mara.publish(package("core", version, description=f"of {version}"))
    await operate(hub, removals.remove_release, "hexpm", "core", removed, "leak")
    assert (await mara.get("/api/packages/core")).value["meta"]["description"] == expected


async def test_replaced_tarballs_and_docs_are_erased_too(hub, mara):
    stored = set()
    for text in ("password", "fixed"):
        await mara.publish(package("core", text=text), replace=True)
        await mara.post("/api/packages/core/releases/1.0.0/docs", data=docs(text))
        (release,) = rows(hub, s.Release)
        stored |= {release.outer_checksum, release.docs_checksum}
    await operate(hub, removals.remove_release, "hexpm", "core", "1.0.0", "leak")
    assert len(stored) == 4
    assert set(rows(hub, s.Removed)[0].objects) == stored


async def test_search_database_files_lose_the_removed_text(hub, mara, tmp_path):
    def is_on_disk():
        return any(
            b"hunter2hunter2" in path.read_bytes() for path in tmp_path.rglob("docs.sqlite*")
        )

    await mara.publish(package("core"))
    page = docs_archive({"index.html": b"<title>Core</title><p>password hunter2hunter2</p>"})
    await mara.post("/api/packages/core/releases/1.0.0/docs", data=page)
    await eventually(is_on_disk)
    await operate(hub, removals.remove_package, "hexpm", "core", "leak")
    await hub.hub.search.docs.wait_until_indexed()
    assert not is_on_disk()


@pytest.mark.extended
@pytest.mark.parametrize(("publisher", "recipient"), [("olaf", "olaf"), ("a key", "mara")])
@pytest.mark.parametrize("whole", [False, True])
async def test_removal_of_a_private_package_is_emailed(hub, publisher, recipient, whole):
    mara, olaf = await hub.user("mara"), await hub.user("olaf")
    await hub.organization("acme", mara, olaf="write")
    sender = olaf if publisher == "olaf" else await hub.key("acme", "api", organization=True)
    assert (await sender.publish(package("core"), repository="acme")).status == 201
    if whole:
        await operate(hub, organization_removal.remove, "acme", "closed")
    else:
        await operate(hub, removals.remove_package, "acme", "core", "leak")
    sent = [mail.username for mail in rows(hub, s.Mail) if mail.template == "package_removed"]
    assert sent == [recipient]


async def test_organization_that_is_the_only_full_owner_is_not_deleted(hub, mara):
    await hub.user("olaf")
    await mara.publish(package("core"))
    await mara.publish(package("web"), repository="acme")
    await mara.put("/api/packages/core/owners/acme", {"level": "full", "transfer": True})
    assert (await mara.put("/api/packages/core/owners/olaf", {"level": "maintainer"})).status == 204
    with pytest.raises(Invalid, match="only full owner of public packages: core"):
        await operate(hub, organization_removal.remove, "acme", "closed")
    assert len(rows(hub, s.Package)) == 2


async def test_description_is_unchanged_if_it_comes_from_a_later_release(hub, mara):
    for version in ("1.0.0", "1.1.0"):
        await mara.publish(package("core", version))
    await mara.put("/api/packages/core/owners/mara", {"level": "full"})
    (row,) = rows(hub, s.Package)
    edited = replace(row, meta=replace(row.meta, description="not in the audit log"))
    await hub.hub.store.transact(lambda tx: tx.put(edited))
    await operate(hub, removals.remove_release, "hexpm", "core", "1.0.0", "leak")
    assert rows(hub, s.Package)[0].meta == edited.meta


@pytest.mark.parametrize("is_being_removed", [True, False])
async def test_a_package_is_withdrawn_once(hub, mara, monkeypatch, is_being_removed):
    monkeypatch.setattr("hexhub.domain.core.budget.BATCH_SIZE", 1)
    await mara.publish(package("core"), repository="acme")
    (release,), now = rows(hub, s.Release), hub.hub.now()
    key = {"repository": "acme", "package": "core"}
    expired = s.ExpiredRelease(**key, version="0.9.0", release=release, expired_at=now)
    await hub.hub.store.transact(lambda tx: tx.put(expired))
    if is_being_removed:
        await hub.hub.store.transact(removals.remove_package, OPERATOR, "acme", "core", "leak", now)
        with pytest.raises(NotFound):
            await operate(hub, removals.remove_release, "acme", "core", "0.9.0", "leak")
    else:  # the package row decides, even if its name is reserved
        await hub.hub.store.transact(
            lambda tx: tx.put(s.Removed(**key, version="", reason="leak", removed_at=now))
        )
    await operate(hub, organization_removal.remove, "acme", "closed")
    assert [row.action for row in rows(hub, s.AuditRecord)].count("package.remove") == 1
    assert rows(hub, s.Package) == rows(hub, s.ExpiredRelease) == []


async def test_objects_are_described_by_their_use(hub, mara):
    await mara.publish(package("core"))
    (release,) = rows(hub, s.Release)
    assert objects.superseding(release, release).superseded == ()
    cached = Mock(s.CachedFile, path="names")
    assert [objects.describe(row, release.outer_checksum) for row in (release, cached)] == [
        "hexpm/core 1.0.0 tarball",
        "mirror names",
    ]
