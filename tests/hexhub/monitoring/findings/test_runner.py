"""When the checks run, and how members share their results."""

import asyncio
from collections import Counter
from contextlib import AsyncExitStack

import msgspec
import pytest

from hexhub.monitoring.findings import results, runner, schedule
from hexhub.monitoring.findings.catalog import SOURCES, VENDOR_TESTS, Cost
from hexhub.node.background.health_monitor import HealthMonitor
from hexhub.runtime.task_runner import TaskStatus
from tests.hexhub.browser import Browser
from tests.hexhub.storage.conftest import cluster as cluster
from tests.support.polling import PATIENCE_S, eventually


def problems(hub):
    found = hub.findings.current()
    return {(f.check, f.severity, *f.members) for f in found if f.severity in ("bad", "unchecked")}


def fail_task(hub, name, error="failed"):
    hub.tasks.statuses[name] = TaskStatus(
        name, failures=1, consecutive_failures=1, last_error=error
    )


def intercept(hub, monkeypatch, before):
    async def read(route, original=hub.checks.inputs.read, **options):
        await before(route)
        return await original(route, **options)

    monkeypatch.setattr(hub.checks.inputs, "read", read)


async def test_views_run_no_check_and_an_idle_hub_rarely_scans(hub, monkeypatch):
    reads = Counter()

    async def count(route):
        reads[route] += 1

    intercept(hub.hub, monkeypatch, count)
    monkeypatch.setattr(runner.time, "perf_counter", lambda: 0.0)  # a slow scan would run later
    root = await hub.user("root", admin=True, password="a good password", permissions=("admin",))
    browser = Browser(hub)
    await browser.sign_in("root", "a good password")
    assert "Not fully checked" in (await browser.get("/admin")).text
    assert b'level="unchecked"' in (await hub.nobody.get("/metrics")).body
    assert (await root.get("/api/admin/findings")).value["findings"][0]["unchecked"]
    assert not reads
    hub.clock.stop()
    async with hub.hub.tasks.running([hub.hub.checks.task()]):
        await eventually(lambda: not problems(hub.hub))
        applied = hub.hub.store.applied
        await hub.advance(schedule.SLOW_INTERVAL_S - 60)
        assert (hub.hub.store.applied, reads[VENDOR_TESTS]) == (applied, 0)
        assert {each.cost for each in SOURCES if reads[each.route] > 1} == {Cost.MEMORY}
        await hub.user("mara")
        await hub.advance(runner.INTERVAL_S)
        await eventually(lambda: reads["/unattended"] == 2)
    hub.clock.advance(results.OUTDATED_S)
    assert problems(hub.hub) == {("member hex_hub1", "unchecked", "hex_hub1")}


async def test_a_check_that_hangs_or_raises_hides_no_other_result(hub, monkeypatch):
    async def disturb(route):
        if route == "/backups":
            await asyncio.Event().wait()
        if route == "/grants/review":
            raise OSError("cannot read")

    intercept(hub.hub, monkeypatch, disturb)
    async with hub.hub.tasks.running([hub.hub.checks.task()]):
        await eventually(lambda: ("grants", "unchecked") in problems(hub.hub))
        fail_task(hub.hub, "email")
        await hub.advance(runner.INTERVAL_S)
    assert problems(hub.hub) == {
        ("grants", "unchecked"),
        ("member hex_hub1", "unchecked", "hex_hub1"),
        ("task email", "bad", "hex_hub1"),
    }
    assert "cannot read" not in str(hub.hub.findings.current(hide_names=True))


@pytest.mark.parametrize(
    ("cost", "severity", "signal", "due_s"),
    [
        (Cost.IO, "ok", "same", 900),
        (Cost.IO, "ok", "changed", 10),
        (Cost.IO, "bad", "same", 60),
        (Cost.TABLES, "ok", "changed", 500),
        (Cost.VENDOR, "ok", "same", None),
        (Cost.VENDOR, "ok", "changed", 900),
        (Cost.VENDOR, "bad", "same", 900),
    ],
)
def test_a_slow_check_is_repeated_by_its_cost(cost, severity, signal, due_s):
    last = schedule.Run(started_at=0, duration_s=1, signal="same")
    due = (now for now in range(2000) if schedule.is_due(cost, last, {severity}, signal, now))
    assert next(due, None) == due_s


async def test_a_report_is_bounded_and_counts_the_omitted_findings(hub):
    for number in range(300):
        fail_task(hub.hub, str(number), "x" * 300)
    await hub.hub.checks.renew(PATIENCE_S)
    content = hub.hub.findings.encode("", {})
    last = msgspec.msgpack.decode(content, type=results.SharedFindings).findings[-1]
    assert len(content) < results.SHARED_BYTES_MAX + 1024
    assert (last.level, "more findings do not fit" in last.message) == ("bad", True)


@pytest.mark.release
async def test_members_share_and_renew_their_findings_without_a_write(cluster):
    members = await cluster.form({}, {}, {})
    first, second, third = hubs = [each.hub for each in members]
    async with AsyncExitStack() as stack:
        for hub in hubs:
            own = await stack.enter_async_context(AsyncExitStack())
            tasks = [HealthMonitor(hub).task(), hub.checks.task()]
            await own.enter_async_context(hub.tasks.running(tasks))
        await eventually(lambda: not any(map(problems, hubs)))
        assert {each.level for each in first.findings.current() if each.check == "tables"} == {"ok"}

        for hub in (second, third):
            fail_task(hub, "email")
        applied = first.store.applied
        await first.checks.renew(PATIENCE_S)
        assert problems(first) == {("task email", "bad", "hub2", "hub3")}
        assert first.store.applied == applied

        await own.aclose()
        await members[2].stop()
        del second.tasks.statuses["email"]
        expected = {("member hub3", "bad", "hub3")}
        await eventually(lambda: problems(first) == problems(second) == expected)

        # Until the check of the members has a result, the missing report is listed instead.
        before_checks = results.Findings(first.health, first.clock)
        for findings, severity in ((first.findings, "bad"), (before_checks, "unchecked")):
            (dead,) = (each for each in findings.current() if each.check == "member hub3")
            assert (dead.severity, "cluster-recovery.md" in dead.fix) == (severity, True)
