"""Creates and restores backup archives."""

from __future__ import annotations

from pathlib import Path

from hexhub import config
from hexhub.backup.archive import read, write
from hexhub.backup.restoring import restore
from hexhub.node.wiring import components
from tests.hexhub.hubs import TestHub

PASSPHRASE = "correct horse battery"


async def backup(hub: TestHub, path: Path, **options: object) -> Path:
    given = {"passphrase": PASSPHRASE, **options}
    await write.to_file(path, write.stream(hub.hub.backup_source(), **given))  # type: ignore[arg-type]
    return path


async def restore_backup(path: Path, folder: Path, *, root: bytes | None = None) -> bytes:
    """Restore a backup into a folder's data directory, and return the new hub's root secret."""
    header, wrapped = read.read_header(path)
    old = read.decrypt_root_secret(header, wrapped, PASSPHRASE)
    assert old is not None
    loaded = config.load({"DATA_DIR": str(folder / "data")}, checkout=folder)
    loaded.data_dir.mkdir(parents=True, exist_ok=True)
    storage = await components.open_storage(loaded)
    try:
        target = restore.Target(
            data_dir=loaded.data_dir, node="hex_hub1", storage=storage, root=root or old
        )
        await restore.restore(restore.FileBackup(path), old, target, lambda size: None)
    finally:
        await storage.close()
    return root or old


async def create_archive(schedule, source):
    return schedule.folder / (await schedule.run(source)).file
