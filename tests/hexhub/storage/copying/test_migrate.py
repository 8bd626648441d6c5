"""Moving every object to a bucket and back: resumed, verified, and the commands that do it."""

from __future__ import annotations

import asyncio
import hashlib
import json
import os
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest

from hexhub.storage.copying.migrate import MigrationReport, migrate
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.s3.storage import S3Storage
from hexhub.storage.spool import Spool
from tests.hexhub.cli.commands import operated, run
from tests.hexhub.packages import package
from tests.hexhub.storage import buckets
from tests.hexhub.storage.maintenance import cache_file, path_of, publish
from tests.hexhub.storage.object_io import put, read
from tests.hexhub.storage.s3_settings import settings
from tests.support.node import RunningNode


@pytest.fixture
async def local(tmp_path: Path) -> AsyncIterator[LocalStorage]:
    storage = LocalStorage(tmp_path / "storage")
    yield storage
    await storage.close()


def ignore(report: MigrationReport) -> None:
    pass


async def test_all_objects_migrate_to_a_bucket_and_back(
    s3_server: str, local: LocalStorage, tmp_path: Path
) -> None:
    spool = Spool(tmp_path / "spool")
    bodies = [bytes([number]) * 1000 for number in range(7)]
    sums = [await put(local, spool, body) for body in bodies]
    bucket = await S3Storage.connect(await buckets.make_bucket(s3_server))
    report = await migrate(local, bucket, spool, ignore)
    assert (report.wanted, report.copied, report.copied_bytes) == (7, 7, 7000)
    with patch.object(bucket, "verify", side_effect=AssertionError("downloaded")):
        again = await migrate(local, bucket, spool, ignore)
    assert (again.there, again.copied) == (7, 0)
    back = LocalStorage(tmp_path / "back")
    assert (await migrate(bucket, back, spool, ignore)).copied == 7
    assert [await read(back, each) for each in sums] == bodies
    await back.close()
    await bucket.close()


async def test_failed_objects_are_reported_and_copied_by_the_next_run(
    s3_server: str, local: LocalStorage, tmp_path: Path
) -> None:
    spool = Spool(tmp_path / "spool")
    sums = [await put(local, spool, bytes([number]) * 500) for number in range(3)]
    rotten = tmp_path / "storage" / sums[0].hex()[:2] / sums[0].hex()
    sound = rotten.read_bytes()
    rotten.write_bytes(b"rot" * 3)
    plain = await buckets.make_bucket(s3_server)
    async with buckets.faulty(s3_server) as (address, faults):
        fresh = LocalStorage(tmp_path / "storage")
        bucket = await S3Storage.connect(replace(plain, endpoint=address))
        faults.flip = True
        report = await migrate(fresh, bucket, spool, ignore)
        assert set(report.failed) == {each.hex() for each in sums}
        faults.flip = False
        rotten.write_bytes(sound)
        report = await migrate(fresh, bucket, spool, ignore)
        assert (report.failed, report.there, report.copied) == ({}, 0, 3)
        assert await read(bucket, sums[0]) == sound
        await bucket.close()
        await fresh.close()


async def test_damaged_object_in_the_target_is_replaced(
    s3_server: str, local: LocalStorage, tmp_path: Path
) -> None:
    spool, body = Spool(tmp_path / "spool"), b"intact" * 100
    checksum = await put(local, spool, body)
    bucket = await S3Storage.connect(await buckets.make_bucket(s3_server))
    await bucket.upload(replace(spool.small(body[:5]), checksum=checksum))
    assert (await migrate(local, bucket, spool, ignore)).copied == 1

    await bucket.upload(replace(spool.small(body[::-1]), checksum=checksum))
    assert (await migrate(local, bucket, spool, ignore)).copied == 1
    assert await read(bucket, checksum) == body

    file = tmp_path / "storage" / checksum.hex()[:2] / checksum.hex()
    file.write_bytes(body[:5])
    assert (await migrate(local, bucket, spool, ignore)).there == 1

    file.write_bytes(body[::-1])
    reopened = LocalStorage(tmp_path / "storage")
    assert (await migrate(bucket, reopened, spool, ignore)).copied == 1
    assert file.read_bytes() == body
    await reopened.close()
    await bucket.close()


@pytest.mark.parametrize("to", ["s3", "local"])
async def test_the_command_does_not_write_beside_the_storage(s3_server, tmp_path, to):
    bucket, storage = await buckets.make_bucket(s3_server), tmp_path / "mnt/objects"
    storage.mkdir(parents=True)
    os.utime(storage.parent, (0, 0))  # permissions would not stop root
    environ = {name.upper(): text for name, text in settings(s3_server, bucket.name).items()}
    environ |= {"DATA_DIR": str(tmp_path / "data"), "STORAGE_PATH": str(storage)}
    output = await asyncio.to_thread(run, "storage", "migrate", "--to", to, environ=environ)
    assert output.code == 0, output
    assert "has no objects; check" in output.err
    assert (storage.parent.stat().st_mtime, list(storage.iterdir())) == (0, [])


@pytest.mark.parametrize(("to", "code"), [("s3", 0), ("local", 1)])
async def test_the_command_only_reads_a_read_only_storage(s3_server, tmp_path, to, code):
    bucket, storage = await buckets.make_bucket(s3_server), tmp_path / "objects"
    local = LocalStorage(storage)
    await put(local, Spool(tmp_path / "spool"), b"rescued")
    await local.close()
    os.utime(storage, (0, 0))  # permissions would not stop root
    environ = {name.upper(): text for name, text in settings(s3_server, bucket.name).items()}
    environ |= {"DATA_DIR": str(tmp_path / "data"), "STORAGE_PATH": str(storage)}
    with patch("hexhub.storage.disk.local.is_read_only", return_value=True):
        output = await asyncio.to_thread(run, "storage", "migrate", "--to", to, environ=environ)
    assert (output.code, storage.stat().st_mtime) == (code, 0), output
    assert "1 copied" in output.out if to == "s3" else "is not writable" in output.err


@pytest.mark.release
def test_a_node_moves_to_a_bucket_by_its_commands(s3_server: str, tmp_path: Path) -> None:
    bucket = asyncio.run(buckets.make_bucket(s3_server))
    given = {name.upper(): text for name, text in settings(s3_server, bucket.name).items()}
    node = RunningNode(tmp_path, given | {"STORAGE_TYPE": "local"})
    try:
        node.create_user("mara")
        key = node.create_key("mara", "api")
        body = package("decimal")
        assert node.request("POST", "/api/publish", key=key, body=body).status == 201
        stray = tmp_path / "data/storage/ab" / ("ab" * 32)
        stray.parent.mkdir(exist_ok=True)
        stray.write_bytes(b"stray")
        assert "unreferenced: 1" in node.command("storage", "stats")
        assert "0 would be deleted" in node.command("storage", "sweep", "--dry-run")
        assert node.command("storage", "sweep") == "0 deleted"
        stray.unlink()
        assert ", 1 copied" in node.command("storage", "migrate", "--to", "s3")
        assert node.stop() == 0
        assert "1 already present, 0 copied" in node.command("storage", "migrate", "--to", "s3")
        node.environment["STORAGE_TYPE"] = "s3"
        (tmp_path / "data/storage" / hashlib.sha256(body).hexdigest()[:2]).rename(tmp_path / "gone")
        node.restart()
        assert node.request("GET", "/tarballs/decimal-1.0.0.tar").body == body
        assert "objects: 1" in node.command("storage", "stats")
    finally:
        node.stop()


async def test_the_command_omits_a_corrupt_file_only_if_it_is_cached(s3_server, tmp_path):
    bucket, folder = await buckets.make_bucket(s3_server), tmp_path / "data/storage"
    environ = {name.upper(): text for name, text in settings(s3_server, bucket.name).items()}

    async def run_migration():
        output = await node("storage", "migrate", "--to", "s3", "--json", **environ)
        value = json.loads(output.out)
        assert value["omitted"] == [cached.name]
        assert "warning: omitted" in output.err
        return output.code, list(value["failed"])

    async with operated(tmp_path) as node:
        body = await publish(node.hub, "acorn")
        hosted, cached = path_of(folder, body), path_of(folder, await cache_file(node.hub, b"dep"))
        for path in (hosted, cached):
            path.write_bytes(b"corrupt")
        assert await run_migration() == (10, [hosted.name])
    assert await run_migration() == (10, [hosted.name])
    hosted.write_bytes(body)
    assert await run_migration() == (0, [])
