"""A partial list proves no absence, and a rejected list hides no new fact."""

from datetime import timedelta

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import mirror_settings
from hexhub.formats.repository import partial_marks, registry as wire
from hexhub.formats.repository.registry_values import Severity
from tests.hexhub.mirror.release_checks import NO_ROOTS, add_rules, gate, open_world, poll, releases
from tests.hexhub.packages import package
from tests.support.hex_upstream import LISTS, payload_of
from tests.support.source_registry import KEY

NAMES = ("oak", "ash", "elm", "fir", "yew", "pine")
BOTH = ["1.0.0", "1.1.0"]


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        for name in NAMES:
            world.upstream.publish(name, "1.0.0")
        world.upstream.publish("oak", "1.1.0")
        world.central = await world.start("central")
        world.branch = await world.start_branch(world.central)
        assert await download(world.branch, "1.0.0") == 200
        await poll(world.branch)
        yield world


def mirror(node):
    return node.hub.hub.mirror


async def download(node, version):
    return (await node.hub.nobody.get(f"/repo/tarballs/oak-{version}.tar")).status


async def offered(node, name="oak"):
    return list(await releases(node.hub.nobody, f"/repo/packages/{name}"))


async def pause(world, paused=True):
    hub, settings = world.central.hub.hub, mirror_settings.MirrorSettings(paused=paused)
    await hub.store.transact(mirror_settings.put, OPERATOR, settings, hub.now())
    await world.advance(minutes=5)
    await poll(world.branch)
    assert mirror(world.branch).poller.is_current


async def payload(node, path):
    body = (await node.hub.nobody.get(f"/repo/{path}")).body
    return wire.unseal(body, KEY.public_key(), size_max=1 << 20)


async def test_a_branch_user_cannot_take_a_name_during_a_pause(world):
    await pause(world)
    nora = await world.branch.hub.user("nora")
    assert (await nora.publish(package("oak", "9.0.0"))).status == 422
    assert (await nora.publish(package("elm", "9.0.0"))).status == 201
    for paused, expected in ((True, "9.0.0"), (False, "1.0.0")):
        await pause(world, paused)
        await mirror(world.branch).names.check_names()
        assert await offered(world.branch, "elm") == [expected]


@pytest.mark.extended
@pytest.mark.parametrize("cause", ["paused", "stale", "missing"])
async def test_the_mark_survives_a_revalidation_a_restart_and_a_chain(world, cause):
    if cause == "paused":
        await pause(world)
    else:
        world.upstream.statuses |= dict.fromkeys(LISTS, 403)
    for path in ("names", "versions") if cause == "missing" else ():
        await mirror(world.central).eviction.evict_path(path)
    world.upstream.publish("larch", "1.0.0")
    await world.advance(minutes=5)
    await poll(world.branch)
    world.branch = await world.start_branch(world.central)
    leaf = await world.start_branch(world.branch, "leaf")
    await world.advance(minutes=5)
    for node in (world.branch, leaf):
        assert await mirror(node).names.check_collision("larch") == "unchecked"
        assert await mirror(node).names.missing_names({"larch"}) == set()
        assert await gate(node.hub.nobody, "other", "1.0.0") == {"incomplete"}
        assert await gate(node.hub.nobody, "oak", "1.0.0") == {"passed"}
        assert wire.decode_names(await payload(node, "names")).repository == "hexpm"

    world.upstream.statuses.clear()
    await pause(world, False)
    assert await mirror(leaf).names.check_collision("other") == "none"


@pytest.mark.release
async def test_every_member_sees_the_mark(world):
    await pause(world)
    url = f"{world.central.hub.url}/repo"
    for name in ("first", "second"):
        node = await world.start_member(name, upstream_repo_url=url)
        assert await mirror(node).names.check_collision("elm") == "unchecked"


@pytest.mark.extended
@pytest.mark.parametrize("removed", [[], ["1.1.0"], BOTH], ids=len)
async def test_only_the_end_of_a_pause_shows_a_removal(world, removed):
    leaf = await world.start_branch(world.branch, "leaf")
    assert await offered(leaf) == BOTH
    await pause(world)
    for node in (world.branch, leaf):
        assert await offered(node) == ["1.0.0"]
        assert await gate(node.hub.nobody, "oak", "1.1.0") == {"incomplete"}
        assert not mirror(node).facts.get("oak").removals
    for version in removed:
        world.upstream.remove("oak", version)
    await pause(world, False)
    for node in (world.branch, leaf):
        assert await gate(node.hub.nobody, "oak", "1.1.0") == {"removed" if removed else "passed"}


async def test_a_package_that_a_paused_hub_has_dropped_does_not_pass(world):
    await add_rules(world.branch, "retired")
    for version in BOTH:
        world.upstream.remove("oak", version)
    await world.advance(minutes=5)
    assert await offered(world.central) == []
    await pause(world)
    assert await download(world.branch, "1.0.0") == 403
    assert await gate(world.branch.hub.nobody, "oak", "1.0.0") == {"contradicted"}


async def test_an_imported_partial_list_removes_nothing(world):
    # The branch's files have the hub's signature, and the mocks share its key.
    world.upstream.has_rsa = True
    world.upstream.publish("elm", "1.0.0")
    for name in NAMES:
        world.upstream.sign(path := f"/packages/{name}", payload_of(world.upstream.files[path]))
    await world.advance(minutes=3)
    await poll(world.central)
    target = await world.start("air-gapped", offline="true", **NO_ROOTS)
    assert await offered(world.central, "elm") == ["1.0.0"]
    await world.transfer(world.central, target)
    await pause(world)
    await world.transfer(world.branch, target)
    assert (await mirror(target).names.cached_names()).is_partial
    assert not any(mirror(target).facts.get(name).removals for name in NAMES)


@pytest.mark.extended
async def test_the_date_of_a_fork_never_decreases(world):
    central, dates = world.central, []
    mara = await central.hub.user("mara")

    async def observe():
        await world.advance(minutes=5)
        listed = wire.decode_names(await payload(central, "names")).packages
        (entry,) = (each for each in listed if each.name == "oak")
        dates.append(entry.updated_at)
        await mirror(world.branch).verified.lists(timedelta())

    async def run(*arguments):
        done = await central("package", *arguments)
        assert done.code == 0, done
        await observe()

    for major in (2, 3):
        await run("allow", "hexpm/oak")
        assert (await mara.publish(package("oak", f"9.{major}.0"))).status == 201
        await observe()
        await run("allow", "hexpm/oak", "--wins", "upstream")
        world.upstream.publish("oak", f"{major}.0.0", age=timedelta())
        await observe()
        await run("allow", "hexpm/oak", "--wins", "own")
        await run("allow", "hexpm/oak", "--wins", "upstream")
        if major == 2:  # unlike a removal, this allows a second fork
            assert (await mara.delete("/api/packages/oak/releases/9.2.0")).status == 204
            await observe()
    await run("remove", "hexpm/oak", "--yes", "--reason", "merged upstream")
    for paused in (True, False):
        await pause(world, paused)
        await observe()
    assert dates == sorted(dates)


def lower_a_date(upstream):
    names = wire.decode_names(payload_of(upstream.files["/names"]))
    old = wire.NamesEntry("yew", upstream.now() - timedelta(days=99))
    entries = (old if each.name == "yew" else each for each in names.packages)
    upstream.sign("/names", wire.encode_names("hexpm", entries))


async def test_the_list_of_a_hub_with_a_later_change_is_no_rollback(world):
    world.upstream.publish("ash", "2.0.0", age=timedelta())
    lower_a_date(world.upstream)
    await world.advance(minutes=5)
    await mirror(world.central).eviction.evict_path("names")
    lists = await mirror(world.branch).verified.lists(timedelta())
    assert lists.package("ash").versions == {"1.0.0", "2.0.0"}


@pytest.mark.extended
@pytest.mark.parametrize("rejecting", ["central", "branch"])
@pytest.mark.parametrize("versions", [["1.0.0"], BOTH], ids="+".join)
@pytest.mark.parametrize("fact", ["advisory", "retirement", "removal"])
async def test_a_rejected_list_hides_no_fact(world, rejecting, versions, fact):
    upstream, node = world.upstream, getattr(world, rejecting)
    for each in (world.central, world.branch):
        await add_rules(each, "advisory high", "retired")
    lower_a_date(upstream)
    if rejecting == "branch":
        await mirror(world.central).eviction.evict_path("names")
    upstream.freeze("/names")
    await world.advance(minutes=5)
    await poll(node)
    assert await download(node, "1.0.0") == 200

    for version in versions:
        if fact == "advisory":
            upstream.set_advisories("oak", version, Severity.CRITICAL)
        elif fact == "retirement":
            upstream.retire("oak", version)
        else:
            upstream.remove("oak", version)
    await world.advance(minutes=5)
    assert await download(node, "1.0.0") == 403
    assert await offered(node) == [each for each in BOTH if each not in versions]
    assert await gate(node.hub.nobody, "oak", "1.0.0") != {"passed"}
    assert mirror(node).cache.is_rolled_back("names")


async def test_the_advisory_in_a_rejected_entry_applies(world):
    await add_rules(world.central, "advisory high")
    world.upstream.statuses |= dict.fromkeys(LISTS, 403)
    world.upstream.remove("oak", "1.1.0")
    world.upstream.set_advisories("oak", "1.0.0", Severity.CRITICAL)
    await world.advance(minutes=5)
    assert await download(world.central, "1.0.0") == 403
    assert "advisory" in await gate(world.central.hub.nobody, "oak", "1.0.0")


async def test_a_web_filter_after_a_rejected_list_blocks_nothing(world):
    await add_rules(world.central, "retired")
    lower_a_date(world.upstream)
    await world.advance(minutes=5)
    await poll(world.central)
    world.upstream.statuses |= dict.fromkeys(world.upstream.files, 403)
    await world.advance(minutes=5)
    assert await download(world.central, "1.0.0") == 200


def test_other_decoders_ignore_the_mark():
    entry = wire.RegistryPackage("oak", "hexpm")
    marked = partial_marks.mark_package(wire.encode_package(entry))
    assert wire.decode_package(marked) == entry
    assert partial_marks.is_partial(partial_marks.decode_package(marked))
