"""A hub that allows the prefix /acme of an origin."""

import asyncio
import json
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

from tests.hexhub.cli.commands import Node, operated
from tests.ports import free_port
from tests.support.git import git
from tests.support.origins import Origin


@dataclass
class World:
    node: Node
    origin: Origin
    folder: Path

    @property
    def hub(self):
        return self.node.hub

    def url(self, path):
        return f"{self.hub.url}/sources/{self.origin.host}/{path}"

    async def get(self, path, **headers):
        return await self.hub.nobody.get(f"/sources/{self.origin.host}/{path}", **headers)

    async def run(self, *arguments):
        output = await self.node(*arguments, "--json")
        assert output.code == 0, output
        return json.loads(output.out)

    async def git(self, *arguments, check=True):
        return await asyncio.to_thread(git, self.folder, *arguments, check=check)

    async def checkout(self, name, revision, *options):
        """Fetch as mix does: every branch, unless `options` name a revision."""
        folder = str(self.folder / f"checkout{len(list(self.folder.glob('checkout*')))}")
        await self.git("init", folder)
        await self.git("-C", folder, "remote", "add", "origin", self.url(name))
        await self.git("-C", folder, "fetch", *options)
        await self.git("-C", folder, "checkout", revision)
        return Path(folder)

    def wait(self, seconds=60):
        self.hub.clock.ahead += timedelta(seconds=seconds)


@asynccontextmanager
async def with_hub(folder, origin, **settings):
    port = free_port()
    settings = {
        "hexhub_url": f"http://127.0.0.1:{port}",
        "hexhub_upstream_wait": "60000",
    } | settings
    async with operated(folder, listen_on=port, **settings) as node:
        yield World(node, origin, folder)


@asynccontextmanager
async def with_source(folder, **settings):
    with Origin(folder / "origin").serve() as origin:
        async with with_hub(folder, origin, **settings) as world:
            await world.run("mirror", "source", "add", f"{origin.url}/acme/")
            yield world
