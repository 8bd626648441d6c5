"""Helpers for tests of garbage collection, ownership and verification."""

import errno
import hashlib
import json
import os
import time
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from hexhub import config
from hexhub.node.background import background_tasks
from hexhub.schema import CachedFile
from hexhub.storage.disk import local
from tests.hexhub.cli.diagnostics.route_checks import check_storage
from tests.hexhub.packages import package


@pytest.fixture(autouse=True)
def storage_checks_only(monkeypatch):
    monkeypatch.setattr("hexhub.cli.doctor.run_checks", check_storage)


def path_of(folder, body):
    name = hashlib.sha256(body).hexdigest()
    return folder / name[:2] / name


def plant(folder, body):
    """Store an object that no row references."""
    path = path_of(folder, body)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(body)
    return path


def backdate(folder):
    """Make every object older than the grace period."""
    then = time.time() - 3 * 86400
    for path in folder.glob("??/*"):
        os.utime(path, (then, then))


async def publish(hub, name):
    body = package(name)
    assert (await (await hub.user(f"{name}_author")).publish(body)).status == 201
    return body


async def cache_file(hub, body, *, is_fill=False):
    """Store a file and its row, as the mirror does."""
    spooled = hub.hub.files.spool.small(body)
    await hub.hub.storage.keep(spooled)
    row = CachedFile(
        path=f"tarballs/dep_{spooled.checksum.hex()[:8]}-1.0.0.tar",
        checksum=spooled.checksum,
        size=len(body),
        upstream="upstream",
        fetched_at=hub.clock.now(),
        read_ahead_at=hub.clock.now() if is_fill else None,
        is_fill=is_fill,
    )
    await hub.hub.store.transact(lambda tx: tx.put(row))
    return body


def find_task(hub, name, **settings):
    """Return a background task as a serving node configures it."""
    loaded = config.load({"UPSTREAM_ENABLED": "false"} | settings, checkout=hub.folder)
    (task,) = (each for each in background_tasks.configured(hub.hub, loaded) if each.name == name)
    return task


async def run_task(hub, name, **settings):
    """Run one step of a background task."""
    await find_task(hub, name, **settings).step()


async def metric(hub, name):
    lines = (await hub.nobody.get("/metrics")).body.decode().splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(f"{name} "))


async def doctor(node):
    """The storage findings of `hexhub doctor`, as text."""
    findings = json.loads((await node("doctor", "--json")).out)["findings"]
    return "\n".join(f"{each['level']}: {each['message']}; {each['fix']}" for each in findings)


@contextmanager
def unreadable(path):
    """Deny access to a file until it is replaced. Its mode would not stop root."""
    inode, stat = path.stat().st_ino, local._stat_readable

    def refuse(each):
        if each == path and path.stat().st_ino == inode:
            raise PermissionError(errno.EACCES, "Permission denied")
        return stat(each)

    with patch.object(local, "_stat_readable", refuse):
        yield
