"""A hub with the resources that commands select by name."""

import json
import shlex
from itertools import count

import pytest

from tests.hexhub.hubs import Person
from tests.hexhub.packages import package
from tests.hexhub.vendors import with_vendor

# What is typed, and what is meant. A spelling that may take effect follows those that cannot.
HOSTED = (
    ("acme/biling", "acme/billing"),
    ("billing", "acme/billing"),
    ("hexpm/billing", "acme/billing"),
    ("Acme/billing", "acme/billing"),
    ("acme/Billing", "acme/billing"),
    ("acme/moved", "zenith/moved"),
    ("twin", "zenith/twin"),
    ("zenith/twin", "zenith/twin"),
)
MIRRORED = (
    ("jsaon", "hexpm/jason"),
    ("Jason", "hexpm/jason"),
    ("oban_pro", "oban/oban_pro"),
    ("acme/oban_pro", "oban/oban_pro"),
    ("oban/oban_pro", "oban/oban_pro"),
)
PACKAGES = (*MIRRORED, ("open", "hexpm/open"), *HOSTED)


class Scene:
    def __init__(self, world):
        self.node, self.hub, self.mara, self.folder = (
            world.node,
            world.hub,
            world.mara,
            world.folder,
        )
        self.public = world.public
        self.people, self.patches, self.locked = {}, count(), []

    async def run(self, line):
        output = await self.node(*shlex.split(line))
        assert output.code == 0, (line, output)
        return output

    async def fetch(self, target, person=None, version="1.0.0"):
        repository, name = target.split("/")
        prefix = "" if repository == "hexpm" else f"/repos/{repository}"
        return (await (person or self.mara).get(f"{prefix}/tarballs/{name}-{version}.tar")).status

    async def publish(self, target, version="1.0.0"):
        repository, name = target.split("/")
        return await self.mara.publish(package(name, version), repository=repository)


@pytest.fixture
async def scene(tmp_path, upstream_keys):
    async with with_vendor(tmp_path, upstream_keys[0], rate_limits="false") as world:
        scene, hub = Scene(world), world.hub
        await world.add()
        scene.people["olaf"] = await hub.user("olaf")
        await hub.organization("zenith", world.mara, olaf="write")
        await scene.run("org member add acme olaf")
        for target in ("acme/billing", "acme/moved", "acme/twin", "zenith/twin", "hexpm/open"):
            assert (await scene.publish(target)).status == 201
        await scene.run("package move acme/moved zenith")
        for name in ("deploy", "ci", "ci"):
            output = await scene.run(
                f"key create {name} --org acme --preset fetch --permission api --json"
            )
            created = json.loads(output.out)
            key = scene.people[created["key"]["name"]] = Person(hub, "acme", created["secret"])
            assert await scene.fetch("acme/billing", key) == 200
        for _, target in PACKAGES:  # this also fills the response cache
            assert await scene.fetch(target) == 200
        await hub.hub.download_history.flush()
        yield scene
