"""Backups, offline commands and assertions for storage ownership."""

import asyncio

from tests.hexhub.cli.commands import run
from tests.hexhub.storage.maintenance import backdate, plant, run_task

SECRET = "0123456789abcdef" * 4


async def offline(folder, storage, *arguments):
    environ = {
        "DATA_DIR": str(folder / "data"),
        "STORAGE_PATH": str(storage),
        "SECRET_KEY_BASE": SECRET,
    }
    output = await asyncio.to_thread(run, *arguments, environ=environ)
    assert output.code == 0, output


async def back_up(node, path):
    output = await node("backup", "create", str(path), "--without-secrets")
    assert output.code == 0, output
    return str(path)


async def assert_collects(node, folder):
    garbage = plant(folder, b"garbage")
    backdate(folder)
    await run_task(node.hub, "storage_sweep")
    assert not garbage.exists()
    assert (await node("storage", "verify")).code == 0
