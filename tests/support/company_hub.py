"""The *company hub* of the journeys: a distant bucket, the complete mirror, and three rules."""

import subprocess
import sys
from contextlib import ExitStack, contextmanager

from tests.end_to_end.support.minio import Minio
from tests.ports import free_ports
from tests.support import members
from tests.support.node import ROOT, RunningNode
from tests.support.polling import until

BUCKET_ROUND_TRIP_S = 0.03
RULES = (("license", "deny", "AGPL-*"), ("advisory", "high"), ("cooldown", "3d"))
RELAY = """
import asyncio, sys
from functools import partial
from bench.support.delayed_link import relay

async def main(port, target, delay_s):
    connect = partial(relay, "127.0.0.1", int(target), float(delay_s))
    async with await asyncio.start_server(connect, "127.0.0.1", int(port)):
        print(flush=True)
        await asyncio.to_thread(sys.stdin.read)

asyncio.run(main(*sys.argv[1:]))
"""


@contextmanager
def distant_bucket(folder):
    """Yield the settings of a MinIO bucket whose requests each take 30 ms longer."""
    (minio := Minio(folder)).start()
    (port,) = free_ports(1)
    arguments = map(str, (port, minio.port, BUCKET_ROUND_TRIP_S / 2))
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", RELAY, *arguments], cwd=ROOT, **pipes) as relay:
        try:
            relay.stdout.readline()
            yield minio.settings | {"AWS_S3_PORT": str(port)}
        finally:
            relay.kill()
            minio.stop()


@contextmanager
def running(folder, upstream, *, count=1, storage="s3", root=ROOT, **settings):
    """Yield the nodes of a hub whose fill has just begun."""
    folder.mkdir(exist_ok=True)
    settings = upstream.tls_settings | settings
    with ExitStack() as stack:
        if storage == "s3":
            settings |= stack.enter_context(distant_bucket(folder / "minio"))
        if count == 1:
            nodes = [RunningNode(folder, settings, root)]
            stack.callback(nodes[0].stop)
        else:
            cluster = members.start(folder, count, root=root, **settings)
            stack.callback(cluster.stop)
            cluster.wait_until_healthy()
            nodes = cluster.nodes
        for rule in RULES:
            nodes[0].command("rules", *rule)
        nodes[0].command("mirror", "complete", "on")
        yield nodes


def wait_until_complete(nodes, upstream, *timeout_s):
    """Wait until every node reports that it stores all that the upstream lists now."""
    stats = upstream.stats()
    files = stats["files"] + stats["installers"]

    def is_complete(node):
        status = node.operator("GET", "/mirror/complete")
        return (status["state"], status["stored"]) == ("complete", files)

    until(
        lambda: all(map(is_complete, nodes)),
        lambda: {node.url: node.operator("GET", "/mirror/complete")["summary"] for node in nodes},
        *timeout_s,
    )
