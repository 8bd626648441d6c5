"""A corrupt object never makes a backup unrestorable."""

import asyncio
from types import SimpleNamespace

import pytest

from hexhub.backup import catalog
from hexhub.backup.archive import read, write
from hexhub.backup.schedules.base import IncompleteBackup
from hexhub.storage.damage import Damaged
from tests.hexhub.backup.archives import backup
from tests.hexhub.backup.command_support import SECRET, printed_json
from tests.hexhub.backup.incremental_site import site as site
from tests.hexhub.cli.commands import operated, run
from tests.hexhub.storage.conftest import s3_server as s3_server
from tests.hexhub.storage.decay import decay
from tests.hexhub.storage.maintenance import cache_file, path_of, publish


async def store_objects(hub):
    """Return the files of a hosted and a cached object, which the node has verified."""
    bodies = {"hosted": await publish(hub, "birch"), "cached": await cache_file(hub, b"dep" * 99)}
    paths = {kind: path_of(hub.folder / "data/storage", body) for kind, body in bodies.items()}
    for path in paths.values():
        await hub.hub.storage.open(bytes.fromhex(path.name))
    return paths


@pytest.fixture
async def scene(tmp_path):
    folder = tmp_path / "backups"
    settings = {"HEXHUB_BACKUP_DIR": str(folder), "HEXHUB_BACKUP_KEEP": "1"}
    async with operated(tmp_path, SECRET_KEY_BASE=SECRET, **settings) as node:
        yield SimpleNamespace(node=node, folder=folder, paths=await store_objects(node.hub))


async def offline(folder, command, location):
    environ = {"SECRET_KEY_BASE": SECRET, "DATA_DIR": str(folder / "new")}
    return await asyncio.to_thread(run, "backup", command, str(location), "--json", environ=environ)


@pytest.mark.extended
@pytest.mark.parametrize(("kind", "in_memory"), [("hosted", 0), ("cached", 1000)])
async def test_only_a_corrupt_hosted_object_makes_an_archive_incomplete(
    scene, monkeypatch, kind, in_memory
):
    monkeypatch.setattr(write, "IN_MEMORY_MAX", in_memory)
    assert (await scene.node("backup", "run")).code == 0
    decay(scene.paths[kind])
    scene.node.hub.clock.advance(2)

    code = (await scene.node("backup", "run")).code

    entries = catalog.list_directory(scene.folder)
    summary, lost = read.verify(scene.folder / entries[-1].name).summary, (scene.paths[kind].name,)
    assert (code, [each.complete for each in entries], summary.missing, summary.omitted) == {
        "hosted": (10, [True, False], lost, ()),
        "cached": (0, [True], (), lost),
    }[kind]
    assert (summary.objects, summary.unreadable) == (1, ())
    assert scene.node.hub.hub.storage.damaged == 1


async def test_an_object_that_decays_between_its_two_reads_fails_the_archive(
    scene, tmp_path, monkeypatch
):
    async def read_ahead(blob, original=write._read_ahead):
        result = await original(blob)
        decay(min(scene.paths.values()))
        return result

    monkeypatch.setattr(write, "IN_MEMORY_MAX", 0)
    monkeypatch.setattr(write, "_read_ahead", read_ahead)
    with pytest.raises(Damaged):
        await backup(scene.node.hub, tmp_path / "archive", passphrase=None)
    assert not list(tmp_path.glob("archive*"))


@pytest.mark.extended
@pytest.mark.parametrize(
    ("kind", "key", "codes"), [("hosted", "missing", (7, 10)), ("cached", "omitted", (0, 0))]
)
async def test_an_older_archive_with_a_corrupt_object_restores_everything_else(
    scene, tmp_path, monkeypatch, kind, key, codes
):
    async def read_unverified(storage, checksum, consume):
        blob = await storage.open(checksum)
        return blob.size, blob.chunks(0, blob.size)

    monkeypatch.setattr(write, "read_verified", read_unverified)
    decay(corrupt := scene.paths.pop(kind))
    archive = await backup(scene.node.hub, tmp_path / "archive", passphrase=None)

    for command, code in zip(("verify", "restore"), codes, strict=True):
        output = await offline(tmp_path, command, archive)
        assert (output.code, printed_json(output)[key]) == (code, [corrupt.name])
        assert ("cached mirror files" in output.err) == (kind == "cached")

    [intact] = scene.paths.values()
    assert [each.name for each in tmp_path.glob("new/storage/??/*")] == [intact.name]
    assert (tmp_path / "new/cluster").is_dir()


async def test_only_a_corrupt_hosted_object_makes_an_incremental_backup_incomplete(site):
    paths = await store_objects(site.node.hub)
    for path in paths.values():
        decay(path)
    with pytest.raises(IncompleteBackup, match="missing 1 of"):
        await site.back_up()
    decay(paths["hosted"])  # reverses the change
    await site.back_up()
    for command in ("verify", "restore"):
        output = await site.offline(command, "--json")
        assert (output.code, printed_json(output)["omitted"]) == (0, [paths["cached"].name])
