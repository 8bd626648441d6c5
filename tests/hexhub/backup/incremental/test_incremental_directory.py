"""Incremental backups in a directory: copies, damage, space, and archives beside them."""

import asyncio
import errno
import os
import shutil
import threading
import tracemalloc
from pathlib import Path
from unittest.mock import Mock

import pytest

from hexhub.backup import SMALL_MAX, ignore_progress
from hexhub.backup.incremental.directory_backend import PRUNING_ROOM, BackupDirectory
from hexhub.backup.incremental.inventory import Inventory
from hexhub.backup.ownership import NotOwner
from hexhub.backup.restoring import replacement
from hexhub.backup.schedules.base import IncompleteBackup
from hexhub.backup.schedules.directory_archives import ArchiveSchedule
from hexhub.errors import StorageFull
from hexhub.monitoring.findings.backups import check_backups
from hexhub.storage.spool import Spool
from tests.hexhub.backup.command_support import printed_json
from tests.hexhub.backup.local_site import CACHED, local_site
from tests.hexhub.browser import Browser
from tests.hexhub.storage.decay import decay
from tests.hexhub.storage.maintenance import cache_file, path_of

pytestmark = pytest.mark.extended


@pytest.fixture
async def site(tmp_path, monkeypatch):
    async with local_site(tmp_path, monkeypatch, "incremental") as site:
        await site.back_up()
        yield site


async def test_each_object_is_copied_once_and_a_copy_of_the_directory_restores(site, tmp_path):
    first = site.blob(CACHED).stat()
    assert (await site.back_up(days=1)).size < len(CACHED) / 10
    assert (first.st_nlink, first.st_mode & 0o777) == (1, 0o600)
    assert site.blob(CACHED).stat().st_ino == first.st_ino

    copy = shutil.copytree(site.folder, tmp_path / "copy", ignore=shutil.ignore_patterns(".*"))
    shutil.rmtree(site.folder)
    output = await site.offline("restore", location=copy)
    assert (output.code, "warning" in output.err) == (0, False)
    for body in (site.acorn, CACHED):
        assert path_of(tmp_path / "new/data/storage", body).read_bytes() == body


async def test_a_copy_without_any_one_file_fails_verification(site):
    for path in [*site.folder.glob("blobs/*/*"), *site.folder.glob("manifests/*")]:
        content = path.read_bytes()
        path.unlink()
        assert (await site.offline("verify")).code in (3, 7, 10), path
        path.write_bytes(content)
    assert (await site.offline("verify")).code == 0


async def test_a_copy_without_the_newest_manifest_is_reported_and_still_restores(site, tmp_path):
    earlier, name = site.hub.now().isoformat(), (await site.back_up()).file
    for folder in ("intents", "manifests"):
        (site.folder / folder / name).unlink()
    for command in ("verify", "restore"):
        output = await site.offline(command)
        assert (output.code, name in output.err) == (10, True)
    assert (tmp_path / "new/data/cluster").is_dir()
    assert (await site.offline("verify", "--at", earlier)).code == 0


@pytest.mark.parametrize(("damage", "code"), [("manifest", 10), ("tables", 7), ("object", 10)])
async def test_an_incomplete_copy_names_the_previous_backup(site, damage, code):
    (previous,), before = site.names(), set(site.folder.glob("blobs/*/*"))
    await cache_file(site.node.hub, CACHED[::-1])
    newest = site.folder / "manifests" / (await site.back_up()).file
    assert (await site.offline("list")).err == ""
    if damage == "manifest":
        newest.write_bytes(newest.read_bytes()[:100])
    added = set(site.folder.glob("blobs/*/*")) - before
    for path in {"tables": added, "object": [site.blob(CACHED[::-1])]}.get(damage, ()):
        path.unlink()
    listed = await site.offline("list", "--json")
    assert [each["complete"] for each in printed_json(listed)["backups"]] == [False, True]
    time = listed.err.partition(f"{previous}: select it with --at ")[2].strip()
    assert (await site.offline("verify", "--at", time)).code == 0
    for command in ("verify", "restore"):
        output = await site.offline(command)
        assert (output.code, previous in output.out + output.err) == (code, True)


async def test_a_listing_reads_no_more_of_a_manifest_than_its_limit(site):
    newest = site.folder / "manifests" / (await site.back_up()).file
    os.truncate(newest, 8 * SMALL_MAX)
    tracemalloc.start()
    try:
        listed = printed_json(await site.offline("list", "--json"))
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert [each["complete"] for each in listed["backups"]] == [False, True]
    assert peak < 4 * SMALL_MAX


@pytest.mark.parametrize("is_removed", [False, True])
async def test_a_tables_only_restore_names_a_release_that_the_upstream_removed(
    site, tmp_path, is_removed
):
    if is_removed:
        await site.mark_removed()
    archive = tmp_path / "tables.tar.gz"
    create = ("backup", "create", "--tables-only", "--without-secrets", str(archive))
    assert (await site.node(*create)).code == 0
    output = await site.offline("restore", location=archive)
    # The new storage also lacks the published release.
    assert (output.code, "mirror tarballs/" in output.out + output.err) == (10, is_removed)


async def test_a_replacement_moves_no_file_of_the_backups(site):
    await site.evict()
    for _ in range(3):  # pruning creates the remaining directories
        await site.back_up(days=2)
    assert replacement.set_aside(site.folder, []) is None


async def test_a_filling_volume_is_a_problem_before_a_backup_fails(site, monkeypatch):
    usage = shutil.disk_usage(site.folder)
    for free, levels in ((30 << 30, []), (129 << 20, []), (127 << 20, ["bad"])):
        now = usage._replace(total=100 << 30, used=(100 << 30) - free, free=free)
        monkeypatch.setattr(shutil, "disk_usage", lambda _, now=now: now)
        found = check_backups(
            printed_json(await site.node("backup", "list", "--json")), site.hub.now()
        )
        assert [each.level for each in found if each.about == "backup space"] == levels


async def test_a_lower_retention_is_not_advised_if_it_frees_too_little(site, monkeypatch):
    await site.back_up(days=1)
    await cache_file(site.node.hub, CACHED[::-1])
    site.limit_volume(monkeypatch, site.used() + PRUNING_ROOM + len(CACHED) // 2)
    with pytest.raises(StorageFull, match=r": enlarge its volume$"):
        await site.back_up(days=30)


async def test_a_file_without_permissions_is_named_and_replaced(site, monkeypatch):
    path, open_file = site.blob(CACHED), Path.open
    inode = path.stat().st_ino

    def refuse(self, *arguments, **options):
        if self == path and path.stat().st_ino == inode:
            raise PermissionError(errno.EACCES, "Permission denied")
        return open_file(self, *arguments, **options)

    monkeypatch.setattr(Path, "open", refuse)
    assert f"{path} cannot be read" in (await site.offline("verify")).err
    await site.back_up()
    assert (await site.offline("verify")).code == 0


async def test_the_backup_after_a_failed_verification_repairs_it(site):
    name = (await site.back_up()).file
    decay(site.blob(site.acorn))
    assert (await site.schedule.verify(name, ignore_progress)).missing
    await site.back_up()
    assert (await site.offline("verify")).code == 0


async def test_a_backup_that_stops_pruning_is_named(site):
    (name,) = site.names()
    for path in site.folder.glob("blobs/*/*"):
        path.write_bytes(b"")
    assert f"delete manifests/{name}" in (await site.back_up()).warning
    (site.folder / "manifests" / name).unlink()
    assert (await site.back_up()).warning is None


async def test_an_incomplete_restore_names_the_release(site):
    site.blob(site.acorn).write_bytes(site.acorn[:100])
    for command in ("verify", "restore"):
        output = await site.offline(command)
        assert (output.code, "hexpm/acorn 1.0.0 tarball" in output.out) == (10, True)


async def test_the_daily_check_replaces_corrupt_objects_in_every_backup(site):
    earlier = (await site.back_up()).file
    for body in (site.acorn, CACHED):
        decay(site.blob(body))
    assert (await site.back_up(days=1)).warning is None
    assert (await site.offline("verify", location=site.folder / "manifests" / earlier)).code == 0


async def test_a_rescan_replaces_corrupt_tables(site):
    await site.back_up()
    for path in site.folder.glob("blobs/*/*"):
        path.write_bytes(b"")
    site.clock.advance(2)
    await site.node("backup", "run", "--rescan")
    assert (await site.offline("verify")).code == 0


async def test_an_irreparable_object_is_reported_until_its_backups_expire(site):
    decay(site.blob(CACHED))
    await site.evict()
    assert str(site.blob(CACHED)) in (await site.back_up(days=1)).warning
    assert (await site.back_up(days=1)).warning is None
    assert not site.blob(CACHED).exists()


async def test_the_next_backup_is_whole_after_an_operator_deleted_all_files(site):
    for each in site.folder.glob("[!.]*"):
        shutil.rmtree(each) if each.is_dir() else each.unlink()
    await site.back_up()
    assert (await site.offline("verify")).code == 0


async def test_only_the_temporary_files_of_backups_are_deleted(site):
    own, other = (site.folder / "blobs" / name for name in (f"{'a' * 32}.part", "notes.part"))
    own.touch()
    other.touch()
    await site.back_up()
    assert (own.exists(), other.exists()) == (False, True)


async def test_neither_type_prunes_the_other_and_the_newest_is_selected(site):
    incremental, first = site.schedule, site.names()
    site.schedule = ArchiveSchedule(
        folder=site.folder, every=incremental.every, keep=1, passphrase=None
    )
    archive = (await site.back_up()).file
    assert site.names() == [*first, archive]
    assert archive in (await site.offline("verify")).out

    site.schedule = incremental
    names = [(await site.back_up(days=1)).file for _ in range(3)]
    listed = printed_json(await site.node("backup", "list", "--json"))["backups"]
    assert [each["name"] for each in listed] == [names[2], names[1], archive]
    assert names[2] in (await site.offline("verify")).out

    await site.node.hub.user("root", password="a good password", admin=True)
    browser = Browser(site.node.hub)
    await browser.sign_in("root", "a good password")
    page = (await browser.get("/admin/backups")).text
    assert (page.count("/backups/verify"), page.count("/backups/download")) == (3, 1)


async def test_another_hubs_backups_are_neither_adopted_nor_pruned(site, tmp_path, monkeypatch):
    (name,) = site.names()
    shutil.rmtree(site.folder / ".hexhub-backup")
    async with local_site(tmp_path, monkeypatch, "incremental", "other") as other:
        await other.evict()
        with pytest.raises(NotOwner):
            await other.back_up()
        saved = site.folder.rename(tmp_path / "saved")
        await other.back_up(days=1)
        shutil.copytree(saved, site.folder, dirs_exist_ok=True)
        for _ in range(3):
            await other.back_up(days=1)
    assert (await site.offline("verify", location=site.folder / "manifests" / name)).code == 0


async def test_a_run_that_does_not_fit_returns_its_space_and_a_lower_retention_frees_more(
    site, monkeypatch
):
    await site.evict()
    await site.back_up(days=1)
    await cache_file(site.node.hub, CACHED[::-1])
    before = site.names(), site.used()
    site.limit_volume(monkeypatch, site.used() + PRUNING_ROOM + len(CACHED) // 2)
    with pytest.raises(StorageFull, match="lower HEXHUB_BACKUP_KEEP"):
        await site.back_up(days=30)
    assert (site.names(), site.used()) == before

    site.schedule.keep = 1
    await site.back_up()
    assert (await site.offline("verify")).code == 0


@pytest.mark.parametrize("kind", ["archive", "incremental"])
async def test_a_cached_file_is_omitted_unless_the_upstream_removed_it(tmp_path, monkeypatch, kind):
    async with local_site(tmp_path, monkeypatch, kind) as site:
        decay(site.live(CACHED))
        output = await site.node("backup", "run")
        assert (output.code, "this backup lacks: 1" in output.err) == (0, True)
        assert (await site.offline("verify")).code == 0

        await site.mark_removed()
        with pytest.raises(IncompleteBackup, match="mirror tarballs/"):
            await site.back_up()
        assert "mirror tarballs/" in (await site.offline("restore", "--include-incomplete")).out


@pytest.mark.parametrize("kind", ["archive", "incremental"])
async def test_the_last_intact_copy_of_a_removed_release_is_retained(tmp_path, monkeypatch, kind):
    async with local_site(tmp_path, monkeypatch, kind) as site:
        await site.back_up()
        await site.mark_removed()
        decay(site.live(CACHED))
        for _ in range(3):
            site.clock.advance(86400)
            await site.node("backup", "run")
        assert (await site.offline("restore")).code == 0
    assert path_of(tmp_path / "new/data/storage", CACHED).read_bytes() == CACHED


async def test_concurrent_writes_share_the_remaining_space(tmp_path):
    both = threading.Barrier(2, timeout=60)

    def measure_room():
        both.wait()
        return PRUNING_ROOM + 150

    backend = BackupDirectory(tmp_path, Mock(room=measure_room))
    spool, stored = Spool(tmp_path / "spool"), Inventory()
    uploads = (stored.upload(backend, spool.small(each * 100)) for each in (b"a", b"b"))
    results = await asyncio.gather(*uploads, return_exceptions=True)
    assert errno.ENOSPC in [each.errno for each in results if each]
