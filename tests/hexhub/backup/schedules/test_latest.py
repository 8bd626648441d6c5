"""The health of backups comes from their destination."""

import os
import shutil

import pytest

from hexhub.backup import InvalidBackup
from hexhub.monitoring.findings.backups import check_backups
from hexhub.sites.web.admin.backups import verification_job
from tests.hexhub.backup.command_support import printed_json
from tests.hexhub.backup.local_site import local_site
from tests.hexhub.browser import Browser

pytestmark = pytest.mark.extended


@pytest.fixture(params=["archive", "incremental"])
async def site(request, tmp_path, monkeypatch):
    async with local_site(tmp_path, monkeypatch, request.param) as site:
        await site.back_up()
        await site.back_up()
        assert await problems(site) == []
        yield site


async def problems(site):
    status = printed_json(await site.node("backup", "list", "--json"))
    return [each.message for each in check_backups(status, site.hub.now()) if each.level == "bad"]


async def page(site):
    await site.node.hub.user("root", password="a good password", admin=True)
    await (browser := Browser(site.node.hub)).sign_in("root", "a good password")
    return " ".join((await browser.get("/admin/backups")).text.split())


async def newest(site):
    return site.folder / (await site.schedule.entries())[-1].path


async def test_the_theme_form_returns_to_the_page(site):
    assert 'name="back" value="/admin/backups"' in await page(site)


async def test_an_emptied_destination_is_a_problem(site):
    name = (await newest(site)).name
    shutil.rmtree(site.folder)
    site.folder.mkdir()
    assert await problems(site) == [f"{name} is missing from {site.folder}"]
    text = await page(site)
    assert ("is missing from" in text, "No backups yet" in text) == (True, False)
    await site.back_up()
    assert await problems(site) == []


@pytest.mark.parametrize("damage", ["is missing", "is damaged"])
async def test_an_earlier_backup_does_not_hide_the_loss_of_the_latest(site, damage):
    path = await newest(site)
    path.unlink() if damage == "is missing" else os.truncate(path, path.stat().st_size - 100)
    (problem,) = await problems(site)
    assert problem.startswith(f"{path.name} {damage}")


@pytest.mark.parametrize("site", ["incremental"], indirect=True)
async def test_manifests_without_their_blobs_are_a_problem(site):
    shutil.rmtree(site.folder / "blobs")
    assert "table data is missing" in (await problems(site))[0]


@pytest.mark.parametrize("site", ["incremental"], indirect=True)
async def test_the_run_after_a_problem_relies_on_no_earlier_one(site, monkeypatch):
    rescans, create = [], site.schedule._create

    async def record(source, progress, rescan):
        rescans.append(rescan)
        return await create(source, progress, rescan)

    monkeypatch.setattr(site.schedule, "_create", record)
    shutil.rmtree(site.folder / "blobs")
    assert await problems(site)
    for _ in range(2):
        await site.back_up(seconds=1)
    assert rescans == [True, False]
    assert (await site.offline("verify")).code == 0


class Progress:
    def step(self, size):
        pass


async def test_a_failed_verification_is_a_problem_until_one_succeeds(site):
    name = (await newest(site)).name
    path = site.blob(site.acorn) if site.schedule.incremental else site.folder / name
    intact = path.read_bytes()
    path.write_bytes(intact[:-3000] + b"x" * 8 + intact[-2992:])
    verify = verification_job(site.hub, site.schedule, name)
    with pytest.raises(InvalidBackup):
        await verify(Progress())
    assert (await problems(site))[0].startswith(f"{name} is damaged")
    assert "failed verification" in await page(site)
    path.write_bytes(intact)
    await verify(Progress())
    assert await problems(site) == []


async def test_failures_do_not_hide_the_last_success(site):
    name, at = (await newest(site)).name, site.hub.now()

    def unmounted():
        raise FileExistsError(17, "File exists", str(site.folder))

    site.schedule.check_volume = unmounted
    for _ in range(2):
        with pytest.raises(FileExistsError):
            await site.back_up(days=1)
    (problem,) = await problems(site)
    assert problem.startswith(f"cannot write to {site.folder}: File exists")
    assert f"last complete backup: {at:%Y-%m-%d}" in problem
    assert f"Last complete backup: {name}" in await page(site)


async def test_a_generated_root_secret_is_a_problem_until_a_backup_has_it(site):
    site.schedule.is_secret_generated = True
    assert "backups lack the generated root secret" in (await problems(site))[0]
    site.schedule.passphrase = "correct horse battery"
    assert await problems(site) == [f"{(await newest(site)).name} lacks the generated root secret"]
    await site.back_up()
    assert await problems(site) == []
