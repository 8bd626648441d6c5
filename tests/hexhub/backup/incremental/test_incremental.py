"""Incremental backups in S3: cost, restores, damage, pruning, ownership and concurrency."""

import asyncio
import hashlib
import json
import random
import shutil
import zlib
from datetime import timedelta

import msgspec
import pytest

from hexhub.backup import InvalidBackup, reencryption
from hexhub.backup.incremental import manifest, upload
from hexhub.backup.incremental.bucket_backend import BackupBucket
from hexhub.backup.ownership import NotOwner
from hexhub.domain.core import mail_queue
from hexhub.domain.operations import backups
from hexhub.errors import StateConflict, Unavailable
from hexhub.schema import Release
from hexhub.storage.ownership import owner_markers
from hexhub.storage.s3 import connection, uploads
from tests.hexhub.backup.incremental_site import site as site
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated, run
from tests.hexhub.storage.conftest import s3_server as s3_server
from tests.hexhub.storage.maintenance import doctor, path_of, plant, publish, run_task
from tests.hexhub.storage.s3_settings import settings as storage_settings


def checksum(body):
    return hashlib.sha256(body).digest()


async def test_a_run_uploads_only_changes_and_the_manifest_last(site, monkeypatch):
    monkeypatch.setattr(connection, "LIST_PAGE_SIZE", 5)
    await site.back_up()
    stamp = site.hub.topics.stamp(("hexpm", "acorn"))
    await site.back_up()
    assert site.hub.topics.is_current(stamp)
    # The chunk with the backup's own record, and its page.
    assert [method for method, path in site.faults.seen if "/blobs/" in path] == ["PUT", "PUT"]
    assert "/manifests/" in site.faults.seen[-1][1]

    site.faults.seen.clear()
    await run_task(site.node.hub, "backup")
    assert site.faults.seen == []
    site.node.hub.clock.ahead += timedelta(minutes=5)
    site.schedule._cache = None  # as on a new leader
    await run_task(site.node.hub, "backup")
    assert [method for method, _ in site.faults.seen].count("PUT") == 5  # with the fence


async def test_restore_at_a_time_and_resume_backups_after_a_claim(site):
    await site.back_up()
    birch = await publish(site.node.hub, "birch")
    await site.back_up()
    await publish(site.node.hub, "cedar")
    await site.back_up()
    listed = json.loads((await site.offline("list", "--json")).out)["backups"]
    assert listed == json.loads((await site.node("backup", "list", "--json")).out)["backups"]
    assert (await site.offline("restore", "--at", "2001-01-01T00:00")).code == 3
    assert (await site.offline("restore", "--at", "noon")).code == 2
    assert (await site.offline("restore", "--dry-run")).code == 0
    assert not (site.folder / "new").exists()
    assert (await site.offline("restore", "--at", listed[1]["created_at"])).code == 0

    async with operated(site.folder / "new", **site.settings) as copy:
        assert (await copy.hub.nobody.get("/tarballs/birch-1.0.0.tar")).body == birch
        assert (await copy.hub.nobody.get("/packages/cedar")).status == 404
        before = await site.keys()
        await run_task(copy.hub, "backup")
        assert copy.hub.hub.backups.failures == 1
        assert (await copy("backup", "claim", "--dry-run")).code == 0
        assert (await copy("backup", "run")).code == 5
        assert "hexhub takeover" in await doctor(copy)
        assert copy.hub.hub.backups.last is None
        assert await site.keys() == before

        assert (await copy("backup", "claim")).code == 0
        assert (await copy("backup", "run")).code == 0
        assert (await doctor(copy)).startswith("ok")
        assert copy.hub.undocumented() == []
    with pytest.raises(NotOwner):
        await site.back_up()


async def test_an_empty_replacement_hub_cannot_claim_the_backups(site):
    await site.back_up()
    async with operated(site.folder / "empty", **site.settings) as empty:
        assert "hexhub backup restore" in (await empty("backup", "claim", "--yes")).err
    await site.back_up()


async def test_a_remote_administrator_can_use_only_the_configured_destination(site):
    root = await site.node.hub.user("root", admin=True, permissions=("admin",))

    async def remote(*words):
        environ = {"HEXHUB_API_KEY": root.authorization}
        words = ("--hub", site.node.hub.url, "backup", *words)
        return await asyncio.to_thread(run, *words, environ=environ)

    for command in ("claim", "run"):
        assert (await remote(command)).code == 0
    (name,) = await site.names()
    assert name in (await remote("list")).out
    assert (await remote("list", str(site.folder))).code == 2


async def test_a_former_member_claims_nothing(site):
    site.hub.node.former_member = True
    for command in ("run", "claim"):
        assert (await site.node("backup", command)).code != 0
    assert await site.keys() == set()


async def test_each_backup_keeps_its_passphrase_and_a_stale_root_secret_is_refused(site):
    first = await site.back_up()
    site.schedule.passphrase = "another passphrase"
    await site.back_up()
    assert (await site.offline("verify")).code == 7
    assert (await site.offline("verify", "--at", first.at.isoformat())).code == 0
    await reencryption.rotate(site.hub.store, site.hub.keys.root, b"n" * 64)
    with pytest.raises(Unavailable, match="root secret was rotated"):
        await site.back_up()
    site.schedule.passphrase = None
    await site.back_up()
    assert (await site.offline("restore")).code == 7
    assert (await site.offline("restore", SECRET_KEY_BASE="n" * 64)).code == 0


async def test_lost_blobs_fail_verification_and_are_uploaded_again(site):
    name = (await site.back_up()).file
    await site.bucket._write_key(site.bucket._key(checksum(site.acorn)), b"corrupt")
    for command in ("verify", "restore"):
        output = await site.offline(command)
        assert (output.code, checksum(site.acorn).hex() in output.out) == (10, True)
    page = await site.bucket.read_page((await site.bucket.read_manifest(name)).pages[0])
    for lost in (checksum(site.acorn), page.chunks[:32]):
        await site.bucket.delete_blob(lost)
    assert (await site.offline("verify")).code == 7
    await site.back_up(days=1)
    assert (await site.offline("verify")).code == 0


async def test_an_emptied_bucket_is_filled_by_the_next_run(site):
    await site.back_up()
    for key in await site.keys():
        await site.bucket._delete_key(key)
    await site.back_up()
    assert (await site.offline("verify")).code == 0


async def test_an_incomplete_backup_fails_and_displaces_nothing(site):
    complete, last = (await site.back_up()).file, site.schedule.last
    birch = await publish(site.node.hub, "birch")
    path = path_of(site.folder / "old/data/storage", birch)
    path.unlink()
    site.node.hub.clock.ahead += timedelta(days=3)
    for _ in range(2):
        assert (await site.node("backup", "run")).code == 10
    assert (site.schedule.failures, site.schedule.last) == (2, last)
    assert (await doctor(site.node)).startswith("bad")
    assert (await site.schedule.verify(complete, lambda _: None)).missing == ()
    for command in ("verify", "restore"):  # one lost object must not roll back three days
        output = await site.offline(command)
        assert (output.code, (await site.names())[-1] in output.out) == (10, True)
    path.write_bytes(birch)
    await site.back_up()
    assert await site.bucket.missing([checksum(birch)]) == []


async def test_an_outage_leaves_no_manifest_and_the_next_run_recovers(site):
    await site.back_up()
    await publish(site.node.hub, "birch")
    await site.node.hub.user("root", password="a good password", admin=True)
    site.node.hub.clock.ahead += timedelta(minutes=5)
    with pytest.raises(Unavailable):
        await site.schedule.run(
            site.hub.backup_source(), lambda _: setattr(site.faults, "down", True)
        )
    assert len(await site.names()) == 1
    assert (await site.offline("verify")).code == 6
    assert (await doctor(site.node)).startswith("bad")
    browser = Browser(site.node.hub)
    await browser.sign_in("root", "a good password")
    assert "Backups cannot run" in (await browser.get("/admin/backups")).text
    site.faults.down = False
    name = (await site.back_up()).file
    assert (await site.schedule.verify(name, lambda _: None)).objects == 2
    page = (await browser.get("/admin/backups")).text
    assert (name in page, "every 5 minutes" in page, "/backups/download" in page) == (
        True,
        True,
        False,
    )


async def test_pruning_deletes_only_expired_backups_and_their_blobs(site):
    foreign = {
        "hub/notes",
        "hub/manifests/notes.json",
        "hub/blobs/abc/x",
        f"hub/b/blobs/aaa/{'a' * 64}",
    }
    for key in foreign:
        await site.bucket._write_key(key, b"x")
    first = await site.back_up()
    with site.hub.store.view() as view:
        (release,) = view.scan(Release)
    await site.delete_releases()
    await site.back_up(hours=23, minutes=30)
    assert (await site.schedule.verify(first.file, lambda _: None)).objects == 1
    newest = await site.back_up(days=2)
    assert await site.names() == [newest.file]
    assert await site.bucket.missing([checksum(site.acorn)]) != []
    assert foreign < await site.keys()
    await site.hub.store.transact(lambda tx: tx.put(release))
    again = await site.back_up()
    assert (await site.schedule.verify(again.file, lambda _: None)).objects == 1


@pytest.mark.parametrize("fault", ["changed", "format", "schema"])
async def test_pruning_stops_at_a_manifest_that_it_cannot_read(site, fault):
    name = (await site.back_up()).file
    backup = await site.bucket.read_manifest(name)
    header = msgspec.structs.replace(backup.header, schema=999)
    data = {
        "changed": manifest.encode(backup).replace(b'"applied":', b'"applied":1'),
        "format": manifest.encode(backup).replace(b'"format":1', b'"format":2', 1),
        "schema": manifest.encode(msgspec.structs.replace(backup, header=header)),
    }
    await site.bucket.write_manifest(name, data[fault])
    before = await site.keys()
    assert name in (await site.back_up(days=3)).warning
    assert before < await site.keys()
    assert "bad: old backups were not pruned" in await doctor(site.node)
    assert site.schedule.prune_failures == 1


async def test_members_take_turns_and_notice_each_others_deletions(site):
    await site.back_up()
    await site.take_lease()
    with pytest.raises(backups.BackupRunning, match="hub2"):
        await site.back_up(seconds=1)
    assert site.schedule.failures == 0
    await site.bucket.delete_blob(checksum(site.acorn))
    await site.back_up()  # the lease has expired
    assert await site.bucket.missing([checksum(site.acorn)]) == []


@pytest.mark.parametrize("rival", ["member", "cluster"])
@pytest.mark.parametrize("during", ["upload", "read_page"])
async def test_a_displaced_run_neither_commits_nor_deletes(site, monkeypatch, rival, during):
    await site.back_up()
    original = getattr(BackupBucket, during)

    async def displace(*arguments):
        monkeypatch.setattr(BackupBucket, during, original)
        if rival == "member":
            await site.take_lease(minutes=3)
        else:
            await owner_markers.take_over(site.bucket, owner_markers.Marker("other"))
        return await original(*arguments)

    monkeypatch.setattr(BackupBucket, during, displace)
    if during == "upload":
        with pytest.raises(StateConflict):
            await site.back_up(days=3)
        assert len(await site.names()) == 1
    else:
        assert (await site.back_up(days=3)).warning
    assert "DELETE" not in dict(site.faults.seen)


@pytest.mark.parametrize("successor", ["same process", "other member"])
@pytest.mark.parametrize("retried", [False, True])
@pytest.mark.release
async def test_a_late_deletion_never_damages_a_later_backup(site, monkeypatch, successor, retried):
    await site.back_up()
    with site.hub.store.view() as view:
        (release,) = view.scan(Release)
    delete, delayed = BackupBucket._delete, []

    async def delay(bucket, blob):
        if blob != checksum(site.acorn):
            return await delete(bucket, blob)
        delayed.append(bucket._key(blob))
        if not retried:
            raise Unavailable("no response")
        await delete(bucket, blob)
        return {"ResponseMetadata": {"RetryAttempts": 1}}

    for _ in range(2):  # the replacement key is condemned too
        await site.delete_releases()
        with monkeypatch.context() as patch:
            patch.setattr(BackupBucket, "_delete", delay)
            await site.back_up(days=3)
        if successor == "other member":
            await site.take_lease()
        await site.hub.store.transact(lambda tx: tx.put(release))
        name = (await site.back_up()).file
        for key in delayed:
            await site.bucket._delete_key(key)
        assert (await site.schedule.verify(name, lambda _: None)).objects == 1
    assert len(set(delayed)) == 2

    await site.delete_releases()
    await site.back_up(days=3)
    keys = await site.keys()
    assert not any(checksum(site.acorn).hex() in key for key in keys)
    assert sum("/tombstones/" in key for key in keys) == 2


@pytest.mark.parametrize("request_name", ["write_manifest", "write_intent"])
@pytest.mark.release
async def test_a_late_manifest_is_restorable_and_does_not_block_pruning(
    site, monkeypatch, request_name
):
    delayed = []

    async def delay(bucket, *arguments):
        delayed.extend(arguments)
        raise Unavailable("no response")

    with monkeypatch.context() as patch:
        patch.setattr(BackupBucket, request_name, delay)
        with pytest.raises(Unavailable):
            await site.back_up()
    await site.delete_releases()
    await site.take_lease()
    await site.back_up()
    await getattr(site.bucket, request_name)(*delayed)
    assert (await site.back_up(hours=23, minutes=1)).warning is None
    for name in await site.names():
        assert (await site.schedule.verify(name, lambda _: None)).missing == ()
    await site.back_up(days=3)
    assert await site.bucket.missing([checksum(site.acorn)]) != []
    assert sum("/intents/" in key for key in await site.keys()) == 1


async def test_a_package_that_is_removed_during_a_run_does_not_fail_it(site, monkeypatch):
    async def remove_first(*arguments):
        await site.delete_releases()
        path_of(site.folder / "old/data/storage", site.acorn).unlink()
        return await copy_object(*arguments)

    copy_object = upload.copy_object
    monkeypatch.setattr(upload, "copy_object", remove_first)
    summary = await site.schedule.verify((await site.back_up()).file, lambda _: None)
    assert (summary.objects, summary.missing) == (0, ())


async def test_a_backup_dated_in_the_future_is_not_taken_for_the_newest(site):
    await site.back_up(days=365)
    newest = await site.back_up(days=-365)
    assert newest.file in (await site.offline("restore")).out
    assert newest.file in (await site.offline("verify", "--at", newest.at.isoformat())).out
    site.node.hub.clock.ahead += timedelta(hours=1)
    assert "overdue" in await doctor(site.node)


async def test_the_last_backup_of_a_day_is_the_last_in_the_log(site):
    now = site.hub.now()
    site.node.hub.clock.ahead += now.replace(hour=12) + timedelta(days=1) - now
    site.schedule.keep = 2
    await site.back_up(minutes=10)
    corrected = await site.back_up(minutes=-10)
    assert corrected.file in (await site.offline("verify")).out
    await site.back_up(days=3)
    assert corrected.file in await site.names()


async def test_pruning_stops_at_an_unreadable_page_of_a_retained_backup(site, monkeypatch):
    site.schedule.keep = 2
    first = await site.back_up()
    pages = (await site.bucket.read_manifest(first.file)).pages
    await site.delete_releases()  # only the first backup references the tarball now
    read_page = BackupBucket.read_page

    async def fail_for_first(bucket, page):
        if page in pages:
            raise InvalidBackup("table data is missing or damaged")
        return await read_page(bucket, page)

    with monkeypatch.context() as patch:
        patch.setattr(BackupBucket, "read_page", fail_for_first)
        assert "not pruned" in (await site.back_up(days=2)).warning
    assert "DELETE" not in dict(site.faults.seen)
    assert (await site.schedule.verify(first.file, lambda _: None)).objects == 1


async def test_a_stale_copy_cannot_back_up_to_the_bucket(site):
    shutil.copytree(
        site.folder / "old", site.folder / "clone", ignore=shutil.ignore_patterns("*.sock")
    )
    await site.back_up()
    before = await site.keys()
    async with operated(site.folder / "clone", **site.settings) as clone:
        assert (await clone("backup", "run")).code == 5
        assert "stale copy" in await doctor(clone)
    assert await site.keys() == before
    await site.back_up()


async def test_a_takeover_of_another_prefix_does_not_cover_the_original_one(site):
    await site.back_up(seconds=1)
    assert (await site.offline("restore")).code == 0
    staging = site.settings | {"HEXHUB_BACKUP_DIR": site.schedule.location + "-staging"}
    async with operated(site.folder / "new", **staging) as copy:
        copy.hub.clock.ahead = timedelta(minutes=1)
        assert (await copy("takeover")).code == 0
    async with operated(site.folder / "new", **site.settings) as copy:
        assert (await copy("backup", "run")).code == 5
    await site.back_up()


async def test_the_bucket_holds_no_queued_password_reset_link(site):
    for values in ({"link": "/password/new?key=secret-token"}, {"name": "harmless"}):
        mail = ("mara@example.org", "password_reset", values, site.hub.now())
        await site.hub.store.transact(mail_queue.queue, *mail)
    rows = b""
    for page in (await site.bucket.read_manifest((await site.back_up()).file)).pages:
        for chunk in manifest.split_checksums((await site.bucket.read_page(page)).chunks):
            rows += zlib.decompress(await site.bucket.read_table_blob(chunk))
    assert (b"harmless" in rows, b"secret-token" in rows) == (True, False)


async def test_backups_and_storage_can_share_a_prefix(site, s3_server):
    settings = site.settings | storage_settings(s3_server, site.bucket.bucket_name, "hybrid")
    async with operated(site.folder / "shared", **settings) as node:
        await publish(node.hub, "birch")
        assert (await node("backup", "run")).code == 0
        assert await node.hub.hub.storage.bucket.sweep([], older_than_s=-60) == 1
    output = await site.offline("verify")
    assert (output.code, " 1 object," in output.out) == (0, True)


async def test_a_large_object_is_uploaded_in_parts(site):
    body = random.Random(0).randbytes(uploads.PART + 1)
    plant(site.folder / "old/data/storage", body)

    def reference(tx):
        tx.put(msgspec.structs.replace(next(tx.scan(Release)), outer_checksum=checksum(body)))

    await site.hub.store.transact(reference)
    await site.back_up()
    assert "POST" in dict(site.faults.seen)
    assert await site.bucket.verify(checksum(body)) == len(body)


async def test_the_commands_accept_a_directory(tmp_path):
    folder = tmp_path / "backups"
    async with operated(tmp_path, hexhub_backup_dir=str(folder)) as node:
        assert (await node("backup", "run")).code == 0
        (name,) = (path.name for path in folder.glob("hexhub-*"))
        (folder / "hexhub-20269999T000000Z.tar.gz").touch()
        for words in (["list"], ["list", str(folder)], ["verify", str(folder)]):
            assert name in (await node("backup", *words)).out
        assert (await node("backup", "claim")).code == 0


async def test_an_incomplete_archive_is_restored_only_on_request_and_exits_with_10(tmp_path):
    folder, secret = tmp_path / "backups", {"SECRET_KEY_BASE": "s" * 64}
    async with operated(tmp_path, hexhub_backup_dir=str(folder), **secret) as node:
        path_of(tmp_path / "data/storage", await publish(node.hub, "acorn")).unlink()
        assert (await node("backup", "run")).code == 10
    (file,) = folder.glob("hexhub-*")
    for code, *words in ((10, file), (3, folder), (10, folder, "--include-incomplete")):
        environ = secret | {"DATA_DIR": str(tmp_path / f"{code}-{len(words)}")}
        done = await asyncio.to_thread(run, "backup", "restore", *map(str, words), environ=environ)
        assert (done.code, "1 object is missing" in done.err) == (code, code != 3)


async def test_the_backups_page_reports_an_unresponsive_bucket(site, monkeypatch):
    site.node.hub.timings.backup_listing_s = 0.01
    monkeypatch.setattr(site.schedule, "entries", asyncio.Event().wait)
    await site.node.hub.user("root", password="a good password", admin=True)
    browser = Browser(site.node.hub)
    await browser.sign_in("root", "a good password")
    assert "did not respond in time" in (await browser.get("/admin/backups")).text
