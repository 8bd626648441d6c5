"""The transparent mirror relays the upstream's key lists and freshness headers."""

import pytest
from aiohttp.web import Response

from hexhub.mirror.client.response_info import HEADER_BYTES_MAX, HEADERS_MAX
from tests.hexhub.mirror.release_checks import open_world, poll, settle
from tests.hexhub.mirror.signing_checks import PINE, add_upstream, get
from tests.support import chained_upstream
from tests.support.chained_upstream import HEADER, KEY_LISTS, Phase

pytestmark = pytest.mark.extended

SIGNING = "/keys/signing"


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path, serving=chained_upstream.serving, tls=False) as world:
        world.upstream.publish("pine", "1.0.0")
        yield world


async def header(node, path=PINE, **headers):
    return (await get(node, path, **headers)).headers.get(HEADER)


@pytest.mark.parametrize("path", [PINE, "/names", "/versions"])
async def test_a_header_is_relayed_and_renewed_without_a_raft_write(world, path):
    node, issued = await world.start("hub", serving_mode="hot"), world.upstream.issued[path]
    miss = await get(node, path)
    await settle(node)
    applied, conditional = node.hub.hub.store.applied, {"If-None-Match": miss.headers["ETag"]}
    assert [miss.headers[HEADER]] == issued
    for count in (1, 2, 3):
        for _ in range(3):
            assert await header(node, path) == issued[-1]
            unchanged = await get(node, path, **conditional)
            assert (unchanged.status, unchanged.headers[HEADER]) == (304, issued[-1])
        assert len(issued) == count
        await world.advance(seconds=121)
    assert node.hub.hub.store.applied == applied


async def test_polled_lists_extend_only_resigned_files_beyond_two_minutes(world):
    node, issued = await world.start("hub", serving_mode="hot"), world.upstream.issued[PINE]
    await get(node, PINE)
    for _ in range(3):
        await poll(node)
        assert [await header(node)] == issued
        await world.advance(seconds=41)
    await poll(node)
    assert (await header(node, f"/repo{PINE}"), len(issued)) == (None, 1)
    assert await header(node) == issued[1]


async def test_a_revalidation_replaces_the_cached_response(world):
    node = await world.start("hub", serving_mode="hot")
    for _ in range(3):
        await get(node, PINE)
        await settle(node)
    await node.hub.hub.mirror.package("pine", newer_than=node.hub.hub.now())
    assert await header(node) == world.upstream.issued[PINE][1]


@pytest.mark.parametrize("phase", [Phase.OUTAGE, Phase.NO_RSA])
async def test_the_last_header_stays_with_its_file_across_a_restart(world, phase):
    node = await world.start("hub")
    before = {path: await get(node, path) for path in (PINE, "/names", SIGNING)}
    world.upstream.publish("pine", "1.1.0")
    world.upstream.enter(phase)
    world.upstream.statuses[SIGNING] = 503
    node = await world.start("hub")
    for _ in range(3):  # the third request for a rejected list is conditional
        await world.advance(minutes=3)
        for path, first in before.items():
            stale = await get(node, path)
            assert (stale.body, stale.headers.get(HEADER)) == (
                first.body,
                first.headers.get(HEADER),
            )


async def test_new_signing_keys_renew_the_cached_files_immediately(world):
    node = await world.start("hub", serving_mode="hot")
    for phase in (Phase.RSA_ONLY, Phase.BOTH, Phase.ROTATED):
        world.upstream.enter(phase)
        await world.advance(seconds=6)
        await get(node, SIGNING)
        for _ in range(3):
            assert (await get(node, PINE)).body == world.upstream.files[PINE]
            await settle(node)
    assert world.upstream.requests[PINE] == 3


async def test_an_omitted_header_is_requested_again_after_two_minutes(world):
    node, lifetime = await world.start("hub", serving_mode="hot"), world.upstream.lifetime
    await get(node, SIGNING)
    world.upstream.lifetime = None
    for _ in range(3):
        assert await header(node) is None
        world.upstream.lifetime = lifetime
        await poll(node)
        await world.advance(seconds=41)
    assert await header(node) == world.upstream.issued[PINE][0]


async def test_an_imported_file_receives_a_header_on_its_first_request(world):
    source, target = await world.start("source"), await world.start("target")
    await get(source, PINE)
    await world.transfer(source, target)
    assert await header(target) == world.upstream.issued[PINE][2]


async def test_a_304_without_the_header_causes_a_full_request(world):
    node = await world.start("hub")
    await get(node, PINE)

    async def strip(request):
        response = world.upstream.file_response(request, request.path)
        return Response(status=304) if response.status == 304 else response

    world.upstream.outage = strip
    await world.advance(minutes=3)
    assert await header(node) == world.upstream.issued[PINE][2]


async def test_relayed_headers_are_selected_and_bounded(world):
    world.upstream.extra_headers = {
        "X-Hex-Message": "for the hub",
        "Set-Cookie": "a=b",
        "X-Hex-Large": "a" * HEADER_BYTES_MAX,
        "X-Hex-Text": "é",
        **{f"X-Hex-{number}": "%s" for number in range(20)},
        "Registry-Freshness": "proof",
    }
    response = await get(await world.start("hub"), PINE)
    relayed = [name for name in (*world.upstream.extra_headers, HEADER) if name in response.headers]
    assert relayed == [
        *(f"X-Hex-{n}" for n in range(HEADERS_MAX - 2)),
        "Registry-Freshness",
        HEADER,
    ]


async def test_key_lists_are_revalidated_after_five_seconds(world):
    node = await world.start("hub", serving_mode="hot", anonymous_read="false")
    node.hub.clock.stop()
    for count in (1, 2):
        for path in KEY_LISTS * 2:
            assert (await get(node, path)).body == world.upstream.files[path]
            assert world.upstream.requests[path] == count
        world.upstream.enter(Phase.ROTATED)
        await world.advance(seconds=5)
    assert (await get(node, f"/repo{SIGNING}")).status == 404


@pytest.mark.parametrize(
    ("body", "status"),
    [(b"any format", 200), (None, 404), (b"<html>", 502), (bytes(300_000), 502)],
    ids=["opaque", "missing", "page", "large"],
)
async def test_a_key_list_is_opaque_but_bounded(world, body, status):
    world.upstream.files[SIGNING] = body
    assert (await get(await world.start("hub"), SIGNING)).status == status


async def test_the_api_retains_the_paths_of_the_key_lists(world):
    node = await world.start("hub", serving_mode="hot")
    mara, files = await node.hub.user("mara"), world.upstream.files
    assert (await mara.post("/api/keys", {"name": "signing"})).status == 201
    for authorization in ({}, {"Authorization": "a hex.pm key"}):
        assert (await get(node, SIGNING, **authorization)).body == files[SIGNING]
    assert (await mara.get(SIGNING, Accept="*/*")).value["name"] == "signing"
    assert (await mara.get(KEY_LISTS[0], Accept="*/*")).body == files[KEY_LISTS[0]]
    for accept in ("application/json", "application/vnd.hex+erlang"):
        assert (await get(node, SIGNING, Accept=accept)).status == 401
    assert (await get(await world.start("hub", upstream_enabled="false"), SIGNING)).status == 401


async def test_an_organization_has_the_key_lists_of_its_server(world):
    node, organization = await world.start("hub"), world.upstream.add_organization("paid")
    organization.publish("pine", "1.0.0")
    mara = await add_upstream(world, node, organization)
    for base in ("/upstreams/paid", "/repos/paid"):
        assert (await mara.get(base + SIGNING)).body == world.upstream.files[SIGNING]
        entry = await mara.get(base + PINE)
        assert entry.headers[HEADER] == world.upstream.issued[f"/repos/paid{PINE}"][-1]
        assert (await get(node, base + SIGNING)).status == 404
    assert HEADER not in (await mara.get(f"/repo/repos/paid{PINE}")).headers
    assert (await mara.get(f"/repos/acme{SIGNING}")).status == 404


@pytest.mark.release
async def test_members_share_each_header_even_during_an_outage(world):
    nodes = [await world.start_member(name) for name in ("hub1", "hub2", "hub3")]
    issued = world.upstream.issued[PINE]
    for count in range(2):
        for node in nodes:
            assert await header(node) == issued[count]
            await settle(node)
        await world.advance(minutes=3)
    await get(nodes[0], PINE)
    world.upstream.enter(Phase.OUTAGE)
    await world.advance(minutes=3)
    assert [await header(node) for node in nodes] == [issued[2]] * 3
    for node in nodes:  # even the responsible member recovers it, as after a crash
        node.hub.hub.mirror.cache.freshness.headers.discard(PINE)
        assert await header(node) == issued[2]
