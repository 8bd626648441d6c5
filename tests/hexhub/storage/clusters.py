"""A cluster in this process, whose members can restart with other storage settings."""

from __future__ import annotations

import asyncio
import hashlib
import itertools
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

from aiohttp import ClientSession
from aiohttp.web import ServerRunner, TCPSite

from hexhub import config
from hexhub.domain.core.audit import OPERATOR
from hexhub.monitoring.metrics.page import Metrics
from hexhub.node import app
from hexhub.services.garbage_collection.removed_objects import Eraser
from tests.hexhub.hubs import SIGNING_KEY, Person, TestHub, allow_public_packages, quiet_log
from tests.hexhub.packages import package
from tests.hexhub.storage import buckets
from tests.hexhub.storage.s3_settings import settings
from tests.ports import free_ports
from tests.support.clock import ManualClock
from tests.support.polling import eventually


async def bucket_settings(server, kind="s3"):
    """The settings of a new bucket."""
    return settings(server, (await buckets.make_bucket(server)).name, kind)


class Member:
    def __init__(self, folder, name, port, nodes, settings):
        self.name, self.folder = name, folder / name
        self.settings = {
            "data_dir": str(self.folder / "data"),
            "node_name": name,
            "clustering_enabled": "true",
            "cluster_nodes": nodes,
            "cluster_port": str(port),
            "secret_key_base": "s" * 64,
            "signing_key_file": str(SIGNING_KEY),
            "upstream_enabled": "false",
            "dependency_check": "own",
            "secret_scan": "off",
            **settings,
        }
        self._stack = AsyncExitStack()
        self.faults = []

    async def start(self, *, copies=True, **changed):
        """Without `copies`, the node does not run the tasks of a migration."""
        self.settings |= changed
        environ = {name.upper(): value for name, value in self.settings.items()}
        loaded, clock, stack = (
            config.load(environ, checkout=self.folder),
            ManualClock(),
            self._stack,
        )
        clock.timings.last_flush_s = 0.1  # the last member to stop has no quorum
        hub = self.hub = await stack.enter_async_context(
            app.open_hub(loaded, clock=clock, linked=True)
        )
        self.migration = hub.files.migration
        self.sharing = self.migration.sharing
        tasks = [self.sharing.task(), Eraser(hub.store, hub.storage, clock=clock).task()]
        await stack.enter_async_context(hub.tasks.running(tasks))
        if copies:
            await self.start_copying()
        site = app.public_site(loaded, hub, Metrics(), quiet_log(self.faults), use_cache=False)
        runner = ServerRunner(site)
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        await TCPSite(runner, "127.0.0.1", 0).start()
        session = await stack.enter_async_context(ClientSession(auto_decompress=False))
        url = f"http://127.0.0.1:{runner.addresses[0][1]}"
        self.client = TestHub(hub, session, url, clock, self.faults, self.folder)

    async def start_copying(self):
        await self._stack.enter_async_context(self.hub.tasks.running(self.migration.tasks()))

    async def stop(self):
        await self._stack.aclose()

    async def restart(self, **changed):
        if self.hub.node.leading and sum(each.reachable for each in self.hub.node.voters()) > 1:
            await self.hub.node.transfer()
        await self.stop()
        await self.start(**changed)

    async def health(self, check=""):
        return await self.client.nobody.get(f"/health/{check}".rstrip("/"))

    async def storage_health(self):
        return (await self.health()).value["parts"]["storage"]

    async def is_ready(self):
        return (await self.health("ready")).status == 200

    async def reports(self, sharing):
        """Wait until `/health` has this result."""

        async def matches():
            return (await self.storage_health()).get("sharing") == sharing

        await eventually(matches)

    def path(self, content) -> Path:
        name = hashlib.sha256(content).hexdigest()
        return self.folder / "data" / "storage" / name[:2] / name

    @property
    def state(self):
        migration = self.sharing.migration
        return migration.state if migration else "none"

    async def begin(self, target):
        await self.migration.start(OPERATOR, target, self.hub.now())

    async def end(self, *, cancel=False, force=False):
        await self.migration.end(OPERATOR, self.hub.now(), cancel=cancel, force=force)
        await eventually(lambda: self.state == "none")


class Cluster:
    def __init__(self, folder):
        self._folder = folder
        self.members = []
        self.releases = {}
        self._numbers = itertools.count()

    async def form(self, *own):
        """Start one voter for each set of settings."""
        ports = free_ports(len(own))
        names = [f"hub{number + 1}" for number in range(len(own))]
        self._nodes = ",".join(f"{n}@127.0.0.1:{p}" for n, p in zip(names, ports, strict=True))
        for name, port, each in zip(names, ports, own, strict=True):
            each = each | {"cluster_expect": str(len(own))}
            self.members.append(Member(self._folder, name, port, self._nodes, each))
        await asyncio.gather(*(member.start() for member in self.members))
        await allow_public_packages(self.members[0].hub)
        self._key = (await self.members[0].client.user("mara")).authorization
        return self.members[:]

    async def add(self, name, **settings):
        """Start a node that joins through discovery."""
        (port,) = free_ports(1)
        member = Member(
            self._folder, name, port, f"{self._nodes},{name}@127.0.0.1:{port}", settings
        )
        self.members.append(member)
        await member.start()
        return member

    async def try_publish(self, member):
        name = f"pkg{next(self._numbers)}"
        content = package(name)
        response = await Person(member.client, "mara", self._key).publish(content)
        if response.status == 201:
            self.releases[name] = content
        return response

    async def publish(self, member):
        await eventually(member.is_ready)
        response = await self.try_publish(member)
        assert response.status == 201, response.body
        return list(self.releases.values())[-1]

    async def assert_served_by(self, *members):
        for member in members:
            await member.hub.store.barrier()
            for name, content in self.releases.items():
                response = await member.client.nobody.get(f"/repo/tarballs/{name}-1.0.0.tar")
                assert (response.status, response.body) == (200, content), (member.name, name)

    async def established(self, *voters):
        """Wait until these voters have recorded their storage."""

        def recorded():
            groups = [each.sharing._groups(each.sharing.migration) for each in voters]
            return all(
                all(
                    g.recorded.get(v.name) == own.location
                    for v, own in zip(voters, groups, strict=True)
                )
                for g in groups
            )

        await eventually(recorded)


@asynccontextmanager
async def running(folder) -> AsyncIterator[Cluster]:
    cluster = Cluster(folder)
    try:
        yield cluster
    finally:
        await asyncio.gather(*(member.stop() for member in cluster.members))
    assert not [fault for member in cluster.members for fault in member.faults]
