"""Drives the complete mirror of in-process hubs."""

from dataclasses import replace

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import mirror_settings
from hexhub.formats.repository import registry as wire
from tests.hexhub.mirror.read_ahead.walks import mirror_of, request
from tests.hexhub.mirror.release_checks import releases, settle
from tests.support.source_registry import KEY

RELEASES = {"ash": ["1.0.0", "1.1.0", "2.0.0-rc.1"], "elm": ["1.0.0", "1.1.0"], "oak": ["1.0.0"]}
FILES = {f"packages/{name}" for name in RELEASES} | {
    f"tarballs/{name}-{version}.tar" for name, versions in RELEASES.items() for version in versions
}


async def configure(node, **settings):
    hub = node.hub.hub
    with hub.store.view() as view:
        new = replace(mirror_settings.current(view), **settings)
    await hub.store.transact(mirror_settings.put, OPERATOR, new, hub.now())


async def run_tasks(*nodes):
    """Run each background task of the mirror once, in the order in which they wake each other."""
    for step in (
        lambda mirror: mirror.poller.poll(),
        lambda mirror: mirror.complete.update_coverage(),
        lambda mirror: mirror.refresher.run(),
        lambda mirror: mirror.complete.fill(),
        lambda mirror: mirror.read_ahead.run(),
        lambda mirror: mirror.complete.update_coverage(),
    ):
        for node in nodes:
            await node.hub.hub.store.barrier()
            await step(mirror_of(node))
            await settle(node)


async def follow(world, *nodes, **later):
    await world.advance(**later or {"seconds": 31})
    await run_tasks(*nodes)


def filled(node):
    return {row.path for row in mirror_of(node).index.all() if row.is_fill}


async def status(node):
    return mirror_of(node).complete.status()


async def exceptions(node):
    return {gap.path: gap.reason async for gap in mirror_of(node).complete.coverage.exceptions()}


def downloads(world):
    """Return the number of requests for each entry and tarball."""
    requests = world.upstream.requests.items()
    return {path[1:]: count for path, count in requests if path.startswith(("/packages", "/tar"))}


async def offered(node):
    """Return the releases on /repo, whose list, entries and tarballs must agree."""
    node.hub.clock.advance(2)  # the response cache
    body = (await request(node, "/repo/versions")).body
    listed = wire.decode_versions(wire.unseal(body, KEY.public_key(), size_max=1 << 20))
    found = {each.name: sorted(each.versions) for each in listed.packages}
    for name, versions in found.items():
        assert sorted(await releases(node.hub.nobody, f"/repo/packages/{name}")) == versions
        for version in versions:
            assert (await request(node, f"/repo/tarballs/{name}-{version}.tar")).status == 200
    return found
