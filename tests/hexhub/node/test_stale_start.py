"""A snapshot that starts stale holds back its outbound work. A running original never does."""

import shutil
from types import SimpleNamespace

import pytest

from hexhub.domain.sso import rechecks
from hexhub.node.background import background_tasks
from tests.hexhub.cli.commands import operated
from tests.hexhub.node.node_settings import settings_of
from tests.hexhub.storage.maintenance import metric, publish, run_task

OUTBOUND = {"email", "webhooks", "sso_rechecks"}


def running_tasks(hub):
    tasks = background_tasks.configured(hub.hub, settings_of(hub))
    return {each.name for each in tasks if each.name in OUTBOUND and each.is_assigned()}


async def check_locations(hub):
    await run_task(hub, "storage_ownership")
    if hub.hub.backups is not None:
        await run_task(hub, "backup_ownership")


async def postpones_rechecks(hub):
    await run_task(hub, "sso_rechecks")
    identity = SimpleNamespace(signed_in_at=hub.clock.now().replace(year=2020))
    with hub.hub.store.view() as view:
        return rechecks.awaits_takeover(view, identity, hub.clock.now())


@pytest.fixture(params=["storage_path", "hexhub_backup_dir"])
async def start(request, tmp_path):
    """Starts `production`, or its `snapshot`. They share one location."""

    def start(name):
        return operated(tmp_path / name, **{request.param: str(tmp_path / "shared")})

    async with start("production") as node:
        hub = node.hub.hub
        await publish(node.hub, "pine")
        if hub.backups is not None:
            await hub.backups.run(hub.backup_source())
    shutil.copytree(tmp_path / "production", tmp_path / "snapshot")
    return start


@pytest.mark.extended
async def test_a_stale_snapshot_waits_for_a_takeover(start):
    async with start("production") as production:
        await check_locations(production.hub)
    for _ in range(2):
        async with start("snapshot") as snapshot:
            assert running_tasks(snapshot.hub) == set()
            await check_locations(snapshot.hub)
            assert running_tasks(snapshot.hub) == {"sso_rechecks"}
            assert await postpones_rechecks(snapshot.hub)
    async with start("snapshot") as snapshot:
        hub = snapshot.hub
        await check_locations(hub)
        assert await metric(hub, "hexhub_node_started_stale") == 1
        assert "hexhub takeover" in (await snapshot("cluster", "status")).out
        hub.clock.advance(rechecks.TAKEOVER_WAIT.total_seconds())
        assert not await postpones_rechecks(hub)
        assert running_tasks(hub) == {"sso_rechecks"}

        assert (await snapshot("takeover", "--yes")).code == 0
        assert running_tasks(hub) == OUTBOUND
        assert await metric(hub, "hexhub_node_started_stale") == 0


@pytest.mark.extended
async def test_a_clone_does_not_silence_a_running_hub_or_its_next_start(start):
    async with start("production") as production:
        await check_locations(production.hub)
        async with start("snapshot") as snapshot:
            assert (await snapshot("takeover", "--yes")).code == 0
        await check_locations(production.hub)
        assert "stale" in (await production("takeover", "--dry-run")).out
        assert running_tasks(production.hub) == OUTBOUND
    async with start("production") as production:
        await check_locations(production.hub)
        assert running_tasks(production.hub) == OUTBOUND
        assert not await postpones_rechecks(production.hub)


@pytest.mark.extended
async def test_a_location_that_does_not_respond_only_delays_the_work(start):
    async with start("production") as production:
        production.hub.clock.advance(production.hub.timings.probation_s)
        assert running_tasks(production.hub) == OUTBOUND


@pytest.mark.extended
async def test_a_clone_does_not_silence_a_hub_whose_location_was_unavailable_at_startup(start):
    async with start("production") as production:
        production.hub.clock.advance(3600)  # no check has reached the location
        assert running_tasks(production.hub) == OUTBOUND
        async with start("snapshot") as snapshot:
            snapshot.hub.clock.advance(3600)
            await check_locations(snapshot.hub)
        await check_locations(production.hub)
        assert "stale" in (await production("takeover", "--dry-run")).out
        assert running_tasks(production.hub) == OUTBOUND
