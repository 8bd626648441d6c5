"""Scheduled archives on a volume that is becoming too small."""

import pytest

from hexhub.errors import StorageFull
from hexhub.monitoring.findings.backups import check_backups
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


async def test_only_a_manual_archive_is_attempted_if_it_cannot_fit(site, monkeypatch):
    names = site.names()
    site.limit_volume(monkeypatch, site.used() + len(CACHED) - 1)
    assert not await writes_after(site, 86400)
    (finding,) = await findings(site)
    assert (finding.level, "the archive was skipped" in finding.message) == ("bad", True)
    with pytest.raises(StorageFull, match=r"would leave less than.*HEXHUB_BACKUP_TYPE"):
        await site.back_up(seconds=1)
    assert site.names() == names

    site.schedule.keep = 1
    assert await writes_after(site, 1)
    assert site.schedule.last_failure is None


async def test_failed_attempts_back_off_until_space_is_freed(site, monkeypatch):
    site.limit_volume(monkeypatch, site.used() + len(CACHED) + len(site.acorn))
    assert await writes_after(site, 86400)
    assert [minute for minute in range(1, 31) if await writes_after(site, 60)] == [1, 5, 21]

    site.limit_volume(monkeypatch, 1 << 30)
    assert await writes_after(site, 1)
    assert await findings(site) == []
