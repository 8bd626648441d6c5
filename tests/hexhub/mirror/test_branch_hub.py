"""A branch hub, whose upstream is the merged repository of a central hub."""

import asyncio
import re
from contextlib import suppress
from datetime import timedelta
from functools import partial

import pytest
from aiohttp.web import Response

from hexhub.cli.diagnostics.checks_network import check_upstream
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import mirror_settings
from hexhub.errors import HubError, NotFound
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import envelope
from hexhub.formats.repository.registry_values import Severity
from hexhub.mirror.client.circuit import FAILURES_MAX
from hexhub.mirror.client.hub_detection import MISSES_MAX
from hexhub.mirror.signatures import verification
from hexhub.sites import repo, repo_mirror
from scripts.signing_chain import purpose_of
from tests.hexhub.domain.catalog.stored_advisories import put
from tests.hexhub.example_config import configured
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.mirror.release_checks import NO_ROOTS, add_rules, gate, open_world, poll, releases
from tests.hexhub.mirror.releases.release_states import MANUAL
from tests.support.hex_upstream import LISTS, payload_of
from tests.support.locks import mix_lock
from tests.support.source_registry import KEY

pytestmark = pytest.mark.extended

OAK = {"package": {"ecosystem": "Hex", "purl": "pkg:hex/oak"}}


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        world.upstream.publish("oak", "1.0.0")
        world.upstream.publish("oak", "1.1.0")
        world.central = await world.start("central")
        world.branch = await world.start_branch(world.central)
        yield world


@pytest.mark.parametrize("cached", [False, True])
@pytest.mark.parametrize("versions", [["1.0.0"], ["1.1.0"], ["1.0.0", "1.1.0"]], ids="+".join)
async def test_no_threshold_passes_a_release_that_the_central_hub_blocks(world, cached, versions):
    user = world.branch.hub.nobody
    if cached:
        assert await gate(user, "oak", versions[0]) == {"passed"}
    for version in versions:
        world.upstream.retire("oak", version)  # the lists do not show this
    await add_rules(world.central, "retired")
    await world.advance(minutes=5)
    response = await user.post("/api/check?fail=critical", data=mix_lock({"oak": versions[0]}))
    assert (response.status, response.value["outcome"]) == (503, "incomplete")

    for version in versions:
        world.upstream.retire("oak", version, None)
    for _ in range(2):
        await world.advance(hours=25)
        found = await gate(user, "oak", versions[0])
    assert found == {"passed"}


@pytest.mark.parametrize("anonymous_read", ["mirror", "false"])
async def test_lists_that_need_a_key_prove_no_absence(world, anonymous_read):
    world.upstream.set_advisories("oak", "1.0.0", Severity.CRITICAL)
    central = await world.start("closed", anonymous_read=anonymous_read)
    await add_rules(central, "advisory high")
    branch = await world.start_branch(central, "keyless")
    assert await gate(branch.hub.nobody, "oak", "1.0.0") == {"incomplete"}


@pytest.mark.parametrize("versions", [["1.1.0"], ["1.0.0", "1.1.0"]], ids="+".join)
@pytest.mark.parametrize("rule", ["advisory high", "retired"])
async def test_the_same_rule_blocks_a_release_that_the_branch_has_cached(world, rule, versions):
    user = world.branch.hub.nobody

    async def observe():
        await world.advance(minutes=5)
        tarball = await user.get("/repo/tarballs/oak-1.1.0.tar")
        return tarball.status, "1.1.0" in await releases(user, "/repo/packages/oak")

    for version in versions if rule != "retired" else ():
        world.upstream.set_advisories("oak", version, Severity.LOW)
    for node in (world.central, world.branch):
        await add_rules(node, rule)
    assert await observe() == (200, True)
    for version in versions:  # the lists show neither change
        if rule == "retired":
            world.upstream.retire("oak", version)
        else:
            world.upstream.set_advisories("oak", version, Severity.LOW, Severity.CRITICAL)
    assert await observe() == (403, False)
    await add_rules(world.branch, "allow oak")
    assert (await user.get("/repo/tarballs/oak-1.1.0.tar")).status == 200


@pytest.mark.parametrize("versions", [["1.1.0"], ["1.0.0", "1.1.0"]], ids="+".join)
async def test_a_block_outlasts_a_restart_without_the_central_hub(world, versions):
    async def after_restart(verdict="passed", **settings):
        url = world.central.hub.url
        node = await world.start("branch", upstream_repo_url=f"{url}/repo", **NO_ROOTS, **settings)
        await world.advance(minutes=5)
        tarball = await node.hub.nobody.get("/repo/tarballs/oak-1.1.0.tar")
        return tarball.status, await gate(node.hub.nobody, "oak", "1.1.0") == {verdict}

    await add_rules(world.branch, "retired")
    assert await after_restart() == (200, True)
    for version in versions:
        await put(
            world.central.hub,
            advisory(id=f"GHSA-{version}", affected=[OAK | {"versions": [version]}]),
        )
    await add_rules(world.central, "advisory high")
    assert [await after_restart(), await after_restart(offline="true")] == [(403, False)] * 2

    await add_rules(world.central, "allow oak")
    for settings in ({}, {"offline": "true"}):
        assert await after_restart("advisory", **settings) == (200, True)


@pytest.mark.parametrize("versions", [["1.0.0"], ["1.1.0"], ["1.0.0", "1.1.0"]], ids="+".join)
@pytest.mark.parametrize("remedy", ["an hour", "the same import"])
async def test_an_advisory_that_the_central_hub_imports_reaches_a_branch(world, remedy, versions):
    path, user = f"/repo/tarballs/oak-{versions[0]}.tar", world.branch.hub.nobody
    for node in (world.central, world.branch):
        await add_rules(node, "advisory high")
    await world.advance(days=2)  # the lists confirm no package with a recent release
    assert (await user.get(path)).status == 200
    record = advisory(affected=[OAK | {"versions": versions}])
    await put(world.central.hub, record)
    if remedy == "an hour":
        await world.advance(minutes=59)
    else:
        await put(world.branch.hub, record)
    await poll(world.branch)
    assert world.branch.hub.hub.mirror.poller.is_current
    assert (await user.get(path)).status == 403


async def test_a_refused_entry_does_not_pass_without_the_lists(world):
    central = await world.start("closed", anonymous_read="mirror")
    await add_rules(central, "advisory high")
    user = (await world.start_branch(central, "keyless")).hub.nobody
    assert await gate(user, "oak", "1.0.0") == {"passed"}
    for version in ("1.0.0", "1.1.0"):
        world.upstream.set_advisories("oak", version, Severity.CRITICAL)
    await world.advance(minutes=5)
    assert await gate(user, "oak", "1.0.0") == {"incomplete"}


@pytest.mark.parametrize("rules", [[], ["advisory high"]], ids=["no rules", "rules"])
async def test_the_lists_of_a_paused_hub_prove_no_absence(world, rules):
    world.upstream.set_advisories("oak", "1.0.0", Severity.CRITICAL)
    await add_rules(world.central, *rules)
    assert (await world.central("mirror", "add", "oak")).code == 0
    hub, paused = world.central.hub.hub, mirror_settings.MirrorSettings(paused=True)
    await hub.store.transact(mirror_settings.put, OPERATOR, paused, hub.now())
    for version, expected in (
        ("1.0.0", "incomplete"),
        ("1.1.0", "passed"),
        ("9.0.0", "incomplete"),
    ):
        assert await gate(world.branch.hub.nobody, "oak", version) == {expected}


def missing_key(*_):
    raise NotFound


@pytest.fixture
def older_central(monkeypatch):
    """Before 0.6.0, only its public key identifies a hub."""
    monkeypatch.setattr(repo_mirror, "HUB_HEADER", "X-Other")


async def cache_and_block(world, path):
    for node in (world.central, world.branch):
        await add_rules(node, "retired")
    assert (await world.branch.hub.nobody.get(path)).status == 200
    world.upstream.retire("oak", "1.1.0")
    await world.advance(minutes=5)
    assert (await world.branch.hub.nobody.get(path)).status == 403


def serve_below_repo(upstream):
    """Move the files to a hub's paths, with the single signature that a hub has."""
    upstream.files = {
        f"/repo{path}": envelope.seal(payload_of(body), KEY) if purpose_of(path) else body
        for path, body in upstream.files.items()
    }


async def ignore(_):
    pass


async def detect(node, attempts, *, serves_entries=True):
    mirror = node.hub.hub.mirror
    (probe,) = [task for task in mirror.tasks() if task.name == "upstream_probe"]
    for _ in range(attempts):
        await mirror.verified.lists(timedelta())
        if serves_entries:
            with suppress(HubError):
                await mirror.upstream.fetch("repo", "packages/oak", ignore, size_max=1 << 20)
        await probe.step()
    return mirror.detection.is_hub


@pytest.mark.parametrize("serving_mode", ["cold", "hot"])
async def test_a_central_block_applies_behind_a_proxy_that_hides_the_key(
    world, monkeypatch, serving_mode
):
    monkeypatch.setattr(repo, "_pem_response", missing_key)
    world.central = await world.start("hidden", serving_mode=serving_mode)
    for _ in range(3):  # fills the response cache
        assert (await world.central.hub.nobody.get("/repo/packages/oak")).status == 200
    world.branch = await world.start_branch(world.central, "new")
    assert await detect(world.branch, 2 * MISSES_MAX)
    await cache_and_block(world, "/repo/tarballs/oak-1.1.0.tar")


async def test_the_header_outweighs_an_earlier_key_of_another_media_type(world, monkeypatch):
    monkeypatch.setattr(repo, "HUB_KEY_TYPE", "text/plain")
    with monkeypatch.context() as patch:
        patch.setattr(repo_mirror, "HUB_HEADER", "X-Other")
        node = await world.start_branch(world.central, "new")
        assert not await detect(node, 1)
    assert await detect(node, 1)


@pytest.mark.usefixtures("older_central")
async def test_a_key_that_was_missing_can_still_prove_a_hub(world, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(repo, "_pem_response", missing_key)
        node = await world.start_branch(world.central, "new")
        assert [await detect(node, 1), await detect(node, MISSES_MAX)] == [True, False]
    assert await detect(node, 1)


@pytest.mark.usefixtures("older_central")
async def test_a_proxy_that_serves_no_entry_and_no_key_does_not_disprove_a_hub(world, monkeypatch):
    monkeypatch.setattr(repo, "_pem_response", missing_key)
    node = await world.start_branch(world.central, "new")
    assert await detect(node, 2 * MISSES_MAX, serves_entries=False)


@pytest.mark.usefixtures("older_central")
async def test_a_missing_key_does_not_lift_a_central_block_after_a_restart(world, monkeypatch):
    path = "/repo/tarballs/oak-1.1.0.tar"
    await cache_and_block(world, path)
    monkeypatch.setattr(repo, "_pem_response", missing_key)
    node = await world.start_branch(world.central)
    await detect(node, 2 * MISSES_MAX)
    assert (await node.hub.nobody.get(path)).status == 403


@pytest.mark.usefixtures("older_central")
async def test_detecting_a_hub_invalidates_cached_responses(world, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(repo, "_pem_response", missing_key)
        url = world.central.hub.url
        node = await world.start(
            "new", upstream_repo_url=f"{url}/repo", serving_mode="hot", **NO_ROOTS
        )
        assert not await detect(node, MISSES_MAX)
    path, user = "/repo/tarballs/oak-1.1.0.tar", node.hub.nobody
    await add_rules(node, "retired")
    assert (await user.get(path)).status == 200
    await put(world.central.hub, advisory(affected=[OAK | {"versions": ["1.1.0"]}]))
    await add_rules(world.central, "advisory high")
    await world.advance(seconds=10)
    await gate(user, "oak", "9.0.0")  # revalidates the entry while it is fresh
    await world.advance(seconds=1)
    assert [(await user.get(path)).status for _ in range(3)] == [200] * 3
    assert await detect(node, 1)
    assert (await user.get(path)).status == 403


@pytest.mark.parametrize(
    "failure", ["retry after", pytest.param("no response", marks=pytest.mark.release)]
)
async def test_a_failing_key_request_affects_no_download(world, failure):
    async def fail(_):
        if failure == "no response":
            await asyncio.Event().wait()
        return Response(status=503, headers={"Retry-After": "120"})

    upstream = world.upstream
    serve_below_repo(upstream)
    node = await world.start("plain", upstream_repo_url=f"{upstream.url}/repo", **NO_ROOTS)
    upstream.outage = fail
    async with asyncio.timeout(10):
        await node.hub.hub.mirror.detection.update()
    upstream.outage = None
    assert (await node.hub.nobody.get("/repo/tarballs/oak-1.0.0.tar")).status == 200


@pytest.mark.parametrize("kind", ["plain mirror", "own key", "unpublished key"])
async def test_another_registry_at_the_url_of_a_hub_is_not_a_hub(world, monkeypatch, kind):
    upstream = world.upstream
    if kind == "plain mirror":
        monkeypatch.setattr(verification, "hexpm_key", KEY.public_key)
        monkeypatch.setitem(NO_ROOTS, "hexhub_upstream_verify", "rsa")
    elif kind == "own key":
        upstream.files["/public_key"] = signing_key.public_key_pem(KEY)
    else:
        upstream.statuses["/repo/public_key"] = 403
    serve_below_repo(upstream)
    upstream.statuses["/repo/tarballs/oak-9.0.0.tar"] = 403  # as an object store does
    node = await world.start("plain", upstream_repo_url=f"{upstream.url}/repo", **NO_ROOTS)
    await add_rules(node, "retired")
    path, user = "/repo/tarballs/oak-1.0.0.tar", node.hub.nobody
    assert (await user.get(path)).status == 200
    await detect(node, MISSES_MAX)
    missing = await gate(user, "oak", "9.0.0")
    upstream.statuses["/repo/packages/oak"] = 403
    await world.advance(hours=2)
    assert (missing, (await user.get(path)).status) == ({"unknown"}, 200)
    node = await world.start("plain", upstream_repo_url=f"{upstream.url}/repo", **NO_ROOTS)
    await world.advance(hours=2)
    assert (await node.hub.nobody.get(path)).status == 200
    node = await world.start("plain", upstream_repo_url=f"{upstream.url}/repo", offline="true")
    assert (await node.hub.nobody.get(path)).status == 200


@pytest.mark.parametrize("first", [200, 404])
async def test_error_pages_do_not_disprove_a_hub(world, first):
    async def page(status, _):
        return Response(status=status, text="maintenance")

    node = await world.start("proxied", upstream_repo_url=f"{world.upstream.url}/repo")
    for number, status in enumerate([first, 200, 403] * MISSES_MAX):
        world.upstream.outage = partial(page, status)
        await node.hub.hub.mirror.detection.update()
        await node.hub.nobody.get(f"/repo/packages/other{number}")
    assert node.hub.hub.mirror.detection.is_hub


async def test_a_404_does_not_lift_a_central_block(world):
    path, mirror = "/repo/tarballs/oak-1.1.0.tar", world.branch.hub.hub.mirror
    await cache_and_block(world, path)
    await mirror.verified.removals.evict_if_removed(mirror.index.get("packages/oak"), NotFound())
    assert (await world.branch.hub.nobody.get(path)).status == 403


@pytest.mark.parametrize("rule", ["deny oak == 1.0.0", "deny oak"])
async def test_a_lifted_block_reaches_a_client_that_requests_only_tarballs(world, rule):
    async def download():
        await world.advance(minutes=5)
        await poll(world.branch)
        return (await world.branch.hub.nobody.get("/repo/tarballs/oak-1.0.0.tar")).status

    await add_rules(world.branch, "advisory high")
    assert await download() == 200
    await add_rules(world.central, rule)
    await download()
    assert await gate(world.branch.hub.nobody, "oak", "1.0.0") == {"removed"}
    await world.advance(days=2)
    assert await download() == 403
    done = await world.central("rules", "remove", rule)
    assert done.code == 0, done
    assert await download() == 200


async def test_a_list_of_only_hosted_packages_proves_no_absence(world):
    world.upstream.set_advisories("oak", "1.0.0", Severity.CRITICAL)
    world.upstream.statuses = dict.fromkeys(LISTS, 403)
    await add_rules(world.central, "advisory high")
    assert await gate(world.branch.hub.nobody, "oak", "1.0.0") == {"incomplete"}


async def test_a_list_that_is_newer_than_the_entry_is_no_contradiction(world):
    hub = world.central.hub
    hub.clock.stop()
    assert await gate(hub.nobody, "oak", "1.1.0") == {"passed"}
    await world.advance(seconds=10)
    await hub.hub.mirror.package("oak", newer_than=hub.clock.now())
    world.upstream.publish("oak", "1.2.0", age=timedelta())
    await world.advance(seconds=1)
    assert await gate(hub.nobody, "oak", "1.2.0") == {"passed"}


async def test_misses_at_a_central_hub_do_not_suspend_its_cached_files(world):
    async def unavailable(_):
        return Response(status=503, headers={"Retry-After": "120"})

    path, user = "/repo/tarballs/oak-1.0.0.tar", world.branch.hub.nobody
    for number in range(2 * FAILURES_MAX):
        world.upstream.publish(f"miss{number}", "1.0.0")
    await world.advance(minutes=5)
    for node in (world.central, world.branch):
        await poll(node)
    assert (await world.central.hub.nobody.get(path)).status == 200
    world.upstream.outage = unavailable
    for number in range(2 * FAILURES_MAX):
        for miss in (f"/repo/packages/miss{number}", f"/builds/otp/os{number}/builds.txt"):
            assert (await user.get(miss)).status == 503
    assert (await user.get(path)).status == 200
    circuits = world.branch.hub.hub.mirror.upstream.circuits
    assert {each.state for each in circuits.values()} == {"closed"}
    assert world.central.hub.hub.mirror.upstream.circuit.state == "open"


async def test_the_procedure_in_the_manual_works_with_a_closed_hub(world, upstream_keys):
    private_key = str(upstream_keys[0])
    central = await world.start("closed", signing_key_file=private_key, anonymous_read="false")
    reader = await central.hub.user("branch", permissions=("repositories", "api:read"))
    section = MANUAL.read_text().partition("## Another HexHub as the upstream")[2].split("```")[1]
    section = section.replace("https://central.example.com", central.hub.url)
    settings = dict(re.findall(r"export HEXHUB_(\w+)=(\S+)", section))
    settings["UPSTREAM_AUTH_KEY"] = reader.authorization
    done = await world.branch("mirror", "key", central.hub.hub.keys.fingerprint, **settings)
    settings |= dict(re.findall(r"set (\w+)=(\S+)", done.out))
    branch = await world.start(
        "new", **NO_ROOTS | {name.lower(): each for name, each in settings.items()}
    )
    mara = await branch.hub.user("mara")
    assert (await mara.get("/repo/tarballs/oak-1.0.0.tar")).status == 200
    assert (await branch.hub.nobody.get("/repo/tarballs/oak-1.0.0.tar")).status == 404
    assert await gate(mara, "oak", "1.1.0") == {"passed"}


async def test_doctor_fails_if_the_central_hub_rejects_the_key(world):
    central = await world.start("closed", anonymous_read="false")
    for key, level in (("0" * 32, "bad"), ((await central.hub.user("mara")).authorization, "ok")):
        config = configured(
            {"UPSTREAM_REPO_URL": f"{central.hub.url}/repo", "UPSTREAM_AUTH_KEY": key}
        )
        assert (await asyncio.to_thread(list, check_upstream(config)))[0].level == level
