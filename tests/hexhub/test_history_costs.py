"""Requests and background work read the rows of their job, not the hub's history."""

import asyncio
import random
import threading
from datetime import timedelta
from unittest.mock import patch

import msgspec
import pytest

from cluster import Change, View
from hexhub.derived import release_lists
from hexhub.domain.accounts import organizations
from hexhub.domain.catalog import advisories, registry
from hexhub.domain.core import audit
from hexhub.domain.lifecycle import removals
from hexhub.domain.projects import projects
from hexhub.formats.packages.version import sort_key
from hexhub.formats.repository import registry as wire
from hexhub.schema import (
    PUBLIC,
    Advisory,
    AdvisoryRange,
    AffectedPackage,
    AuditRecord,
    Membership,
    Release,
)
from hexhub.services.security_checks.projects_checks import ProjectChecks
from tests.hexhub.browser import Browser
from tests.hexhub.packages import docs, package
from tests.hexhub.row_reads import rows_read

RELEASES = 300
VERSIONS = [f"1.{number // 20}.{number % 20}" for number in range(RELEASES)]


@pytest.fixture
async def releases(hub, mara):
    """The releases of the public package `core`, all with docs."""
    assert (await mara.publish(package("core"))).status == 201
    assert (await mara.post("/api/packages/core/releases/1.0.0/docs", data=docs())).status == 201
    with hub.hub.store.view() as view:
        first = view.get(Release, PUBLIC, "core", "1.0.0")
    rows = [msgspec.structs.replace(first, version=version) for version in VERSIONS]
    await hub.hub.store.transact(lambda tx: [tx.put(row) for row in rows])
    await hub.hub.search.docs.wait_until_indexed()
    return rows


@pytest.mark.extended
@pytest.mark.parametrize(
    "path",
    [
        "/docs/core/index.html",
        "/docs/core/1.3.3/index.html",
        "/packages/core",
        "/packages/core/1.3.3",
        "/packages?search=core",
        "/api/packages?search=core",
    ],
)
async def test_a_request_after_a_publish_reads_only_the_new_release(hub, mara, releases, path):
    assert (await mara.get(path, Accept="text/html, */*")).status == 200
    with rows_read() as read:
        assert (await mara.publish(package("core", "2.0.0"))).status == 201
        assert (await mara.get(path, Accept="text/html, */*")).status == 200
    assert read[Release] < 10


@pytest.mark.extended
@pytest.mark.parametrize(
    "path",
    [
        "/api/packages",
        "/api/packages/core",
        "/docs/core/index.html",
        "/feeds/packages/core.xml",
        "/packages/core",
        "/packages?search=core",
        "/users/mara",
        "/versions",
    ],
)
async def test_a_large_release_list_is_read_once_on_a_thread(
    hub, mara, releases, path, monkeypatch
):
    monkeypatch.setattr(release_lists, "THREAD_FROM", RELEASES)
    hub.hub.releases._entries.clear()
    with rows_read() as read, rows_read(on_loop=True) as on_loop:
        found = await asyncio.gather(*(mara.get(path, Accept="text/html, */*") for _ in range(3)))
    assert {each.status for each in found} == {200}
    assert RELEASES <= read[Release] < 2 * RELEASES
    assert on_loop[Release] < 10


async def test_a_profile_omits_a_package_that_is_removed_during_its_load(
    hub, mara, releases, monkeypatch
):
    async def remove(key):
        await hub.hub.jobs.operations.run(
            removals.remove_package, audit.OPERATOR, *key, "malware", hub.hub.now()
        )

    monkeypatch.setattr(release_lists, "THREAD_FROM", RELEASES)
    monkeypatch.setattr(hub.hub.releases, "_load", remove)
    hub.hub.releases._entries.clear()
    page = await mara.get("/users/mara", Accept="text/html")
    assert page.status == 200
    assert b"No packages" in page.body


async def test_a_large_registry_entry_is_built_once_on_a_thread(hub, releases):
    hosted = hub.hub.registry.hosted
    with rows_read() as read, rows_read(on_loop=True) as on_loop:
        found = await asyncio.gather(*(hosted.get(PUBLIC, "packages/core") for _ in range(3)))
        found.append(await hosted.get(PUBLIC, "packages/core"))
    assert len(set(found)) == 1
    assert (read[Release], on_loop[Release]) == (RELEASES, 0)


async def test_a_publish_during_the_build_of_an_entry_is_listed(hub, mara, releases):
    hosted, encode = hub.hub.registry.hosted, wire.encode_package
    has_read, may_finish = threading.Event(), threading.Event()

    def slow(entry):
        has_read.set()
        may_finish.wait(120)
        return encode(entry)

    with patch.object(wire, "encode_package", slow):
        building = asyncio.create_task(hosted.get(PUBLIC, "packages/core"))
        await asyncio.to_thread(has_read.wait, 120)
        assert (await mara.publish(package("core", "2.0.0"))).status == 201
        may_finish.set()
        outdated = await building
    assert await hosted.get(PUBLIC, "packages/core") != outdated


def advisory(hub, id, *ranges, versions=()):
    about = AffectedPackage(repository=PUBLIC, package="core", ranges=ranges, versions=versions)
    now = hub.hub.now()
    return Advisory(id=id, summary=id, published_at=now, modified_at=now, affected=(about,))


async def test_searching_for_affected_releases_agrees_with_testing_each(hub, releases):
    rng = random.Random(1)
    bounds = [None, None, "0.1.0", "1.4.0-rc.1", "9.0.0", *rng.sample(VERSIONS, 5)]
    for _ in range(60):
        ranges = [
            AdvisoryRange(
                **dict(zip(("introduced", "fixed", "last"), rng.choices(bounds, k=3), strict=True))
            )
            for _ in range(rng.randrange(3))
        ]
        row = advisory(hub, "X", *ranges, versions=tuple(rng.sample(VERSIONS, rng.randrange(2))))
        expected = {at for at, each in enumerate(releases) if advisories.affects(row, each)}
        assert advisories.affected_positions(row, releases) == expected


async def test_a_registry_entry_does_not_compare_each_release_with_each_advisory(hub, releases):
    rows = [advisory(hub, f"X-{n}", AdvisoryRange(fixed=f"1.{n + 1}.0")) for n in range(10)]
    await hub.hub.store.transact(lambda tx: [tx.put(row) for row in rows])
    with patch.object(advisories, "sort_key", wraps=sort_key) as keys, hub.hub.store.view() as view:
        entry = registry.package(view, PUBLIC, "core")
    assert [len(each.advisory_indexes) for each in entry.releases[::100]] == [10, 5, 0]
    assert keys.call_count < RELEASES


async def test_changed_releases_of_a_package_share_one_scan_of_its_projects(hub):
    checks = ProjectChecks(hub.hub.node, lambda: hub.hub.lock_check, hub.hub.clock)
    checks.changed(Change(1, tuple((Release, (PUBLIC, "core", each)) for each in VERSIONS)))
    with patch.object(projects, "locks_using", wraps=projects.locks_using) as scans:
        await checks.check_changed()
    assert scans.call_count == 1


async def test_the_members_page_reads_all_members_only_after_a_change(hub):
    def member(number, role="read"):
        return Membership(organization="acme", username=f"user{number:03}", role=role)

    store, browser, password = hub.hub.store, Browser(hub), "a long enough password"
    await hub.user("mara", password=password)
    await browser.sign_in("mara", password)
    await store.transact(organizations.create, audit.OPERATOR, "acme", "mara", hub.hub.now())
    await store.transact(lambda tx: [tx.put(member(number)) for number in range(300)])
    await browser.get("/orgs/acme?show=members")
    with rows_read() as read, patch.object(View, "count", autospec=True, return_value=0) as count:
        assert (await browser.get("/orgs/acme?show=members")).status == 200
    assert read[Membership] < 150
    assert Membership not in {call.args[1] for call in count.call_args_list}

    await store.transact(lambda tx: tx.put(member(300, "admin")))
    with store.view() as view:
        assert hub.hub.members.count(view, "acme") == 302
        assert not hub.hub.members.is_only_administrator(view, view.get(Membership, "acme", "mara"))


async def test_a_late_audit_page_loads_only_its_own_records(hub, mara):
    def record(tx):
        for number in range(450):
            now = hub.hub.now() + timedelta(days=1, seconds=number)
            audit.record(tx, audit.OPERATOR, "key.remove", {"name": str(number)}, now, user="mara")

    await hub.hub.store.transact(record)
    with rows_read() as read:
        page = (await mara.get("/api/users/me/audit-logs?page=4")).value
    assert [each["params"]["name"] for each in page] == [str(n) for n in range(149, 49, -1)]
    assert read[AuditRecord] == audit.PER_PAGE
