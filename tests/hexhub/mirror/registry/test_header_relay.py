"""The transparent mirror serves the key lists and the freshness headers that the hub has verified."""

import asyncio
from dataclasses import replace

import msgspec
import pytest
from aiohttp.web import Response

from hexhub.formats.repository.key_chain import format_epoch
from scripts.signing_chain import HEADER
from tests.hexhub.mirror.release_checks import NO_ROOTS, open_world, poll, settle
from tests.hexhub.mirror.signing_checks import PINE, add_upstream, get, rewrite_rows, statuses
from tests.support import chained_upstream
from tests.support.chained_upstream import KEY_LISTS, Phase

pytestmark = pytest.mark.extended

SIGNING = "/keys/signing"


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path, serving=chained_upstream.serving, tls=False) as world:
        world.upstream.publish("pine", "1.0.0")
        yield world


async def header(node, path=PINE, **headers):
    return (await get(node, path, **headers)).headers.get(HEADER)


def expiry(text):
    return int(text.removeprefix("expires=").partition(";")[0])


@pytest.mark.parametrize("path", [PINE, "/names", "/versions"])
async def test_a_header_is_relayed_and_renewed_without_a_raft_write(world, path):
    node, issued = await world.start("hub", serving_mode="hot"), world.upstream.issued[path]
    miss = await get(node, path)
    await get(node, SIGNING)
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


async def test_an_entry_in_use_is_renewed_about_hourly(world):
    node, issued = await world.start("hub", serving_mode="hot"), world.upstream.issued[PINE]
    for _ in range(13):
        await poll(node)
        assert await header(node) == issued[-1]
        await world.advance(minutes=9)
    assert 2 <= len(issued) <= 13
    assert await header(node, f"/repo{PINE}") is None
    count = len(issued)
    for _ in range(4):
        await poll(node)
        await header(node)
        await world.advance(seconds=61)
    assert len(issued) == count


@pytest.mark.parametrize(("route", "renewals"), [("", 2), ("/repo", 0)])
async def test_an_unused_entry_is_renewed_twice_a_day_for_90_days(world, route, renewals):
    node = await world.start("hub", hexhub_upstream_read_ahead="0")
    await get(node, route + PINE)
    await poll(node)
    await node.hub.hub.mirror.transparent_use.save()
    for days, expected in ((9, renewals), (70, renewals), (11, 0)):
        await world.advance(days=days)
        await poll(node := await world.start("hub", hexhub_upstream_read_ahead="0"))
        before = world.upstream.requests[PINE]
        for _ in range(6):
            await world.advance(hours=4, minutes=1)
            await poll(node)
        assert world.upstream.requests[PINE] - before == expected


@pytest.mark.parametrize(("hours", "is_renewed"), [(2, False), (25, True)])
async def test_only_an_expired_header_outwaits_the_usual_limit(world, hours, is_renewed):
    node, issued = await world.start("hub"), world.upstream.issued[PINE]
    await get(node, PINE)
    client = node.hub.hub.mirror.upstream
    client.adjust(replace(client.settings, wait_s=0.1))

    async def slowly(request):
        await asyncio.sleep(1 if request.path == PINE else 0)
        return world.upstream.file_response(request, request.path)

    await world.advance(hours=hours)
    world.upstream.outage = slowly
    assert await header(node) == issued[is_renewed]


async def test_a_revalidation_replaces_the_cached_response(world):
    node = await world.start("hub", serving_mode="hot")
    for _ in range(3):
        await get(node, PINE)
        await settle(node)
    await node.hub.hub.mirror.package("pine", newer_than=node.hub.hub.now())
    assert await header(node) == world.upstream.issued[PINE][1]


@pytest.mark.parametrize("fault", ["outage", "RSA", "no header", "other header"])
async def test_the_last_header_stays_with_its_file_across_a_restart(world, fault):
    node, upstream = await world.start("hub"), world.upstream
    before = {path: await get(node, path) for path in (PINE, "/names", SIGNING)}
    if fault in ("outage", "RSA"):
        upstream.publish("pine", "1.1.0")
        upstream.enter(Phase.OUTAGE if fault == "outage" else Phase.RSA_ONLY)
    upstream.sends_header = False
    upstream.extra_headers = {HEADER: upstream.keys.header(b"other")} if "other" in fault else {}
    node = await world.start("hub")
    for _ in range(3):  # the third request for a rejected list is conditional
        await world.advance(minutes=3)
        for path, first in before.items():
            stale = await get(node, path)
            assert (stale.body, stale.headers.get(HEADER)) == (
                first.body,
                first.headers.get(HEADER),
            )


async def test_the_lists_are_stored_before_a_client_requests_them(world):
    await get(await world.start("hub"), f"/repo{PINE}")
    lists = [world.upstream.content(path) for path in KEY_LISTS]
    world.upstream.enter(Phase.OUTAGE)
    node = await world.start("hub")
    assert [(await get(node, path)).body for path in KEY_LISTS] == lists


async def test_status_names_the_first_expiry_in_an_outage(world):
    node = await world.start("hub")
    first = await header(node)
    await poll(node)
    assert "transparent" not in (await node("status")).out
    world.upstream.enter(Phase.OUTAGE)
    await world.advance(minutes=5)
    await poll(node)
    assert f"From {format_epoch(expiry(first))}, Hex 2.8" in (await node("status")).out


@pytest.mark.parametrize("tier", ["signing", "freshness"])
async def test_a_revocation_renews_the_cached_responses_immediately(world, tier):
    node, upstream = await world.start("hub", serving_mode="hot"), world.upstream
    for _ in range(2):
        await get(node, SIGNING)
        for _ in range(3):
            response = await get(node, PINE)
            assert response.body == upstream.files[PINE]
            assert upstream.keys.freshness.signers[0].id in response.headers[HEADER]
            await settle(node)
        upstream.replace_key(tier)
        await world.advance(seconds=6)
    assert upstream.requests[PINE] == 2


@pytest.mark.parametrize("is_valid", [True, False])
async def test_a_header_of_the_previous_release_is_adopted_if_it_verifies(world, is_valid):
    node = await world.start("hub")
    first, mirror = await header(node), node.hub.hub.mirror
    await rewrite_rows(node)
    records, value = (
        mirror.cache.freshness.headers,
        first if is_valid else await header(node, "/names"),
    )
    fields = (("x-hex-other", "unverified"), (HEADER, value))
    old = msgspec.structs.replace(records.of_path(PINE[1:]), fields=fields, freshness=None)
    records.put(PINE[1:], old)
    world.upstream.enter(Phase.OUTAGE)
    response = await get(await world.start("hub"), PINE)
    assert (response.status, "x-hex-other" in response.headers) == (200, False)
    assert response.headers.get(HEADER) == (first if is_valid else None)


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


async def test_only_the_freshness_header_is_relayed_and_it_is_unchanged(world):
    upstream = world.upstream
    valid = upstream.keys.header(chained_upstream.payload_of(upstream.files["/names"]))
    long = ",\t".join([valid] * 16)
    upstream.extra_headers = {"X-Hex-Message": "for the hub", "Set-Cookie": "a=b", HEADER: long}
    response = await get(await world.start("hub"), "/names")
    assert [response.headers.get(name) for name in upstream.extra_headers] == [None, None, long]


async def test_key_lists_are_revalidated_after_five_seconds(world):
    node = await world.start("hub", serving_mode="hot", anonymous_read="false")
    node.hub.clock.stop()
    for count in (1, 2):
        for path in KEY_LISTS * 2:
            assert (await get(node, path)).body == world.upstream.content(path)
            assert world.upstream.requests[path] == count
        world.upstream.replace_key("signing")
        await world.advance(seconds=5)
    assert (await get(node, f"/repo{SIGNING}")).status == 404


@pytest.mark.parametrize(
    ("fault", "status"),
    [(b"any format", 502), (bytes(300_000), 404), (404, 404), (500, 503)],
    ids=["text", "large", "missing", "outage"],
)
async def test_an_unverified_key_list_is_not_served(world, fault, status):
    (world.upstream.stale if isinstance(fault, bytes) else world.upstream.statuses)[SIGNING] = fault
    assert await statuses(await world.start("hub"), *KEY_LISTS) == [status] * 2


async def test_an_upstream_with_a_single_key_has_no_lists_and_no_header(world):
    world.upstream.enter(Phase.BOTH)
    node = await world.start("hub", **NO_ROOTS)
    assert (await statuses(node, SIGNING), await header(node)) == ([404], None)


async def test_the_api_retains_the_paths_of_the_key_lists(world):
    node = await world.start("hub", serving_mode="hot")
    mara, content = await node.hub.user("mara"), world.upstream.content
    assert (await mara.post("/api/keys", {"name": "signing"})).status == 201
    for authorization in ({}, {"Authorization": "a hex.pm key"}):
        assert (await get(node, SIGNING, **authorization)).body == content(SIGNING)
    assert (await mara.get(SIGNING, Accept="*/*")).value["name"] == "signing"
    assert (await mara.get(KEY_LISTS[0], Accept="*/*")).body == content(KEY_LISTS[0])
    for accept in ("application/json", "application/vnd.hex+erlang"):
        assert (await get(node, SIGNING, Accept=accept)).status == 401
    assert (await get(await world.start("hub", upstream_enabled="false"), SIGNING)).status == 401


async def test_an_organization_has_the_key_lists_of_its_server(world):
    node, organization = await world.start("hub"), world.upstream.add_organization("paid")
    organization.publish("pine", "1.0.0")
    mara = await add_upstream(world, node, organization)
    for base in ("/upstreams/paid", "/repos/paid"):
        assert (await mara.get(base + SIGNING)).body == world.upstream.content(SIGNING)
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
        await world.advance(hours=25)
    await get(nodes[0], PINE)
    world.upstream.enter(Phase.OUTAGE)
    await world.advance(minutes=3)
    assert [await header(node) for node in nodes] == [issued[2]] * 3
    for node in nodes:  # even the responsible member recovers it, as after a crash
        node.hub.hub.mirror.cache.freshness.headers.discard(PINE[1:])
        assert await header(node) == issued[2]


@pytest.mark.release
async def test_every_member_copies_a_new_header_before_it_is_requested(world):
    """Otherwise, the loss of one member during an outage fails the builds of Hex 2.8."""
    nodes = [await world.start_member(name) for name in ("hub1", "hub2", "hub3")]
    mirrors = [node.hub.hub.mirror for node in nodes]
    (responsible,) = (
        node
        for node, mirror in zip(nodes, mirrors, strict=True)
        if mirror.cache.peers.coordinator.peer_for(PINE[1:]) is None
    )
    await get(responsible, PINE)
    await responsible.hub.hub.mirror.transparent_use.save()
    for _ in range(3):
        await world.advance(seconds=31)
        for node in nodes:
            await poll(node)
            await settle(node)
    stored = [mirror.cache.freshness.headers.of_path(PINE[1:]) for mirror in mirrors]
    assert [each and dict(each.fields)[HEADER] for each in stored] == world.upstream.issued[
        PINE
    ] * 3


async def test_a_lost_header_is_requested_again_in_the_background(world):
    node, issued = await world.start("hub"), world.upstream.issued[PINE]
    await world.advance(days=2)  # a new release is revalidated every minute anyway
    await get(node, PINE)
    for _ in range(3):
        await world.advance(minutes=2)
        await poll(node)
    count = len(issued)
    await get(node, "/repo" + PINE)
    node.hub.hub.mirror.cache.freshness.headers.discard(PINE[1:])
    await world.advance(minutes=2)
    assert len(issued) == count
    await poll(node)
    world.upstream.enter(Phase.OUTAGE)
    assert (await header(node), len(issued)) == (issued[-1], count + 1)
