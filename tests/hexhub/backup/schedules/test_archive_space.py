"""Scheduled archives on a volume that is becoming too small."""

import shutil

import pytest

from hexhub.errors import StorageFull
from hexhub.monitoring.findings.backups import check_backups
from hexhub.storage.backends import backend_of
from tests.hexhub.backup.command_support import printed_json
from tests.hexhub.backup.local_site import CACHED, local_site

pytestmark = pytest.mark.extended


@pytest.fixture
async def site(tmp_path, monkeypatch):
    async with local_site(tmp_path, monkeypatch, "archive") as site:
        for _ in range(2):
            await site.back_up(days=1)
        yield site


async def findings(site):
    status = printed_json(await site.node("backup", "list", "--json"))
    return [each for each in check_backups(status, site.hub.now()) if each.level != "ok"]


async def writes_after(site, seconds):
    site.clock.advance(seconds)
    before = site.schedule.written_bytes
    await site.hub.tasks.run_once(site.schedule.task(site.hub.backup_source))
    return site.schedule.written_bytes > before


async def test_a_finding_names_both_remedies_while_archives_still_fit(site, monkeypatch):
    site.limit_volume(monkeypatch, 3 * site.used())
    assert await findings(site) == []
    site.limit_volume(monkeypatch, 2 * site.used())
    await site.back_up(days=1)
    (finding,) = await findings(site)
    assert (finding.about, finding.level) == ("backup space", "note")
    assert "HEXHUB_BACKUP_TYPE=incremental" in finding.fix
    assert "HEXHUB_BACKUP_KEEP" in finding.fix


@pytest.mark.parametrize("is_foreseen", [True, False])
async def test_the_tables_are_saved_if_the_objects_do_not_fit(site, monkeypatch, is_foreseen):
    whole = site.names()
    room = len(CACHED) - 1 if is_foreseen else len(CACHED) + len(site.acorn)
    site.limit_volume(monkeypatch, site.used() + room)
    for _ in range(4):  # more than HEXHUB_BACKUP_KEEP
        before = site.schedule.written_bytes
        assert await writes_after(site, 86400)
        assert not is_foreseen or site.schedule.written_bytes - before < len(CACHED) / 2
        assert not await writes_after(site, 3600)
    (finding,) = await findings(site)
    assert (finding.level, "has only the tables" in finding.message) == ("bad", True)
    assert "HEXHUB_BACKUP_TYPE=incremental" in finding.message
    entries = await site.schedule.entries()
    assert [each.name for each in entries[:2]] == whole
    assert [(each.complete, each.tables_only) for each in entries[2:]] == [(False, True)] * 2

    restored = await site.offline("restore", "--json")
    assert (restored.code, printed_json(restored)["file"].endswith(whole[-1])) == (10, True)
    assert f"{entries[-1].name} is newer, but has only the tables" in restored.err
    assert (await site.offline("verify", "--include-incomplete")).code == 0
    assert (await site.offline("verify", "--at", entries[1].at.isoformat())).code == 0

    site.limit_volume(monkeypatch, 1 << 30)
    await site.back_up(seconds=1)
    assert await findings(site) == []


async def test_the_newest_tables_are_restored_if_the_storage_has_their_objects(
    site, monkeypatch, tmp_path
):
    site.limit_volume(monkeypatch, site.used() + len(CACHED) - 1)
    assert await writes_after(site, 86400)
    storage = shutil.copytree(backend_of(site.hub.storage).folder, tmp_path / "intact")
    restored = await site.offline("restore", "--json", STORAGE_PATH=str(storage))
    assert (restored.code, printed_json(restored)["file"].endswith(site.names()[-1])) == (0, True)
    assert "newer" not in restored.err


async def test_the_newest_tables_are_selected_if_no_archive_has_objects(site, monkeypatch):
    for name in site.names():
        (site.folder / name).unlink()
    site.schedule.tables_only = True  # as on S3 before 0.12.0
    await site.back_up(days=1)
    site.schedule.tables_only = False
    site.limit_volume(monkeypatch, site.used() + len(CACHED) - 1)
    site.clock.advance(60)
    assert (await site.node("backup", "run")).code == 10
    verified = printed_json(await site.offline("verify", "--json"))
    assert verified["file"].endswith(site.names()[1])


async def test_explicit_tables_only_archives_displace_none_with_objects(site):
    whole, site.schedule.tables_only = site.names(), True
    for _ in range(3):
        await site.back_up(days=1)
    assert (site.names()[:2], len(site.names())) == (whole, 4)


async def test_a_lower_retention_frees_a_full_volume(site, monkeypatch):
    site.limit_volume(monkeypatch, site.used() + 5000)
    with pytest.raises(StorageFull, match=r"would leave less than.*HEXHUB_BACKUP_TYPE"):
        await site.back_up(days=1)
    site.schedule.keep = 1
    assert await writes_after(site, 1)
    assert site.schedule.last_failure is None


async def test_failed_attempts_back_off_until_space_is_freed(site, monkeypatch):
    site.limit_volume(monkeypatch, site.used() + 1000)
    assert await writes_after(site, 86400)
    assert [minute for minute in range(1, 31) if await writes_after(site, 60)] == [1, 5, 21]

    site.limit_volume(monkeypatch, 1 << 30)
    assert await writes_after(site, 1)
    assert await findings(site) == []
