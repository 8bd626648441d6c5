"""The commands, pages and metrics of the complete mirror."""

import pytest

from hexhub.formats.text.byte_counts import size as format_size
from hexhub.sites.web.admin import mirror_cache
from hexhub.sites.web.common import formatting
from tests.hexhub.browser import Browser
from tests.hexhub.mirror.complete.fills import FILES, configure, filled, follow, run_tasks, status
from tests.hexhub.mirror.read_ahead.walks import install, mirror_of, output
from tests.hexhub.mirror.release_checks import settle

pytestmark = pytest.mark.extended
PASSWORD = "a long test passphrase"
BAD = "tarballs/ash-1.1.0.tar"


async def administrator(node):
    await node.hub.user("root", admin=True, password=PASSWORD)
    browser = Browser(node.hub)
    await browser.sign_in("root", PASSWORD)
    return browser


async def test_every_interface_reports_the_state_and_the_exceptions(world):
    node = await world.start("hub")
    world.upstream.statuses[f"/{BAD}"] = 404
    assert (await node("mirror", "complete", "status", "--wait")).code == 1
    assert (
        "starting: the upstream's lists are being downloaded"
        in (await node("mirror", "complete", "on")).out
    )
    await run_tasks(node)
    summary = f"complete as of {(await status(node)).complete_at:%Y-%m-%d %H:%M} UTC, except 1 file"
    for command in ("status", "mirror stats", "mirror complete status --wait"):
        done = await node(*command.split())
        assert (done.code, summary in done.out) == (0, True), done
    (exception,) = await output(node, "complete", "exceptions")
    assert (exception["path"], exception["reason"]) == (BAD, "the upstream returned 404")
    browser = await administrator(node)
    assert summary in (await browser.get("/admin")).text
    assert BAD in (await browser.get("/admin/upstream")).text
    metrics = (await node.hub.nobody.get("/metrics")).body.decode()
    assert f'hexhub_mirror_complete_files{{state="stored"}} {len(FILES) - 1}.0' in metrics


async def test_a_stopped_fill_is_a_problem_and_ends_the_wait(world):
    node = await world.start("hub")
    await install(node, "oak-1.0.0")
    await configure(node, complete=True, quota=1)
    await follow(world, node)
    done = await node("mirror", "complete", "status", "--wait")
    assert (done.code, "90% of its quota" in done.out) == (1, True)
    await node("doctor")
    done = await node("status")
    assert (done.code, "The complete mirror's fill has stopped" in done.out) == (1, True)
    assert b"hexhub_mirror_complete_stopped 1.0" in (await node.hub.nobody.get("/metrics")).body

    mirror_of(node).complete.coverage.reset()  # as after a restart
    found = await status(node)
    assert (found.state, found.is_stopped) == ("waiting", True)
    await configure(node, paused=True)
    await follow(world, node)
    assert not (await status(node)).is_stopped


async def test_the_summary_names_the_members_that_have_yet_to_copy(world, empty_node):
    await run_tasks(empty_node)
    complete, own = mirror_of(empty_node).complete, mirror_of(empty_node).coordinator.name
    for count, extent in ((0, "complete"), (5, "downloaded"), (None, "downloaded")):
        complete.count_uncopied = {own: count, "hub2": 1200, "hub3": 0}.copy
        found = await output(empty_node, "complete", "status")
        assert (found["uncopied_files"], "hub3" in found["summary"]) == (count, False)
        assert found["summary"].startswith(f"{extent} as of")
        assert found["summary"].endswith("hub2 has yet to copy 1,200 of the files")


async def test_the_command_overrides_the_variable(world):
    node = await world.start("hub", hexhub_mirror_complete="true")
    assert (await status(node)).state == "waiting"
    assert (await output(node, "complete", "off"))["state"] == "off"


async def test_only_a_changed_field_changes_the_setting(world):
    node, path = await world.start("hub"), "/admin/upstream"
    browser = await administrator(node)
    outdated = await browser.get(path)
    await browser.send(path, path, complete="on")
    assert (await browser.submit(outdated, path, retry_attempts="2")).status == 303
    assert (await browser.send(path, path, "complete", "shown")).status == 303
    assert (await status(node)).state == "waiting"
    warning = await browser.send(path, path, complete="")
    assert ("deletes the files" in warning.text, (await status(node)).state) == (True, "waiting")
    await browser.submit(warning, path)
    assert (await status(node)).state == "off"


async def test_an_outdated_page_undoes_no_command(world):
    node, path = await world.start("hub"), "/admin/upstream"
    outdated = await (browser := await administrator(node)).get(path)
    await node("mirror", "pause")
    await node("mirror", "set", "connections", "9")
    refused = await browser.submit(outdated, path, retry_attempts="2x")
    await browser.submit(refused, path, retry_attempts="2")
    now = node.hub.hub.registry.settings_override.effective
    assert (now.paused, now.connections, now.retry_attempts) == (True, 9, 2)
    assert ", paused" in (await node("mirror", "stats")).out


async def test_the_upstream_is_healthy_without_a_client(node):
    browser = await administrator(node)
    assert "no requests yet" not in (await browser.get("/admin/upstream")).text


async def test_a_file_that_no_member_can_supply_is_pending(node):
    assert (await status(node)).state == "complete"
    node.hub.hub.mirror.complete.unavailable.add("tarballs/oak-1.0.0.tar")
    found = await status(node)
    assert (found.state, found.pending) == ("filling", 1)


async def test_totals_count_every_stored_file_beside_the_used_share(world, node):
    await install(node, "oak-1.0.0")
    sizes = [len(world.upstream.files[f"/{path}"]) for path in FILES if "tarballs/" in path]
    used = len(world.upstream.files["/tarballs/oak-1.0.0.tar"])
    stats = await output(node, "stats")
    assert stats["cached"]["tarballs"] == {"files": 1, "bytes": used}
    assert stats["stored"]["tarballs"] == {"files": 6, "bytes": sum(sizes), "used_bytes": used}
    row = ["tarballs", "6", *f"{format_size(sum(sizes))} {format_size(used)} (17%)".split()]
    assert row in [line.split() for line in (await node("mirror", "stats")).out.splitlines()]
    browser = await administrator(node)
    page = (await browser.get("/admin/cached-packages?q=el")).text
    total = sum(each["bytes"] for each in stats["stored"].values())
    assert (formatting.size(total) in page, "/admin/cached-packages/elm" in page) == (True, True)
    assert (await browser.get("/admin/cached-packages/elm")).text.count("never") == 2


async def test_a_refresh_puts_no_package_in_use(world, node):
    await world.advance(seconds=10)
    assert not await mirror_cache._refresh_package(node.hub.hub, mirror_of(node), "elm")
    await settle(node)
    assert (world.upstream.requests["/packages/elm"], filled(node)) == (1, FILES)


async def test_an_outage_states_what_the_mirror_serves(node):
    mirror_of(node).upstream.circuit.open("no route")
    await node("doctor")
    as_of = f"{(await status(node)).complete_at:%Y-%m-%d %H:%M} UTC"
    effect = (
        f"holds all {len(FILES)} files that the upstream listed, and was complete as of {as_of}"
    )
    page = await (await administrator(node)).get("/admin")
    for text in ((await node("status")).out, page.text):
        assert (effect in text, "Any uncached file fails" in text) == (True, False), text
