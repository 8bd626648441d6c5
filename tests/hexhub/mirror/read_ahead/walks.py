"""Drives the walks of in-process hubs."""

import json
from dataclasses import replace

from tests.hexhub.mirror.release_checks import poll, settle
from tests.support.polling import eventually

NEW = "/tarballs/web-1.0.1.tar"
WALKED = {"tarballs/web-1.0.1.tar", "packages/extra", "tarballs/extra-1.0.0.tar"}


def mirror_of(node):
    return node.hub.hub.mirror


def adjust(node, **settings):
    mirror_of(node).adjust(replace(mirror_of(node).upstream.settings, **settings))


async def request(node, path, **headers):
    """Return the response when its walk has ended."""
    response = await node.hub.nobody.get(path, **headers)
    await eventually(lambda: not mirror_of(node).read_ahead.client_walks)
    await settle(node)
    return response


async def install(node, *releases):
    for each in releases:
        for path in (f"packages/{each.partition('-')[0]}", f"tarballs/{each}.tar"):
            assert (await request(node, f"/repo/{path}")).status == 200
    await poll(node)


async def follow(world, *nodes, **later):
    """Let time pass, and run the background tasks."""
    await world.advance(**later or {"seconds": 31})
    for node in nodes:
        await poll(node)
    for node in nodes:
        await mirror_of(node).read_ahead.toolchains.run()
        await mirror_of(node).read_ahead.run()
    for node in nodes:
        await settle(node)
        await mirror_of(node).lag.update()


async def release(world, *nodes, **options):
    """Publish web 1.0.1, which adds a dependency."""
    world.upstream.publish("web", "1.0.1", **{"needs": ["extra"]} | options)
    await follow(world, *nodes)


def unrequested(node):
    index = mirror_of(node).index
    return {row.path for row in index.all() if index.is_unrequested(row)}


async def output(node, *words):
    done = await node("mirror", *words, "--json")
    assert done.code == 0, done
    return json.loads(done.out)
