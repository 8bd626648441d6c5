"""A signature failure keeps cached builds working, but is not treated as an outage."""

import json

import pytest

from hexhub.formats.repository.registry_values import Severity
from hexhub.mirror.client.response_info import FAILURE_HEADER
from hexhub.services.security_checks.projects_checks import ProjectChecks
from tests.hexhub.browser import Browser
from tests.hexhub.mirror.release_checks import gate, open_world, settle
from tests.hexhub.mirror.signing_checks import PINE, TARBALL, get, reload_mode, statuses
from tests.hexhub.monitoring.findings.overview import listed
from tests.support import chained_upstream
from tests.support.chained_upstream import Phase
from tests.support.locks import mix_lock

CAUSE = "untrusted_signature"


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path, serving=chained_upstream.serving) as world:
        world.upstream.publish("pine", "1.0.0")
        world.upstream.publish("oak", "1.0.0")
        yield world


@pytest.fixture
async def node(world):
    """A hub that cached pine just before the upstream stopped signing with its chain."""
    node = await world.start("hub")
    assert (await statuses(node, TARBALL), await check(node)) == ([200], {"passed"})
    world.upstream.enter(Phase.RSA_ONLY)
    return node


def check(node):
    return gate(node.hub.nobody, "pine", "1.0.0")


async def test_a_failed_download_names_the_cause_immediately(world, node):
    await world.advance(minutes=3)
    assert "X-Hex-Message" not in (await get(node, f"/repo{PINE}")).headers
    world.upstream.publish("pine", "1.1.0")
    await world.advance(seconds=10)
    for path in ("/packages/oak", "/repo/packages/oak", "/tarballs/pine-1.1.0.tar"):
        refused = await get(node, path)
        assert (refused.status, CAUSE.encode() in refused.body) == (502, True)
        assert CAUSE in refused.headers["X-Hex-Message"]
    outdated = await get(node, f"/repo{PINE}")
    assert (outdated.status, CAUSE in outdated.headers["X-Hex-Message"]) == (200, True)
    assert await statuses(node, TARBALL) == [200]
    prefetch = await node("mirror", "add", "pine")
    assert (prefetch.code != 0, CAUSE in prefetch.out + prefetch.err) == (True, True)


async def test_the_gate_is_incomplete_after_five_minutes(world, node):
    await world.advance(minutes=3)
    assert await check(node) == {"passed"}
    await world.advance(minutes=2)
    lock = world.folder / "mix.lock"
    lock.write_bytes(mix_lock({"pine": "1.0.0"}))
    for options in ([], ["--allow-incomplete"]):
        done = await node("check", str(lock), "--hub", node.hub.url, "--fail", "high", *options)
        assert (done.code, CAUSE in done.out) == (6, True)
    for command in (["test", "--lock", str(lock)], ["explain", "pine", "1.0.0"]):
        assert CAUSE in (await node("rules", *command)).err


async def test_a_stored_project_is_checked_when_a_failure_lasts_and_when_it_ends(world, node):
    hub, mara = node.hub.hub, await node.hub.user("mara")
    await node.hub.organization("acme", mara)
    await mara.put("/api/orgs/acme/projects/shop/lock", data=mix_lock({"pine": "1.0.0"}))
    checks = ProjectChecks(
        hub.node, lambda: hub.lock_check, hub.clock, hub.upstreams.uncheckable_files
    )
    for mode, is_incomplete in (("signature", False), ("signature", True), ("rsa", False)):
        reload_mode(node, mode)
        await world.advance(minutes=3)
        await get(node, "/names")
        await settle(node)
        await checks.check_changed()
        (project,) = (await mara.get("/api/orgs/acme/projects")).value
        assert project["incomplete"] == is_incomplete


@pytest.mark.extended
@pytest.mark.parametrize("valid", [[], [PINE], ["/names", "/versions"]])
async def test_the_first_check_of_an_idle_hub_is_incomplete(world, node, valid):
    world.upstream.freeze(*{PINE, "/names", "/versions"}.difference(valid))
    world.upstream.enter(Phase.BOTH)
    await world.advance(hours=1)
    assert await check(node) == {"incomplete"}


@pytest.mark.extended
async def test_a_failure_outlasts_a_restart_and_an_outage_until_a_valid_file(world, node):
    await world.advance(minutes=6)
    await check(node)
    world.upstream.enter(Phase.OUTAGE)
    assert await check(await world.start("hub")) == {"incomplete"}
    world.upstream.enter(Phase.BOTH)
    assert await check(await world.start("hub")) == {"passed"}
    world.upstream.enter(Phase.OUTAGE)
    await world.advance(minutes=6)
    assert await check(await world.start("hub")) == {"passed"}


async def test_a_repeated_failure_writes_nothing_and_the_setting_ends_it_immediately(world, node):
    world.upstream.set_advisories("pine", "1.0.0", Severity.HIGH)
    applied = set()
    for _ in range(4):
        await world.advance(minutes=6)
        assert await check(node) == {"incomplete"}
        await settle(node)
        applied.add(node.hub.hub.store.applied)
    assert len(applied) == 1
    reload_mode(node, "rsa")
    assert await check(node) == {"advisory"}


@pytest.mark.extended
async def test_a_branch_reports_the_failure_of_its_central_hub(world, node):
    early = await world.start_branch(node, "early")
    assert await check(early) == {"passed"}
    refused = await get(early, "/repo/packages/oak")
    assert (refused.status, b"the upstream hub reports" in refused.body) == (502, True)
    await world.advance(minutes=6)
    branches = (early, await world.start_branch(node, "late"))
    for branch in branches:
        assert (await check(branch), await statuses(branch, TARBALL)) == ({"incomplete"}, [200])
        await settle(branch)
        doctor = await branch("doctor")
        assert (doctor.code, "the upstream hub reports" in doctor.out) == (1, True)
    reload_mode(node, "rsa")
    await world.advance(minutes=1)
    assert [await check(branch) for branch in branches] == [{"passed"}] * 2


@pytest.mark.extended
@pytest.mark.parametrize("path", [PINE, f"/repo{PINE}"])
async def test_a_caching_proxy_receives_a_full_response_when_a_failure_starts_and_ends(
    world, node, path
):
    response = await get(node, path)
    for mode, *expected in (
        ("signature", 200, True),
        ("signature", 304, True),
        ("rsa", 200, False),
    ):
        reload_mode(node, mode)
        await world.advance(minutes=6)
        response = await get(node, path, **{"If-None-Match": response.headers["ETag"]})
        assert [response.status, FAILURE_HEADER in response.headers] == expected


@pytest.mark.extended
async def test_doctor_the_metric_and_the_overview_report_a_lasting_failure(world, node):
    await node.hub.user("root", admin=True, password="a long password")
    browser = Browser(node.hub)
    await browser.sign_in("root", "a long password")

    async def reports():
        await node.hub.hub.mirror.signature_retries.run()
        findings = json.loads((await node("doctor", "--json")).out)["findings"]
        return (
            [each["level"] for each in findings if CAUSE in each["message"]],
            b'signature_failures{upstream="hexpm"} 1.0' in (await get(node, "/metrics")).body,
            CAUSE in listed((await browser.get("/admin")).text, "bad").get("signatures", ""),
        )

    await get(node, "/packages/oak")
    assert await reports() == (["note"], False, False)
    await world.advance(minutes=5)
    assert await reports() == (["bad"], True, True)
    reload_mode(node, "rsa")
    assert await reports() == ([], False, False)
    assert "HEXHUB_UPSTREAM_VERIFY=rsa" in (await browser.get("/admin/upstream")).text
