"""HEXHUB_APPLY applies each observed change once, and never a stale file."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from hexhub.config import load
from hexhub.domain.hub_config import config_items, hub_config
from hexhub.formats.configuration.hub_config_file import HubFile
from hexhub.node.background import hub_config_watcher
from hexhub.node.reloading import SettingsReloader, apply
from hexhub.runtime.task_runner import TaskRunner
from tests.hexhub.hubs import TestHub

OLD = "rules: [deny oak]\n"
NEW = "rules: [deny elm]\n"


@pytest.fixture
async def file(hub: TestHub, tmp_path: Path) -> AsyncIterator[Path]:
    """A file that the hub looks at."""
    path = tmp_path / "hub.yaml"
    path.write_text(OLD)
    settings = {"HEXHUB_APPLY": str(path), "HEXHUB_APPLY_PRUNE": "true"}
    apply(load(settings, checkout=tmp_path), hub.hub)
    async with hub.hub.tasks.running([hub_config_watcher.task(hub.hub)]):
        await poll(hub)
        yield path


async def poll(hub: TestHub) -> None:
    """A changed file is applied when two polls read the same content."""
    for _ in range(4):  # a retry has two pauses
        await hub.advance(hub_config_watcher.POLL_INTERVAL_S)


def write(file: Path, text: str | None) -> None:
    if text is None:
        file.unlink()
    else:
        file.write_text(text)


def rules(hub: TestHub) -> object:
    with hub.hub.store.view() as view:
        return config_items.to_builtins(hub_config.export_config(view)).get("rules")


async def test_each_change_is_applied_once(hub: TestHub, file: Path) -> None:
    of = hub.hub.config_file
    assert (rules(hub), of.level) == (["deny oak"], "ok")
    for text, rule in ((NEW, "deny elm"), (OLD, "deny oak")):
        write(file, text)
        await poll(hub)
        assert (rules(hub), of.level) == ([rule], "ok")


async def test_an_invalid_watched_file_is_reported_and_changes_nothing(
    hub: TestHub, file: Path
) -> None:
    of = hub.hub.config_file
    assert of.level == "ok"
    for text, message in (
        ("", "is empty"),
        ("rulez: []", "unknown key rulez"),
        ("rules: [forbid x]", "must be allow"),
        (None, "No such file"),
    ):
        write(file, text)
        await poll(hub)
        assert message in of.state
        assert (rules(hub), of.level) == (["deny oak"], "bad")
        status = hub.hub.tasks.statuses["hub_config_file"]
        assert (status.consecutive_failures > 0, message in status.last_error) == (True, True)


async def test_only_the_leader_applies_the_watched_file(
    hub: TestHub, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(type(hub.hub.node), "leading", property(lambda node: False))
    await hub_config_watcher.apply_if_needed(hub.hub, [], "a digest")
    assert hub.hub.config_file.state == "waiting for the leader, which needs the same file"


async def test_a_node_with_a_stale_file_does_not_revert(hub: TestHub) -> None:
    hub.hub.config_file.prune = True

    async def settle(name, previous):
        return await hub_config_watcher.apply_if_needed(
            hub.hub, [HubFile(rules=[f"deny {name}"])], name, previous
        )

    first = await settle("oak", None)
    latest = await settle("fir", await settle("elm", first))
    for previous in (None, first):  # a restarted node, and one whose file lags behind
        assert await settle("elm", previous) is None
        assert "has been replaced" in hub.hub.config_file.state
        assert rules(hub) == ["deny fir"]
    await settle("elm", latest)
    assert rules(hub) == ["deny elm"]


async def test_earlier_content_at_startup_is_applied_only_from_a_shared_file(hub, tmp_path):
    path = tmp_path / "hub.yaml"
    hub.hub.config_file.reconfigure(path, prune=True)

    async def start(text, **options):
        write(path, text)
        await TaskRunner().run_once(hub_config_watcher.task(hub.hub, **options))
        return rules(hub), hub.hub.config_file.level

    await start(OLD)
    await start(NEW)
    assert await start(OLD) == (["deny elm"], "bad")
    assert await start(OLD, shared=True) == (["deny oak"], "ok")


async def test_a_reload_rereads_the_file_although_no_setting_changed(hub, tmp_path):
    path = tmp_path / "hub.yaml"
    config = load({"HEXHUB_APPLY": str(path), "HEXHUB_APPLY_PRUNE": "true"}, checkout=tmp_path)
    apply(config, hub.hub)
    reloader = SettingsReloader(config, lambda: config)
    reloader.hub = hub.hub
    task = hub_config_watcher.task(hub.hub)
    write(path, OLD)
    await task.step()
    assert rules(hub) == ["deny oak"]

    write(path, NEW)
    await reloader.reload()
    await task.step()
    assert rules(hub) == ["deny elm"]
