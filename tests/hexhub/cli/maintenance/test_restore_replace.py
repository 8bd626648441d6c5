"""`backup restore --replace`, and the warning about access settings."""

from __future__ import annotations

import asyncio
import json
import os
import shutil
from functools import partial

import pytest

from cluster.lock import hold_lock
from hexhub.config import service_paths
from hexhub.errors import CannotStart, Unavailable
from hexhub.storage.s3.storage import S3Storage
from tests.hexhub.cli.commands import operated, run

pytestmark = [
    pytest.mark.subject("storage"),
    pytest.mark.extended,
    pytest.mark.socket_only("restores on the local machine"),
]


def content(folder):
    files = (path for path in folder.rglob("*") if path.is_file() and path.name != "lock")
    return {str(path.relative_to(folder)): path.read_bytes() for path in files}


@pytest.fixture
async def restore(tmp_path, transport):
    """Restores a backup, which is inside the data directory of an existing hub."""
    data = tmp_path / "target"
    for name in ("cluster/META", "storage/ab/old", "secret", "tls/ca.pem", "backups/other"):
        (data / name).parent.mkdir(parents=True, exist_ok=True)
        (data / name).write_text("x" * 32)
    (data / "hexhub.toml").write_text("")
    (data / "passphrase").write_text("correct horse battery\n")
    arguments = (str(data / "backups/hub.tar.gz"), "--passphrase-file", str(data / "passphrase"))
    async with operated(tmp_path / "source", transport, anonymous_read="false") as node:
        assert (await node("backup", "create", *arguments)).code == 0

    def command(*more, **environ):
        known = {"DATA_DIR": str(data), "HEXHUB_UPSTREAM_CA_FILE": str(data / "tls/ca.pem")}
        return run("backup", "restore", *arguments, *more, environ=known | environ)

    restore = partial(asyncio.to_thread, command)
    restore.secret = node.hub.hub.keys.root.decode()
    return restore


async def test_previous_data_moves_and_settings_stay(restore, tmp_path):
    data = tmp_path / "target"
    assert "--replace" in (await restore()).err
    output = await restore("--replace", "--json")
    assert output.code == 0, output
    (aside,) = data.glob("replaced-*")
    assert json.loads(output.out)["replaced"] == str(aside)
    assert set(content(aside)) == {"cluster/META", "storage/ab/old", "secret"}
    assert {"tls/ca.pem", "backups/other", "hexhub.toml", "passphrase"} <= set(content(data))
    assert (data / "secret").read_text().strip() == restore.secret


async def test_objects_and_backups_directly_in_the_data_directory_stay(restore, tmp_path):
    data = tmp_path / "target"
    names = {"ab/object", "hexhub-20260131T020000Z.tar.gz", ".hexhub-backup/owner"}
    for name in names:
        (data / name).parent.mkdir(exist_ok=True)
        (data / name).write_text("x")
    output = await restore("--replace", STORAGE_PATH=str(data), HEXHUB_BACKUP_DIR=str(data))
    assert output.code == 0, output
    assert names <= set(content(data))


@pytest.mark.parametrize("fault", ["truncated", "passphrase", "running", "dry run"])
async def test_nothing_moves_unless_the_restore_can_proceed(restore, tmp_path, fault):
    data = tmp_path / "target"
    if fault == "truncated":
        file = data / "backups/hub.tar.gz"
        file.write_bytes(file.read_bytes()[:-600])
    elif fault == "passphrase":
        (data / "passphrase").write_text("another long passphrase\n")
    before = content(data)
    with hold_lock(data / "cluster" if fault == "running" else tmp_path):
        output = await restore("--replace", *(["--dry-run"] if fault == "dry run" else []))
    assert output.code == {"running": 5, "dry run": 0}.get(fault, 7), output
    assert content(data) == before


@pytest.mark.parametrize("external", [False, True])
async def test_nothing_moves_without_space_for_the_backup(restore, tmp_path, monkeypatch, external):
    before = content(tmp_path / "target")
    full = shutil.disk_usage(tmp_path)._replace(free=100)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: full)
    output = await restore("--replace", STORAGE_PATH=str(tmp_path / "objects") if external else "")
    assert (output.code, "has 100 free" in output.err) == (1, True)
    assert content(tmp_path / "target") == before


@pytest.mark.parametrize("error", [CannotStart("no bucket"), Unavailable("no bucket", 5)])
async def test_nothing_moves_without_the_bucket(restore, tmp_path, monkeypatch, error):
    async def check(_):
        raise error

    before = content(tmp_path / "target")
    monkeypatch.setattr(S3Storage, "check", check)
    bucket = {"STORAGE_TYPE": "s3", "S3_BUCKET": "hub", "AWS_S3_HOST": "127.0.0.1"}
    keys = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key"}
    output = await restore("--replace", **bucket, **keys)
    assert (output.code, "no bucket" in output.err) == (1, True)
    assert content(tmp_path / "target") == before


@pytest.fixture
def service(tmp_path, monkeypatch):
    """Makes the target the systemd service, with default storage and a generated secret."""
    data, unit = tmp_path / "target", tmp_path / "hexhub.service"
    unit.write_text(f"[Service]\nUser={os.getuid()}\nEnvironment=DATA_DIR={data}\n")
    monkeypatch.setattr(service_paths, "UNIT", unit)


@pytest.mark.parametrize("name", ["STORAGE_PATH", "SECRET_KEY_BASE"])
async def test_shell_cannot_contradict_the_defaults_of_the_service(
    restore, service, tmp_path, name
):
    before = content(tmp_path / "target")
    output = await restore("--replace", **{name: str(tmp_path / ("y" * 32))})
    assert (output.code, f"set {name} differently" in output.err) == (2, True)
    assert content(tmp_path / "target") == before


async def test_shell_may_repeat_the_secret_and_locate_a_backup_bucket(restore, service):
    output = await restore("--replace", SECRET_KEY_BASE="x" * 32, AWS_S3_HOST="127.0.0.1")
    assert output.code == 0, output


async def test_script_with_exported_data_directory_supplies_settings(restore, service, tmp_path):
    shutil.rmtree(tmp_path / "target/cluster")
    output = await restore(STORAGE_PATH=str(tmp_path / "objects"))
    assert (output.code, "overrides STORAGE_PATH" in output.err) == (0, True)


async def test_more_open_settings_are_reported(restore):
    output = await restore("--replace", "--dry-run", "--json")
    assert "ANONYMOUS_READ" not in json.loads(output.out)["more_open"]
    assert "ANONYMOUS_READ remains false" in output.err
    output = await restore("--replace", "--dry-run", "--json", ANONYMOUS_READ="true")
    assert "ANONYMOUS_READ" in json.loads(output.out)["more_open"]
    assert "ANONYMOUS_READ is true, which allows more than false" in output.err
    output = await restore("--replace", "--dry-run", ANONYMOUS_READ="false")
    assert "ANONYMOUS_READ" not in output.err
