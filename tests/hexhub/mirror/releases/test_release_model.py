"""Random sequences of upstream changes, faults and operations never cause a wrong pass.

`GateOracle` predicts the results of a connected hub and its branch from the upstream alone. Where a
fault or an air gap hides the upstream's state, a weaker rule still applies: once the gate has refused
a release, only newer evidence or an administrator can make it pass.
"""

import asyncio
import random
from dataclasses import replace
from datetime import timedelta

import pytest

from hexhub.actions.rules import name_changes
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import upstream_names
from hexhub.formats.repository.registry_values import Severity
from tests.hexhub.mirror.gate_oracle import GateOracle
from tests.hexhub.mirror.release_checks import add_rules, gate, open_world, poll, releases, settle
from tests.hexhub.mirror.releases.outages import unavailable
from tests.hexhub.packages import package
from tests.ports import free_ports
from tests.support.hex_upstream import LISTS

pytestmark = pytest.mark.extended

NAMES, VERSIONS = ("oak", "elm", "ash"), ("1.0.0", "1.1.0")
RELEASES = [(name, version) for name in NAMES for version in VERSIONS]
BAD = {"advisory", "retired", "removed"}
DAY = timedelta(hours=24)
STEPS, RELEASES_MAX = 40, 9
SEEDS = [0, 1, *(pytest.param(seed, marks=pytest.mark.release) for seed in range(2, 6))]
SEEDS += [pytest.param(seed, marks=pytest.mark.long) for seed in range(6, 100)]


async def hanging(_):
    await asyncio.sleep(3600)


class Model:
    def __init__(self, world, seed):
        self.world, self.upstream, self.random = world, world.upstream, random.Random(seed)
        self.history, self.log = [], []
        self.releases, self.oracle = list(RELEASES), GateOracle(world.upstream)
        self.is_cached, (self.port,) = seed % 2 == 0, free_ports(1)
        self.removed, self.forked = set(), set()
        self.known = {"outside": {}, "inside": {}}
        """For each hub and bad release: its findings, and when the upstream last served them."""
        self.doubted = {}
        """When the upstream first served, or may have served, each release without its findings."""

    async def start(self):
        for name, version in self.releases:
            self.upstream.publish(name, version)
            self.oracle.begin((name, version), "clean")
        self.history.append(dict(self.upstream.files))
        self.outside = await self.world.start("outside", listen_on=self.port)
        self.branch = await self.world.start_branch(self.outside)
        self.inside = await self.world.start("inside", offline="true")
        self.user = await self.outside.hub.user("mara")
        await self.outside.hub.organization("acme", self.user)
        for name, version in self.releases if self.is_cached else ():
            assert (await self.user.get(f"/tarballs/{name}-{version}.tar")).status == 200
        await poll(self.outside)
        for node in (self.outside, self.inside):
            await add_rules(node, "advisory high", "retired")

    def versions(self, name):
        return [version for each, version in self.releases if each == name]

    def _pick(self):
        left = sorted(set(self.releases) - self.removed)
        return self.random.choice(left) if len(left) > 2 else None

    def _changed(self, release):
        self.history.append(dict(self.upstream.files))
        return release

    async def publish(self):
        """Half of the new releases have an advisory before any hub requests them."""
        release = (self.random.choice(NAMES), f"1.{len(self.releases)}.0")
        if len(self.releases) == RELEASES_MAX:
            return None
        self.upstream.publish(*release, age=timedelta())
        self.releases.append(release)
        self.oracle.begin(release, "clean")
        if self.random.random() < 0.5:
            self.upstream.set_advisories(*release, Severity.CRITICAL)
            self.oracle.begin(release, "advisory")
        return self._changed(release)

    async def add_advisory(self):
        if release := self._pick():
            self.upstream.set_advisories(*release, Severity.LOW, Severity.CRITICAL)
            self.oracle.begin(release, "advisory")
        return self._changed(release)

    async def retire(self):
        if release := self._pick():
            self.upstream.retire(*release)
            self.oracle.begin(release, "retired")
        return self._changed(release)

    async def remove(self):
        if release := self._pick():
            self.upstream.remove(*release)
            self.removed.add(release)
            self.oracle.begin(release, "removed")
        return self._changed(release)

    async def withdraw(self):
        if release := self._pick():
            self.upstream.retire(*release, None)
            self.upstream.set_advisories(*release)
            self.oracle.withdraw(release)
            self.doubted.setdefault(release, self.upstream.now())
        return self._changed(release)

    async def replay(self):
        """A proxy serves older entries or older lists. Both together would be a valid restoration."""
        files = self.random.choice(self.history)
        is_lists = self.random.random() < 0.3
        if is_lists and self.removed:
            return None  # a later replay of the entry could agree with these lists
        self.upstream.stale = {
            path: body for path, body in files.items() if (path in LISTS) == is_lists
        }
        for release in self.releases:
            self.doubted.setdefault(release, self.upstream.now())
        return "lists" if is_lists else "entries"

    async def refuse_lists(self):
        self.upstream.statuses = dict.fromkeys(LISTS, 403)

    async def recover(self):
        self.upstream.stale, self.upstream.statuses = {}, {}

    async def outage(self):
        self.upstream.outage = self.random.choice([unavailable, hanging])
        client = self.outside.hub.hub.mirror.upstream
        settings, timings = client.settings, self.outside.hub.clock.timings
        client.adjust(replace(settings, wait_s=0.02, timeout_s=0.05, retry_attempts=0))
        timings.lock_check_s, limit = 0.5, timings.lock_check_s
        await self.fork()
        await self.check_gate("outside", self.outside)
        await settle(self.outside)
        self.upstream.outage, timings.lock_check_s = None, limit
        client.adjust(settings)

    async def fork(self):
        """A user publishes an upstream name, privately after an administrator allowed that."""
        name, hub = self.random.choice(NAMES), self.outside.hub.hub
        if all(release in self.removed for release in self.releases if release[0] == name):
            return
        if not (self.is_cached or hub.mirror.index.get(f"packages/{name}")):
            return  # during a fault, a name without cached evidence is published unchecked
        assert (await self.user.publish(package(name, "9.0.0"))).status == 422
        if name not in self.forked and not (self.upstream.stale or self.upstream.statuses):
            wins = await name_changes.default_winner(hub, "acme", name)
            await hub.store.transact(upstream_names.allow, OPERATOR, "acme", name, wins, hub.now())
            fork = package(name, build_tools=["mix"])
            assert (await self.user.publish(fork, repository="acme")).status == 201
            self.forked.add(name)

    async def evict(self):
        name, node = self.random.choice(NAMES), self.random.choice([self.outside, self.inside])
        await node("mirror", "evict", "--yes", *self.random.choice([[name], ["--quota", "0"]]))
        return name

    async def accept_withdrawals(self):
        name = self.random.choice(NAMES)
        if (await self.outside("mirror", "evict", "--path", f"packages/{name}")).code == 0:
            for version in self.versions(name):
                known = self.known["outside"]
                known[name, version] = known.get((name, version), set()) & {"removed"}
        return name

    async def restart(self):
        self.outside = await self.world.start("outside", listen_on=self.port)
        self.user.hub = self.outside.hub

    async def poll(self):
        await poll(self.outside)

    async def wait(self):
        await self.world.advance(hours=self.random.choice([1, 5, 25]))

    async def transfer(self):
        file = str(self.world.folder / f"export{len(self.log)}.tar")
        assert (await self.outside("mirror", "export", file)).code == 0
        await self.inside("mirror", "import", file)
        for release, kinds in self.known["outside"].items():
            self.known["inside"].setdefault(release, set()).update(kinds)

    async def import_again(self):
        if files := sorted(self.world.folder.glob("export*.tar")):
            await self.inside("mirror", "import", str(self.random.choice(files)))

    def may_pass(self, release, kinds):
        """A removal never ends here. Other findings end a day after the upstream dropped them."""
        if release not in RELEASES and release not in self.removed:
            kinds = kinds - {"removed"}  # an older entry looks like a revert of a new release
            if not kinds:
                return True
        since = self.doubted.get(release)
        return "removed" not in kinds and since is not None and self.upstream.now() - since >= DAY

    async def check_gate(self, side, node):
        known = self.known[side]
        for release in self.releases:
            found = await gate(node.hub.nobody, *release)
            assert "withheld" not in found, self.log
            if side == "outside":
                self.check_prediction(release, found, is_branch=False)
            if found & BAD:
                known.setdefault(release, set()).update(found & BAD)
                tarball = await node.hub.nobody.get("/tarballs/{}-{}.tar".format(*release))
                assert tarball.status != 200, (side, release, found, self.log)
            elif found <= {"passed", "unknown"} and (kinds := known.pop(release, None)):
                assert self.may_pass(release, kinds), (side, release, kinds, found, self.log)

    def check_prediction(self, release, found, *, is_branch):
        ignored = self.oracle.violations(release, found, is_branch=is_branch)
        assert not ignored, f"{is_branch=}: {release} is {ignored}, not {found}, after {self.log}"

    async def check_branch(self):
        for release in self.releases:
            found = await gate(self.branch.hub.nobody, *release)
            self.check_prediction(release, found, is_branch=True)

    async def check_recovery(self):
        """Every block ends once its cause has, and every remaining package is served."""
        await self.recover()
        for release in sorted(set(self.releases) - self.removed):
            self.upstream.retire(*release, None)
            self.upstream.set_advisories(*release)
        for _ in range(4):
            await self.world.advance(hours=25)
            found = {release: await gate(self.user, *release) for release in self.releases}
            await poll(self.outside)
        for release, kinds in found.items():
            if release not in self.removed:
                assert kinds == {"passed"}, (release, self.log)
            elif "removed" in self.known["outside"].get(release, ()):
                assert "removed" in kinds, (release, self.log)
            else:  # its package may have been evicted before the hub saw the removal
                assert kinds & {"removed", "unknown"}, (release, self.log)
        for name in NAMES:
            served = {each for each in self.versions(name) if (name, each) not in self.removed}
            assert (await releases(self.user, f"/repo/packages/{name}")).keys() == served, self.log


ACTIONS = [
    *(Model.publish, Model.publish, Model.recover),
    *(Model.add_advisory, Model.retire, Model.remove, Model.withdraw),
    *(Model.replay, Model.replay, Model.refuse_lists, Model.recover, Model.outage, Model.fork),
    *(Model.evict, Model.evict, Model.accept_withdrawals, Model.restart),
    *(
        Model.poll,
        Model.poll,
        Model.wait,
        Model.wait,
        Model.transfer,
        Model.transfer,
        Model.import_again,
    ),
]


@pytest.mark.parametrize("seed", SEEDS)
async def test_no_sequence_loses_a_block_or_hides_a_package(tmp_path, seed):
    async with open_world(tmp_path) as world:
        model = Model(world, seed)
        await model.start()
        for _ in range(STEPS):
            await world.advance(minutes=3)
            model.oracle.note_faults()
            action = model.random.choice(ACTIONS)
            model.log.append((action.__name__, await action(model)))
            if model.random.random() < 0.7:  # otherwise the next step finds cold or expired files
                await model.check_gate("outside", model.outside)
                await model.check_gate("inside", model.inside)
            if model.random.random() < 0.4:
                await model.check_branch()
        await model.check_recovery()
