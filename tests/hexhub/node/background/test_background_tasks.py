"""The wiring of background tasks: each is scheduled, runs, and is visible when it fails."""

import json
import re
from pathlib import Path

import pytest

from hexhub import config
from hexhub.node.background import background_tasks
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.monitoring.findings.overview import checked_overview, listed
from tests.support.node import ROOT

NOT_CONFIGURED_HERE = {
    *("mirror_coverage", "mirror_fill", "mirror_toolchains", "mirror_transfer_gaps"),
    *("advisory_feed", "mirror_names", "mirror_quota", "mirror_survey", "upstream_probe"),
    *("rate_limit_sync", "storage_backfill", "replica_eviction", "replica_sweep", "replica_upload"),
    *("storage_migration", "storage_migration_fetch", "storage_sharing"),
    *("mirror_poll", "mirror_refresh", "mirror_signatures", "restored_hub", "backup_assignment"),
    *("docs_index", "saved_lists", "tls_certificate", "mirror_read_ahead"),
}
"""These need an upstream or a cluster, or start with the listener."""


@pytest.fixture
async def node(tmp_path):
    backups = {"hexhub_backup_dir": str(tmp_path / "backups"), "hexhub_backup_passphrase": "p" * 12}
    async with operated(tmp_path, **backups) as running:
        yield running


@pytest.fixture
def tasks(node, tmp_path):
    settings = config.load({"UPSTREAM_ENABLED": "false"}, checkout=tmp_path)
    return {task.name: task for task in background_tasks.configured(node.hub.hub, settings)}


async def test_every_documented_task_is_scheduled_and_runs(node, tasks):
    page = (ROOT / "docs/reference/background-tasks.md").read_text()
    documented = dict(re.findall(r"^\| `(\w+)` \| (leader|every node) \|", page, re.MULTILINE))
    assert {
        name: "leader" if task.leader_only or task.is_assigned else "every node"
        for name, task in tasks.items()
    } == {name: where for name, where in documented.items() if name not in NOT_CONFIGURED_HERE}
    for task in tasks.values():
        async with task.resources():
            await task.step()


async def test_an_unreadable_backup_folder_is_reported_until_backups_resume(
    node, tasks, tmp_path, monkeypatch
):
    hub = node.hub

    async def doctor():
        findings = json.loads((await node("doctor", "--json")).out)["findings"]
        return {each["check"]: each["level"] for each in findings}

    def unreadable(_):
        raise PermissionError("access denied")

    (tmp_path / "backups").mkdir(exist_ok=True)
    with monkeypatch.context() as patch:
        patch.setattr(Path, "iterdir", unreadable)
        assert not await hub.hub.tasks.run_once(tasks["backup"])
    assert hub.hub.backups.failures == 1
    assert (await doctor())["task backup"] == "bad"
    metrics = (await hub.nobody.get("/metrics")).body.decode()
    assert 'hexhub_task_failures_total{task="backup"} 1.0' in metrics
    assert 'hexhub_task_last_success_timestamp_seconds{task="backup"} 0.0' in metrics
    await hub.user("root", password="a good password", admin=True)
    browser = Browser(hub)
    await browser.sign_in("root", "a good password")
    assert "task backup" in listed(await checked_overview(browser), "bad")
    assert "PermissionError: access denied" in (await browser.get("/admin/jobs")).text

    assert await hub.hub.tasks.run_once(tasks["backup"])
    assert len(await hub.hub.backups.entries()) == 1
    assert (await doctor())["task backup"] == "ok"
    assert "No problems" in await checked_overview(browser)
