"""Administration pages for the upstream, cache, storage, backups and background jobs."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from msgspec.structs import replace

from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.operations import jobs
from hexhub.errors import StateConflict, StorageFull
from hexhub.mirror.signatures import verification
from hexhub.mirror.signatures.trust import Trust
from hexhub.schema import AuditRecord, CachedFile, Job, User
from hexhub.services.jobs.jobs import Progress
from tests.hexhub import hubs, mirrors
from tests.hexhub.browser import Browser, Page
from tests.hexhub.mirrors import Pair
from tests.support.packages import tarball
from tests.support.polling import eventually

PASSWORD = "a good password"

pytestmark = pytest.mark.asyncio(loop_scope="module")


@dataclass
class AdminSite:
    """A mirror with backups, its upstream, and an administrator at a browser."""

    pair: Pair
    root: Browser
    folder: Path

    @property
    def hub(self) -> Any:
        return self.pair.hub.hub

    async def press(self, page: str, action: str, *without: str, **typed: str) -> Page:
        """Press a button, and see where it leads."""
        sent = await self.root.send(page, action, *without, **typed)
        return await self.root.open(sent.location) if sent.status == 303 else sent

    async def wait_for_job(self, page: Page) -> Page:
        """The page of background work, once it has ended."""
        id = page.address.rpartition("/")[2]

        def ended() -> bool:
            with self.hub.store.view() as view:
                return bool(jobs.find(view, id).state != "running")

        await eventually(ended)
        return await self.root.get(page.address)

    def audited(self, action: str) -> list[AuditRecord]:
        with self.hub.store.view() as view:
            found = view.scan(AuditRecord, reverse=True)
            return [row for row in found if row.action == action and row.by == "user:root"]

    def kept(self) -> set[str]:
        with self.hub.store.view() as view:
            return {row.path for row in view.scan(CachedFile)}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def job_site(
    tmp_path_factory: pytest.TempPathFactory, upstream_keys: tuple[Path, Path]
) -> AsyncIterator[AdminSite]:
    folder = tmp_path_factory.mktemp("job_site")
    async with mirrors.mirroring(
        folder, upstream_keys, hexhub_backup_dir=str(folder / "backups")
    ) as pair:
        await pair.hub.user("root", password=PASSWORD, admin=True)
        browser = Browser(pair.hub)
        await browser.sign_in("root", PASSWORD)
        for name in ("elm", "fir", "oak"):
            await pair.publish(name, "1.0.0")
        yield AdminSite(pair, browser, folder)
        assert not pair.hub.faults, pair.hub.faults[0]


@pytest_asyncio.fixture(loop_scope="module", autouse=True)
async def _three_cached_packages(job_site: AdminSite) -> None:
    """Every test begins with three packages of the upstream kept, and the upstream there."""
    job_site.pair.between.fault = None
    for name in ("elm", "fir", "oak"):
        assert (await job_site.pair.get(f"/tarballs/{name}-1.0.0.tar")).status == 200
    # Answered from memory while the bytes are on their way to the disk, and the rows after them.
    await eventually(lambda: job_site.hub.mirror.cache.under_way == 0)
    await job_site.hub.mirror.index.flush()


async def test_cached_files_are_listed_by_package_and_version(job_site: AdminSite) -> None:
    listed = (await job_site.root.get("/admin/cached-packages")).text
    assert all(f"/admin/cached-packages/{name}" in listed for name in ("elm", "fir", "oak"))
    found = (await job_site.root.get("/admin/cached-packages?q=el")).text
    assert "/admin/cached-packages/elm" in found
    assert "/admin/cached-packages/oak" not in found
    shown = (await job_site.root.get("/admin/cached-packages/elm")).text
    assert "1.0.0" in shown
    assert "packages/elm" in shown
    assert (await job_site.root.get("/admin/cached-packages/nothing")).status == 404


async def test_a_background_job_evicts_selected_packages(job_site: AdminSite) -> None:
    begun = await job_site.press("/admin/cached-packages", "/admin/cached-packages/refresh")
    assert begun.status == 422  # nothing was ticked
    token = (
        (await job_site.root.get("/admin/cached-packages"))
        .form("/admin/cached-packages/refresh")
        .fields["csrf"]
    )
    question = await job_site.root.post(
        "/admin/cached-packages/evict", {"csrf": token, "package:elm": "on", "package:oak": "on"}
    )
    assert "This removes 2 packages from the cache: elm, oak." in question.text
    sent = await job_site.root.submit(question, "/admin/cached-packages/evict")
    page = await job_site.wait_for_job(Page(sent.location, sent.answer))
    assert "2 of 2 packages" in page.text
    assert not {path for path in job_site.kept() if "elm" in path or "oak" in path}
    assert "tarballs/fir-1.0.0.tar" in job_site.kept()
    assert "Remove packages from cache" in (await job_site.root.get("/admin/jobs")).text
    assert job_site.audited("mirror.evict")


async def test_a_refresh_job_covers_all_matches_and_reports_failures(job_site: AdminSite) -> None:
    refreshed = await job_site.press(
        "/admin/cached-packages", "/admin/cached-packages/refresh", all="on", q="elm"
    )
    page = await job_site.wait_for_job(refreshed)
    assert "1 of 1 package" in page.text
    assert "none changed" in page.text
    await job_site.pair.publish("elm", "1.1.0")
    again = await job_site.wait_for_job(
        await job_site.press(
            "/admin/cached-packages", "/admin/cached-packages/refresh", all="on", q="elm"
        )
    )
    assert "elm: changed upstream" in again.text
    await job_site.press("/admin/upstream", "/admin/upstream", paused="on")
    failed = await job_site.wait_for_job(
        await job_site.press(
            "/admin/cached-packages", "/admin/cached-packages/refresh", all="on", q="fir"
        )
    )
    assert "1 failure" in failed.text
    assert "the upstream request failed" in failed.text
    await job_site.press("/admin/upstream", "/admin/upstream", "paused")


async def test_one_cached_version_is_evicted_immediately(job_site: AdminSite) -> None:
    sent = await job_site.root.send(
        "/admin/cached-packages/fir", "/admin/cached-packages/fir/forget", version="1.0.0"
    )
    assert sent.status == 303
    assert "tarballs/fir-1.0.0.tar" not in job_site.kept()
    assert "packages/fir" in job_site.kept()


async def test_a_cached_package_shadowed_by_a_hosted_one_is_marked(job_site: AdminSite) -> None:
    published = await job_site.pair.mara.publish(tarball("oak", "0.1.0", {"README.md": b"ours"}))
    assert published.status == 422  # the guard: the upstream has it
    warning = await job_site.press(
        "/admin/names", "/admin/names/allow", repository="hexpm", name="oak", wins="own"
    )
    await job_site.root.submit(warning, "/admin/names/allow")
    assert (
        await job_site.pair.mara.publish(tarball("oak", "0.1.0", {"README.md": b"ours"}))
    ).status == 201
    assert "shadowed by a local package" in (await job_site.root.get("/admin/cached-packages")).text
    assert (
        "hexpm/oak is published here"
        in (await job_site.root.get("/admin/cached-packages/oak")).text
    )
    taken = await job_site.press(
        "/admin/packages/hexpm/oak",
        "/admin/packages/hexpm/oak/remove",
        reason="it was a test",
        confirm="oak",
    )
    assert taken.address == "/admin/packages"
    assert job_site.audited("package.remove")


async def test_the_upstream_test_verifies_signatures(job_site: AdminSite) -> None:
    response = await job_site.press("/admin/upstream", "/admin/upstream/test")
    assert "3 names, signature verified with SHA256:" in response.text
    assert response.text.count("signature verified with SHA256:") == 2
    assert "valid JSON" in response.text


async def test_the_upstream_test_reports_a_wrong_signing_key(
    job_site: AdminSite, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(job_site.hub.mirror, "trust", Trust(verification.hexpm_key()))
    response = await job_site.press("/admin/upstream", "/admin/upstream/test")
    assert "invalid response" in response.text
    assert "signature verified" not in response.text


async def test_mirror_settings_apply_immediately_and_are_audited(job_site: AdminSite) -> None:
    rejected = await job_site.press(
        "/admin/upstream", "/admin/upstream", wait="70000", quota="much"
    )
    assert rejected.status == 422
    assert rejected.text.count('class="wrong"') == 2
    assert 'value="70000"' in rejected.text
    await job_site.press("/admin/upstream", "/admin/upstream", paused="on", connections="3")
    await job_site.pair.publish("new", "1.0.0")
    assert (await job_site.pair.get("/tarballs/new-1.0.0.tar")).status in (502, 503, 504)
    assert "Paused" in (await job_site.root.get("/admin/upstream")).text
    assert "connections 3" in job_site.audited("mirror.settings")[0].params["said"]
    await job_site.press("/admin/upstream", "/admin/upstream", "paused", connections="")
    job_site.pair.hub.clock.ahead += (
        10 * job_site.pair.hub.minute
    )  # a failure is remembered for a while
    assert (await job_site.pair.get("/tarballs/new-1.0.0.tar")).status == 200


async def test_the_storage_test_reports_its_result_and_leaves_no_object(
    job_site: AdminSite, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = job_site.pair.hub.traces()
    tried = await job_site.press("/admin/storage", "/admin/storage/test")
    assert "Storage test passed" in tried.text
    assert "written" in tried.text
    assert "deleted" in tried.text
    assert job_site.pair.hub.traces() == before

    async def full(spooled: object) -> None:
        raise StorageFull("no space left to store this")

    monkeypatch.setattr(job_site.hub.storage, "put", full)
    failed = await job_site.press("/admin/storage", "/admin/storage/test")
    assert "Storage test failed" in failed.text
    assert "no space left" in failed.text


async def test_stored_objects_are_counted_in_the_background(job_site: AdminSite) -> None:
    page = await job_site.wait_for_job(
        await job_site.press("/admin/storage", "/admin/storage/count")
    )
    count = len([path for path in job_site.pair.hub.traces() if path.startswith("storage/")])
    assert f"{count} objects" in page.text


async def test_a_backup_is_created_listed_verified_and_downloaded(job_site: AdminSite) -> None:
    created = await job_site.wait_for_job(
        await job_site.press("/admin/backups", "/admin/backups/new")
    )
    (file,) = re.findall(r"hexhub-\d{8}T\d{6}Z\.tar\.gz", created.text)
    path = job_site.folder / "backups" / file
    listed = (await job_site.root.get("/admin/backups")).text
    assert file in listed
    assert "Retention: 7 backups" in listed
    assert listed.count("badge good") == 1  # what came of it, for all nodes to tell
    verified = await job_site.wait_for_job(
        await job_site.press("/admin/backups", "/admin/backups/verify", file=file)
    )
    assert "Backup verified:" in verified.text
    given = await job_site.root.send("/admin/backups", "/admin/backups/download", file=file)
    assert given.answer.body == path.read_bytes()
    assert file in given.answer.headers["Content-Disposition"]
    assert job_site.audited("backup.download")
    for name in ("../data/secret", "hexhub-20200101T000000Z.tar.gz"):
        refused = await job_site.root.send("/admin/backups", "/admin/backups/download", file=name)
        assert "Nothing was changed" in (await job_site.root.get(refused.location)).text
    whole = path.read_bytes()
    path.write_bytes(whole[: len(whole) // 2])
    cut = await job_site.wait_for_job(
        await job_site.press("/admin/backups", "/admin/backups/verify", file=file)
    )
    assert "badge bad" in cut.text
    assert "cannot be read as a backup" in cut.text


async def test_a_job_reports_progress_and_can_be_stopped(job_site: AdminSite) -> None:
    going, never = asyncio.Event(), asyncio.Event()

    async def work(progress: Progress) -> str:
        progress.step(3, note="three are done")
        going.set()
        await never.wait()
        return "never"

    begin = job_site.hub.jobs.begin
    id = await begin(OPERATOR, "mirror.refresh", "everything", work, total=10, unit="package")
    await going.wait()
    with pytest.raises(StateConflict):
        await begin(OPERATOR, "mirror.refresh", "everything", work)

    def has_progress() -> bool:
        with job_site.hub.store.view() as view:
            return bool(jobs.find(view, id).done == 3)

    await eventually(has_progress)
    page = await job_site.root.get(f"/admin/jobs/{id}")
    assert "3 of 10 packages" in page.text
    assert "three are done" in page.text
    assert f'data-live="/admin/jobs/{id}/live"' in page.text
    live = asyncio.create_task(job_site.root.get(f"/admin/jobs/{id}/live"))
    await job_site.press(f"/admin/jobs/{id}", f"/admin/jobs/{id}/stop")
    events = [json.loads(line) for line in re.findall(r"^data: (.*)$", (await live).text, re.M)]
    assert events[0]["share"] == 0.3
    assert events[-1]["ended"] is True
    page = await job_site.root.get(f"/admin/jobs/{id}")
    assert "stopped" in page.text
    assert "data-live" not in page.text


@pytest.mark.parametrize("change", [{"disabled": True}, {"admin": False}])
async def test_a_job_stops_when_its_user_loses_access(job_site: AdminSite, change) -> None:
    store, now, finish = job_site.hub.store, job_site.hub.now(), asyncio.Event()
    user = User(username="leaving", admin=True, created_at=now, updated_at=now)
    await store.transact(lambda tx: tx.put(user))

    async def work(_: Progress) -> str:
        await finish.wait()
        return "finished"

    async def start(origin, about, stoppable=True):
        job = replace(job_site.hub.jobs.new_job("backup.create", about), stoppable=stoppable)
        return job_site.hub.jobs.progress_of((await job_site.hub.jobs.start(origin, job, work)).id)

    origin = Origin(Actor(user=user))
    started = [
        await start(origin, "unstoppable", stoppable=False),
        await start(OPERATOR, "another's"),
        await start(origin, "stoppable"),
    ]
    await store.transact(lambda tx: tx.put(replace(user, **change)))
    await started[-1].ended.wait()
    finish.set()
    for each in started:
        await each.ended.wait()
    assert [each.job.state for each in started] == ["done", "done", "stopped"]
    with store.view() as view:
        stops = [row for row in view.scan(AuditRecord) if row.action == "job.stop"]
    assert (stops[-1].by, stops[-1].params["about"]) == ("operator", "stoppable")


async def test_a_job_without_a_heartbeat_is_shown_as_interrupted(job_site: AdminSite) -> None:
    long_ago = job_site.hub.now() - 2 * jobs.HEARTBEAT_TIMEOUT
    row = Job(id="0-gone", kind="backup.create", node="gone", started_at=long_ago, seen_at=long_ago)
    await job_site.hub.store.transact(jobs.begin, OPERATOR, row)
    page = await job_site.root.get("/admin/jobs/0-gone")
    assert "interrupted" in page.text
    assert "gone stopped while running this job" in page.text
    assert (await job_site.root.get("/admin/jobs/nothing")).status == 404


async def test_job_history_is_limited(job_site: AdminSite) -> None:
    now = job_site.hub.now()
    for number in range(jobs.HISTORY_MAX + 3):
        row = Job(
            id=f"0{number:04d}-old",
            kind="backup.verify",
            about=str(number),
            node="old",
            state="done",
            started_at=now,
            seen_at=now,
        )
        await job_site.hub.store.transact(jobs.begin, OPERATOR, row)
    with job_site.hub.store.view() as view:
        assert view.count(Job) == jobs.HISTORY_MAX


async def test_a_failed_job_shows_its_error(job_site: AdminSite) -> None:
    async def fails(progress: Progress) -> str:
        raise StorageFull("no space left")

    async def crashes(progress: Progress) -> str:
        raise ZeroDivisionError

    for work, message in ((fails, "no space left"), (crashes, "An unexpected error")):
        id = await job_site.hub.jobs.begin(OPERATOR, "storage.count", message, work)
        page = await job_site.wait_for_job(
            Page(f"/admin/jobs/{id}", (await job_site.root.get("/")).answer)
        )
        assert message in page.text
        assert "badge bad" in page.text


async def test_mirror_settings_survive_a_restart(tmp_path: Path) -> None:
    settings = {"upstream_enabled": "true", "upstream_repo_url": "http://127.0.0.1:1"}
    async with hubs.running(tmp_path, **settings) as hub:
        await hub.user("root", password=PASSWORD, admin=True)
        browser = Browser(hub)
        await browser.sign_in("root", PASSWORD)
        await browser.send("/admin/upstream", "/admin/upstream", paused="on", quota="5000")
    async with hubs.running(tmp_path, **settings) as hub:
        assert b"an administrator paused it" in (await hub.nobody.get("/packages/elm")).body
        assert hub.hub.mirror is not None
        assert hub.hub.mirror.quota.limit == 5000
