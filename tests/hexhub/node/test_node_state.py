"""Every route and background task follows the node's state, and a drill leaves production alone."""

import re
import shutil
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock

import pytest

from hexhub.derived.node_state import Evidence
from hexhub.http import inactive_node
from hexhub.node import app
from hexhub.node.background import background_tasks
from hexhub.node.state_watcher import StateWatcher
from hexhub.schema import AppliedFile
from hexhub.storage.ownership import owner_queries
from tests.hexhub.cli.commands import operated
from tests.hexhub.node.node_settings import settings_of
from tests.hexhub.packages import package
from tests.hexhub.storage.maintenance import (
    doctor,
    metric,
    publish,
    run_task,
    storage_checks_only as storage_checks_only,
)
from tests.hexhub.storage.ownership_checks import SECRET, assert_collects, back_up, offline
from tests.support import hex_upstream
from tests.support.node import ROOT

pytestmark = pytest.mark.extended

STATES = {"peer": "unjoined", "original": "copy", "successor": "superseded"}
OUTGOING = {
    "email",
    "webhooks",
    "sso_rechecks",
    "mirror_poll",
    "mirror_refresh",
    "mirror_signatures",
    "project_checks",
}


def allowed_tasks(hub):
    tasks = background_tasks.configured(hub.hub, settings_of(hub))
    return {each.name for each in tasks if hub.hub.state.allows(each)}


@pytest.fixture
async def upstream():
    async with hex_upstream.serving() as running:
        running.publish("jason", "1.0.0")
        yield running


@pytest.mark.parametrize("kind", STATES)
async def test_routes_and_tasks_follow_the_state(tmp_path, upstream, kind):
    async with operated(tmp_path, rate_limits="false", **upstream.settings(tmp_path)) as node:
        hub, state = node.hub, node.hub.hub.state
        assert allowed_tasks(hub) >= OUTGOING
        state.record(Evidence(kind=kind, cluster=state.cluster, subject="hub1@10.0.0.1:5000"))
        assert state.current.name == STATES[kind]
        assert not allowed_tasks(hub) & OUTGOING

        served, routes = set(), app.router().routes
        assert {each.pattern for each in routes} >= inactive_node.ALLOWED_ON_COPY
        routes = [each for each in routes if each.when is None]  # others need specific headers
        for route in routes:
            if not route.pattern.startswith(inactive_node.MONITORING):
                path = re.sub(r"\{.*?\}", "x", route.pattern)
                response = await hub.nobody.request(route.method, path)
                if response.status != 503 or b"This node does not" not in response.body:
                    served.add((route.method, route.pattern))
        changes = {pattern for method, pattern in served if method != "GET"}
        allowed = inactive_node.ALLOWED_ON_COPY if kind == "original" else set()
        assert changes == allowed & {each.pattern for each in routes if each.method != "GET"}
        assert (("GET", "/names") in served) == bool(served) == (kind == "original")
        health = [(await hub.nobody.get(f"/health/{each}")).status for each in ("read", "ready")]
        assert health == [200 if kind == "original" else 503, 503]


class Drill:
    """Production, and a hub that is restored from its backup."""

    def __init__(self, folder, upstream):
        self.folder, self.upstream = folder, upstream
        self.shared = {
            "storage_path": str(folder / "storage"),
            "hexhub_backup_dir": str(folder / "backups"),
        }

    def start(self, name, **settings):
        known = {"secret_key_base": SECRET} | self.upstream.settings(self.folder) | self.shared
        return operated(self.folder / name, **known | settings)

    async def fill(self, production):
        await publish(production.hub, "acorn")
        self.key = (await production.hub.user("mara")).authorization
        assert (await production("backup", "run")).code == 0
        self.backup = await back_up(production, self.folder / "hub.tar.gz")

    @asynccontextmanager
    async def restored(self, **settings):
        storage = (self.shared | settings)["storage_path"]
        if not (self.folder / "copy").exists():
            await offline(self.folder / "copy", storage, "backup", "restore", self.backup)
        async with self.start("copy", **settings) as copy:
            watcher = StateWatcher(copy.hub.hub, settings_of(copy.hub))
            await watcher.check_at_startup()
            copy.check, copy.state = watcher.task().step, copy.hub.hub.state
            await copy.check()
            yield copy

    async def publish_status(self, node, name):
        mara = type(node.hub.nobody)(node.hub, "mara", self.key)
        return (await mara.publish(package(name))).status


@pytest.fixture
def drill(tmp_path, upstream):
    return Drill(tmp_path, upstream)


async def check_ownership(node):
    await run_task(node.hub, "storage_ownership")
    await run_task(node.hub, "backup_ownership")


@pytest.mark.parametrize("own", [None, "storage_path", "hexhub_backup_dir"])
async def test_a_drill_that_shares_a_location_is_a_copy(drill, tmp_path, own):
    settings = {own: str(tmp_path / "own")} if own else {}
    async with drill.start("production") as production:
        await drill.fill(production)
        async with drill.restored(**settings) as copy:
            assert not allowed_tasks(copy.hub) & OUTGOING
            await check_ownership(production)
            await copy.check()
            assert copy.state.current.name == "copy"
            assert (await copy.hub.nobody.get("/tarballs/acorn-1.0.0.tar")).status == 200
            assert await drill.publish_status(copy, "birch") == 503
            assert (await copy.hub.nobody.get("/packages/jason")).status == 200
            await copy.hub.advance(1)
            await check_ownership(copy)
        assert await metric(production.hub, "hexhub_storage_other_writers") == 0
        await assert_collects(production, tmp_path / "storage")
        assert (await production("backup", "run")).code == 0
    assert not list(tmp_path.rglob(f"{owner_queries.PREFIX}*"))

    async with drill.restored(**settings) as copy:  # an outage of production changes nothing
        assert "hexhub takeover" in (await copy("cluster", "status")).out
        assert await drill.publish_status(copy, "birch") == 503
        assert (await copy("takeover")).code == 0
        assert await drill.publish_status(copy, "birch") == 201
        await copy.check()
        assert allowed_tasks(copy.hub) >= OUTGOING


async def test_a_copy_with_its_own_locations_is_writable(drill, tmp_path):
    async with drill.start("production") as production:
        await drill.fill(production)
        async with drill.restored() as copy:
            await check_ownership(production)
            await copy.check()
            assert copy.state.is_copy
        own = {name: str(tmp_path / f"own-{name}") for name in drill.shared}
        async with drill.restored(**own) as staging:
            assert await drill.publish_status(staging, "birch") == 201
            assert allowed_tasks(staging.hub) >= OUTGOING


async def test_a_drill_finds_a_production_that_was_restored_since(drill, tmp_path):
    async with drill.start("lost") as lost:
        await drill.fill(lost)
    await offline(tmp_path / "production", tmp_path / "storage", "backup", "restore", drill.backup)
    async with drill.start("production") as production:
        assert (await production("takeover")).code == 0
        async with drill.restored() as copy:
            await check_ownership(production)
            await copy.check()
            assert copy.state.is_copy


@pytest.mark.parametrize("has_releases", [False, True])
async def test_backups_of_an_empty_hub_are_no_evidence(tmp_path, has_releases):
    shared = {"hexhub_backup_dir": str(tmp_path / "backups")}
    async with operated(tmp_path / "first", **shared) as first:
        if has_releases:
            await publish(first.hub, "acorn")
        assert (await first("backup", "run")).code == 0
    async with operated(tmp_path / "second", **shared) as second:
        await StateWatcher(second.hub.hub, settings_of(second.hub)).check_at_startup()
        assert second.hub.hub.state.is_active != has_releases


@pytest.mark.parametrize("origin", ["command", "apply", "setting"])
async def test_backups_with_rules_that_no_setting_restores_are_evidence(tmp_path, origin):
    shared, file = {"hexhub_backup_dir": str(tmp_path / "backups")}, tmp_path / "hub.yaml"
    file.write_text("rules: [deny evil]")
    async with operated(tmp_path / "first", **shared) as first:
        await first(
            *(("rules", "deny", "evil") if origin == "command" else ("apply", "-f", str(file)))
        )
        if origin == "setting":
            row = AppliedFile(digest="0", node="first", applied_at=first.hub.clock.now())
            await first.hub.hub.store.transact(lambda tx: tx.put(row))
        assert (await first("backup", "run")).code == 0
    async with operated(tmp_path / "second", **shared) as second:
        await StateWatcher(second.hub.hub, settings_of(second.hub)).check_at_startup()
        assert second.hub.hub.state.is_active == (origin == "setting")


async def test_backups_that_respond_late_are_still_evidence(tmp_path, monkeypatch):
    shared = {"hexhub_backup_dir": str(tmp_path / "backups")}
    async with operated(tmp_path / "first", **shared) as first:
        await publish(first.hub, "acorn")
        assert (await first("backup", "run")).code == 0
    async with operated(tmp_path / "second", **shared) as second:
        hub = second.hub.hub
        with monkeypatch.context() as slow:
            slow.setattr(hub.backups, "read_ownership", AsyncMock(side_effect=TimeoutError))
            await StateWatcher(hub, settings_of(second.hub)).check_at_startup()
        assert hub.state.is_active
        assert (await second("notice", "set", "Used")).code == 0
        await hub.backups.read_ownership(hub.backup_source())
        await run_task(second.hub, "node_state")
        assert hub.state.current.name == "unjoined"


async def test_a_restored_hub_accepts_writes_immediately_after_a_disaster(drill):
    async with drill.start("production") as production:
        await drill.fill(production)
    async with drill.restored() as restored:
        assert await drill.publish_status(restored, "birch") == 201
        restored.hub.clock.advance(restored.hub.timings.probation_s)
        await restored.check()
        assert restored.state.is_active
        assert allowed_tasks(restored.hub) >= OUTGOING


async def test_an_original_that_ignores_queries_is_found_when_it_changes(drill, monkeypatch):
    monkeypatch.setattr("hexhub.storage.ownership.owner_markers.list_claims", without_queries)
    async with drill.start("production") as production:
        await drill.fill(production)
        await check_ownership(production)
        async with drill.restored() as copy:
            await check_ownership(production)
            await copy.check()
            assert copy.state.is_active
            await publish(production.hub, "birch")
            production.hub.hub.store.notify_subscribers()
            await check_ownership(production)
            await copy.check()
            assert copy.state.is_copy


async def without_queries(destination):
    """The markers that 0.4.0 reads."""
    return [each for each in await destination.list_markers() if each.startswith(("o", "w"))]


@pytest.mark.parametrize("way_out", ["mount", "claim"])
@pytest.mark.parametrize("path", ["volume", "data/storage"])
async def test_unmounted_storage_is_not_used_as_new(tmp_path, monkeypatch, path, way_out):
    volume, away = tmp_path / path, tmp_path / "away"
    with monkeypatch.context() as mounted:
        mounted.setattr("hexhub.node.wiring.storage_ownership.mount_point", lambda folder: folder)
        async with operated(tmp_path, storage_path=str(volume)) as node:
            await publish(node.hub, "acorn")
    volume.rename(away)
    async with operated(tmp_path, storage_path=str(volume)) as node:
        mara = await node.hub.user("mara")
        assert (await mara.publish(package("birch"))).status == 503
        assert (await node.hub.nobody.get("/health/ready")).value["status"] == "storage detached"
        assert "bad: the storage holds neither" in await doctor(node)
        assert not any(each.is_file() for each in volume.rglob("*"))
        if way_out == "mount":
            shutil.rmtree(volume)
            away.rename(volume)
        else:
            assert (await node("storage", "claim")).code == 0
        assert (await mara.publish(package("birch"))).status == 201
        await run_task(node.hub, "storage_ownership")
        assert (await node.hub.nobody.get("/health/ready")).status == 200


async def test_a_removal_reports_files_that_it_cannot_delete(drill):
    async with drill.start("production") as production, drill.start("other") as other:
        for name in ("acorn", "birch"):
            await publish(production.hub, name)
        removal = ("package", "remove", "--reason=leak", "--yes")
        assert (await production(*removal, "hexpm/acorn")).err == ""
        await publish(other.hub, "cedar")
        await check_ownership(production)
        assert "not deleted yet" in (await production(*removal, "hexpm/birch")).err


STATE_MODULES = {"health/membership.py", "derived/node_state.py", "node/state_watcher.py"}


@pytest.mark.parametrize(
    ("pattern", "owners"),
    [
        (r"\.(former_member|join_refusal|may_be_copy)\b", STATE_MODULES),
        (r"node\.(removed|suspended|superseded)\b|state\.evidence\b", STATE_MODULES),
        (
            r"\.(lacks_first_token|is_checked)\b",
            {"derived/node_state.py", "storage/ownership/fence.py"},
        ),
        (r"(next|any)\(view\.scan\((Release|Package|Key)\)[,)]", {"schema/empty_node.py"}),
    ],
)
def test_only_the_owning_modules_read_the_raw_node_state(pattern, owners):
    source = ROOT / "hexhub"
    files = (*source.rglob("*.py"), *source.rglob("*.html"))
    readers = {
        str(each.relative_to(source)) for each in files if re.search(pattern, each.read_text())
    }
    assert readers <= owners
