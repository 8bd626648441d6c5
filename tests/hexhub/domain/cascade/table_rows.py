"""Reads and changes rows for lifecycle tests."""

from hexhub import schema as s
from hexhub.domain.core.audit import OPERATOR


async def operate(hub, function, *arguments, **options):
    return await hub.hub.store.transact(function, OPERATOR, *arguments, hub.hub.now(), **options)


async def put(hub, *records):
    await hub.hub.store.transact(lambda tx: [tx.put(row) for row in records])


def rows(hub, table, *prefix):
    with hub.hub.store.view() as view:
        return list(view.scan(table, *prefix))


async def expire(hub, repository, version):
    (release,) = rows(hub, s.Release, repository, "core", version)
    await hub.hub.store.transact(lambda tx: tx.delete(release))
    key = {"repository": repository, "package": "core", "version": version}
    await put(hub, s.ExpiredRelease(**key, release=release, expired_at=hub.hub.now()))
