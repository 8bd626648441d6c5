"""`doctor`, the overview, the admin API and the metric report each fault alike, until its repair."""

import json
import shutil
from contextlib import asynccontextmanager
from hashlib import sha256

import pytest
from prometheus_client.parser import text_string_to_metric_families

from cluster.maintenance import damaged_tables
from hexhub.cli.diagnostics import node_findings
from hexhub.domain.accounts import suspension
from hexhub.domain.core.audit import OPERATOR
from hexhub.health.service_state import ServiceState
from hexhub.monitoring.findings.finding import Finding
from hexhub.node.background import hub_config_watcher
from hexhub.node.background.health_monitor import HealthMonitor
from hexhub.runtime.task_runner import Task
from hexhub.schema import FormerName
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.monitoring.findings.overview import entries, listed
from tests.hexhub.services.mail.servers import mail_server
from tests.hexhub.storage.maintenance import path_of, publish, run_task, unreadable
from tests.support import provider as providers

pytestmark = pytest.mark.extended

PASSWORD = "a good password"
FAULTS = []


def fault(check, level, words, impact="problem"):
    """Declare a generator that induces a fault, yields, and repairs it."""

    def declare(function):
        values = asynccontextmanager(function), check, level, words, impact
        marks = pytest.mark.release if FAULTS else ()
        FAULTS.append(pytest.param(*values, id=function.__name__, marks=marks))

    return declare


class Site:
    def __init__(self, node, mailbox, provider):
        self.node, self.mailbox, self.provider = node, mailbox, provider
        self.client, self.hub, self.folder = node.hub, node.hub.hub, node.hub.folder
        self.browser = Browser(node.hub)

    async def run(self, command):
        output = await self.node(*command.split())
        assert output.code == 0, output

    async def doctor(self):
        output = await self.node("doctor", "--json", PORT=self.client.url.rpartition(":")[2])
        # The node shares this process, so its log lines can surround the JSON.
        start = output.out.index('{\n  "at"')
        found = json.JSONDecoder().raw_decode(output.out, start)[0]["findings"]
        assert output.code == any(each["level"] == "bad" for each in found)
        return [(each["check"], each["level"], each["message"]) for each in found]

    async def findings(self):
        """The problems and notes, after asserting that all interfaces agree."""
        printed = await self.doctor()
        rows = (await self.reader.get("/api/admin/findings")).value["findings"]
        found = [Finding.from_json(each) for each in rows if each["level"] != "ok"]
        page = (await self.browser.get("/admin")).text
        for each in found:
            assert (each.check, each.level, each.message) in printed
            assert each.message.replace("`", "") in listed(page, each.severity)[each.check]
            assert each.fix
        problems = {each.check for each in found if each.level == "bad"}
        assert problems == {check for check, level, _ in printed if level == "bad"}
        assert (problems, not entries(page)) == (set(listed(page, "bad")), "No problems" in page)
        metrics = (await self.client.nobody.get("/metrics")).body.decode()
        (gauge,) = (
            m for m in text_string_to_metric_families(metrics) if m.name == "hexhub_findings"
        )
        assert {(each.labels["check"], each.labels["level"]) for each in gauge.samples} == {
            (each.kind, each.severity) for each in found
        }
        # The machine's CA certificates may be outdated.
        return [(f.check, f.level, f.message) for f in found if f.check != "trust store"]


@fault("node", "bad", "not ready for writes: disk full")
async def full_disk(site):
    settings = site.hub.node.settings
    reserve = settings.disk_reserve
    object.__setattr__(settings, "disk_reserve", 1 << 60)
    yield
    object.__setattr__(settings, "disk_reserve", reserve)


@fault("node", "bad", "storage detached")
async def unmounted_storage(site):
    await publish(site.client, "acorn")
    await run_task(site.client, "storage_ownership")
    (site.folder / "volume").rename(site.folder / "away")
    (site.folder / "volume").mkdir()
    yield
    shutil.rmtree(site.folder / "volume")
    (site.folder / "away").rename(site.folder / "volume")


@fault("disk", "bad", "has space for only 352 MB")
async def filling_disk(site):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 400 << 20)
        yield


@fault("storage", "note", "caching is paused", "problem degraded")
async def nearly_full_volume(site):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 100 << 20)
        yield


@fault("tables", "note", "rebuilt at")
async def rebuilt_tables(site):
    folder = site.hub.node.settings.directory / damaged_tables.DIRECTORY
    folder.mkdir()
    (folder / damaged_tables.REASON).write_text("a page is damaged")
    yield
    shutil.rmtree(folder)


@fault("objects", "bad", "1 missing")
async def lost_object(site):
    body = await publish(site.client, "acorn")
    path_of(site.folder / "volume", body).unlink()
    await site.node("storage", "verify")
    yield
    path_of(site.folder / "volume", body).write_bytes(body)
    await site.run("storage verify --repair")


@fault("objects", "bad", "1 unreadable")
async def unreadable_object(site):
    body = await publish(site.client, "acorn")
    with unreadable(path_of(site.folder / "volume", body)):
        with pytest.raises(PermissionError):
            await site.hub.storage.open(sha256(body).digest())
        await site.node("storage", "verify", "--repair")
        yield
    await site.run("storage verify")
    assert (await site.client.nobody.get("/tarballs/acorn-1.0.0.tar")).body == body


@fault("membership", "note", "drained", "maintenance")
async def drained_node(site):
    site.hub.findings.service = lambda: ServiceState(can_download=True, can_publish=True)  # peers
    await site.hub.node.drain()
    yield
    await site.run("cluster undrain")


@fault("tables", "bad", "No space left")
async def failed_snapshot_transfer(site):
    snapshots = site.hub.node.raft.snapshots
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(snapshots, "_failure", (1 << 40, "No space left on device"))
        yield


@fault("configuration", "bad", "must be allow")
async def refused_hub_yaml(site):
    async def apply(text):
        (site.folder / "hub.yaml").write_text(text)
        site.hub.config_file.reconfigure(site.folder / "hub.yaml", prune=False)
        return await site.hub.tasks.run_once(hub_config_watcher.task(site.hub))

    assert not await apply("rules: [forbid oak]")
    yield
    assert await apply("rules: [deny oak]")


@fault("task cleanup", "bad", "<b>absent")
async def failing_task(site):
    async def step():
        (site.folder / "<b>absent").unlink()

    await site.hub.tasks.run_once(Task("cleanup", step, 1))
    yield
    (site.folder / "<b>absent").touch()
    await site.hub.tasks.run_once(Task("cleanup", step, 1))


@fault("latest backup", "bad", "overdue")
async def overdue_backup(site):
    site.client.clock.advance(3 * site.hub.backups.every.total_seconds())
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(node_findings, "now", site.hub.now)
        yield
    await site.run("backup run")


@fault("latest backup", "bad", "File exists")
async def unusable_backup_directory(site):
    folder = site.folder / "backups"
    folder.rename(site.folder / "away")
    folder.touch()
    await site.node("backup", "run")
    yield
    folder.unlink()
    (site.folder / "away").rename(folder)
    await site.run("backup run")


@fault("administrators", "bad", "acme has no active administrator")
async def suspended_administrator(site):
    await site.client.organization("acme", await site.client.user("mara"))

    def suspend(tx):
        suspension.add(tx, OPERATOR, "mara", "scim", site.hub.now())

    await site.hub.store.revoke(suspend)
    yield
    await site.run("org member add acme root --role admin")


@fault("mail", "bad", "535")
async def expired_smtp_password(site):
    site.mailbox.password = "another"
    yield
    site.mailbox.password = "right"


@fault("sso", "bad", "HEXHUB_OIDC_CLIENT_SECRET")
async def expired_client_secret(site):
    site.provider.secret = "another"
    yield
    site.provider.secret = providers.SECRET


@fault("sources", "bad", "git is not installed")
async def missing_git(site):
    await site.run("mirror source add https://git.example.org/acme")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("hexhub.mirror.sources.git_program.is_installed", lambda: False)
        yield


@fault("name clashes", "note", "exist upstream: 1", None)
async def removed_name_that_exists_upstream(site):
    row = FormerName(name="pine", repository="hexpm", clash="exists", created_at=site.hub.now())
    await site.hub.store.transact(lambda tx: tx.put(row))
    yield
    await site.run("package allow hexpm/pine --wins upstream")


@pytest.fixture
async def site(tmp_path):
    async with (
        mail_server(password="right") as mailbox,
        providers.providing() as provider,
        operated(
            tmp_path,
            storage_path=str(tmp_path / "volume"),
            hexhub_backup_dir=str(tmp_path / "backups"),
            hexhub_backup_passphrase="a passphrase for backups",
            smtp_url=f"smtp://hub:right@127.0.0.1:{mailbox.port}",
            **providers.settings(provider),
        ) as node,
        node.hub.hub.tasks.running([HealthMonitor(node.hub.hub).task()]),
    ):
        site = Site(node, mailbox, provider)
        site.reader = await node.hub.user(
            "root", admin=True, password=PASSWORD, permissions=("admin:read",)
        )
        await site.browser.sign_in("root", PASSWORD)
        await site.run("sso require 30d")  # or its password accounts would be listed
        await site.run("backup run")
        yield site


@pytest.mark.parametrize(("induced", "check", "level", "words", "impact"), FAULTS)
async def test_a_fault_is_reported_everywhere_until_its_repair(
    site, induced, check, level, words, impact
):
    async with induced(site):
        found = await site.findings()
        matching = [each for each in found if each[:2] == (check, level) and words in each[2]]
        assert len(matching) == 1, found
        shown, status = entries((await site.browser.get("/admin")).text), await site.node("status")
        assert [each for each, _ in shown] == (impacts := (impact or "").split()), shown
        assert status.code == ("problem" in impacts)
        assert all(title in status.out for _, title in shown)
        assert ("run `hexhub doctor` to check again" in status.out) == bool(impact)
        with pytest.MonkeyPatch.context() as older_node:
            older_node.setattr(node_findings, "_request_list", lambda options: None)
            assert matching[0] in await site.doctor()
    assert await site.findings() == []


async def test_giteas_response_to_the_probe_is_no_problem(site):
    site.provider.unknown_code_error = "unauthorized_client"
    assert await site.findings() == []
