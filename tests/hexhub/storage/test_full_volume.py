"""A full STORAGE_PATH volume is reported as not writable."""

from types import SimpleNamespace

from hexhub.storage.local import LocalStorage


async def test_full_volume_is_not_writable_until_it_has_space(tmp_path, monkeypatch):
    storage = LocalStorage(tmp_path)
    for total, free, writable in [(1 << 30, 0, False), (1 << 30, 1 << 24, True), (0, 0, True)]:
        usage = SimpleNamespace(total=total, free=free)
        monkeypatch.setattr("shutil.disk_usage", lambda _, usage=usage: usage)
        assert await storage.writable() is writable
    await storage.close()
