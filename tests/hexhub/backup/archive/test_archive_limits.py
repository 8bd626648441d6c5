"""Archives report the objects that they cannot restore, and do not fill the disk."""

import asyncio
import json
import os
import shutil

import pytest

from hexhub.backup import catalog
from hexhub.backup.directory_listing import BackupFolder
from hexhub.backup.schedules import latest
from hexhub.domain.operations import backups
from tests.hexhub.backup.command_support import SECRET, printed_json
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated, run
from tests.hexhub.cli.diagnostics.route_checks import check_backups
from tests.hexhub.packages import package
from tests.hexhub.storage.clusters import bucket_settings
from tests.hexhub.storage.conftest import s3_server as s3_server
from tests.hexhub.storage.maintenance import doctor, path_of, publish, run_task


@pytest.fixture
def settings(tmp_path, monkeypatch):
    monkeypatch.setattr("hexhub.cli.doctor.run_checks", check_backups)
    return {"SECRET_KEY_BASE": SECRET, "HEXHUB_BACKUP_DIR": str(tmp_path / "backups")}


@pytest.fixture
async def last_object(tmp_path, settings):
    """The last of twelve tarballs that a scheduled tables-only archive references."""
    async with operated(tmp_path, **settings) as node:
        mara = await node.hub.user("mara")
        for letter in "abcdefghijkl":
            body = package(f"pine_{letter}")
            assert (await mara.publish(body)).status == 201
        node.hub.hub.backups.tables_only = True
        assert (await node("backup", "run")).code == 0
    return path_of(tmp_path / "data/storage", body)


async def restore(folder, location, *options):
    environ = {"SECRET_KEY_BASE": SECRET, "DATA_DIR": str(folder / "data")}
    arguments = ("backup", "restore", str(location), "--replace", "--json", *options)
    return await asyncio.to_thread(run, *arguments, environ=environ)


async def test_restore_lists_a_missing_object_before_it_replaces_the_hub(tmp_path, last_object):
    (file,) = tmp_path.glob("backups/hexhub-*")
    assert (await restore(tmp_path, file.parent, "--dry-run")).code == 0
    last_object.unlink()
    trial = await restore(tmp_path, file, "--dry-run")
    assert (trial.code, printed_json(trial)["missing"]) == (10, [last_object.name])
    assert not list(tmp_path.glob("data/replaced-*"))

    done = await restore(tmp_path, file.parent)
    assert (done.code, printed_json(done)["missing"]) == (10, [last_object.name])
    assert done.err.index("hexpm/pine_l 1.0.0 tarball") < done.err.index("moved the previous data")


async def test_a_hub_that_is_restored_without_its_objects_accepts_publishes(tmp_path, last_object):
    done = await restore(tmp_path / "new", tmp_path / "backups")
    assert len(printed_json(done)["missing"]) == 12
    async with operated(tmp_path / "new", SECRET_KEY_BASE=SECRET) as node:
        await publish(node.hub, "acorn")
        assert (await node("takeover", "--yes")).code == 0
    async with operated(tmp_path / "new", SECRET_KEY_BASE=SECRET) as node:
        await publish(node.hub, "birch")


async def test_unreadable_storage_is_reported_and_does_not_block_a_restore(tmp_path, last_object):
    last_object.unlink()
    last_object.symlink_to(last_object)
    done = await restore(tmp_path, tmp_path / "backups")
    result = printed_json(done)
    assert (done.code, result["objects_checked"], result["missing"]) == (0, False, [])
    assert "could not be checked" in done.err


@pytest.mark.extended
@pytest.mark.parametrize("tables_only", [False, True])
async def test_commands_and_pages_identify_a_tables_only_archive(tmp_path, settings, tables_only):
    folder = settings["HEXHUB_BACKUP_DIR"]
    settings["HEXHUB_BACKUP_TYPE"] = "tables-only" if tables_only else "archive"
    async with operated(tmp_path, **settings) as node:
        assert (await node("backup", "run")).code == 0
        for command in (("backup", "list"), ("backup", "list", folder)):
            assert ("tables-only" in (await node(*command)).err) == tables_only
            (entry,) = json.loads((await node(*command, "--json")).out)["backups"]
            assert (entry["complete"], entry["tables_only"]) == (True, tables_only)
        assert ("tables only" in (await node("backup", "verify", folder)).out) == tables_only
        assert "tables only" not in await doctor(node)  # the operator chose it
        await node.hub.user("root", password="correct horse battery", admin=True)
        browser = Browser(node.hub)
        await browser.sign_in("root", "correct horse battery")
        page = (await browser.get("/admin/backups")).text
        assert ("tables only" in page, "only the tables" in page) == (tables_only, tables_only)


async def test_an_archive_stops_before_the_disk_reserve(tmp_path, settings, monkeypatch):
    folder = tmp_path / "backups"
    async with operated(tmp_path, **settings) as node:
        assert (await node("backup", "run")).code == 0
        before = set(folder.iterdir())
        node.hub.clock.advance(60)
        monkeypatch.setattr("hexhub.backup.reserve.free_bytes", lambda path: (80 << 20) + 100)
        scheduled = await node("backup", "run")
        manual = await node("backup", "create", str(folder / "manual"), "--without-secrets")
        assert (scheduled.code, manual.code) == (6, 1)
        assert all("less than 80 MiB" in each.err for each in (scheduled, manual))
        assert set(folder.iterdir()) == before


async def test_a_restart_deletes_only_the_nodes_own_partial_archives(tmp_path, settings):
    own, foreign, unreadable = (
        tmp_path / f"backups/hexhub-2026010{day}T000000Z-incomplete.tar.gz.part" for day in "123"
    )
    async with operated(tmp_path, **settings) as node:
        assert (await node("backup", "run")).code == 0
        cluster = node.hub.hub.node.status().cluster
    (entry,) = catalog.list_directory(own.parent)
    shutil.copy(own.parent / entry.name, own)
    os.truncate(own, entry.size - 500)
    unreadable.write_bytes(b"unknown")
    async with operated(tmp_path / "other") as other:
        assert (await other("backup", "create", str(foreign), "--without-secrets")).code == 0

    await BackupFolder(own.parent).delete_partial(cluster, "another_member")
    assert own.exists()
    async with operated(tmp_path, **settings) as node:
        await run_task(node.hub, "backup_ownership")
    assert set(own.parent.glob("*.part")) == {foreign, unreadable}


async def report_after_a_backup_elsewhere(node):
    assert (await node("backup", "run")).code == 0
    assert "hub2" not in await doctor(node)
    outcome = backups.Outcome(at=node.hub.clock.now(), file="elsewhere")
    await node.hub.hub.store.transact(backups.record_outcome, "hub2", outcome)
    return await doctor(node)


async def test_doctor_names_the_member_that_has_the_latest_archive(tmp_path, settings, monkeypatch):
    async with operated(tmp_path, **settings) as node:
        with monkeypatch.context() as patch:
            patch.setattr(latest, "_other_members", lambda node: {"hub2"})
            assert "UTC on hub2" in await report_after_a_backup_elsewhere(node)
        assert "bad: elsewhere is missing" in await doctor(node)  # hub2 has left with it


async def test_doctor_fails_if_members_back_up_to_different_prefixes(tmp_path, settings, s3_server):
    s3 = await bucket_settings(s3_server)
    settings["HEXHUB_BACKUP_DIR"] = f"s3://{s3['s3_bucket']}/backups"
    async with operated(tmp_path, **settings, **s3) as node:
        assert "bad: the latest backup, which hub2" in await report_after_a_backup_elsewhere(node)
