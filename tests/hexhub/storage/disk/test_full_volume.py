"""A full STORAGE_PATH volume is reported as not writable."""

from types import SimpleNamespace

from hexhub.monitoring.findings.node import check_health
from hexhub.storage.disk.local import LocalStorage


async def test_full_volume_is_not_writable_until_it_has_space(tmp_path, monkeypatch):
    storage = LocalStorage(tmp_path)
    for total, free, writable in [(1 << 30, 0, False), (1 << 30, 1 << 24, True), (0, 0, True)]:
        usage = SimpleNamespace(total=total, free=free)
        monkeypatch.setattr("shutil.disk_usage", lambda _, usage=usage: usage)
        assert await storage.writable() is writable
    await storage.close()


async def test_the_finding_for_a_full_volume_names_the_cause_and_the_procedure(hub, monkeypatch):
    monkeypatch.setattr("hexhub.storage.disk.local.FREE_BYTES_MIN", 1 << 62)
    response = await hub.nobody.get("/health")
    findings = check_health({"status": response.status, "body": response.value})
    (finding,) = (each for each in findings if "the storage volume is full" in repr(each))
    assert finding.fix.endswith("storage.md#disk-full")
