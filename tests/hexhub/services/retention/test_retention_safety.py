"""Retention deletes exactly what it previewed, and never a release that a dependent resolves to."""

import random
from datetime import timedelta

import pytest
from msgspec.structs import replace

from cluster import Conflict
from hexhub.config import load
from hexhub.domain.catalog import resolver
from hexhub.domain.core import budget, mail_queue
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.lifecycle import removals, retention, retention_runs
from hexhub.domain.operations import batches
from hexhub.domain.rules import release_rules
from hexhub.formats.packages.version import Version, latest
from hexhub.node.background import background_tasks
from hexhub.schema import (
    AuditRecord,
    ExpiredRelease,
    Job,
    Package,
    ProjectLock,
    Quota,
    Release,
    Requirement,
    Retirement,
    StagedRelease,
    User,
)
from hexhub.services.retention import retention as retention_task
from tests.hexhub.browser import Browser
from tests.hexhub.packages import package
from tests.hexhub.services.retention.retention_policies import rules

PASSWORD = "a good password"
RETIRED = Retirement(reason="security")


class Acme:
    """Writes year-old releases of the organization directly to the store."""

    def __init__(self, hub, admin):
        self.hub, self.store, self.admin = hub, hub.hub.store, admin
        with self.store.view() as view:
            self.package = view.get(Package, "acme", "seed")
            self.template = view.get(Release, "acme", "seed", "1.0.0")
        self.time = hub.hub.now() - timedelta(days=365)

    def release(self, name, version, needs=None, **fields):
        self.time += timedelta(seconds=1)
        requirements = tuple(
            Requirement(repository="acme", package=other, app=other, requirement=text)
            for other, text in (needs or {}).items()
        )
        fields |= {"created_at": self.time, "requirements": requirements}
        return replace(self.template, package=name, version=version, **fields)

    async def add(self, name, versions, needs=None, **fields):
        rows = [self.release(name, version, needs, **fields) for version in versions]
        rows.append(replace(self.package, name=name, updated_at=self.time))
        for start in range(0, len(rows), 50):
            await self.write(rows[start : start + 50])

    async def write(self, rows):
        await self.store.transact(lambda tx: [tx.put(row) for row in rows])

    async def deny(self, text):
        rule = release_rules.parse_rule(f"deny {text}", self.hub.hub.now(), "acme")
        await self.store.transact(release_rules.add, OPERATOR, rule)

    def versions(self, name):
        with self.store.view() as view:
            return {row.version for row in view.scan(Release, "acme", name)}

    async def run(self):
        policy = await rules(self.hub, keep=1, only="all")
        return await retention_task.apply(self.hub.hub.jobs.operations, policy, self.hub.hub.now())


@pytest.fixture
async def acme(hub):
    mara = await hub.user("mara", password=PASSWORD)
    await hub.organization("acme", mara)
    await mara.publish(package("seed", "1.0.0"), repository="acme")
    return Acme(hub, mara)


@pytest.mark.release
async def test_the_preview_equals_the_effect(hub, acme, monkeypatch):
    monkeypatch.setattr(budget, "BATCH_SIZE", 3000)
    rng, names, deleted = random.Random(1), [], 0
    pool = [f"{a}.{b}.0{pre}" for a in "12" for b in "012" for pre in ("", "-dev.1", "-rc.1")]
    for number in range(15):
        group, required, unusable = [f"p{number}_{n}" for n in range(3)], [], set()
        for name in group:
            for version in rng.sample(pool, 8):
                other = rng.choice([each for each in group if each != name])
                text = f"{rng.choice(['~>', '==', '<', '>='])} {rng.choice(pool)}"
                required.append((other, text))
                state = rng.choice(["retired", "denied", *["usable"] * 6])
                retirement = RETIRED if state == "retired" else None
                await acme.add(name, [version], {other: text}, retirement=retirement)
                if state == "denied":
                    await acme.deny(f"{name} == {version}")
                if state != "usable":
                    unusable.add((name, version))
        names += group
        policy = await rules(hub, keep=rng.randint(1, 3), only=rng.choice(["all", "prerelease"]))
        before = {name: acme.versions(name) for name in names}
        preview = await retention_task.preview(acme.store, policy, hub.hub.now())
        assert {name: acme.versions(name) for name in names} == before
        assert await retention_task.apply(hub.hub.jobs.operations, policy, hub.hub.now()) == preview
        for name in names:
            assert before[name] - acme.versions(name) == set(preview.get(name, ()))
        for name, text in required:
            usable = (each for each in before[name] if (name, each) not in unusable)
            best = latest(Version.parse(each) for each in usable if resolver.satisfies(text, each))
            assert best is None or str(best) in acme.versions(name)
        deleted += sum(map(len, preview.values()))
    assert deleted > 50


async def test_a_staged_dependent_protects_the_stable_release(hub, acme):
    await acme.add("core", ["1.0.0", "1.1.0", "1.2.0-dev.1", "2.0.0"])
    staged = StagedRelease(
        repository="acme",
        package="web",
        version="1.0.0",
        release=acme.release("web", "1.0.0", {"core": "~> 1.0"}),
        meta=acme.package.meta,
        needed=1,
        staged_at=hub.hub.now(),
    )
    await acme.write([staged])
    assert await acme.run() == {"core": ["1.2.0-dev.1", "1.0.0"]}


def lock_file(version):
    sums = "0" * 64
    entry = f'{{:hex, :core, "{version}", "{sums}", [:mix], [], "hexpm:acme", "{sums}"}}'
    return f'%{{"core": {entry}}}'.encode()


@pytest.mark.extended
@pytest.mark.parametrize(
    "change", ["dependent", "exemption", "lock", "policy", "rule", "retire", "revert"]
)
async def test_a_change_between_batches_protects_a_previewed_release(
    hub, acme, change, monkeypatch
):
    monkeypatch.setattr(budget, "BATCH_SIZE", 1)
    await acme.add("core", ["1.0.0", "1.1.0", "2.0.0"])
    policy, cache = await rules(hub, keep=1, only="all"), {}

    def expire(tx, versions):
        batch = batches.Batch(tx, OPERATOR, hub.hub.now(), cache)
        return retention.expire(tx, policy, "core", versions, batch)

    assert await acme.store.transact(expire, ["1.1.0", "1.0.0"]) == (["1.1.0"], ["1.0.0"])
    assert cache["selection"].versions == {"1.0.0", "1.1.0"}
    newest = "/api/repos/acme/packages/core/releases/2.0.0"
    await {
        "dependent": lambda: acme.add("web", ["1.0.0"], {"core": "~> 1.0"}),
        "exemption": lambda: rules(hub, "core", only="none"),
        "lock": lambda: acme.admin.put(
            "/api/orgs/acme/projects/shop/lock", data=lock_file("1.0.0")
        ),
        "policy": lambda: rules(hub, keep=5),
        "rule": lambda: acme.deny("core == 2.0.0"),
        "retire": lambda: acme.admin.post(f"{newest}/retire", {"reason": "security"}),
        "revert": lambda: acme.admin.delete(newest),
    }[change]()
    await acme.store.transact(expire, ["1.0.0"])
    assert "1.0.0" in acme.versions("core")


@pytest.mark.extended
@pytest.mark.parametrize(
    ("builds", "dependencies"), [(300, 80), pytest.param(20_000, 6, marks=pytest.mark.release)]
)
async def test_a_backlog_is_expired_and_purged_in_batches(hub, acme, builds, dependencies):
    needs = {f"library_{n}": "~> 1.0" for n in range(dependencies)}
    await acme.add("core", [f"1.0.0-dev.{n}" for n in range(builds)], needs)
    assert len((await acme.run())["core"]) == builds - 1
    assert acme.versions("core") == {f"1.0.0-dev.{builds - 1}"}
    assert await retention_task.purge(acme.store, hub.hub.now() + timedelta(days=8)) == builds - 1
    with acme.store.view() as view:
        assert view.count(ExpiredRelease) == 0


async def test_a_failing_package_does_not_stop_the_others(acme, monkeypatch):
    expire = retention.expire

    def failing(tx, policy, name, *rest):
        if name == "core":
            raise Conflict("busy")
        return expire(tx, policy, name, *rest)

    monkeypatch.setattr(retention, "expire", failing)
    for name in ("core", "web"):
        await acme.add(name, ["1.0.0", "2.0.0"])
    with pytest.raises(Conflict):
        await acme.run()
    with acme.store.view() as view:
        assert retention.get_policy(view, "acme").ran_at is None
        (mail,) = [
            each for each in mail_queue.newest(view, 9) if each.template == "releases_expired"
        ]
    assert mail.values["releases"] == "web 1.0.0"


async def test_an_interrupted_run_resumes_and_sends_one_email(hub, acme, monkeypatch):
    monkeypatch.setattr(budget, "BATCH_SIZE", 1)
    await acme.add("core", ["1.0.0", "1.1.0", "1.2.0", "2.0.0"])
    policy, now = await rules(hub, keep=1, only="all"), hub.hub.now()
    (packages,) = retention_runs.split(await retention_task.preview(acme.store, policy, now))
    run = retention_runs.RetentionRun(policy=policy, packages=packages)
    await acme.store.transact(retention_runs.start, OPERATOR, run, now)
    assert len(acme.versions("core")) == 3
    for _ in range(2):
        await hub.hub.jobs.operations.resume()
    assert acme.versions("core") == {"2.0.0"}
    with acme.store.view() as view:
        assert retention.get_policy(view, "acme").ran_at is not None
        mails = [each for each in mail_queue.newest(view, 9) if each.template == "releases_expired"]
    assert [mail.values["count"] for mail in mails] == ["3"]


@pytest.mark.parametrize(
    ("change", "remaining"), [({}, 1), ({"disabled": True}, 3), ({"admin": False}, 3)]
)
async def test_a_resumed_run_stops_if_its_user_lost_access(
    hub, acme, monkeypatch, change, remaining
):
    monkeypatch.setattr(budget, "BATCH_SIZE", 1)
    await acme.add("core", ["1.0.0", "1.1.0", "1.2.0", "2.0.0"])
    policy, now = await rules(hub, keep=1, only="all"), hub.hub.now()
    with acme.store.view() as view:
        user = replace(view.get(User, "mara"), admin=True)
    (packages,) = retention_runs.split(await retention_task.preview(acme.store, policy, now))
    run = retention_runs.RetentionRun(policy=policy, packages=packages)
    origin = Origin(Actor(user=user), operator=True)
    started = await acme.store.transact(retention_runs.start, origin, run, now)
    await acme.write([replace(user, **change)])
    for _ in range(2):
        await hub.hub.jobs.operations.resume()
    assert len(acme.versions("core")) == remaining
    with acme.store.view() as view:
        assert view.get(Job, started.job).state == ("stopped" if change else "done")
        assert (retention.get_policy(view, "acme").ran_at is None) == bool(change)


async def test_a_preview_that_is_too_large_for_one_operation_is_split(acme, monkeypatch):
    monkeypatch.setattr(retention_runs, "PREVIEW_SIZE_MAX", 20)
    for name in ("core", "web"):
        await acme.add(name, ["1.0.0", "1.1.0", "1.2.0", "2.0.0"])
    assert await acme.run() == {name: ["1.2.0", "1.1.0", "1.0.0"] for name in ("core", "web")}


async def test_a_non_members_lock_file_protects_nothing(hub, acme):
    await acme.add("core", ["1.0.0", "2.0.0"])
    otto = await hub.user("otto")
    await hub.organization("other", otto)
    sent = await otto.put("/api/orgs/other/projects/shop/lock", data=lock_file("1.0.0"))
    assert sent.status in (200, 201)
    assert await acme.run() == {"core": ["1.0.0"]}


async def test_keeping_all_and_inheriting_are_separate_choices(hub, acme):
    await acme.add("core", ["1.0.0", "2.0.0"])
    await rules(hub, keep=1, only="all")
    browser, page = Browser(hub), "/packages/acme/core?show=manage"
    await browser.sign_in("mara", PASSWORD)
    assert "Inherited from the organization acme" in (await browser.get(page)).text
    await browser.send(page, "/manage/acme/core/retention", act="keep_all")
    text = (await browser.get(page)).text
    assert "Package policy: all releases are kept" in text
    assert "Use organization policy" in text
    assert await acme.run() == {}
    await browser.send(page, "/manage/acme/core/retention", act="inherit")
    shown = (await acme.admin.get("/api/repos/acme/packages/core/retention")).value
    assert (shown["rules"], shown["effective"]["origin"]) == (None, "organization")
    assert await acme.run() == {"core": ["1.0.0"]}


async def test_the_node_runs_a_policy_once_it_is_due(hub, acme, tmp_path):
    await acme.add("core", ["1.0.0", "2.0.0"])
    await rules(hub, keep=1, only="all")
    tasks = background_tasks.configured(hub.hub, load({}, checkout=tmp_path))
    (task,) = (each for each in tasks if each.name == "retention")
    await hub.hub.tasks.run_once(task)
    assert acme.versions("core") == {"1.0.0", "2.0.0"}
    hub.clock.ahead = timedelta(days=2)
    await hub.hub.tasks.run_once(task)
    assert acme.versions("core") == {"2.0.0"}


async def test_an_expiry_is_accounted_for_and_restorable_for_a_week(hub, acme):
    await acme.add("core", ["1.0.0", "2.0.0"])
    now, size = hub.hub.now(), acme.template.size
    await acme.write([Quota(repository="acme", used_bytes=3 * size, updated_at=now)])
    assert await acme.run() == {"core": ["1.0.0"]}
    with acme.store.view() as view:
        assert view.get(Quota, "acme").used_bytes == 2 * size
        assert view.get(Package, "acme", "core").updated_at >= now
        assert "release.expire" in {row.action for row in view.scan(AuditRecord)}
    for days, purged in ((6, 0), (8, 1)):
        assert await retention_task.purge(acme.store, now + timedelta(days)) == purged


async def test_only_requirements_of_other_packages_on_this_one_protect_a_release(acme):
    await acme.add("core", ["1.0.0", "1.1.0", "1.2.0"])
    await acme.add("core", ["2.0.0"], {"core": "1.0.0"})
    await acme.add("web", ["1.0.0"], {"core": "1.2.0", "seed": "1.1.0"})
    assert await acme.run() == {"core": ["1.1.0", "1.0.0"]}


@pytest.mark.parametrize("is_replaced", [True, False])
async def test_leftover_rows_of_a_lock_file_protect_nothing(acme, is_replaced):
    await acme.add("core", ["1.0.0", "2.0.0"])
    await acme.admin.put("/api/orgs/acme/projects/shop/lock", data=lock_file("1.0.0"))
    assert await acme.run() == {}

    def drop_lock(tx):
        (lock,) = tx.scan(ProjectLock)
        tx.put(replace(lock, upload="newer")) if is_replaced else tx.delete(lock)

    await acme.store.transact(drop_lock)
    assert await acme.run() == {"core": ["1.0.0"]}


@pytest.mark.parametrize("version", ["1.0.0", None])
async def test_a_run_skips_what_was_removed_since_its_preview(hub, acme, version):
    await acme.add("core", ["1.0.0", "2.0.0"])
    policy, now = await rules(hub, keep=1, only="all"), hub.hub.now()
    remove = (removals.remove_release, OPERATOR, "acme", "core", version)
    await acme.store.transact(
        *(remove if version else (removals.remove_package, *remove[1:4])), "leak", now
    )
    run = retention_runs.RetentionRun(policy=policy, packages=(("core", ("1.0.0",)),))
    await hub.hub.jobs.operations.run(retention_runs.start, OPERATOR, run, now)
    with acme.store.view() as view:
        assert retention.restorable(view, "acme") == []
