"""An export carries the key lists, and removing them downgrades nothing."""

import base64
import json
import tarfile

import pytest

from hexhub.cli.mirroring.bundle import MANIFEST
from tests.hexhub.mirror.complete.fills import configure, follow, run_tasks
from tests.hexhub.mirror.release_checks import open_world, releases
from tests.hexhub.mirror.signing_checks import (
    FILES,
    PINE,
    RSA,
    get,
    run_confirmation,
    statuses,
    unconfirmed,
)
from tests.support import chained_upstream
from tests.support.chained_upstream import KEY_LISTS, Phase

pytestmark = pytest.mark.extended


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path, serving=chained_upstream.serving, tls=False) as world:
        world.upstream.publish("pine", "1.0.0")
        yield world


async def export(world, name="export", edit=None, **settings):
    """Return the directory of an extracted export, whose manifest `edit` has changed."""
    source, folder = await world.start(f"{name}-source", **settings), world.folder / name
    assert await statuses(source, *FILES) == [200] * 4
    done = await source("mirror", "export", f"{folder}.tar")
    assert (done.code, done.err) == (0, "")
    with tarfile.open(f"{folder}.tar") as archive:
        for member in archive:
            (folder / member.name).parent.mkdir(parents=True, exist_ok=True)
            (folder / member.name).write_bytes(archive.extractfile(member).read())
    if edit:
        edit(manifest := json.loads((folder / MANIFEST).read_text()))
        (folder / MANIFEST).write_text(json.dumps(manifest))
    return str(folder)


@pytest.mark.parametrize("days", [0, 40])
async def test_a_late_transfer_imports_with_a_warning(world, monkeypatch, days):
    folder = await export(world)
    await world.advance(days=days)
    target = await world.start("target", offline="true")
    monkeypatch.setattr("hexhub.cli.mirroring.trust.SYSTEM_CLOCK", target.hub.clock)
    done = await target("mirror", "import", folder)
    assert (done.code, bool(done.err), "expired 10 days ago" in done.err) == (0, *[days > 0] * 2)
    target = await world.start("target", offline="true")
    assert await statuses(target, *FILES, *KEY_LISTS) == [200] * 6
    assert await unconfirmed(target) == []


async def test_invalid_lists_stop_the_import(world):
    def swap(manifest):
        manifest["key_lists"]["signing"] = base64.b64encode(b"other").decode()

    target = await world.start("target", offline="true")
    done = await target("mirror", "import", await export(world, edit=swap))
    assert (done.code != 0, "untrusted_key_list" in done.err) == (True, True)
    assert list(target.hub.hub.mirror.index.all()) == []


async def test_an_older_export_restores_neither_its_lists_nor_a_revoked_key(world):
    older = await export(world, "older")
    world.upstream.replace_key("signing")
    target = await world.start("target", offline="true")
    assert (await target("mirror", "import", await export(world))).code == 0
    done = await target("mirror", "import", older)
    assert (done.code, "create a new export" in done.out) == (1, True)
    for path in (KEY_LISTS[1], PINE):
        assert (await get(target, path)).body == world.upstream.content(path)


async def test_only_a_hub_that_never_had_lists_accepts_rsa_by_default(world):
    world.upstream.enter(Phase.RSA_ONLY)
    old, target = await export(world, "old", **RSA), await world.start("target", offline="true")
    done = await target("mirror", "import", old)
    assert (done.code, "no key lists" in done.err) == (0, True)
    assert await unconfirmed(target) == ["/names", PINE, "/versions"]

    world.upstream.enter(Phase.NO_RSA)
    await world.advance(minutes=1)
    assert (await target("mirror", "import", await export(world))).code == 0
    assert await unconfirmed(target) == []
    stripped = await export(world, "stripped", lambda manifest: manifest.pop("key_lists"))
    assert (await target("mirror", "import", stripped)).code == 0

    world.upstream.enter(Phase.RSA_ONLY)
    world.upstream.publish("pine", "6.6.6")
    await world.advance(minutes=1)
    forged = await export(world, "forged", **RSA)
    for options in ([], ["--trust-tls"]):
        done = await target("mirror", "import", forged, *options)
        assert (done.code, "--allow-rsa" in done.out) == (1, True)
    assert list(await releases(target.hub.nobody, f"/repo{PINE}")) == ["1.0.0"]
    assert (await target("mirror", "import", forged, "--allow-rsa")).code == 0
    assert PINE in await unconfirmed(target)


async def test_an_earlier_export_with_marks_needs_the_option(world):
    def mark(manifest):
        del manifest["key_lists"]
        for row in manifest["files"]:
            row["tls_only"] = True

    folder, target = await export(world, edit=mark), await world.start("target", offline="true")
    refused = await target("mirror", "import", folder)
    assert (refused.code, "--trust-tls" in refused.err) == (1, True)
    assert list(target.hub.hub.mirror.index.all()) == []
    assert (await target("mirror", "import", folder, "--trust-tls")).code == 0
    assert await statuses(target, *FILES) == [200] * 4
    assert await run_confirmation(target) == ["/names", PINE, "/versions"]


async def test_a_complete_mirror_confirms_its_entries_for_an_export(world):
    await configure(source := await world.start("source"), complete=True)
    await run_tasks(source)
    world.upstream.replace_key("signing")
    await follow(world, source)
    assert PINE in await unconfirmed(source)
    target = await world.start("target", offline="true")
    await world.transfer(source, target)
    assert (await statuses(target, *FILES), await unconfirmed(target)) == ([200] * 4, [])
