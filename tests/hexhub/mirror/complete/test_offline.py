"""A hub that was filled and then disconnected serves and backs up all of its files."""

import pytest

from hexhub.formats.repository import registry as wire
from tests.hexhub.backup.command_support import SECRET
from tests.hexhub.backup.local_site import LocalSite
from tests.hexhub.browser import Browser
from tests.hexhub.mirror.complete.fills import (
    FILES,
    RELEASES,
    configure,
    filled,
    follow,
    run_tasks,
    status,
)
from tests.hexhub.mirror.read_ahead.walks import mirror_of, output, request
from tests.hexhub.mirror.release_checks import add_rules, releases
from tests.support.source_registry import KEY

pytestmark = pytest.mark.extended

PASSWORD = "correct horse battery"
OAK = "/repo/tarballs/oak-1.0.0.tar"


async def listed(node):
    body = (await request(node, "/repo/versions")).body
    found = wire.decode_versions(wire.unseal(body, KEY.public_key(), size_max=1 << 20))
    return {each.name: list(each.versions) for each in found.packages}


async def disconnect(world, **settings):
    return await world.start("hub", serving_mode="hot", offline="true", **settings)


async def test_it_serves_unrequested_files_except_removed_and_blocked_ones(world, node):
    world.upstream.remove("elm", "1.1.0")
    await follow(world, node)
    assert "tarballs/elm-1.1.0.tar" in filled(node)
    await add_rules(node, "deny ash == 1.0.0")
    node = await disconnect(world)
    assert await listed(node) == RELEASES | {"elm": ["1.0.0"], "ash": RELEASES["ash"][1:]}
    assert list(await releases(node.hub.nobody, "/repo/packages/elm")) == ["1.0.0"]
    paths = (OAK, "/repo/tarballs/ash-1.0.0.tar", "/repo/tarballs/elm-1.1.0.tar")
    assert [(await request(node, path)).status for path in paths] == [200, 403, 404]
    await run_tasks(node)
    assert (await status(node)).summary.endswith("downloads are suspended: the hub is offline")


@pytest.mark.parametrize("hiding", [{"paused": True}, {"complete": False}])
async def test_a_pause_or_turning_it_off_hides_them(world, node, hiding):
    node = await disconnect(world)
    await mirror_of(node).offline_fill.update()
    assert await listed(node) == RELEASES
    await request(node, "/repo/tarballs/elm-1.0.0.tar")
    await configure(node, **hiding)
    assert await listed(node) == {"elm": ["1.0.0"]}
    assert (await request(node, OAK)).status == 503
    await configure(node, paused=False, complete=True)
    assert await listed(node) == RELEASES
    assert (await request(node, OAK)).status == 200


@pytest.mark.parametrize("kind", ["archive", "incremental"])
async def test_a_restored_backup_has_them(world, tmp_path, kind):
    secret = {"SECRET_KEY_BASE": SECRET}
    node = await world.start("hub", **secret)
    await configure(node, complete=True)
    await run_tasks(node)
    backups = {"HEXHUB_BACKUP_DIR": str(tmp_path / "backups"), "HEXHUB_BACKUP_TYPE": kind}
    site = LocalSite(await disconnect(world, **secret, **backups), tmp_path / "backups")
    await site.back_up()
    await world.stop("hub")
    done = await site.offline("restore")
    assert done.code == 0, done.err

    restored = await world.start(
        "restored", offline="true", data_dir=str(tmp_path / "new/data"), **secret
    )
    assert await listed(restored) == RELEASES
    assert {each["path"] for each in await output(restored, "list")} == {"names", "versions"}
    for path in FILES:
        assert (await request(restored, f"/repo/{path}")).status == 200


async def test_backups_omit_them_again_after_the_hub_reconnects(world, node):
    node = await disconnect(world)
    await mirror_of(node).offline_fill.update()
    assert not filled(node)
    assert (await output(node, "stats"))["read_ahead"]["files"] == 0
    await request(node, OAK)
    node = await world.start("hub")
    await mirror_of(node)._survey()
    assert filled(node) == FILES - {"packages/oak", "tarballs/oak-1.0.0.tar"}


async def test_a_pause_of_a_connected_hub_does_not_enlarge_its_backups(node):
    await configure(node, paused=True)
    await mirror_of(node).offline_fill.update()
    assert filled(node) == FILES


async def test_a_release_s_page_shows_its_files_to_anonymous_callers(world, node):
    page = await request(await disconnect(world), "/packages/elm", Accept="text/html")
    assert (page.status, b"1.1.0" in page.body, b"not cached" in page.body) == (200, True, False)


async def test_evicting_everything_needs_a_confirmation_and_is_a_degradation(world, node):
    node = await disconnect(world)
    await node.hub.user("root", password=PASSWORD, admin=True)
    await (browser := Browser(node.hub)).sign_in("root", PASSWORD)
    form = (await browser.get("/admin/cached-packages")).form("/admin/cached-packages/refresh")
    fields = {"csrf": form.fields["csrf"], "all": "on"}
    page = await browser.post("/admin/cached-packages/evict", fields)
    assert (page.status, "This removes 3 packages" in page.text) == (422, True)
    assert await listed(node) == RELEASES

    assert (await node("mirror", "evict", "oak", "--yes")).code == 0
    await run_tasks(node)
    assert (await status(node)).is_degraded
