"""The project list has the result that a project's page shows."""

import random
import re
from collections import Counter
from contextlib import ExitStack
from datetime import timedelta
from unittest.mock import patch

import pytest

from cluster import View
from hexhub import schema
from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.advisories import osv
from hexhub.formats.repository.registry import Dependency
from hexhub.services.security_checks import projects_checks
from hexhub.services.security_checks.projects_checks import ProjectChecks
from hexhub.sites.shared.projects import projects_locks
from tests.hexhub.browser import Browser
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.mirror.release_checks import open_world, settle
from tests.hexhub.packages import package
from tests.support.locks import mix_lock
from tests.support.packages import Requirement

pytestmark = pytest.mark.extended

PASSWORD = "a good password"
PROJECTS = "/orgs/acme/projects"
PUBLIC, PRIVATE, VERSIONS = ("coldlib", "coldfish", "web"), ("core", "util"), ("1.0.0", "1.1.0")
GIT = f'"icons": {{:git, "https://git.example.com/acme/icons.git", "{"a" * 40}", []}}'
STEPS = 30


class Company:
    """Each step is an ordinary operation, which may be refused in the current state."""

    def __init__(self, node, mara, browser, seed):
        self.node, self.hub, self.mara, self.browser = node, node.hub, mara, browser
        self.random = random.Random(seed)
        self.pick = self.random.choice
        self.checks = ProjectChecks(
            self.hub.hub.node, lambda: self.hub.hub.lock_check, self.hub.clock
        )

    async def toggle(self, do, undo):
        if (await self.node(*undo)).code != 0:
            output = await self.node(*do)
            assert output.code != 2, output

    async def upload(self, project=None, *more):
        names = self.random.sample([*PUBLIC, *(f"acme/{each}" for each in PRIVATE)], 2)
        lock = mix_lock({name: self.pick(VERSIONS) for name in names}, *more)
        await self.mara.put(f"/api{PROJECTS}/{project or self.pick('abc')}/lock", data=lock)
        await self.hub.hub.mirror.read_ahead.run()

    async def rule(self):
        name = self.pick(PUBLIC)
        await self.toggle(("rules", "deny", name), ("rules", "remove", f"deny {name}"))

    async def reserve(self):
        await self.toggle(("package", "reserve", "cold*"), ("package", "release", "cold*"))

    async def allow(self):
        name = f"acme/{self.pick(PUBLIC)}"
        wins = self.pick(("own", "upstream"))
        await self.toggle(("package", "allow", name, "--wins", wins), ("package", "disallow", name))

    async def publish(self):
        """A name of `PUBLIC` needs an exception, and then hides the public package."""
        release = package(self.pick(PRIVATE + PUBLIC), self.pick((*VERSIONS, "2.0.0")))
        await self.mara.publish(release, repository="acme")

    async def evict(self):
        await self.node("mirror", "evict", self.pick((*PUBLIC, "extra")), "--yes")

    async def advisory(self):
        """The same ID moves between packages, so it also stops affecting one."""
        given = advisory(id=self.pick(("GHSA-a", "GHSA-b")), aliases=[])
        given["affected"][0]["package"]["name"] = self.pick(PUBLIC)
        given["modified"] = self.hub.hub.now().strftime("%Y-%m-%dT%H:%M:%SZ")
        await self.hub.hub.store.transact(
            advisories.put, OPERATOR, [osv.read(given)], self.hub.hub.now()
        )

    async def remove(self):
        version = self.pick(((), (self.pick(VERSIONS),)))
        output = await self.node(
            "package", "remove", f"acme/{self.pick(PRIVATE)}", *version, "--reason", "leak", "--yes"
        )
        assert output.code != 2, output

    async def retire(self):
        path = (
            f"/api/repos/acme/packages/{self.pick(PRIVATE)}/releases/{self.pick(VERSIONS)}/retire"
        )
        await self.mara.post(path, {"reason": "security"})

    async def wait(self, seconds):
        for _ in range(seconds // 2):
            await settle(self.node)
            await self.hub.advance(2)

    async def compare(self, history):
        for listed in (await self.mara.get(f"/api{PROJECTS}")).value:
            text = (await self.browser.get(f"{PROJECTS}/{listed['project']}")).text
            shown = Counter(re.findall(r'data-label="Severity">\s*<span[^>]*>(\w+)', text))
            assert (Counter(listed["findings"]), listed["ready_for_outage"]) == (
                shown,
                "Ready for an outage" in text,
            ), (listed["project"], history)


@pytest.fixture
async def company(tmp_path, request):
    async with open_world(tmp_path) as world:
        world.upstream.publish("extra", "1.0.0")
        for name in PUBLIC:
            for version in VERSIONS:
                world.upstream.publish(
                    name, version, needs=[Dependency("extra", "~> 1.0", optional=True)]
                )
        node = await world.start("hub", dependency_check="off")
        mara = await node.hub.user("mara", password=PASSWORD)
        await node.hub.organization("acme", mara)
        for name in PRIVATE:
            needs = {"extra": Requirement("~> 1.0", optional=True)}
            await mara.publish(package(name, requirements=needs), repository="acme")
        browser = Browser(node.hub)
        await browser.sign_in("mara", PASSWORD)
        yield Company(node, mara, browser, getattr(request, "param", 0))


@pytest.mark.parametrize("company", range(4), indirect=True)
async def test_the_list_equals_the_page_within_ten_seconds(company):
    steps = [
        "upload",
        "rule",
        "reserve",
        "allow",
        "publish",
        "evict",
        "advisory",
        "remove",
        "retire",
    ]
    history = []
    async with company.hub.hub.tasks.running([next(company.checks.tasks())]):
        for project in "abc":
            await company.upload(project)
        for _ in range(STEPS):
            history.append(company.pick(steps))
            await getattr(company, history[-1])()
            await company.wait(10)
            await company.compare(history)


async def test_a_change_of_any_table_that_a_check_reads_causes_a_check(company):
    await company.node("mirror", "source", "add", "https://git.example.com/acme")
    await company.node("rules", "advisory", "high")
    for project in "abcdef":
        await company.upload(project, GIT)
    await company.advisory()
    await company.reserve()
    company.hub.clock.advance(timedelta(days=2).total_seconds())
    read = set()

    def trace(method):
        original = getattr(View, method)

        def traced(view, record, *arguments, **options):
            if type(view) is View:  # a transaction only stores the result
                read.add(record)
            return original(view, record, *arguments, **options)

        return patch.object(View, method, traced)

    with ExitStack() as stack:
        for method in ("get", "scan", "find", "count", "revision"):
            stack.enter_context(trace(method))
        await company.checks.check_old()

    own = {schema.ProjectLock, schema.ProjectRelease, schema.ProjectFindings}
    recipients = {schema.Membership, schema.ProjectDigest}
    assert {schema.Release, schema.Advisory, schema.ReservedName} <= read
    assert read - own - recipients <= projects_checks.CONCERN


async def test_an_advisory_of_the_original_reaches_the_projects_of_a_fork(company):
    hub, checks = company.hub.hub, company.checks
    await company.node("package", "allow", "acme/web")
    assert (await company.mara.publish(package("web", "1.0.1"), repository="acme")).status == 201
    await company.mara.put(f"/api{PROJECTS}/a/lock", data=mix_lock({"acme/web": "1.0.1"}))
    await settle(company.node)
    hub.store.subscribe(checks.changed)
    given = advisory()
    given["affected"][0]["package"] = {"ecosystem": "Hex", "name": "web"}

    await hub.store.transact(advisories.put, OPERATOR, [osv.read(given)], hub.now())
    await checks.check_changed()

    (listed,) = (await company.mara.get(f"/api{PROJECTS}")).value
    assert listed["findings"]["high"] == 1


async def test_a_change_during_an_upload_is_not_missed(company):
    hub, checks = company.hub.hub, company.checks
    hub.store.subscribe(checks.changed)
    record = projects_locks._record_findings

    async def reserve_first(*arguments):
        await company.reserve()
        await checks.check_changed()
        await record(*arguments)

    with patch.object(projects_locks, "_record_findings", reserve_first):
        await company.mara.put(f"/api{PROJECTS}/a/lock", data=mix_lock({"coldlib": "1.0.0"}))
    await checks.check_changed()
    await company.compare([])


async def test_a_publish_checks_only_the_projects_that_lock_its_version(company):
    checks = company.checks
    await company.mara.put(f"/api{PROJECTS}/a/lock", data=mix_lock({"acme/core": "1.0.0"}))
    company.hub.hub.store.subscribe(checks.changed)
    await company.mara.publish(package("core", "1.1.0"), repository="acme")
    await checks.check_changed()
    await company.mara.publish(package("core", "1.2.0"), repository="acme")
    assert checks.affected_branches() == []
