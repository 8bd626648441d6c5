"""Project rechecks send each user at most one digest a day."""

from __future__ import annotations

import asyncio
from datetime import timedelta

import pytest

from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.projects import project_alerts, projects
from hexhub.domain.projects.lock_findings import NO_ACCESS, CheckedRelease, Finding
from hexhub.domain.rules import release_rules
from hexhub.formats.advisories import osv
from hexhub.runtime.task_runner import BatchFailed
from hexhub.schema import AuditRecord, Mail, ProjectFile, ProjectFindings, ProjectRelease
from hexhub.services.mail import text
from hexhub.services.security_checks.projects_checks import ProjectChecks
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.hubs import Person, TestHub
from tests.support.locks import mix_lock
from tests.support.packages import tarball

pytestmark = pytest.mark.extended

PATH = "/api/orgs/acme/projects/{}/lock"
DAY = timedelta(days=1, minutes=1)


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    """Her `shop` uses acorn 1.0.0, her `blog` 1.2.0."""
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    for version in ("1.0.0", "1.2.0"):
        await mara.publish(tarball("acorn", version, {"src/a.erl": b"-module(a).\n"}))
    await mara.put(PATH.format("shop"), data=mix_lock({"acorn": "1.0.0"}))
    await mara.put(PATH.format("blog"), data=mix_lock({"acorn": "1.2.0"}))
    return mara


@pytest.fixture
async def checks(hub: TestHub, mara: Person) -> ProjectChecks:
    checks = ProjectChecks(hub.hub.node, lambda: hub.hub.lock_check, hub.hub.clock)
    hub.hub.store.subscribe(checks.changed)
    return checks


async def import_advisory(hub: TestHub, **changed: object) -> None:
    entry = osv.read(advisory(**changed))
    await hub.hub.store.transact(advisories.put, OPERATOR, [entry], hub.hub.now())


def queued_emails(hub: TestHub) -> list[Mail]:
    with hub.hub.store.view() as view:
        return [mail for mail in view.scan(Mail) if mail.template == "project_affected"]


async def test_an_advisory_sends_one_email_despite_repeated_imports(
    hub: TestHub, checks: ProjectChecks
) -> None:
    await import_advisory(hub)
    await checks.check_changed()
    (mail,) = queued_emails(hub)
    written = text.render_email(mail.template, mail.values, "https://hub.example").text
    assert "- acme/shop (main): acorn 1.0.0: EEF-CVE-2026-0001, " in written
    assert "; 1.2.0 is clean" in written
    assert "blog" not in written

    await import_advisory(hub)
    await import_advisory(hub, summary="The same, in other words")
    await checks.check_changed()
    assert len(queued_emails(hub)) == 1


async def test_later_findings_wait_for_the_next_daily_digest(
    hub: TestHub, mara: Person, checks: ProjectChecks
) -> None:
    await import_advisory(hub)
    await checks.check_changed()
    retired = {"reason": "security", "message": "do not use"}
    response = await mara.post("/api/packages/acorn/releases/1.2.0/retire", retired)
    assert response.status == 204
    await checks.check_changed()
    assert len(queued_emails(hub)) == 1
    hub.clock.ahead += DAY
    await checks.check_old()
    assert (
        "acme/blog (main): acorn 1.2.0: do not use (high)" in queued_emails(hub)[1].values["line00"]
    )
    with hub.hub.store.view() as view:
        row = view.get(ProjectFindings, "acme", "blog", "main")
    assert [day.high for day in row.days] == [1, 1]


@pytest.mark.parametrize(("left", "expected"), [("acme", []), ("beta", ["acorn"])])
async def test_a_delayed_digest_omits_organizations_that_the_user_left(
    hub: TestHub, mara: Person, checks: ProjectChecks, left: str, expected: list[str]
) -> None:
    olaf = await hub.user("olaf")
    await hub.organization("beta", olaf, mara="read")
    await mara.post("/api/orgs/acme/members", {"name": "olaf", "role": "admin"})
    await olaf.publish(tarball("ledger", "1.0.0", {"a": b""}), repository="beta")
    await mara.put(PATH.format("books"), data=mix_lock({"beta/ledger": "1.0.0"}))
    await import_advisory(hub)
    await checks.check_changed()
    retired = {"reason": "security", "message": "do not use"}
    await olaf.post("/api/repos/beta/packages/ledger/releases/1.0.0/retire", retired)
    await mara.post("/api/packages/acorn/releases/1.2.0/retire", retired)
    await checks.check_changed()
    assert (await olaf.delete(f"/api/orgs/{left}/members/mara")).status == 204
    hub.clock.ahead += DAY
    await checks.check_old()

    def packages_in_second_digest(name: str) -> list[str]:
        later = [mail for mail in queued_emails(hub) if mail.username == name][1:]
        return sorted(line.split()[2] for mail in later for line in mail.values.values())

    assert packages_in_second_digest("mara") == expected
    assert packages_in_second_digest("olaf") == ["acorn", "beta/ledger"]
    assert [mail.requires for mail in queued_emails(hub) if mail.username == "olaf"][1] == (
        "acme",
        "beta",
    )


async def test_findings_reported_at_upload_are_omitted_from_the_digest(
    hub: TestHub, mara: Person, checks: ProjectChecks
) -> None:
    await import_advisory(hub)
    await mara.put(PATH.format("new"), data=mix_lock({"acorn": "1.0.0"}))
    await checks.check_changed()
    assert [mail.values.get("line01") for mail in queued_emails(hub)] == [None]


async def test_an_upload_that_first_sees_an_advisory_sends_the_alert(hub, mara, checks):
    await import_advisory(hub)
    await mara.put(PATH.format("shop"), data=mix_lock({"acorn": "1.0.0"}))
    await checks.check_changed()
    (mail,) = queued_emails(hub)
    assert "acme/shop (main): acorn 1.0.0" in mail.values["line00"]


async def test_an_upload_without_access_does_not_repeat_an_alert(hub, mara):
    await mara.put(PATH.format("shop"), data=mix_lock({"beta/ledger": "1.0.0"}))
    with hub.hub.store.view() as view:
        lock = projects.find(view, "acme", "shop")
        (release,) = projects.releases(view, lock)
    affected = CheckedRelease(release, (Finding("advisory", "high", "INT-1", "Overflow"),))
    record, now = project_alerts.record_findings, hub.hub.now()
    new = [
        len(await hub.hub.store.transact(record, lock, [result], now))
        for result in (affected, CheckedRelease(release, not_checked=NO_ACCESS), affected)
    ]
    assert new == [1, 0, 0]


async def test_an_organization_rule_triggers_a_project_alert(
    hub: TestHub, mara: Person, checks: ProjectChecks
) -> None:
    core = tarball("core", "1.0.0", {"src/a.erl": b"-module(a).\n"})
    await mara.publish(core, repository="acme")
    await mara.put(PATH.format("shop"), data=mix_lock({"acme/core": "1.0.0"}))
    rule = release_rules.build_rule("deny", "core", None, None, hub.hub.now(), repository="acme")
    await hub.hub.store.transact(release_rules.add, OPERATOR, rule)
    await checks.check_changed()
    assert "acme/core 1.0.0" in queued_emails(hub)[0].values["line00"]


async def test_stale_branches_are_deleted_except_the_main_branch(
    hub: TestHub, mara: Person, checks: ProjectChecks
) -> None:
    await mara.put(PATH.format("shop") + "?ref=next", data=mix_lock({"acorn": "1.2.0"}))
    hub.clock.ahead += timedelta(days=91)
    await checks.delete_stale()
    with hub.hub.store.view() as view:
        found = projects.of_organization(view, "acme")
    assert {name: [lock.ref for lock in locks] for name, locks in found.items()} == {
        "blog": ["main"],
        "shop": ["main"],
    }
    hub.clock.ahead += timedelta(hours=1)
    await checks.delete_stale()
    with hub.hub.store.view() as view:
        assert view.count(ProjectRelease, "acme") == view.count(ProjectFile, "acme") == 2


async def test_the_lock_files_of_releases_never_expire(hub, mara, checks):
    tags = ["refs/tags/stable", "refs/tags/api/v2", "v1.0.0", "shop-2.1", "1.0.0-rc.1", "v3"]
    for ref in (*tags, "next", "refs/heads/v2.0.0", "renovate/acorn-1.2.0", "issue-12"):
        await mara.put(PATH.format("shop") + f"?ref={ref}", data=mix_lock({"acorn": "1.2.0"}))
    hub.clock.ahead += timedelta(days=91)
    await checks.delete_stale()
    with hub.hub.store.view() as view:
        retained = {lock.ref for lock in projects.branches(view, "acme", "shop")}
        records = [row for row in view.scan(AuditRecord) if row.action == "project.expire"]
    assert retained == {"main", *(each.removeprefix("refs/tags/") for each in tags)}
    expired = {"next", "v2.0.0", "renovate/acorn-1.2.0", "issue-12"}
    assert {row.params["ref"] for row in records} == expired
    project = "/api/orgs/acme/projects/shop"
    assert (await mara.delete(f"{project}?ref=refs/tags/stable")).status == 204
    assert (await mara.get(f"{project}/lock?ref=stable")).status == 404


async def test_many_tags_cause_one_line_of_one_email(hub, mara, checks, monkeypatch):
    for number in range(8):
        await mara.put(PATH.format("shop") + f"?ref=v0.{number}", data=mix_lock({"acorn": "1.0.0"}))
    await import_advisory(hub)
    await checks.check_changed()
    hub.clock.ahead += DAY
    await checks.check_old()
    (mail,) = queued_emails(hub)
    (line,) = [value for name, value in mail.values.items() if name.startswith("line")]
    assert line.startswith("acme/shop (main and others): acorn 1.0.0")

    monkeypatch.setattr(projects, "REMOVE_MAX", 3)
    assert (await mara.delete("/api/orgs/acme/projects/shop")).status == 204
    assert (await mara.get("/api/orgs/acme/projects/shop")).status == 404


async def test_an_accepted_advisory_is_reported_once_the_acceptance_expires(hub, mara, checks):
    terms = {"reason": "Unused", "expires_on": str((hub.hub.now() + DAY).date())}
    await mara.put("/api/orgs/acme/accepted-advisories/CVE-2026-0001", terms)
    assert len(checks.affected_branches()) == 2
    await import_advisory(hub, id="GHSA-aaaa")
    await checks.check_changed()
    assert queued_emails(hub) == []
    hub.clock.ahead += 2 * DAY
    await checks.check_old()
    assert len(queued_emails(hub)) == 1

    hub.clock.ahead += DAY
    await import_advisory(hub)  # an alias is no new finding
    await checks.check_changed()
    assert len(queued_emails(hub)) == 1


async def test_a_failing_project_is_retried_and_does_not_block_the_others(
    hub, mara, checks, monkeypatch
):
    await mara.put(PATH.format("broken"), data=mix_lock({"acorn": "1.0.0"}))
    check_branch, checked = checks._check_branch, []

    async def fail_first(check, key, *more):
        checked.append(key[1])
        if len(checked) == 1:
            raise OSError("unreadable")
        await check_branch(check, key, *more)

    monkeypatch.setattr(checks, "_check_branch", fail_first)
    await import_advisory(hub)
    with pytest.raises(BatchFailed, match="acme/broken/main"):
        await checks.check_changed()
    assert len(queued_emails(hub)) == 1
    await checks.check_changed()
    assert checked == ["broken", "shop", "broken"]


async def test_checks_that_write_nothing_yield_to_the_event_loop(checks, monkeypatch):
    events = []

    async def write_nothing(check, key, administrators):
        events.append("check")
        asyncio.get_running_loop().call_soon(events.append, "other work")

    monkeypatch.setattr(checks, "_check_branch", write_nothing)
    await checks._check_each([("acme", name, "main") for name in ("blog", "shop")])
    assert events == ["check", "other work"] * 2
