"""Moves, removals and retirements that take many batches, observed between the batches."""

import dataclasses
from contextlib import suppress
from datetime import date, timedelta

import pytest
from msgspec.structs import replace

from hexhub import schema as s
from hexhub.derived import release_lists
from hexhub.domain.accounts import suspension
from hexhub.domain.catalog import downloads, quotas
from hexhub.domain.core import budget, objects
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.hub_config import hub_config
from hexhub.domain.lifecycle import organization_removal, package_moves, removals
from hexhub.domain.operations import batches, jobs, locks
from hexhub.domain.publishing import releases
from hexhub.domain.sso import group_roles
from hexhub.errors import Invalid, NotFound, StateConflict
from hexhub.formats.repository import registry
from hexhub.services.garbage_collection.removed_objects import Eraser
from hexhub.services.jobs import operations
from hexhub.services.security_checks.projects_checks import ProjectChecks
from tests.hexhub import hubs
from tests.hexhub.backup.archives import backup, restore_backup
from tests.hexhub.browser import Browser
from tests.hexhub.orphans import orphans
from tests.hexhub.packages import docs, package
from tests.support.polling import eventually

pytestmark = pytest.mark.extended

VERSIONS = {f"1.0.{number}" for number in range(12)}
DAYS = [str(date(2020, 1, 1) + timedelta(days=number)) for number in range(4)]
DOWNLOADS = len(VERSIONS) * len(DAYS)


class Scene:
    """mara administers acme and zenith. acme/core has releases with docs and downloads."""

    def __init__(self, hub, mara):
        self.hub, self.mara, self.store = hub, mara, hub.hub.store

    def rows(self, table, *prefix):
        with self.store.view() as view:
            return list(view.scan(table, *prefix))

    async def put(self, *rows):
        await self.store.transact(lambda tx: [tx.put(row) for row in rows])

    async def start(self, function, *arguments):
        return (await self.store.transact(function, OPERATOR, *arguments, self.hub.hub.now())).job

    async def run(self, function, *arguments):
        hub = self.hub.hub
        return await hub.jobs.operations.run(function, OPERATOR, *arguments, hub.now())

    async def step(self, job):
        """Run one batch. Returns whether more remain."""
        return await self.store.transact(batches.run_batch, job, "a", {}, self.hub.hub.now())

    async def finish(self, job):
        return await self.hub.hub.jobs.operations.finish(job)

    async def start_move(self):
        job = await self.start(package_moves.move, "acme", "core", "zenith")
        assert self.rows(s.Release, "zenith"), "the move is copying"
        assert not self.rows(s.Package, "zenith")
        return job

    async def switch(self, job):
        while not self.rows(s.Package, "zenith"):
            assert await self.step(job)

    async def publish(self, repository, version, text=""):
        return await self.mara.publish(package("core", version, text), repository=repository)

    async def publish_publicly(self, version):
        """The name is private too, so this needs an exception."""
        row = s.AllowedName(name="core", repository="hexpm", created_at=self.hub.hub.now())
        await self.put(row)
        response = await self.publish(None, version)
        await self.hub.hub.store.transact(lambda tx: tx.delete(row))
        return response

    async def served(self, repository):
        """The versions in the registry. Every other route must agree on whether there are any."""
        base = f"/repos/{repository}"
        entry = await self.mara.get(f"{base}/packages/core")
        paths = (
            f"{base}/tarballs/core-1.0.1.tar",
            f"{base}/docs/core-1.0.1.tar.gz",
            f"/api{base}/packages/core",
            f"/api{base}/packages/core/releases/1.0.1",
            f"/api{base}/packages/core/releases/1.0.1/docs",
        )
        for path in paths:
            assert ((await self.mara.get(path)).status < 400) == (entry.status == 200), path
        cached = (await self.hub.hub.releases.get(repository, "core")).with_docs.all
        assert bool(cached) == (entry.status == 200)
        for name in ("names", "versions"):
            listed = await self.mara.get(f"{base}/{name}")
            assert (listed.status == 200 and b"core" in self.payload(listed)) == (
                entry.status == 200
            )
        if entry.status != 200:
            return set()
        return {each.version for each in registry.decode_package(self.payload(entry)).releases}

    def payload(self, response):
        key = self.hub.hub.keys.registry.private.public_key()
        return registry.unseal(response.body, key, size_max=1 << 20)

    def downloads(self, repository):
        return sum(row.count for row in self.rows(s.Downloads, repository))


@pytest.fixture
async def scene(hub, monkeypatch):
    mara = await hub.user("mara")
    scene = Scene(hub, mara)
    for name in ("acme", "zenith"):
        await hub.organization(name, mara)
    await scene.publish("acme", "1.0.0")
    await mara.post("/api/repos/acme/packages/core/releases/1.0.0/docs", data=docs())
    (first,) = scene.rows(s.Release)
    key = {"repository": "acme", "package": "core"}
    await scene.put(
        *(replace(first, version=version) for version in VERSIONS),
        *(s.Downloads(**key, version=each, day=day, count=1) for each in VERSIONS for day in DAYS),
        *(s.Removed(**key, version=f"0.0.{n}", removed_at=hub.hub.now()) for n in range(12)),
    )
    for name in ("acme", "zenith"):
        await scene.store.transact(quotas.put, OPERATOR, name, 1 << 30, 5, hub.hub.now())
    monkeypatch.setattr(release_lists, "CACHED_FROM", 2)
    monkeypatch.setattr(budget, "BATCH_SIZE", 1000)
    # Downloads by the test itself would change the counts.
    monkeypatch.setattr(hub.hub.counters, "downloads", lambda *_, **__: None)
    yield scene
    assert scene.rows(s.PendingOperation) == scene.rows(s.OperationLock) == []
    with scene.store.view() as view:
        assert orphans(view) == []
        for quota in view.scan(s.Quota):
            used = quotas.count_usage(view, quota.repository)
            assert (quota.used_bytes, quota.used_packages) == used


async def test_moving_package_is_complete_and_in_exactly_one_place(scene):
    job, places = await scene.start_move(), []
    while await scene.step(job):
        found = await scene.served("acme"), await scene.served("zenith")
        assert found in [(VERSIONS, set()), (set(), VERSIONS)]
        places.append("acme" if found[0] else "zenith")
        assert (await scene.publish("zenith", "0.0.9")).status in (409, 422)
    assert places == sorted(places)
    assert set(places) == {"acme", "zenith"}
    assert (scene.downloads("acme"), scene.downloads("zenith")) == (0, DOWNLOADS)
    assert len(scene.rows(s.Removed, "zenith")) == 12


@pytest.mark.parametrize("name", ["project_checks", "removed_objects"])
@pytest.mark.parametrize("limit", [None, "STALLED_AFTER_S", "POSTPONE_MAX_S"])
async def test_a_scanning_task_runs_once_after_the_last_batch(scene, monkeypatch, name, limit):
    hub, pending = scene.hub.hub, []
    hub.clock.stop()
    monkeypatch.setattr(hub.jobs.operations, "_idle", set)  # only this test runs batches
    checks = ProjectChecks(hub.node, lambda: hub.lock_check, hub.clock)
    tasks = {
        each.name: each
        for each in (*checks.tasks(), Eraser(hub.store, hub.storage, clock=hub.clock).task())
    }

    async def step():
        pending.append(len(scene.rows(s.PendingOperation)))

    task = dataclasses.replace(tasks[name], step=step, initial_delay_s=0, debounce_s=0)
    job = await scene.start(removals.remove_package, "acme", "core", "malware")
    async with hub.tasks.running([task]):
        await hub.clock.wait_for_sleeper(operations.RETRY_S)
        while limit != "STALLED_AFTER_S" and await scene.step(job) and not limit:
            hub.clock.advance(operations.RETRY_S + 0.01)
            await hub.clock.wait_for_sleeper(operations.RETRY_S)
        assert not pending
        hub.clock.advance(getattr(operations, limit or "RETRY_S") + 0.1)
        await eventually(lambda: pending)
    assert pending == [1 if limit else 0]
    await scene.finish(job)


async def test_changes_during_the_copy_arrive_in_the_target(scene):
    job, path = await scene.start_move(), "/api/repos/acme/packages/core/releases"
    assert {"1.0.0", "1.0.1"} <= {row.version for row in scene.rows(s.Release, "zenith")}
    assert (await scene.publish("acme", "0.5.0")).status == 201
    assert (await scene.mara.delete(f"{path}/1.0.0")).status == 204
    assert (await scene.mara.post(f"{path}/1.0.1/retire", {"reason": "security"})).status == 204
    refused = await scene.publish("zenith", "2.0.0")
    assert (refused.status, job in refused.value["message"]) == (409, True)
    assert await scene.finish(job) == {
        "owners": [],
        "publishers": [],
        "dropped": [],
        "rules": [],
        "managed": [],
    }
    assert await scene.served("zenith") == VERSIONS - {"1.0.0"} | {"0.5.0"}
    assert scene.rows(s.Release, "zenith", "core", "1.0.1")[0].retirement is not None


async def test_target_is_usable_while_its_download_counts_arrive(scene):
    job = await scene.start_move()
    await scene.switch(job)
    while (await scene.publish("zenith", "2.0.0")).status == 409:
        assert await scene.step(job)
    assert scene.downloads("zenith") == 0
    assert (await scene.publish("acme", "2.0.0")).status == 409
    await scene.store.transact(downloads.add, {("zenith", "core", "1.0.1", DAYS[0]): 5})
    await scene.run(removals.remove_release, "zenith", "core", "1.0.2", "leak")
    await scene.finish(job)
    assert scene.downloads("zenith") == DOWNLOADS + 5 - len(DAYS)
    assert (await scene.publish("acme", "2.0.0")).status == 201


@pytest.mark.parametrize("obstacle", ["stop", "quota", "target deleted"])
async def test_move_that_cannot_finish_leaves_the_source_unchanged(scene, obstacle):
    job, now = await scene.start_move(), scene.hub.hub.now()
    if obstacle == "stop":
        await scene.store.transact(jobs.stop, OPERATOR, job, now)
    elif obstacle == "quota":
        await scene.store.transact(quotas.put, OPERATOR, "zenith", None, 0, now)
    else:
        await scene.run(organization_removal.remove, "zenith", "closed")
    with pytest.raises((StateConflict, Invalid, NotFound)):
        await scene.finish(job)
    assert await scene.served("acme") == VERSIONS
    assert scene.downloads("acme") == DOWNLOADS
    assert scene.rows(s.Release, "zenith") == scene.rows(s.Removed, "zenith") == []


@pytest.mark.parametrize("repository", ["acme", "zenith"])
async def test_removal_does_not_wait_for_a_move(scene, repository):
    job = await scene.start_move()
    if repository == "zenith":
        await scene.switch(job)
    await scene.run(removals.remove_package, repository, "core", "malware")
    assert await scene.served("acme") == await scene.served("zenith") == set()
    with suppress(StateConflict):
        await scene.finish(job)
    assert scene.rows(s.Release) == scene.rows(s.Downloads) == []


async def test_second_move_runs_after_the_first(scene):
    await scene.start_move()
    await scene.run(package_moves.move, "zenith", "core", "acme")
    assert (await scene.served("acme"), scene.downloads("acme")) == (VERSIONS, DOWNLOADS)


async def test_move_respects_the_targets_quota(scene):
    await scene.store.transact(quotas.put, OPERATOR, "zenith", 100, None, scene.hub.hub.now())
    with pytest.raises(Invalid, match="would exceed its quota"):
        await scene.run(package_moves.move, "acme", "core", "zenith")
    assert scene.rows(s.Job) == []


async def test_removed_package_disappears_with_the_first_batch(scene):
    await scene.put(
        *(replace(row, docs_checksum=row.version.encode()) for row in scene.rows(s.Release)[2:])
    )
    stored = {each for row in scene.rows(s.Release) for each in objects.checksums_of(row)}
    assert await scene.served("acme") == VERSIONS
    job = await scene.start(removals.remove_package, "acme", "core", "malware")
    assert scene.rows(s.Release)
    assert (await scene.publish("acme", "2.0.0")).errors == {"name": "is reserved"}
    while await scene.served("acme") == set() and await scene.step(job):
        pass
    assert scene.rows(s.Release) == scene.rows(s.Downloads) == []
    assert {each for row in scene.rows(s.Removed) for each in row.objects} == stored


async def test_retire_all_records_each_release_once(scene):
    response = await scene.mara.post("/api/repos/acme/packages/core/retire", {"reason": "security"})
    assert response.status == 204
    assert all(row.retirement for row in scene.rows(s.Release))
    records = [row for row in scene.rows(s.AuditRecord) if row.action == "release.retire"]
    assert sorted(row.params["release"]["version"] for row in records) == sorted(VERSIONS)
    assert {row.user for row in records} == {"mara"}
    assert [(job.state, job.done) for job in scene.rows(s.Job)] == [("done", len(VERSIONS))]


async def test_deleted_organization_loses_all_access_with_the_first_batch(scene):
    key = await scene.hub.key("acme", "api", "repositories", organization=True)
    assert (await scene.mara.publish(package("web"), repository="acme")).status == 201
    (row,) = [row for row in scene.rows(s.Key) if row.owner == "org:acme"]
    await scene.put(*(replace(row, lookup=f"{n:032x}", name=f"old {n}") for n in range(30)))
    job = await scene.start(organization_removal.remove, "acme", "closed")
    assert scene.rows(s.Package, "acme")
    while True:
        assert (await key.get("/api/orgs")).status == 401
        assert (await scene.mara.get("/repos/acme/packages/web")).status >= 400
        assert (await scene.mara.publish(package("new"), repository="acme")).status == 404
        for path in ("/api/orgs", "/api/packages", "/api/users/me"):
            assert (await scene.mara.get(path)).status == 200
        if not await scene.step(job):
            break
    assert [row.owner for row in scene.rows(s.Key)] == ["user:mara"]
    actions = [row.action for row in scene.rows(s.AuditRecord)]
    assert (actions.count("package.remove"), actions.count("organization.delete")) == (2, 1)


async def test_reverted_public_name_is_closed_until_its_rows_are_deleted(scene):
    await scene.publish_publicly("2.0.0")
    (release,), now = scene.rows(s.Release, "hexpm"), scene.hub.hub.now()
    key = {"repository": "hexpm", "package": "core"}
    await scene.put(
        *(s.ExpiredRelease(**key, version=v, release=release, expired_at=now) for v in VERSIONS)
    )
    await scene.store.transact(releases.revert, OPERATOR, "hexpm", "core", "2.0.0", now)
    assert (await scene.publish_publicly("3.0.0")).status == 409
    await scene.finish(scene.rows(s.Job)[0].id)
    assert (await scene.publish_publicly("1.0.9")).errors == {"version": "is reserved"}


@pytest.fixture
def ignore_locks(monkeypatch):
    """Produce the stored state of an operation that began beside a 0.3.0 member.

    That member did not know locks, so the first batch took all the releases.
    """

    def take(batch, items):
        for item in items:
            has_room = batch.reserve()
            if not (has_room or isinstance(item, s.Release | s.ExpiredRelease | s.Removed)):
                batch.has_more = True
                return
            yield item

    monkeypatch.setattr(batches.Batch, "take", take)
    monkeypatch.setattr(locks, "require_free", lambda *_: None)


async def test_move_retains_a_release_that_an_older_member_accepts(scene, ignore_locks):
    job = await scene.start(package_moves.move, "acme", "core", "zenith")
    assert (await scene.publish("acme", "2.0.0")).status == 201
    await scene.store.transact(downloads.add, {("acme", "core", "2.0.0", DAYS[0]): 5})
    await scene.finish(job)
    assert [row.version for row in scene.rows(s.Release, "acme")] == ["2.0.0"]
    assert (scene.downloads("acme"), scene.downloads("zenith")) == (5, DOWNLOADS)


async def test_revert_retains_a_release_that_an_older_member_accepts(scene, ignore_locks):
    await scene.publish_publicly("2.0.0")
    (release,), now = scene.rows(s.Release, "hexpm"), scene.hub.hub.now()
    key = {"repository": "hexpm", "package": "core"}
    await scene.put(
        *(s.ExpiredRelease(**key, version=v, release=release, expired_at=now) for v in VERSIONS)
    )
    await scene.store.transact(releases.revert, OPERATOR, "hexpm", "core", "2.0.0", now)
    assert (await scene.publish_publicly("3.0.0")).status == 201
    for operation in scene.rows(s.PendingOperation):
        await scene.finish(operation.id)
    assert [row.version for row in scene.rows(s.Release, "hexpm")] == ["3.0.0"]


async def test_export_omits_a_half_deleted_organization(scene):
    await scene.store.transact(
        group_roles.put, OPERATOR, "developers", "acme", "admin", scene.hub.hub.now()
    )
    job = await scene.start(organization_removal.remove, "acme", "closed")
    assert scene.rows(s.Membership, "acme")
    with scene.store.view() as view:
        exported = hub_config.export_config(view)
    await scene.finish(job)
    with scene.store.view() as view:
        assert exported == hub_config.export_config(view)
    assert list(exported.organizations) == ["zenith"]


async def test_import_does_not_report_a_release_of_a_removed_package_as_present(scene):
    root, archive = (
        await scene.hub.user("root", admin=True, permissions=("admin",)),
        package("core", "9.0.0"),
    )
    assert (await scene.mara.publish(archive, repository="acme")).status == 201
    job = await scene.start(removals.remove_package, "acme", "core", "malware")
    assert scene.rows(s.Release, "acme", "core", "9.0.0")
    path = "/api/admin/import/release?repository=acme&user=mara"
    assert (await root.post(path, data=archive)).errors == {"name": "is reserved"}
    assert (await root.get("/api/admin/import/package?repository=acme&package=core")).value[
        "releases"
    ] == {}
    await scene.finish(job)


async def test_members_of_a_half_deleted_organization_can_sign_in_and_be_offboarded(scene):
    hub, password = scene.hub, "a good password"
    await hub.user("olaf", password=password, admin=True)
    await scene.put(s.Membership(organization="acme", username="olaf", role="write"))
    await scene.store.transact(
        group_roles.put, OPERATOR, "developers", "acme", "admin", hub.hub.now()
    )
    job = await scene.start(organization_removal.remove, "acme", "closed")
    assert scene.rows(s.Membership, "acme")
    browser = Browser(hub)
    await browser.sign_in("olaf", password)
    for path in (
        "/",
        "/dashboard",
        "/dashboard/keys",
        "/packages",
        "/admin/packages",
        "/admin/jobs",
    ):
        assert (await browser.get(path)).status == 200, path
    await scene.store.transact(group_roles.apply, "olaf", ["developers"], "oidc", hub.hub.now())
    await scene.store.transact(suspension.suspend, OPERATOR, "mara", hub.hub.now())
    assert (await scene.mara.get("/api/users/me")).status == 401
    await scene.finish(job)


async def test_move_resumes_after_a_restore(scene, tmp_path):
    job = await scene.start_move()
    root = await restore_backup(await backup(scene.hub, tmp_path / "b.tar.gz"), tmp_path / "new")
    await scene.finish(job)
    async with hubs.running(tmp_path / "new", secret_key_base=root.decode()) as hub:
        restored = Scene(hub, hubs.Person(hub, "mara", scene.mara.authorization))
        for _ in range(2):
            await hub.hub.jobs.operations.resume()
        assert restored.downloads("zenith") == DOWNLOADS
        assert (await restored.served("acme"), await restored.served("zenith")) == (set(), VERSIONS)
