"""An upload with the stored release's files and declared metadata is a repeat."""

import gzip
import hashlib

import pytest

from tests.hexhub.cli.commands import serving
from tests.hexhub.packages import crafted, metadata, plain_tar
from tests.support.packages import tarball

FILES = {"lib/a.ex": b"a", "lib/b.ex": b"b"}
TARBALL, RELEASE = (
    "/repos/acme/tarballs/core-1.0.0.tar",
    "/api/repos/acme/packages/core/releases/1.0.0",
)


def packed(files=FILES, level=9, **more):
    contents = gzip.compress(plain_tar(files), level, mtime=level)
    return crafted(metadata("core", files=list(files), **more), contents=contents)


FIRST = packed(build_env={"hex": "2.6.0"})
REPACKED = packed(dict(reversed(FILES.items())), 1, build_env={"hex": "2.8.0"}, links=None)


@pytest.fixture(autouse=True)
async def _acme(hub, mara):
    await hub.organization("acme", mara)


async def upload(person, data, *, replace=False):
    return await person.publish(data, repository="acme", replace=replace)


async def test_a_repacked_upload_changes_nothing(hub, mara):
    assert (await upload(mara, FIRST)).status == 201
    before = (await mara.get(RELEASE)).value, hub.traces()
    hub.clock.advance(2 * 86400)
    repeated = await upload(mara, REPACKED)
    assert (repeated.status, "x-hex-message" in repeated.headers) == (200, False)
    assert repeated.value["checksum"] == hashlib.sha256(FIRST).hexdigest()
    assert ((await mara.get(RELEASE)).value, hub.traces()) == before
    assert (await upload(mara, REPACKED, replace=True)).status == 422


async def test_replace_stores_the_repacked_tarball(mara):
    await upload(mara, FIRST)
    assert (await upload(mara, REPACKED, replace=True)).status == 200
    assert (await mara.get(TARBALL)).body == REPACKED


@pytest.mark.parametrize(
    "changed",
    [
        pytest.param(packed(FILES | {"lib/a.ex": b"A"}), id="content"),
        pytest.param(packed(FILES | {"lib/c.ex": b""}), id="added"),
        pytest.param(packed({"lib/a.ex": b"b", "lib/b.ex": b"a"}), id="swapped"),
        pytest.param(packed(description="Another"), id="description"),
        pytest.param(packed(elixir="~> 1.18"), id="elixir"),
        pytest.param(
            packed(requirements={"oak": {"app": "oak", "requirement": "1.0.0"}}), id="dep"
        ),
    ],
)
async def test_other_content_needs_replace(mara, changed):
    await mara.publish(crafted(metadata("oak")))
    await upload(mara, FIRST)
    refused = await upload(mara, changed)
    assert "--replace" in refused.errors["inserted_at"]


@pytest.mark.parametrize(
    ("options", "status"),
    [
        ({"modes": {"lib/a.ex": 0o664}}, 200),
        ({"modes": {"lib/a.ex": 0o755}}, 422),
        ({"links": {"link": "lib/b.ex"}}, 422),
    ],
)
async def test_executable_bits_and_link_targets_count(mara, options, status):
    link = {"links": {"link": "lib/a.ex"}}
    await upload(mara, tarball("core", "1.0.0", FILES, **link))
    assert (await upload(mara, tarball("core", "1.0.0", FILES, **link | options))).status == status


async def test_a_repacked_upload_retains_the_staged_release(hub, mara):
    async with serving(hub) as node:
        assert (await node("org", "publishing", "acme", "--approvals", "1")).code == 0
    staged = (await upload(mara, FIRST)).value
    hub.clock.advance(60)
    assert (await upload(mara, REPACKED)).value == staged


async def test_a_repeat_needs_the_permission_to_publish(hub, mara):
    await upload(mara, FIRST)
    olaf = await hub.user("olaf")
    async with serving(hub) as node:
        await node("org", "member", "add", "acme", "olaf", "--role", "read")
        assert (await upload(olaf, REPACKED)).status == 404
        await node("publisher", "add", "acme/core", "--claim", "repository=acme/core")
        await node("publisher", "only", "acme/core")
    assert (await upload(mara, REPACKED)).status == 403


async def test_the_cli_reports_a_repacked_release_as_unchanged(hub, mara, tmp_path):
    await upload(mara, FIRST)
    (file := tmp_path / "core.tar").write_bytes(REPACKED)
    async with serving(hub) as node:
        command = ("--hub", hub.url, "publish", str(file), "--organization", "acme")
        done = await node(*command, HEXHUB_API_KEY=mara.authorization)
    assert (done.code, done.out) == (0, "acme/core 1.0.0 is unchanged\n")
