"""A seeded model: security facts reach an air-gapped hub and a branch, in any order of transfers.

The connected hub is the oracle. `test_advisory_statements.py` tests its own verdicts.
"""

import itertools
import json
import random
import re
import shutil

import pytest

from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from hexhub.formats.advisories import osv
from hexhub.formats.repository.registry_values import RetirementReason
from tests.hexhub.mirror.release_checks import add_rules, open_world, poll
from tests.hexhub.packages import package
from tests.support.advisories import record
from tests.support.locks import mix_lock

VERSIONS = ("1.0.0", "1.1.0")
PUBLIC = ("oak", "elm")
FORK = "acme/oak"
RULES = ("advisory high", "retired")


async def run(node, *arguments, codes=(0,)):
    output = await node(*map(str, arguments), "--json")
    assert output.code in codes, output
    # The hubs run in this process, so their log lines are captured too.
    return json.loads(re.sub(r"(?m)^\d{4}-.*$", "", output.out))


class Model:
    def __init__(self, world, seed):
        self.world, self.random = world, random.Random(seed)
        self.published, self.removed, self.exports, self.day = [], [], [], 2

    async def start(self):
        world = self.world
        for release in itertools.product((*PUBLIC, "fir"), VERSIONS):
            world.upstream.publish(*release)
        self.published += itertools.product(PUBLIC, VERSIONS)
        self.source = await world.start("source")
        self.inside = await world.start("inside", offline="true")
        self.branch = await world.start_branch(self.source)
        self.users = {self.branch: self.branch.hub.nobody}
        for node in (self.source, self.inside):
            self.users[node] = await node.hub.user("mara", permissions=("api", "repositories"))
            await node.hub.organization("acme", self.users[node])
            await add_rules(node, *RULES, repository="acme")
            await run(node, "package", "allow", FORK, "--wins=upstream")
        for node in self.users:
            await add_rules(node, *RULES)
        await run(self.source, "mirror", "add", *map("@".join, self.published))
        for release in self.published:
            assert await self.observe(self.branch, *release) == (True, True)
        await self.publish("acme/core")

    async def publish(self, name):
        for version in VERSIONS:
            body = package(name.removeprefix("acme/"), version, "private", build_tools=["mix"])
            assert (await self.users[self.source].publish(body, repository="acme")).status == 201
            self.published.append((name, version))

    async def fork(self):
        if (FORK, VERSIONS[0]) not in self.published + self.removed:
            await self.publish(FORK)

    async def advise(self):
        """Add, correct or withdraw an advisory, with an older, equal or newer date."""
        chance, hub = self.random, self.source.hub.hub
        self.day += chance.randint(0, 1)
        withdrawn = chance.random() < 0.3
        value = record(
            chance.choice(("GHSA-1", "GHSA-2")),
            *chance.sample((*PUBLIC, FORK, "acme/core"), chance.randint(not withdrawn, 2)),
            day=self.day - (chance.random() < 0.15),
            rating=chance.choice(("low", "high", "critical", None)),
            versions=chance.sample(VERSIONS, chance.randint(1, 2)),
            withdrawn=withdrawn,
        )
        source = chance.choice(("feed", "administrator"))
        await hub.store.transact(advisories.put, OPERATOR, [osv.read(value)], hub.now(), "", source)

    async def retire(self):
        name, version = self.random.choice(self.published)
        if name in PUBLIC:
            self.world.upstream.retire(name, version, RetirementReason.SECURITY)
        else:
            body = {"reason": "security", "message": "Update"}
            assert (
                await self.users[self.source].post(retirement(name, version), body)
            ).status == 204

    async def unretire_all(self):
        for name, version in self.published:
            if name in PUBLIC:
                self.world.upstream.retire(name, version, None)
            else:
                assert (
                    await self.users[self.source].delete(retirement(name, version))
                ).status == 204

    async def remove(self):
        if len(self.published) == 1:
            return
        name, version = release = self.random.choice(self.published)
        self.published.remove(release)
        self.removed.append(release)
        if name in PUBLIC:
            self.world.upstream.remove(name, version)
        else:
            hub = self.source.hub.hub
            arguments = (*name.split("/"), version, "malware", hub.now())
            await hub.store.transact(removals.remove_release, OPERATOR, *arguments)

    async def wait(self, **duration):
        """Let time pass, in which the upstream's lists grow and the connected hubs are in use."""
        await self.world.advance(**duration)
        self.world.upstream.publish(
            f"other_{len(self.world.upstream.files)}_{self.random.getrandbits(32)}", "1.0.0"
        )
        for node in (self.source, self.branch):
            await poll(node)
            await node.hub.nobody.post(
                "/api/check", data=mix_lock(dict.fromkeys(PUBLIC, VERSIONS[0]))
            )

    async def export(self):
        folder, options = self.world.folder, ["--repository=acme"]
        if self.exports and self.random.random() < 0.6:
            (folder / "mix.lock").write_bytes(mix_lock(dict([self.random.choice(self.published)])))
            options.append(f"--lock={folder}/mix.lock")
        await run(self.source, "package", "export", folder / "hosted", *options, codes=(0, 10))
        copy = shutil.copytree(
            folder / "hosted/repos/acme", folder / f"transfer{len(self.exports)}"
        )
        await run(self.source, "mirror", "export", copy / "mirror.tar")
        self.exports.append(copy)

    async def import_(self, copy):
        """Return the files that the import names as removed. It must report no other problem."""
        await run(self.inside, "mirror", "import", copy / "mirror.tar")
        command = ("import", "static", copy, "--repository=acme", "--user=mara")
        report = await run(self.inside, *command, codes=(0, 10))
        assert report["skipped"] == report["unverified"] == {}
        assert all("hexhub package remove" in text for text in report["differences"].values()), (
            report
        )
        return set(report["differences"])

    async def observe(self, node, name, version):
        """Return whether the hub serves a release, and whether its gate passes it."""
        user, base = self.users[node], "/repo" if name in PUBLIC else "/repos/acme"
        gate = await user.post("/api/check?fail=high", data=mix_lock({name: version}))
        tarball = await user.get(f"{base}/tarballs/{file_of(name, version)}")
        return tarball.status == 200, gate.status == 200

    async def verdicts(self, node, names):
        releases = (each for each in self.published + self.removed if each[0] in names)
        return {each: await self.observe(node, *each) for each in releases}


def retirement(name, version):
    return f"/api/repos/{name.replace('/', '/packages/')}/releases/{version}/retire"


def file_of(name, version):
    return f"{name.removeprefix('acme/')}-{version}.tar"


@pytest.mark.release
@pytest.mark.parametrize(
    "seed", [0, 1, 2, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(3, 100))]
)
async def test_no_hub_serves_or_passes_a_release_that_its_source_blocks(tmp_path, seed):
    async with open_world(tmp_path) as world:
        model = Model(world, seed)
        await model.start()
        changes = {
            model.advise: 9,
            model.fork: 3,
            model.retire: 3,
            model.unretire_all: 2,
            model.remove: 1,
        }
        for _ in range(3):
            await model.export()
            for change in model.random.choices(list(changes), list(changes.values()), k=5):
                await change()
            await model.wait(minutes=5)
            source = await model.verdicts(model.source, PUBLIC)
            for release, (serves, passes) in (await model.verdicts(model.branch, PUBLIC)).items():
                assert serves <= source[release][0], release
                assert passes <= source[release][1], release
        for _ in range(3):  # each hub retains a withdrawn upstream flag for a day
            await model.wait(hours=25)
        await model.export()
        assert await model.verdicts(model.branch, PUBLIC) == await model.verdicts(
            model.source, PUBLIC
        )

        expected = await model.verdicts(model.source, (*PUBLIC, FORK, "acme/core"))
        order = model.exports + model.random.sample(model.exports, 2)
        model.random.shuffle(order)
        named, transferred = set(), set()
        for position, copy in enumerate(order):
            if position <= order.index(model.exports[-1]):
                named = await model.import_(copy)
            else:
                assert await model.import_(copy) <= named, "an older export adds no removed release"
            transferred |= {each.name for each in copy.glob("tarballs/*")}
            if position < order.index(model.exports[-1]):
                continue
            for release, verdict in expected.items():
                found = await model.observe(model.inside, *release)
                if release[0] in PUBLIC:
                    assert found == verdict, (release, order[: position + 1])
                elif release in model.removed:
                    assert not found[0] or file_of(*release) in named, release
                elif file_of(*release) in transferred:
                    assert found == verdict, (release, order[: position + 1])
                else:
                    assert not found[0], release
