"""Probes and setup for tests that use `tests.support.hex_upstream`."""

from contextlib import AsyncExitStack, asynccontextmanager
from datetime import timedelta
from functools import partial
from unittest.mock import patch

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import release_rules
from hexhub.formats.repository import registry as wire
from hexhub.node import app
from tests.hexhub.cli.commands import operated
from tests.ports import free_ports
from tests.support import hex_upstream
from tests.support.locks import mix_lock
from tests.support.polling import eventually

NO_ROOTS = {"hexhub_upstream_root_keys_file": None}
"""For an upstream that has only the RSA key of the mocks, such as another hub."""


class World:
    """An upstream and hubs whose clocks advance together."""

    def __init__(self, folder, stack, upstream):
        self.folder, self.upstream, self._stack = folder, upstream, stack
        self._running, self._members = {}, {}

    async def start(self, name, **settings):
        """Start or restart the hub with this name."""
        if name in self._running:
            await self.stop(name)
        stack = await self._stack.enter_async_context(AsyncExitStack())
        settings = self.upstream.settings(self.folder) | {"serving_mode": "cold"} | settings
        settings = {key: value for key, value in settings.items() if value is not None}
        node = await stack.enter_async_context(operated(self.folder / name, **settings))
        node.hub.clock.ahead = self.upstream.ahead
        self._running[name] = node, stack
        return node

    async def stop(self, name):
        await self._running.pop(name)[1].aclose()

    async def start_branch(self, central, name="branch"):
        """Start a hub whose upstream is another hub, with the settings from the manual."""
        url = central.hub.url
        node = await self.start(name, upstream_url=url, upstream_repo_url=f"{url}/repo", **NO_ROOTS)
        await node.hub.hub.mirror.detection.update()
        return node

    async def start_member(self, name, role="voter", **settings):
        """Start or restart a member of the cluster that the first such call creates."""
        port = self._members.setdefault(name, free_ports(1)[0])
        first, first_port = next(iter(self._members.items()))
        with patch.object(app, "open_hub", partial(app.open_hub, linked=True)):
            node = await self.start(
                name,
                node_name=name,
                secret_key_base="the secret that all hubs of this test share",
                clustering_enabled="true",
                cluster_role=role,
                cluster_expect="1" if name == first else "3",
                cluster_port=str(port),
                cluster_nodes=f"{first}@127.0.0.1:{first_port}",
                **settings,
            )
        await eventually(lambda: all(map(self._is_connected, self._members)))
        return node

    def _is_connected(self, name):
        node = self._running[name][0].hub.hub.node
        ready = [each for each in node.members() if each.reachable and each.role != "joining"]
        return node.lease_valid() and len(ready) == len(self._members)

    async def advance(self, **duration):
        for node, _ in self._running.values():
            await settle(node)
        self.upstream.ahead += timedelta(**duration)
        for node, _ in self._running.values():
            node.hub.clock.ahead = self.upstream.ahead

    async def transfer(self, source, target):
        file = str(self.folder / "export.tar")
        for node, command in ((source, "export"), (target, "import")):
            done = await node("mirror", command, file)
            assert done.code == 0, done


@asynccontextmanager
async def open_world(folder, *arguments, serving=hex_upstream.serving, **options):
    async with serving(*arguments, **options) as upstream, AsyncExitStack() as stack:
        yield World(folder, stack, upstream)


def mirrors(node):
    hub = node.hub.hub
    return [each for each in (hub.mirror, *(one.mirror for one in hub.upstreams)) if each]


async def settle(node):
    for mirror in mirrors(node):
        await eventually(lambda: not mirror.cache.under_way)  # noqa: B023
        await mirror.facts.flush()
        await mirror.index.flush()


async def poll(node):
    for mirror in mirrors(node):
        await mirror.poller.poll()
        await mirror.refresher.run()
    await settle(node)


async def add_rules(node, *lines, repository="hexpm"):
    hub = node.hub.hub
    for line in lines:
        rule = release_rules.parse_rule(line, hub.now(), repository)
        await hub.store.transact(release_rules.add, OPERATOR, rule)


async def releases(user, path):
    """Return the releases in a registry entry by version."""
    response = await user.get(path)
    if response.status != 200:
        assert response.status in (403, 404), response.body
        return {}
    package = wire.decode_package(hex_upstream.payload_of(response.body))
    return {each.version: each for each in package.releases}


async def gate(user, name, version):
    """Return the kinds of findings, `contradicted`, `incomplete` or `passed`."""
    report = (await user.post("/api/check", data=mix_lock({name: version}))).value
    kinds = {one["kind"] for each in report["findings"] for one in each["reasons"]}
    states = {each["state"] for each in report["not_checked"] if "state" in each}
    return kinds | states or {report["outcome"]}
