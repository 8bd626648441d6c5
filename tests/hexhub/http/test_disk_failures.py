"""A failure of a node's own disk is a 503, unless the request may have changed something."""

import errno
import hashlib
import os
import random
from contextlib import ExitStack

import pytest

from hexhub.sites.api import render
from hexhub.storage.disk.journal import Journal
from tests.hexhub.packages import docs, package
from tests.hexhub.storage.object_io import inaccessible
from tests.support.packages import tarball

NOISE = {"noise": random.Random(0).randbytes(600_000)}
BODIES = {"small": package("oak"), "large": tarball("oak", "1.0.0", NOISE)}
TARBALL = "/repo/tarballs/oak-1.0.0.tar"
RELEASE = "/api/packages/oak/releases/1.0.0"


def file_of(hub, body):
    name = hashlib.sha256(body).hexdigest()
    return hub.folder / "data/storage" / name[:2] / name


def fail_with_eio(*_, **__):
    raise OSError(errno.EIO, os.strerror(errno.EIO))


def assert_unavailable(hub, response, logged):
    assert (response.status, b"storage failed" in response.body) == (503, True)
    assert str(hub.folder).encode() not in response.body
    assert str(logged) in hub.faults.pop()
    assert hub.hub.storage.damaged == len(hub.hub.storage.damage.unreadable)


@pytest.mark.parametrize("size", BODIES)
async def test_an_unreadable_object_is_unavailable_but_not_missing(hub, mara, size):
    await mara.publish(BODIES[size])
    with inaccessible(file := file_of(hub, BODIES[size])):
        assert_unavailable(hub, await mara.get(TARBALL), file)
    assert (await mara.get(TARBALL)).body == BODIES[size]


async def test_a_cached_download_fails_before_its_headers(hub, mara, monkeypatch):
    await mara.publish(body := BODIES["large"])
    for _ in range(3):
        assert (await hub.nobody.get(TARBALL)).body == body
    with monkeypatch.context() as patch:
        for name in ("pread", "sendfile"):
            patch.setattr(os, name, fail_with_eio)
        assert_unavailable(hub, await hub.nobody.get(TARBALL), file_of(hub, body))


@pytest.mark.extended
@pytest.mark.parametrize(
    "path",
    [
        "/docs/oak/1.0.0/index.html",
        "/diff/oak/1.0.0..1.1.0",
        "/git/hexpm/oak/info/refs?service=git-upload-pack",
    ],
)
async def test_an_archive_that_cannot_be_unpacked_is_unavailable(hub, mara, path):
    for version in ("1.0.0", "1.1.0"):
        await mara.publish(package("oak", version))
    with inaccessible(folder := hub.folder / "data/unpacked"):
        # Uploaded only now, because the search index unpacks new docs in the background.
        assert (await mara.post(f"{RELEASE}/docs", data=docs())).status == 201
        assert_unavailable(hub, await hub.nobody.get(path, accept="text/html"), folder)
    assert (await hub.nobody.get(path, accept="text/html")).status == 200


@pytest.mark.extended
@pytest.mark.parametrize(
    ("size", "place"), [("small", ""), ("large", ""), ("small", "arriving"), ("large", "spool")]
)
async def test_a_failed_upload_makes_the_node_unready_until_the_repair(hub, mara, size, place):
    body = BODIES[size]
    folder = hub.folder / "data" / place if place else file_of(hub, body).parent
    with inaccessible(folder):
        assert_unavailable(hub, await mara.publish(body), folder)
        assert (await mara.get(RELEASE)).status == 404
        for _ in range(2):
            assert (await hub.nobody.get("/health/ready")).status == 503
    assert (await hub.nobody.get("/health/ready")).status == 200
    assert (await mara.publish(body)).status == 201


async def test_an_earlier_write_on_the_connection_does_not_count(hub, mara, monkeypatch):
    assert (await mara.publish(package("elm"))).status == 201
    monkeypatch.setattr(Journal, "append", fail_with_eio)
    assert_unavailable(hub, await mara.publish(package("oak")), os.strerror(errno.EIO))


async def test_a_failure_after_the_commit_is_never_a_503(hub, mara, monkeypatch):
    monkeypatch.setattr(render, "release_published", fail_with_eio)
    assert (await mara.publish(package("oak"))).status == 500
    assert hub.faults.pop()
    assert (await mara.get(TARBALL)).status == 200


async def test_a_failed_cleanup_does_not_fail_a_committed_upload(hub, mara, monkeypatch):
    with ExitStack() as stack:

        def break_spool(*_):
            stack.enter_context(inaccessible(hub.folder / "data/spool"))
            return {}

        monkeypatch.setattr(render, "release_published", break_spool)
        assert (await mara.publish(BODIES["large"])).status == 201


async def test_a_mirrored_file_that_cannot_be_stored_is_unavailable(pair):
    body = await pair.publish("oak", "1.0.0", NOISE)
    with inaccessible(file := file_of(pair.hub, body)):
        assert_unavailable(pair.hub, await pair.get(TARBALL), file)
    assert (await pair.get(TARBALL)).body == body
