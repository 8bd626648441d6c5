"""Random weeks of builds, releases, removals and restarts, interrupted by outages.

In an outage, each project that was built in the last 90 days must build and update to the versions
that the upstream has, and so must a prefetched plugin. Of the manual's gaps, only one can occur
here: a series that only a client's own cache had. `is_only_in_own_cache` excludes it.
While the upstream works, no package may be reported as lagging.
"""

import random
from collections import defaultdict
from datetime import timedelta

import pytest

from hexhub.mirror.lag import REPORTED_AFTER
from tests.hexhub.mirror.read_ahead.projects import AGENTS, Project, resolve
from tests.hexhub.mirror.read_ahead.walks import follow, install, mirror_of, output
from tests.hexhub.mirror.release_checks import open_world

pytestmark = pytest.mark.extended

PERIOD = timedelta(days=90)
STEPS = 30
QUOTA_FILES = 100
CASES = [
    pytest.param(seed, has_quota, marks=() if (seed, has_quota) == (0, True) else tier)
    for seed, tier in enumerate([pytest.mark.release] * 3 + [pytest.mark.long] * 20)
    for has_quota in (True, False)
]


class Model:
    def __init__(self, world, seed):
        self.world, self.upstream, self.random = world, world.upstream, random.Random(seed)
        self.settings = {"serving_mode": "hot", "upstream_retry_attempts": "0"}
        self.versions = defaultdict(list)
        self.needs = defaultdict(list)
        self.requested = defaultdict(dict)
        self.published = self.checked = 0
        self.libraries = [f"lib{number}" for number in range(3)]
        self.projects = [
            Project(client, {f"{client}{number}": requirement}, is_locked, is_warm)
            for client in AGENTS
            for number, (is_locked, is_warm, requirement) in enumerate(
                (
                    (True, self.random.random() < 0.5, "~> 1.0"),
                    (False, self.random.random() < 0.5, ">= 1.0.0"),
                )
            )
        ]
        self.plugin = Project("rebar3", {"plugin": ">= 1.0.0"}, is_locked=False, is_warm=False)
        self.roots = [name for each in (*self.projects, self.plugin) for name in each.requirements]

    async def start(self, has_quota):
        for name in (*self.libraries, *self.roots):
            self.publish(name)
        if has_quota:
            size = len(self.upstream.files["/tarballs/lib0-1.1.0.tar"])
            self.settings["hexhub_mirror_quota"] = str(QUOTA_FILES * size)
        await self.restart()
        if has_quota:
            for patch in range(QUOTA_FILES):
                self.upstream.publish("former", f"1.0.{patch}")
            await install(self.node, *(f"former-1.0.{patch}" for patch in range(QUOTA_FILES)))
            await self.run_tasks(days=100)
        await output(self.node, "add", "plugin")
        for project in self.projects:
            self.publish(*project.requirements)
            project.lock = await resolve(project.requirements, self.load)
            self.publish(*project.requirements)  # it exists before the hub's first copy
            await self.build(project)
        await mirror_of(self.node).read_ahead.enforce_quota()
        await self.run_tasks()

    def publish(self, name, major=1):
        self.published += 1
        version = f"{major}.{self.published}.0"
        if name in self.roots and self.random.random() < 0.5:
            self.needs[name] = self.random.sample(self.libraries, 2)
        self.upstream.publish(name, version, age=timedelta(), needs=self.needs[name])
        self.versions[name].append(version)

    async def load(self, name):
        return self.upstream.releases(name)

    async def run_tasks(self, **later):
        await follow(self.world, self.node, **later)
        await mirror_of(self.node).read_ahead.enforce_quota()
        await follow(self.world, self.node, minutes=5)
        await follow(self.world, self.node, seconds=REPORTED_AFTER.total_seconds())
        assert mirror_of(self.node).statistics().lagging == []

    async def restart(self):
        self.node = await self.world.start("hub", **self.settings)

    async def build(self, project, *, update=False):
        update |= any(
            each not in self.versions[name] for name, each in (project.lock or {}).items()
        )
        expected = project.lock
        if update or not (project.is_locked and expected):
            expected = await resolve(project.requirements, self.load)
        versions, requested = await project.build(self.node, update=update)
        assert versions == expected
        for name, version in requested:
            self.requested[name][version] = self.upstream.now()

    async def release(self):
        if self.random.random() < 0.3:
            self.libraries.append(name := f"lib{len(self.libraries)}")
            self.publish(name)
        for name in self.random.sample(self.roots + self.libraries, 4):
            self.publish(name, self.random.choice((1, 1, 1, 2)))

    async def remove(self):
        name = self.random.choice(self.roots + self.libraries)
        if len(versions := self.versions[name]) > 1:
            self.upstream.remove(name, versions.pop())

    async def build_some(self):
        for project in self.random.sample(self.projects, 2):
            await self.build(project, update=self.random.random() < 0.1)

    def is_only_in_own_cache(self, project):
        """Whether the hub last served another series of a package that has no recent download."""
        for name, version in project.lock.items():
            times = self.requested[name]
            since = min(self.upstream.now() - PERIOD, max(times.values()))
            if not any(each[0] == version[0] and at >= since for each, at in times.items()):
                return True
        return False

    async def outage(self, projects):
        self.upstream.statuses = dict.fromkeys(self.upstream.files, 503)
        await self.world.advance(hours=1)
        for project in projects:
            is_recent = project is self.plugin or self.upstream.now() - project.built_at < PERIOD
            if is_recent and (project is self.plugin or not self.is_only_in_own_cache(project)):
                await self.build(project)
                await self.build(project, update=True)
                self.checked += 1
        self.upstream.statuses = {}
        await self.restart()  # closes the circuit breaker, whose clock is the event loop's

    async def run(self):
        await self.outage(self.random.sample(self.projects, 1))
        for _ in range(STEPS):
            actions = (self.release, self.build_some, self.remove, self.restart)
            await self.random.choices(actions, (6, 4, 2, 1))[0]()
            await self.run_tasks()
            if self.random.random() < 0.15:
                await self.outage(self.random.sample(self.projects, 2))
            await self.run_tasks(days=self.random.randint(1, 9))
        await self.outage([*self.projects, self.plugin])


@pytest.mark.parametrize(("seed", "has_quota"), CASES)
async def test_each_build_of_the_period_passes_in_an_outage(tmp_path, seed, has_quota):
    async with open_world(tmp_path) as world:
        model = Model(world, seed)
        await model.start(has_quota)
        await model.run()
        assert model.checked > len(model.projects) // 2
