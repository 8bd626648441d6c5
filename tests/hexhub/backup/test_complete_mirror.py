"""Backups omit the files that only the complete mirror needs, and a restore deletes their rows."""

import hashlib
import json
from unittest.mock import Mock

import pytest

from cluster import DiskFull
from hexhub.backup.schedules.directory_archives import minimum_size
from hexhub.domain.operations import complete_mirror
from hexhub.schema import CachedFile, FillFailure
from tests.hexhub.backup.archives import backup
from tests.hexhub.backup.command_support import SECRET
from tests.hexhub.backup.incremental_site import site as site
from tests.hexhub.backup.local_site import LocalSite
from tests.hexhub.cli.commands import operated
from tests.hexhub.storage.conftest import s3_server as s3_server
from tests.hexhub.storage.maintenance import cache_file, publish

FILLED = b"unrequested" * 1000


async def fill(hub):
    """Store one object that the backups omit, and two that they include."""
    await cache_file(hub, await publish(hub, "birch"), is_fill=True)
    await cache_file(hub, FILLED, is_fill=True)
    await cache_file(hub, b"requested")
    now = hub.clock.now()
    failure = FillFailure(package="oak", path="packages/oak", reason="", since=now, retry_at=now)
    await hub.hub.store.transact(complete_mirror.update_failures, [failure], ())
    await hub.hub.store.transact(complete_mirror.set_stop_reason, "the volume is full")


async def assert_restored(site, folder, objects, **location):
    for command in ("verify", "restore"):
        output = await site.offline(command, "--json", **location)
        assert (output.code, "mirror" in output.err) == (0, False), output.err
        summary = json.loads(output.out)
        assert (summary["objects"], summary["missing"], summary["omitted"]) == (objects, [], [])
    async with operated(folder / "new", SECRET_KEY_BASE=SECRET) as node:
        with node.hub.hub.store.view() as view:
            assert [row.size for row in view.scan(CachedFile)] == [len(b"requested")]
            assert hashlib.sha256(FILLED).digest() in set(complete_mirror.discarded_checksums(view))
            assert (view.count(FillFailure), complete_mirror.stop_reason(view)) == (0, None)
        assert (await node("storage", "verify")).code == 0


@pytest.mark.extended
@pytest.mark.parametrize("kind", ["archive", "incremental"])
async def test_a_backup_in_a_directory_omits_the_fill(tmp_path, kind):
    settings = {"HEXHUB_BACKUP_DIR": str(tmp_path / "backups"), "HEXHUB_BACKUP_TYPE": kind}
    async with operated(tmp_path, SECRET_KEY_BASE=SECRET, **settings) as node:
        await fill(node.hub)
        local = LocalSite(node, tmp_path / "backups")
        local.live(FILLED).unlink()
        assert not (await local.back_up()).omitted
        with local.hub.store.view() as view:
            assert minimum_size(view, ()) < len(FILLED)
    await assert_restored(local, tmp_path, 2)


@pytest.mark.extended
@pytest.mark.parametrize("is_fill", [True, False])
async def test_replacing_a_complete_mirror_warns_about_its_space(tmp_path, is_fill):
    async with operated(tmp_path / "new", SECRET_KEY_BASE=SECRET) as node:
        await cache_file(node.hub, FILLED, is_fill=is_fill)
        archive = await backup(node.hub, tmp_path / "archive", passphrase=None)
    for options in (("--dry-run",), ()):
        output = await LocalSite(node, archive).offline("restore", "--replace", *options)
        assert (output.code, "(11 kB) will need its space twice" in output.err) == (0, is_fill)


async def test_a_backup_in_a_bucket_includes_a_file_once_it_is_requested(site):
    await cache_file(site.node.hub, FILLED, is_fill=True)
    name = hashlib.sha256(FILLED).hexdigest()
    await site.back_up()
    assert not any(name in key for key in await site.keys())

    with site.hub.store.view() as view:
        paths = [row.path for row in view.scan(CachedFile)]
    await site.hub.store.transact(complete_mirror.leave_to_read_ahead, paths)
    await site.back_up()

    assert any(name in key for key in await site.keys())


@pytest.mark.extended
@pytest.mark.parametrize("can_discard", [True, False])
async def test_a_tables_only_restore_does_not_depend_on_the_fill(
    tmp_path, monkeypatch, can_discard
):
    async with operated(tmp_path, SECRET_KEY_BASE=SECRET) as node:
        await cache_file(node.hub, FILLED, is_fill=True)
        archive = await backup(node.hub, tmp_path / "archive", passphrase=None, tables_only=True)
    if not can_discard:
        monkeypatch.setattr(complete_mirror, "discard", Mock(side_effect=DiskFull("full")))

    output = await LocalSite(node, archive).offline("restore")

    assert output.code == 0
    assert "--repair" not in output.err
    async with operated(tmp_path / "new", SECRET_KEY_BASE=SECRET) as node:
        with node.hub.hub.store.view() as view:
            assert view.count(CachedFile) == (0 if can_discard else 1)
        assert (await node("storage", "verify")).code == 0
