"""Backups are consistent, detect damage, and restore every key and object."""

from __future__ import annotations

import asyncio
import io
import os
import sys
import tarfile
import threading
from collections.abc import AsyncIterator
from contextlib import suppress
from datetime import timedelta
from pathlib import Path

import pytest
from click.testing import CliRunner
from hypothesis import HealthCheck, given, settings as hypothesis_settings, strategies as st

from hexhub import config
from hexhub.backup import InvalidBackup, reencryption, secret
from hexhub.backup.archive import read, write
from hexhub.backup.restoring import restore
from hexhub.backup.schedules.directory_archives import ArchiveSchedule
from hexhub.cli.maintenance.backup import verify
from hexhub.domain.core.encryption import StaleRootSecret
from hexhub.domain.operations import backups
from hexhub.domain.operations.backups import outcomes
from hexhub.errors import CannotStart, HubError, StateConflict
from hexhub.node import app
from hexhub.node.wiring import components
from tests.hexhub import hubs
from tests.hexhub.backup.archives import PASSPHRASE, backup, create_archive, restore_backup
from tests.hexhub.hubs import TestHub
from tests.hexhub.packages import package
from tests.support import node

NEW_SECRET = "n" * 64


@pytest.fixture
async def filled_hub(tmp_path: Path) -> AsyncIterator[TestHub]:
    async with hubs.running(tmp_path / "old") as hub:
        mara = await hub.user("mara")
        for version in ("1.0.0", "1.1.0"):
            assert (await mara.publish(package("decimal", version))).status == 201
        yield hub


@pytest.mark.extended
async def test_a_restore_preserves_the_signing_key_users_and_packages(
    filled_hub: TestHub, tmp_path: Path
) -> None:
    mara = await filled_hub.user("nils", password="correct horse battery")
    paths = ("/names", "/packages/decimal", "/tarballs/decimal-1.1.0.tar", "/public_key")
    before = {path: (await filled_hub.nobody.get(path)).body for path in paths}
    path = await backup(filled_hub, tmp_path / "b.tar.gz")
    assert read.verify(path).objects == 2
    root = await restore_backup(path, tmp_path / "new", root=NEW_SECRET.encode())
    async with hubs.running(tmp_path / "new", secret_key_base=root.decode()) as hub:
        assert hub.hub.keys.fingerprint == filled_hub.hub.keys.fingerprint
        assert {path: (await hub.nobody.get(path)).body for path in paths} == before
        assert mara.authorization is not None
        same = hubs.Person(hub, "nils", mara.authorization)
        assert (await same.get("/api/users/me")).value["username"] == "nils"
        assert (await same.publish(package("after", "1.0.0"))).status == 201


@pytest.mark.extended
async def test_a_concurrent_publish_leaves_the_backup_consistent(
    filled_hub: TestHub, tmp_path: Path
) -> None:
    mara = await filled_hub.user("olga")
    pieces = write.stream(filled_hub.hub.backup_source(), passphrase=PASSPHRASE)
    first = await anext(pieces)
    assert (await mara.publish(package("later", "1.0.0"))).status == 201

    async def rest() -> AsyncIterator[bytes]:
        yield first
        async for piece in pieces:
            yield piece

    await write.to_file(tmp_path / "b", rest())
    root = await restore_backup(tmp_path / "b", tmp_path / "new")
    async with hubs.running(tmp_path / "new", secret_key_base=root.decode()) as hub:
        assert (await hub.nobody.get("/api/packages/later")).status == 404
        assert (await hub.nobody.get("/api/packages/decimal")).status == 200


async def test_a_tables_only_backup_contains_no_objects(
    filled_hub: TestHub, tmp_path: Path
) -> None:
    checked = read.verify(await backup(filled_hub, tmp_path / "b", tables_only=True))
    assert checked.objects == 0
    assert checked.header.tables_only


async def test_a_backup_lists_a_missing_object_and_contains_the_others(
    filled_hub: TestHub, tmp_path: Path
) -> None:
    stored = sorted((filled_hub.folder / "data/storage").glob("??/*"))
    stored[0].unlink()
    checked = read.verify(await backup(filled_hub, tmp_path / "b"))
    assert checked.manifest.missing == (stored[0].name,)
    assert checked.objects == 1


@pytest.mark.extended
async def test_only_the_passphrase_decrypts_the_root_secret(
    filled_hub: TestHub, tmp_path: Path
) -> None:
    path = await backup(filled_hub, tmp_path / "b")
    header, wrapped = read.read_header(path)
    assert read.decrypt_root_secret(header, wrapped, PASSPHRASE) == filled_hub.hub.keys.root
    with pytest.raises(InvalidBackup, match="passphrase"):
        read.decrypt_root_secret(header, wrapped, "another passphrase")
    with pytest.raises(InvalidBackup, match="--passphrase-file"):
        read.decrypt_root_secret(header, wrapped, None)
    read.verify_root_secret(header, filled_hub.hub.keys.root)
    with pytest.raises(InvalidBackup, match="SECRET_KEY_BASE"):
        read.verify_root_secret(header, b"x" * 32)
    assert filled_hub.hub.keys.root not in path.read_bytes()


async def test_a_backup_without_a_passphrase_omits_the_root_secret(
    filled_hub: TestHub, tmp_path: Path
) -> None:
    path = await backup(filled_hub, tmp_path / "b", passphrase=None)
    header, wrapped = read.read_header(path)
    assert (header.secrets, wrapped) == ("none", None)
    with tarfile.open(path) as opened:
        assert "secret" not in opened.getnames()
    read.verify_root_secret(header, filled_hub.hub.keys.root)


async def test_a_mismatched_signing_key_fingerprint_is_rejected(
    filled_hub: TestHub, tmp_path: Path
) -> None:
    import msgspec

    path = await backup(filled_hub, tmp_path / "b")
    header, _ = read.read_header(path)
    invalid = msgspec.structs.replace(header, fingerprint="SHA256:other")
    with pytest.raises(InvalidBackup, match="SHA256:other"):
        read.verify_root_secret(invalid, filled_hub.hub.keys.root)


@pytest.mark.extended
async def test_a_restore_needs_an_empty_directory(filled_hub: TestHub, tmp_path: Path) -> None:
    path = await backup(filled_hub, tmp_path / "b")
    before = sorted(str(each) for each in (filled_hub.folder / "data").rglob("*"))
    with pytest.raises(InvalidBackup, match="already holds a hub"):
        await restore_backup(path, filled_hub.folder)
    assert sorted(str(each) for each in (filled_hub.folder / "data").rglob("*")) == before


@pytest.mark.extended
@pytest.mark.parametrize("step", [0, 1, 2, 3])
async def test_an_interrupted_restore_prevents_startup_and_can_be_repeated(
    filled_hub: TestHub, tmp_path: Path, step: int
) -> None:
    path = await backup(filled_hub, tmp_path / "b")
    header, wrapped = read.read_header(path)
    old = read.decrypt_root_secret(header, wrapped, PASSPHRASE)
    assert old is not None
    folder = tmp_path / "new"
    loaded = config.load(
        {"DATA_DIR": str(folder / "data"), "SECRET_KEY_BASE": old.decode()}, checkout=folder
    )
    loaded.data_dir.mkdir(parents=True)
    storage = await components.open_storage(loaded)
    target = restore.Target(data_dir=loaded.data_dir, node="hex_hub1", storage=storage, root=old)
    seen = 0

    def die(size: int) -> None:
        nonlocal seen
        seen += 1
        if seen > step:
            raise KeyError("as a crash would end it")

    with pytest.raises(KeyError):
        await restore.restore(restore.FileBackup(path), old, target, die)
    with pytest.raises(CannotStart, match="was interrupted"):
        async with app.open_hub(loaded):
            pass
    await restore.restore(restore.FileBackup(path), old, target, lambda size: None)
    await storage.close()
    async with app.open_hub(loaded) as hub:
        assert hub.keys.fingerprint == filled_hub.hub.keys.fingerprint


# --- what is not whole


@pytest.fixture
async def intact_backup(filled_hub: TestHub, tmp_path: Path) -> Path:
    return await backup(filled_hub, tmp_path / "whole")


@hypothesis_settings(
    max_examples=40, suppress_health_check=[HealthCheck.function_scoped_fixture], deadline=None
)
@given(cut=st.booleans(), millionths=st.integers(0, 999_999), bits=st.integers(1, 255))
def test_a_truncated_or_corrupt_backup_fails_verification(
    intact_backup: Path, tmp_path: Path, cut: bool, millionths: int, bits: int
) -> None:
    body = bytearray(intact_backup.read_bytes())
    place = len(body) * millionths // 1_000_000
    if cut:
        body = body[:place]
    else:
        # The ten bytes of gzip's head, and the padding behind the tar's end, say nothing.
        place = max(10, place)
        body[place] ^= bits
    path = tmp_path / "broken"
    path.write_bytes(body)
    try:
        checked = read.verify(path)
    except InvalidBackup:
        return
    assert checked == read.verify(intact_backup)  # only bytes that carry nothing were hit


def archive(path: Path, *members: tuple[tarfile.TarInfo, bytes]) -> Path:
    with tarfile.open(path, "w:gz") as created:
        for info, body in members:
            info.size = len(body)
            created.addfile(info, io.BytesIO(body))
    return path


def link(name: str) -> tarfile.TarInfo:
    info = tarfile.TarInfo(name)
    info.type, info.linkname = tarfile.SYMTYPE, "/etc/passwd"
    return info


@pytest.mark.parametrize(
    "member",
    [
        tarfile.TarInfo("../escape"),
        tarfile.TarInfo("/etc/cron.d/x"),
        tarfile.TarInfo("objects/../../x"),
        tarfile.TarInfo("tables/META"),
        link("header.json"),
    ],
)
def test_an_archive_that_is_not_a_backup_is_rejected(
    tmp_path: Path, member: tarfile.TarInfo
) -> None:
    path = archive(tmp_path / "x", (member, b"x"))
    for look in (read.verify, read.read_header):
        with pytest.raises(InvalidBackup):
            look(path)


def test_a_non_archive_file_fails_verification(tmp_path: Path) -> None:
    (tmp_path / "x").write_text("no backup")
    with pytest.raises(InvalidBackup):
        read.verify(tmp_path / "x")


@pytest.mark.extended
def test_a_tampered_root_secret_cannot_be_decrypted() -> None:
    locked = secret.encrypt(b"r" * 32, PASSPHRASE, b"s" * 16, b"n" * 12)
    assert secret.decrypt(locked, PASSPHRASE) == b"r" * 32
    with pytest.raises(InvalidBackup):
        secret.decrypt(locked[:-1] + bytes([locked[-1] ^ 1]), PASSPHRASE)


# --- by the clock


@pytest.mark.extended
async def test_scheduled_backups_are_created_when_due_and_the_newest_are_retained(
    filled_hub: TestHub, tmp_path: Path
) -> None:
    def schedule() -> ArchiveSchedule:
        return ArchiveSchedule(
            folder=tmp_path / "kept",
            every=timedelta(hours=6),
            keep=2,
            passphrase=PASSPHRASE,
            tables_only=False,
        )

    created = []
    for _ in range(4):
        assert await schedule()._is_due(filled_hub.hub.backup_source())
        created.append(await create_archive(schedule(), filled_hub.hub.backup_source()))
        assert not await schedule()._is_due(filled_hub.hub.backup_source())
        filled_hub.clock.ahead += timedelta(hours=6, seconds=1)
    assert sorted((tmp_path / "kept").glob("hexhub-*")) == created[2:]
    for path in created[2:]:
        read.verify(path)
    (tmp_path / "kept/notes.txt").write_text("not ours")
    await create_archive(schedule(), filled_hub.hub.backup_source())
    assert (tmp_path / "kept/notes.txt").exists()


async def test_a_backup_that_failed_leaves_no_file(tmp_path: Path) -> None:
    async def broken() -> AsyncIterator[bytes]:
        yield b"begun"
        raise OSError(28, "No space left on device")

    with pytest.raises(OSError, match="No space"):
        await write.to_file(tmp_path / "b", broken())
    assert os.listdir(tmp_path) == []


async def test_only_the_backup_threads_access_an_archive(tmp_path, monkeypatch):
    threads = {}

    def watch(owner, name):
        original = getattr(owner, name)

        def call(*arguments, **options):
            threads[name] = threading.current_thread().name.partition("_")[0]
            return original(*arguments, **options)

        patch.setattr(owner, name, call)

    async def pieces(error):
        yield b"begun"
        if error:
            raise error

    with monkeypatch.context() as patch:
        for each in ((Path, "open"), (Path, "unlink"), (os, "fsync")):
            watch(*each)
        await write.to_file(tmp_path / "complete", pieces(None))
        with pytest.raises(asyncio.CancelledError):
            await write.to_file(tmp_path / "canceled", pieces(asyncio.CancelledError))
    assert threads == dict.fromkeys(("open", "unlink", "fsync"), "backup-folder")
    assert os.listdir(tmp_path) == ["complete"]


def test_a_header_with_invalid_utf8_is_refused(tmp_path):
    path = archive(tmp_path / "broken", (tarfile.TarInfo(read.HEADER), b'{"version": "\x81"}'))
    with pytest.raises(InvalidBackup, match="header cannot be read"):
        read.verify(path)


async def test_incomplete_scheduled_backups_fail_and_never_replace_a_complete_one(
    filled_hub, tmp_path
):
    source, every = filled_hub.hub.backup_source(), timedelta(hours=6)
    schedule = ArchiveSchedule(
        folder=tmp_path / "backups", every=every, keep=1, passphrase=None, tables_only=False
    )
    complete = await create_archive(schedule, source)
    last_success = schedule.last.replace(microsecond=0)
    next((filled_hub.folder / "data/storage").glob("??/*")).unlink()

    for _ in range(2):
        filled_hub.clock.ahead += every
        with suppress(HubError):
            await schedule.task(lambda: source).step()
        assert complete.exists()
        assert not await schedule._is_due(filled_hub.hub.backup_source())

    assert (schedule.failures, schedule.last) == (2, last_success)
    (incomplete,) = set(schedule.folder.glob("hexhub-*")) - {complete}
    with filled_hub.hub.store.view() as view:
        (outcome,) = backups.outcomes(view).values()
    assert incomplete.name in outcome.error
    assert read.verify(schedule.find(incomplete.name)).objects == 1


async def test_the_verify_command_lists_missing_objects(filled_hub, tmp_path):
    lost = next((filled_hub.folder / "data/storage").glob("??/*"))
    lost.unlink()
    path = await backup(filled_hub, tmp_path / "b")
    result = await asyncio.to_thread(CliRunner().invoke, verify, [str(path)])
    output = result.output
    assert result.exception.exit_code == 10
    assert f"{path}: incomplete," in output
    assert f"missing  {lost.name}" in output


async def test_a_rotation_during_the_snapshot_leaves_a_restorable_backup(
    filled_hub, tmp_path, monkeypatch
):
    hub, snapshot, new = filled_hub.hub, filled_hub.hub.node.snapshot, NEW_SECRET.encode()

    async def snapshot_then_rotate():
        monkeypatch.setattr(hub.node, "snapshot", snapshot)
        folder = await snapshot()
        await reencryption.rotate(hub.store, hub.keys.root, new)
        return folder

    monkeypatch.setattr(hub.node, "snapshot", snapshot_then_rotate)
    path = await backup(filled_hub, tmp_path / "b", passphrase=None, tables_only=True)
    target = restore.Target(data_dir=tmp_path / "new", node="n", storage=hub.storage, root=new)
    restored = await restore.restore(restore.FileBackup(path), new, target, lambda size: None)
    assert restored.header.fingerprint == hub.keys.fingerprint


async def test_a_backup_that_is_refused_until_the_restart_after_a_rotation_records_no_failure(
    filled_hub, tmp_path
):
    hub = filled_hub.hub
    schedule = ArchiveSchedule(
        folder=tmp_path, every=timedelta(hours=1), keep=1, passphrase="p" * 20, tables_only=True
    )
    await reencryption.rotate(hub.store, hub.keys.root, NEW_SECRET.encode())
    with pytest.raises(StaleRootSecret):
        await schedule.run(hub.backup_source())
    with hub.store.view() as view:
        assert (outcomes(view), schedule.last_failure) == ({}, None)


async def test_a_file_dated_in_the_future_does_not_stop_the_schedule(filled_hub, tmp_path):
    (tmp_path / "hexhub-29990101T000000Z.tar.gz").touch()
    schedule = ArchiveSchedule(
        folder=tmp_path, every=timedelta(hours=1), keep=1, passphrase=None, tables_only=True
    )
    assert await schedule._is_due(filled_hub.hub.backup_source())
    assert (await create_archive(schedule, filled_hub.hub.backup_source())).exists()
    assert not await schedule._is_due(filled_hub.hub.backup_source())


@pytest.mark.release
@pytest.mark.parametrize("storage", ["old", "new"])
async def test_restoring_only_tables_warns_if_the_storage_lacks_their_objects(
    filled_hub, tmp_path, storage
):
    path = await backup(filled_hub, tmp_path / "b", passphrase=None, tables_only=True)
    environment = {
        "PATH": os.environ["PATH"],
        "DATA_DIR": str(tmp_path / "new/data"),
        "STORAGE_PATH": str(tmp_path / storage / "data/storage"),
        "SECRET_KEY_BASE": filled_hub.hub.keys.root.decode(),
    }
    command = [sys.executable, "-m", "hexhub", "backup", "restore", str(path)]
    output = await asyncio.to_thread(node.run, command, cwd=node.ROOT, environment=environment)
    assert output.code == (10 if storage == "new" else 0), output
    assert ("missing from the configured storage" in output.stderr) == (storage == "new")


@pytest.mark.parametrize(
    ("state", "value", "message"),
    [("suspended", "it is a copy", "data is stale"), ("former_member", True, "no longer a")],
)
async def test_a_node_without_current_tables_refuses_a_backup(
    hub, tmp_path, monkeypatch, state, value, message
):
    with monkeypatch.context() as patch:
        patch.setattr(hub.hub.node, state, value)
        with pytest.raises(StateConflict, match=message):
            await backup(hub, tmp_path / "stale.tar.gz")
    assert not list(tmp_path.glob("stale*"))
