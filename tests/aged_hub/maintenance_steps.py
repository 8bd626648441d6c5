"""Backups, storage, secrets and cluster membership. Most of them change files instead of tables."""

from __future__ import annotations

import asyncio
import json
import shutil
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

from hexhub import schema as s
from tests.aged_hub.nodes import Node, eventually
from tests.aged_hub.site import Site
from tests.end_to_end.support.minio import Minio
from tests.ports import free_ports
from tests.support import aged_hub as aged

NEW_SECRET = "fedcba9876543210" * 4


async def back_up(site: Site) -> None:
    folder = site.node.folder / "backups"
    await site.node.restart(HEXHUB_BACKUP_DIR=str(folder))
    await site.node.run_tasks()
    await site.operator("POST", "/backups/claim", {})
    assert (await site.operator("POST", "/backups", {}))["complete"]
    await site.form("/admin/backups/new")
    await site.finish_jobs()
    file = {"file": await asyncio.to_thread(_newest_file, folder)}
    await site.form("/admin/backups/verify", file)
    await site.finish_jobs()
    await site.form("/admin/backups/download", file)
    await site.operator("POST", "/backup", {"tables_only": True}, writes=False)
    del site.node.settings["HEXHUB_BACKUP_DIR"]


async def restore(site: Site) -> None:
    tables = (s.Release, s.Downloads, s.Membership, s.ProjectLock)
    async with _other_node(site, "restored", NODE_NAME="first") as restored:
        await restored.offline_command("backup restore", str(site.node.folder / "backups"))
        await restored.node.start()
        assert list(map(restored.count, tables)) == list(map(site.count, tables))


@asynccontextmanager
async def _other_node(site: Site, name: str, **settings: str) -> AsyncIterator[Site]:
    """Yield a node that has not started yet, with an empty data directory."""
    first, (port, cluster_port) = site.node, map(str, free_ports(2))
    own = {"NODE_NAME": name, "PORT": port, "CLUSTER_PORT": cluster_port, **settings}
    node = Node(first.folder / name, first.settings | own, first.ledger)
    node.faults = first.faults
    try:
        yield Site(node, site.size, site.services, site.session)
    finally:
        await node.stop()
        await asyncio.to_thread(shutil.rmtree, node.folder, ignore_errors=True)


def _newest_file(folder: Path) -> str:
    return max(folder.glob("*.tar.gz")).name


async def check_storage(site: Site) -> None:
    await site.operator("POST", "/storage/claim", {})
    await site.operator("POST", "/storage/sweep", {}, writes=False)
    lines = await site.operator("POST", "/storage/verify", {"deep": True}, writes=False)
    assert not json.loads(lines.splitlines()[-1]).get("message")
    await site.form("/admin/storage/test", writes=False)
    await site.form("/admin/checks", writes=False)
    await site.form("/admin/storage/count")
    await site.finish_jobs()


async def maintain_tables(site: Site) -> None:
    for path in ("/tables/check", "/cluster/snapshot", "/compact"):
        await site.operator("POST", path, writes=False)


async def change_membership(site: Site) -> None:
    first = site.node
    target = {"target": f"{first.settings['NODE_NAME']}@127.0.0.1:{first.settings['CLUSTER_PORT']}"}

    async def reopening(other: Site, request) -> None:
        opened = other.node.opened
        await request
        await eventually(lambda: other.node.opened > opened, "the node has reopened")

    async def is_member(other: Site) -> None:
        await eventually(
            lambda: other.node.hub.store.applied >= first.hub.store.applied, "it caught up"
        )
        assert other.count(s.Release) == site.count(s.Release)

    async with AsyncExitStack() as stack:

        async def start(name: str) -> Site:
            other = await stack.enter_async_context(_other_node(site, name))
            await other.node.start()
            return other

        second = await start("second")
        await reopening(second, second.operator("POST", "/cluster/join", target, writes=False))
        await is_member(second)
        await site.operator("POST", "/cluster/members/second/demote?wait=300")
        await is_member(second)  # the leader commits a demotion without waiting for the replica
        await reopening(second, second.operator("POST", "/tables/rebuild", writes=False))
        await is_member(second)
        await site.operator("POST", "/cluster/members/second/promote?wait=300")
        for path in ("/cluster/drain", "/cluster/undrain"):
            await second.operator("POST", path, writes=False)
        await site.operator("POST", "/cluster/transfer", {"to": "second"}, writes=False)
        await eventually(lambda: second.node.hub.node.leading, "the second node leads")
        await second.operator("POST", "/cluster/transfer", {}, writes=False)
        await eventually(lambda: first.hub.node.leading, "the first node leads")
        await reopening(second, second.operator("POST", "/cluster/leave"))
        await reopening(second, second.operator("POST", "/cluster/init", writes=False))

        async def join_as_replica(other: Site) -> None:
            admin = await other.hub.user("joiner", admin=True)
            value = target | {"replica": True, "discard": other.node.settings["NODE_NAME"]}
            visitor = await other.hub.user("visitor")
            await other.assert_refused("POST", "/api/cluster/join", value, visitor.authorization)
            join = other.api("POST", "/cluster/join", value, key=admin.authorization, writes=False)
            await reopening(other, join)
            await is_member(other)

        await join_as_replica(second)
        await site.operator("POST", "/cluster/members/second/remove")
        third = await start("third")
        await join_as_replica(third)
        await third.assert_refused("POST", "/api/cluster/leave", None)
        await third.api("POST", "/cluster/leave")

        fourth = await start("fourth")
        await reopening(fourth, fourth.operator("POST", "/cluster/join", target, writes=False))
        await is_member(fourth)
        await eventually(lambda: len(first.hub.node.voters()) == 2, "the fourth node votes")
    await first.stop()
    await site.offline_command("cluster recover", "--discard-others", "fourth")
    await first.start()


async def migrate_storage(site: Site) -> None:
    minio = Minio(site.node.folder / "minio")
    await asyncio.to_thread(minio.start)

    async def copy() -> None:
        await site.command("storage", "migration", "start", "--to", "s3")

    try:
        await site.node.restart(**minio.settings | {"STORAGE_TYPE": "local"})
        await site.operator("POST", "/storage/migration/start", {"to": "s3"})
        await site.operator("POST", "/storage/migration/cancel", {})
        await copy()
        await site.node.restart(STORAGE_TYPE="s3")
        await site.operator("POST", "/storage/migration/finish", {})
        assert len(await asyncio.to_thread(minio.checksums)) > 2 * site.size.releases
        await site.node.stop()
        await site.offline_command("storage migrate", "--to", "local")
    finally:
        await site.node.stop()
        await asyncio.to_thread(minio.stop)


async def rotate_secrets(site: Site) -> None:
    """Every member has a session and a second factor, whose secret is encrypted."""
    history, old = aged.History(site.node.hub), site.node.settings["SECRET_KEY_BASE"]
    await history.add_oauth_sessions(aged.HEX_CLIENT.client_id, site.size.members)
    await history.add_second_factors(site.size.members)
    fingerprint = (await site.socket("GET", "/public-key")).value["fingerprint"]
    await site.operator("POST", "/signing-keys/rotate", {"replaces": fingerprint})
    rotated = await site.operator("POST", "/secret/rotate", {"secret": NEW_SECRET})
    assert rotated["rewrapped"] > site.size.members
    assert not site.count(s.Session)
    await site.node.restart(SECRET_KEY_BASE=NEW_SECRET)
    repaired = await site.operator("POST", "/secret/repair", {"secret": old}, writes=False)
    assert not repaired["unreadable"]
