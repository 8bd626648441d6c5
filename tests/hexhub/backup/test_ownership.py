"""Empty hubs and stale copies neither displace a hub's backups nor delete its objects."""

import asyncio
import errno
import json
import os
import shutil
import stat
from contextlib import asynccontextmanager
from datetime import timedelta
from unittest.mock import patch

import pytest

from cluster import NoLeader
from hexhub.backup import Header
from hexhub.backup.archive import read
from hexhub.backup.directory_listing import BackupFolder
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.ownership import ledger
from hexhub.storage.ownership.rule import EMPTY_PREDECESSOR
from tests.hexhub.backup.command_support import SECRET, printed_json
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated, run
from tests.hexhub.cli.diagnostics.route_checks import check_backups, check_storage
from tests.hexhub.storage.maintenance import (
    backdate,
    cache_file,
    doctor,
    path_of,
    plant,
    publish,
    run_task,
    storage_checks_only as storage_checks_only,
)
from tests.support.clock import ManualClock

pytestmark = pytest.mark.extended


class Site:
    """The storage and the backup directory that several data directories use."""

    def __init__(self, folder):
        self.folder, self.storage, self.backups = folder, folder / "shared", folder / "backups"
        self.elapsed = timedelta()
        self.settings = {
            "STORAGE_PATH": str(self.storage),
            "SECRET_KEY_BASE": SECRET,
            "HEXHUB_BACKUP_DIR": str(self.backups),
            "HEXHUB_BACKUP_KEEP": "2",
        }

    @asynccontextmanager
    async def start(self, name, **more):
        async with operated(self.folder / name, **(self.settings | more)) as node:
            node.hub.clock.ahead = self.elapsed
            node.hub.timings.probation_s = 0
            yield node

    def copy(self, source, target):
        shutil.rmtree(self.folder / target, ignore_errors=True)
        ignore = shutil.ignore_patterns("*.sock")
        shutil.copytree(self.folder / source, self.folder / target, ignore=ignore)

    def files(self):
        return sorted(path.name for path in self.backups.glob("hexhub-*"))

    async def try_backup(self, node, seconds=2):
        self.elapsed += timedelta(seconds=seconds)
        node.hub.clock.ahead = self.elapsed
        return await node("backup", "run", "--json")

    async def back_up(self, node, seconds=2):
        output = await self.try_backup(node, seconds)
        assert output.code == 0, output
        return printed_json(output)["name"]

    async def restore(self, name, *options):
        """Restore from the directory, and return the name of the selected file."""
        environ = self.settings | {"DATA_DIR": str(self.folder / name / "data")}
        words = ("backup", "restore", str(self.backups), "--json", *options)
        output = await asyncio.to_thread(run, *words, environ=environ)
        assert output.code == 0, output
        return printed_json(output)["file"].rpartition("/")[2]

    async def assert_blocked(self, node):
        backdate(self.storage)
        before = self.files(), set(self.storage.glob("??/*"))
        assert (await self.try_backup(node)).code == 5
        assert (await node("storage", "sweep")).code == 5
        for task in ("backup", "storage_sweep", "removed_objects"):
            await run_task(node.hub, task)
        assert (self.files(), set(self.storage.glob("??/*"))) == before
        assert (await node("doctor")).code != 0

    async def assert_owner(self, node):
        garbage = plant(self.storage, b"garbage")
        backdate(self.storage)
        assert (await node("storage", "sweep")).code == 0
        assert not garbage.exists()
        await self.back_up(node)
        assert (await node("doctor")).code == 0


@pytest.fixture
def site(tmp_path, monkeypatch, storage_checks_only):
    def checks(options):
        return [*check_storage(options), *check_backups(options)]

    monkeypatch.setattr("hexhub.cli.doctor.run_checks", checks)
    return Site(tmp_path)


async def check_ownership(node):
    for task in ("storage_ownership", "backup_ownership"):
        await run_task(node.hub, task)


async def create_hub(site):
    async with site.start("hub") as node:
        await publish(node.hub, "acorn")
        await site.assert_owner(node)


@pytest.mark.parametrize("marked", [True, False])
@pytest.mark.parametrize("storage", ["shared", "lost"])
async def test_an_empty_hub_advises_a_restore_and_displaces_nothing(site, marked, storage):
    await create_hub(site)
    files = site.files()
    if not marked:
        shutil.rmtree(site.backups / ".hexhub-backup")
    async with site.start("empty", STORAGE_PATH=str(site.folder / storage)) as node:
        await check_ownership(node)
        health = json.loads((await node.hub.nobody.get("/health")).body)
        assert "hexhub backup restore" in health["parts"]["data"]["advice"]
        assert "hexhub backup restore" in await doctor(node)
        assert (await node("doctor")).code != 0
        commands = [("backup", "run"), ("backup", "claim"), ("takeover",)]
        for command in commands + [("storage", "claim")] * (storage == "shared"):
            refused = await node(*command)
            assert (refused.code, "hexhub backup restore" in refused.err) == (5, True), refused
        assert not (site.folder / "lost/.hexhub").exists()
        await publish(node.hub, "birch")  # a CI job does not make it the owner
        assert (await site.try_backup(node)).code == 5
    assert site.files() == files == [await site.restore("new")]


async def test_backups_that_were_copied_into_the_directory_of_an_empty_hub_are_restored(site):
    await create_hub(site)
    (name,) = site.files()
    offsite = site.backups.rename(site.folder / "offsite")
    async with site.start("empty") as node:
        await site.back_up(node)
        shutil.copy(offsite / name, site.backups)
        for _ in range(3):
            await site.back_up(node)
    assert await site.restore("new") == name


async def add_data(node, kind):
    if kind == "key":
        await node.hub.user("mara")
    elif kind == "rule":
        assert (await node("rules", "deny", "evil")).code == 0
    elif kind == "release":
        await publish(node.hub, "acorn")
    else:
        await cache_file(node.hub, b"cached")


@pytest.mark.parametrize(
    ("lost", "replacement", "is_older"),
    [
        ("key", "file", False),
        ("key", "file", True),
        ("rule", "file", False),
        ("release", "key", False),
    ],
)
async def test_restore_prefers_the_lost_hub_to_its_replacement(
    site, monkeypatch, lost, replacement, is_older
):
    if is_older:
        monkeypatch.setattr(
            "hexhub.backup.archive.write.Header", lambda has_keys, **rest: Header(**rest)
        )
        monkeypatch.setattr("hexhub.backup.directory_listing.EMPTY_BACKUP_BYTES_MAX", 0)
    real, _ = await back_up_two_hubs(site, lost, replacement)
    assert read.read_header(site.backups / real)[0].empty == (lost != "release")
    assert await site.restore("new", "--dry-run") == real


async def test_restore_warns_if_either_hub_may_be_the_real_one(site):
    real, unused = await back_up_two_hubs(site, "file", "file")
    environ = site.settings | {"DATA_DIR": str(site.folder / "new")}
    words = ("backup", "restore", str(site.backups), "--dry-run")
    output = await asyncio.to_thread(run, *words, environ=environ)
    assert f"warning: using {unused}, whose hub had no releases. {real} is" in output.err


async def back_up_two_hubs(site, lost, replacement):
    async with site.start("lost") as node:
        await add_data(node, lost)
        real = await site.back_up(node)
    offsite = site.backups.rename(site.folder / "offsite")
    async with site.start("replacement") as node:
        await add_data(node, replacement)
        own = await site.back_up(node)
    shutil.copy(offsite / real, site.backups)
    return real, own


async def test_a_rolled_back_mirror_takes_over_its_own_locations(site):
    async with site.start("hub") as node:
        await add_data(node, "file")
    site.copy("hub", "snapshot")
    async with site.start("hub") as node:
        await site.assert_owner(node)
    async with site.start("snapshot") as node:
        await site.assert_blocked(node)
        assert "another hub" not in await doctor(node)
        assert (await node("takeover")).code == 0
        await site.assert_owner(node)


async def test_the_backups_of_a_mirror_with_keys_do_not_expire_when_it_joins(site):
    async with site.start("joining") as node:
        await add_data(node, "key")
        await node.hub.hub.files.collector.ownership.dissolve()
    assert not (node.data_dir / "cluster" / EMPTY_PREDECESSOR).exists()


async def test_force_lets_an_empty_hub_start_over(site):
    await create_hub(site)
    async with site.start("empty") as node:
        assert (await node("takeover", "--force")).code == 0
        await site.assert_owner(node)
        assert "data" not in json.loads((await node.hub.nobody.get("/health")).body)["parts"]


async def test_one_takeover_resumes_collection_and_backups_after_a_restore(site):
    await create_hub(site)
    await site.restore("new")
    async with site.start("new") as node:
        assert "storage: needs a takeover" in (await node("takeover", "--dry-run")).out
        for each in printed_json(await node("takeover", "--dry-run", "--json")).values():
            assert (each["ownership"], each["state"]) == ("foreign", "needs_takeover")
        await node.hub.user("root", password="correct horse battery", admin=True)
        browser = Browser(node.hub)
        await browser.sign_in("root", "correct horse battery")
        for page in ("/admin/storage", "/admin/backups"):
            assert "hexhub takeover" in (await browser.get(page)).text
        await site.assert_blocked(node)
        assert (await node("takeover", "--yes")).code == 0
        await site.assert_owner(node)
        assert [site.files()[-1], await site.back_up(node)] == site.files()
    async with site.start("hub") as original:
        await site.assert_blocked(original)


async def test_doctor_passes_between_a_takeover_and_the_next_backup(site):
    await create_hub(site)
    await site.restore("new")
    async with site.start("new") as node:
        await run_task(node.hub, "backup")
        assert (await site.try_backup(node)).code == 5
        assert "If no other hub uses it, run `hexhub takeover`" in await doctor(node)
        assert (await node("takeover", "--yes")).code == 0
        assert (await node("doctor")).code == 0


async def test_a_refusal_is_replicated_until_any_member_takes_over(site):
    async def latest_error():
        await run_task(node.hub, "backup_ownership")
        result = printed_json(await node("backup", "list", "--json"))["latest_result"]
        return result and result.get("error")

    await create_hub(site)
    await site.restore("new")
    async with site.start("new") as node:
        await run_task(node.hub, "backup")
        # A member with another directory has only this record to fail its `doctor`.
        assert "hexhub takeover" in await latest_error()
        with patch("hexhub.backup.schedules.base._clear_refusal"):  # as on another member
            assert (await node("takeover", "--yes")).code == 0
        assert await latest_error() is None


@pytest.mark.parametrize("tables_only", [False, True])
async def test_replace_retains_the_objects_in_the_data_directory_until_a_takeover(
    site, tables_only
):
    data, file = site.folder / "hub/data", str(site.folder / "hub.tar.gz")
    # The storage stays in place for a backup without objects, and if a setting names it.
    settings = {"SECRET_KEY_BASE": SECRET}
    settings |= {} if tables_only else {"STORAGE_PATH": str(data / "storage")}
    async with operated(data.parent, **settings) as node:
        await publish(node.hub, "acorn")
        options = ["--tables-only"] * tables_only
        assert (await node("backup", "create", file, "--without-secrets", *options)).code == 0
        await publish(node.hub, "birch")
    environ = settings | {"DATA_DIR": str(data)}
    output = await asyncio.to_thread(run, "backup", "restore", file, "--replace", environ=environ)
    assert output.code == 0, output
    backdate(data / "storage")
    async with operated(data.parent, **settings) as node:
        await run_task(node.hub, "storage_sweep")
        assert len(list(data.glob("storage/??/*"))) == 2
        assert (await node("takeover", "--yes")).code == 0
        await run_task(node.hub, "storage_sweep")
        assert len(list(data.glob("storage/??/*"))) == 1


async def test_a_takeover_covers_the_directories_of_other_members(site):
    await create_hub(site)
    await site.restore("new")
    elsewhere = {name: str(site.folder / name) for name in ("STORAGE_PATH", "HEXHUB_BACKUP_DIR")}
    async with site.start("new", **elsewhere) as node:
        assert (await node("takeover")).code == 0
    async with site.start("new") as node:
        await site.assert_owner(node)
    async with site.start("hub") as original:
        assert (await original("takeover")).code == 0
    async with site.start("new") as node:  # the earlier takeover does not undo this one
        await site.assert_blocked(node)


async def test_an_upgraded_hub_adopts_its_directory_but_prunes_only_its_own_files(site):
    async with site.start("other", STORAGE_PATH=str(site.folder / "other-storage")) as other:
        foreign = await site.back_up(other)
    shutil.rmtree(site.backups / ".hexhub-backup")
    (site.backups / foreign).rename(site.folder / foreign)
    await create_hub(site)
    (site.folder / foreign).rename(site.backups / foreign)
    await site.restore("drill")
    shutil.rmtree(site.backups / ".hexhub-backup")  # earlier releases wrote no markers

    async with site.start("drill") as drill:
        await site.assert_blocked(drill)
    async with site.start("hub") as node:
        created = [await site.back_up(node) for _ in range(3)]
    assert site.files() == [foreign, *created[1:]]


async def test_a_rolled_back_hub_is_stale_even_after_its_log_has_caught_up(site):
    await create_hub(site)
    site.copy("hub", "snapshot")
    async with site.start("hub") as node:
        for name in ("birch", "cedar", "dogwood"):
            await publish(node.hub, name)
        await check_ownership(node)
        await site.back_up(node)
    site.copy("snapshot", "hub")
    async with site.start("hub") as node:
        await site.assert_blocked(node)
        assert "stale copy" in await doctor(node)
        assert (await node("takeover")).code == 0
        await site.assert_owner(node)
    # The replaced history has the higher log index.
    assert await site.restore("new", "--dry-run") == site.files()[-1]

    site.copy("snapshot", "hub")
    async with site.start("hub") as node:
        for _ in range(60):
            await node.hub.hub.store.transact(ledger.issue_token, "storage", cluster_of(node), "s")
        await site.assert_blocked(node)


def cluster_of(node):
    return node.hub.hub.node.status().cluster


async def test_a_stale_clone_does_not_stop_the_backups_of_the_original(site):
    await create_hub(site)
    site.copy("hub", "clone")
    async with site.start("hub") as original:
        await check_ownership(original)
        async with site.start("clone") as clone:
            await site.assert_blocked(clone)
            await site.back_up(original)
            assert (await original("storage", "sweep")).code == 5
            assert "a copy of this hub" in await doctor(original)
        assert (await original("takeover")).code == 0
        await site.assert_owner(original)


async def test_an_idle_original_objects_to_a_clone_that_acts_first(site, monkeypatch):
    async with site.start("hub") as original:
        acorn = path_of(site.storage, await publish(original.hub, "acorn"))
        await site.assert_owner(original)
        site.copy("hub", "clone")
        async with site.start("clone") as clone:
            hub, waited = clone.hub.hub, []
            await hub.store.transact(
                removals.remove_package, OPERATOR, "hexpm", "acorn", "test", hub.now()
            )

            async def pass_probation(seconds, wake=None):
                if wake is not None:  # a background task
                    await ManualClock.sleep(hub.clock, seconds, wake=wake)
                    return
                waited.append(seconds)
                await run_task(original.hub, ("storage", "backup")[len(waited) - 1] + "_ownership")

            hub.timings.probation_s = 600
            monkeypatch.setattr(hub.clock, "sleep", pass_probation)
            await run_task(clone.hub, "removed_objects")
            for node in (clone, original):
                await site.assert_blocked(node)
            assert (acorn.exists(), len(waited)) == (True, 2)
        assert (await original("takeover")).code == 0
        await site.assert_owner(original)


async def test_crashes_moves_and_new_names_raise_no_false_alarm(site, monkeypatch):
    monkeypatch.setattr(ledger, "SESSIONS_MAX", 2)
    await create_hub(site)

    async def crash(*arguments):
        raise OSError("crashed before the marker was written")

    for _ in range(3):  # the session of the stored token is eventually forgotten
        async with site.start("hub") as node:
            with monkeypatch.context() as patch:
                for destination in (LocalStorage, BackupFolder):
                    patch.setattr(destination, "write_marker", crash)
                for task in ("storage_ownership", "backup_ownership"):
                    with pytest.raises(OSError, match="crashed"):
                        await run_task(node.hub, task)
    site.copy("hub", "moved")
    async with site.start("moved", NODE_NAME="renamed") as node:
        await site.assert_owner(node)


async def test_a_lagging_member_catches_up_before_it_reports_a_stale_copy(site, monkeypatch):
    await create_hub(site)
    async with site.start("hub") as node:
        store, ownership = node.hub.hub.store, node.hub.hub.files.collector.ownership
        marker = site.storage / ".hexhub/fence"
        token = json.loads(marker.read_text())
        marker.write_text(
            json.dumps(token | {"session": "leader", "counter": token["counter"] + 1})
        )

        async def fail():
            raise NoLeader("there is no leader")

        async def catch_up():
            await store.transact(ledger.issue_token, "storage", cluster_of(node), "leader")

        for barrier, state in ((fail, "unknown"), (catch_up, "owned")):
            monkeypatch.setattr(store, "barrier", barrier)
            assert (await ownership.refresh()).state == state


async def test_a_cluster_inherits_the_directory_of_an_empty_node_that_joined(site):
    await create_hub(site)
    own = {"HEXHUB_BACKUP_DIR": str(site.folder / "own")}
    async with site.start("joining", **own) as node:
        await site.back_up(node)
        await node.hub.hub.files.collector.ownership.dissolve()
    shutil.copy(node.data_dir / "cluster" / EMPTY_PREDECESSOR, site.folder / "hub/data/cluster")
    async with site.start("hub", **own) as node:
        await site.back_up(node)


async def test_the_token_advances_after_a_change_but_not_while_idle(site):
    await create_hub(site)
    async with site.start("hub") as node:
        await check_ownership(node)
        store, marker = node.hub.hub.store, site.storage / ".hexhub/fence"
        applied, token = store.applied, marker.read_bytes()
        await check_ownership(node)
        assert (store.applied, marker.read_bytes()) == (applied, token)
        await publish(node.hub, "birch")
        await check_ownership(node)
        assert marker.read_bytes() != token


async def test_restore_and_pruning_follow_the_log_after_a_clock_correction(site):
    async with site.start("hub") as node:
        await publish(node.hub, "acorn")
        ahead = [await site.back_up(node, seconds) for seconds in (600, 2)]
        corrected = [await site.back_up(node, seconds) for seconds in (-600, 2)]
    assert site.files() == corrected
    assert min(ahead) > max(corrected)
    async with site.start("hub") as node:
        await site.back_up(node, 600)
        newest = await site.back_up(node, -590)
    assert await site.restore("new", "--dry-run") == newest


async def leave_empty_backup(site, seconds=2):
    """Add a 0.3.0 backup of a hub without releases to the directory, and remove all markers."""
    own = {
        name: str(site.folder / "single" / name) for name in ("STORAGE_PATH", "HEXHUB_BACKUP_DIR")
    }
    (site.folder / "single").mkdir()
    async with site.start("single", **own) as node:
        with patch("hexhub.backup.archive.write.Header", lambda empty, **fields: Header(**fields)):
            name = await site.back_up(node, seconds)
    site.backups.mkdir(exist_ok=True)
    shutil.copy(site.folder / "single/HEXHUB_BACKUP_DIR" / name, site.backups)
    assert read.read_header(site.backups / name)[0].empty is None
    shutil.rmtree(site.backups / ".hexhub-backup", ignore_errors=True)
    return name


async def test_an_upgraded_mirror_ignores_the_backup_of_a_node_that_joined_it(site):
    leftover = await leave_empty_backup(site)
    async with site.start("hub", HEXHUB_BACKUP_DIR=str(site.folder / "leader")) as node:
        await site.back_up(node)
    async with site.start("hub") as node:
        await site.back_up(node)
    assert site.files()[-1] == await site.restore("new", "--dry-run")
    assert leftover in site.files()


async def test_a_recent_backup_of_a_node_that_joined_does_not_delay_the_schedule(site):
    async with site.start("hub") as node:
        await publish(node.hub, "acorn")
    leftover = await leave_empty_backup(site)
    site.elapsed += timedelta(seconds=2)
    async with site.start("hub") as node:
        await run_task(node.hub, "backup")
    assert len(site.files()) == 2
    assert await site.restore("new", "--dry-run") != leftover


@pytest.mark.parametrize("content", [b"", b"truncated"])
async def test_an_unreadable_file_does_not_stop_the_backups_of_an_upgraded_hub(site, content):
    await create_hub(site)
    shutil.rmtree(site.backups / ".hexhub-backup")
    (site.backups / "hexhub-20990101T000000Z.tar.gz").write_bytes(content)
    async with site.start("hub") as node:
        await site.back_up(node)


async def test_the_later_backup_of_an_empty_hub_is_not_adopted_or_restored(site):
    await create_hub(site)
    [real] = site.files()
    await leave_empty_backup(site)
    async with site.start("single", STORAGE_PATH=str(site.folder / "single/STORAGE_PATH")) as node:
        assert (await site.try_backup(node)).code == 5
        assert await site.restore("new", "--dry-run") == real
        assert (await node("takeover", "--force")).code == 0
        assert await site.back_up(node) == await site.restore("new", "--dry-run")


async def test_a_takeover_elsewhere_does_not_displace_an_original_that_is_in_use(site):
    await create_hub(site)
    await site.restore("staging")
    elsewhere = {name: str(site.folder / name) for name in ("STORAGE_PATH", "HEXHUB_BACKUP_DIR")}
    async with site.start("staging", **elsewhere) as node:
        assert (await node("takeover")).code == 0
    async with site.start("hub") as original:
        await site.assert_owner(original)
    async with site.start("staging") as node:
        await site.assert_blocked(node)


async def test_members_with_different_user_ids_can_use_the_markers(tmp_path):
    tmp_path.chmod(0o1777)
    previous = os.umask(0o077)  # as in the systemd unit
    try:
        await BackupFolder(tmp_path).write_marker("owner", b"{}")
    finally:
        os.umask(previous)
    markers = tmp_path / ".hexhub-backup"
    assert stat.S_IMODE(markers.stat().st_mode) == 0o777
    assert stat.S_IMODE((markers / "owner").stat().st_mode) == 0o644


async def test_backups_work_on_a_share_that_cannot_sync_directories(site, monkeypatch):
    site.backups.mkdir()
    real_fsync = os.fsync

    def fsync(descriptor):
        shares = (each for each in (site.backups, site.backups / ".hexhub-backup") if each.exists())
        if any(os.path.samestat(os.fstat(descriptor), each.stat()) for each in shares):
            raise OSError(errno.EINVAL, "Invalid argument")
        real_fsync(descriptor)

    monkeypatch.setattr(os, "fsync", fsync)
    await create_hub(site)


async def test_a_restore_needs_no_temporary_directory(site, monkeypatch):
    await create_hub(site)

    def fail():
        raise FileNotFoundError("No usable temporary directory found")

    monkeypatch.setattr("tempfile.gettempdir", fail)
    (site.folder / "new/data").mkdir(parents=True)
    assert [await site.restore("new")] == site.files()


async def test_a_read_only_directory_can_be_listed_and_restored(site, monkeypatch):
    await create_hub(site)
    shutil.rmtree(site.backups / ".hexhub-backup")

    async def fail(*arguments):
        raise OSError(errno.EROFS, "Read-only file system")

    monkeypatch.setattr(BackupFolder, "write_marker", fail)
    async with site.start("hub") as node:
        listed = await node("backup", "list")
        assert (listed.code, site.files()[0] in listed.out) == (0, True), listed
        assert "Read-only file system" in await doctor(node)
        assert (await site.try_backup(node)).code == 6
    assert [await site.restore("new")] == site.files()
