"""The cache responds whenever the upstream's API cannot."""

import asyncio
import io
import json
import tarfile
from hashlib import sha256
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from aiohttp.web import Response

from hexhub.formats.packages import tarball
from hexhub.formats.packages.tar_stream import read_tar
from hexhub.sites.api import upstream as upstream_api
from tests.hexhub.hubs import ERLANG
from tests.hexhub.mirror.complete.conftest import (
    empty_node as empty_node,
    node as node,
    world as world,
)
from tests.hexhub.mirror.complete.fills import FILES, configure, filled, follow
from tests.hexhub.mirror.read_ahead.walks import adjust, install, mirror_of, request
from tests.hexhub.mirror.release_checks import add_rules, releases
from tests.hexhub.packages import package
from tests.support.polling import eventually

pytestmark = pytest.mark.extended

ORIGIN = "X-HexHub-Origin"
ASH, RELEASE, SEARCH = (
    "/api/packages/ash",
    "/api/packages/ash/releases/1.0.0",
    "/api/packages?search=as",
)


@pytest.fixture(params=["503", "403", "web page", "hang", "offline"])
def fail(request, world, node):
    """A function that starts an outage."""

    async def respond(_):
        if request.param == "hang":
            await asyncio.Event().wait()
        if request.param == "web page":
            return Response(text="<html>Blocked</html>", content_type="text/html")
        return Response(status=int(request.param))

    def start():
        world.upstream.outage = respond
        adjust(node, offline=request.param == "offline")
        if request.param == "hang":
            node.hub.timings.upstream_api_hang_s = 0.05
            adjust(node, wait_s=0.05)

    return start


def versions(value):
    return [each["version"] for each in value["releases"]]


async def test_a_package_a_release_and_a_search_are_built_and_count_as_no_use(world, node, fail):
    world.upstream.publish("ash", "0.9.0", needs=["oak"])
    world.upstream.retire("ash", "0.9.0")
    await follow(world, node)
    before, get = filled(node), node.hub.nobody.get
    fail()
    for _ in range(2):  # the second round finds the cached failures
        found = [await get(path) for path in (ASH, f"{ASH}/releases/0.9.0", SEARCH)]
        assert [(each.status, each.headers[ORIGIN]) for each in found] == [(200, "cache")] * 3
    assert all("private" in each.headers["Cache-Control"] for each in found)
    about, release, (listed,) = (each.value for each in found)
    assert versions(about) == versions(listed) == ["2.0.0-rc.1", "1.1.0", "1.0.0", "0.9.0"]
    assert (about["latest_version"], about["latest_stable_version"]) == ("2.0.0-rc.1", "1.1.0")
    assert about["configs"]["mix.exs"] == '{:ash, "~> 1.1"}'
    assert about["meta"]["licenses"] == listed["meta"]["licenses"] == ["MIT"]
    assert about["retirements"] == {"0.9.0": release["retirement"]}
    assert release["retirement"] == {"reason": "security", "message": "do not use"}
    assert release["checksum"] == world.upstream.releases("ash")["0.9.0"].outer_checksum.hex()
    assert release["requirements"] == {
        "oak": {"app": "oak", "requirement": "~> 1.0", "optional": False}
    }
    assert not {"inserted_at", "owners", "has_docs", "publisher"} & about.keys()
    assert (await get(ASH, accept=ERLANG)).value["name"] == "ash"
    await mirror_of(node).flush()
    assert filled(node) == before > FILES
    assert not [row for row in mirror_of(node).index.all() if row.path.startswith("api/")]


@pytest.mark.parametrize("has_tarball", [True, False])
async def test_a_built_response_retains_the_stored_fields(world, node, fail, has_tarball):
    world.upstream.publish("elm", "1.0.0")
    release = {"version": "1.0.0", "has_docs": True, "url": "https://hex.example/elm/1.0.0"}
    theirs = {
        "name": "elm",
        "downloads": {"all": 1234},
        "meta": {"maintainers": ["Mara"]},
        "releases": [{"version": "0.1.0"}, release],
        "retirements": {"1.0.0": {"reason": "other"}},
    }
    world.upstream.files["/api/packages/elm"] = json.dumps(theirs).encode()
    await world.advance(seconds=11)
    assert (await request(node, "/api/packages/elm")).value == theirs
    world.upstream.publish("elm", "1.1.0")
    await world.advance(minutes=5)
    tarballs = ["tarballs/elm-1.1.0.tar", "tarballs/elm-1.0.0.tar"]
    for path in tarballs:
        await request(node, f"/repo/{path}")
    await world.advance(days=2)
    for path in () if has_tarball else tarballs:
        mirror_of(node).cache.evict(path)
    fail()
    value = (await node.hub.nobody.get("/api/packages/elm")).value
    assert (versions(value), value["retirements"]) == (["1.1.0", "1.0.0"], {})
    assert (value["downloads"], value["meta"]["maintainers"]) == ({"all": 1234}, ["Mara"])
    assert release.items() <= value["releases"][1].items()
    assert ("licenses" in value["meta"]) == has_tarball


async def store(world, node):
    """Have the hub store the upstream's responses about the current releases."""
    listed = [{"version": each} for each in world.upstream.releases("ash")]
    theirs = {"name": "ash", "owners": [], "releases": listed}
    world.upstream.files[ASH] = json.dumps(theirs).encode()
    world.upstream.files[RELEASE] = b'{"version": "1.0.0", "retirement": null}'
    await world.advance(seconds=1)
    assert (await request(node, ASH)).value == theirs
    assert (await request(node, RELEASE)).status == 200
    return theirs


async def test_a_stored_response_that_hides_nothing_retains_its_fields(world, node, fail):
    theirs = await store(world, node)
    await world.advance(days=1)
    fail()
    value = (await node.hub.nobody.get(ASH)).value
    assert (sorted(versions(value)), value["owners"]) == (versions(theirs), [])


@pytest.mark.parametrize("change", ["release", "retirement", "removal"])
async def test_a_stored_response_hides_no_later_change(world, node, fail, change):
    await store(world, node)
    if change == "release":
        world.upstream.publish("ash", "3.0.0")
    elif change == "retirement":
        world.upstream.retire("ash", "1.0.0")
        world.upstream.build_lists()
    else:
        world.upstream.remove("ash", "1.0.0")
    await follow(world, node, days=1)
    await follow(world, node, minutes=10)
    fail()
    for _ in range(2):  # the second round finds the cached failures
        about, release = [await node.hub.nobody.get(path) for path in (ASH, RELEASE)]
        assert sorted(versions(about.value)) == sorted(world.upstream.releases("ash"))
        assert list(about.value["retirements"]) == ["1.0.0"] * (change == "retirement")
        if change == "removal":
            assert release.status == 404
        else:
            assert bool(release.value["retirement"]) == (change == "retirement")


async def test_a_removed_package_is_not_revived_by_earlier_responses(world, node, fail):
    world.upstream.files["/api/packages"] = json.dumps([await store(world, node)]).encode()
    assert len((await request(node, SEARCH)).value) == 1
    for version in list(world.upstream.releases("ash")):
        world.upstream.remove("ash", version)
    await follow(world, node, days=1)
    await follow(world, node, minutes=10)
    fail()
    get = node.hub.nobody.get
    assert [(await get(path)).status for path in (ASH, RELEASE)] == [404, 404]
    assert (await get(SEARCH)).value == []


async def test_an_earlier_search_hides_no_later_release(world, node):
    world.upstream.files["/api/packages"] = b'[{"name": "ash", "latest_version": "1.1.0"}]'
    await request(node, SEARCH)
    world.upstream.publish("ash", "3.0.0")
    await follow(world, node, days=1)
    world.upstream.statuses["/api/packages"] = 503
    assert [each["latest_version"] for each in (await request(node, SEARCH)).value] == ["3.0.0"]


async def test_a_latin_1_string_loses_only_its_field(world, node, fail):
    files = {each.name: b"".join(data) for each, data in read_tar([package("fir", "1.0.0")])}
    files["metadata.config"] += b'{<<"contributors">>,[<<"Jos\xe9">>]}.\n'
    inner = sha256(b"3" + files["metadata.config"] + files["contents.tar.gz"])
    files["CHECKSUM"] = inner.hexdigest().upper().encode()
    with tarfile.open(fileobj=(output := io.BytesIO()), mode="w") as archive:
        for name, data in files.items():
            (entry := tarfile.TarInfo(name)).size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    read = SimpleNamespace(
        inner_checksum=inner.digest(), outer_checksum=sha256(output.getvalue()).digest()
    )
    with patch.object(tarball, "read_metadata", lambda _: read):  # the mock would refuse it too
        world.upstream.publish("fir", "1.0.0", body=output.getvalue())
    await follow(world, node)
    fail()
    about = (await node.hub.nobody.get("/api/packages/fir")).value
    assert (versions(about), about["meta"]["licenses"]) == (["1.0.0"], ["Apache-2.0"])
    assert (await node.hub.nobody.get("/api/packages/fir/releases/1.0.0")).status == 200


async def test_an_earlier_search_is_preferred(world, node):
    world.upstream.files["/api/packages"] = b'[{"name": "described_as_ash"}]'
    theirs = (await request(node, SEARCH)).value
    await world.advance(days=1)
    world.upstream.statuses["/api/packages"] = 503
    response = await request(node, SEARCH)
    assert (response.value, response.headers["X-Cache"]) == (theirs, "STALE")


async def test_rules_select_the_same_releases_as_in_the_merged_repository(world, node, fail):
    world.upstream.publish("elm", "1.2.0", licenses=["AGPL-3.0-only"])
    world.upstream.publish("copyleft", "1.0.0", licenses=["AGPL-3.0-only"])
    await follow(world, node)
    await add_rules(node, "deny ash == 1.1.0", "license deny AGPL-*", "deny oak")
    fail()
    get = node.hub.nobody.get
    about = (await get(ASH)).value
    assert (versions(about), about["latest_stable_version"]) == (["2.0.0-rc.1", "1.0.0"], "1.0.0")
    for name in ("ash", "elm", "oak", "copyleft"):
        found = (await get(f"/api/packages?search={name}")).value
        listed = await releases(node.hub.nobody, f"/repo/packages/{name}")
        assert {one for each in found for one in versions(each)} == listed.keys()


async def test_a_withheld_name_stays_unknown(node, fail):
    assert (await node("package", "reserve", "ash")).code == 0
    fail()
    get = node.hub.nobody.get
    assert [(await get(path)).status for path in (ASH, RELEASE)] == [404, 404]
    assert (await get(SEARCH)).value == []


async def test_a_working_upstream_s_404_and_empty_search_are_relayed(world, node):
    world.upstream.files["/api/packages"] = b"[]"
    for _ in range(2):
        assert [(await request(node, path)).status for path in (ASH, RELEASE)] == [404, 404]
    assert (await request(node, SEARCH)).value == []


async def test_a_package_that_the_hub_lacks_waits_for_a_slow_upstream(world):
    node = await world.start("hub")
    await install(node, "ash-1.0.0")
    node.hub.timings.upstream_api_hang_s = 0.01
    adjust(node, wait_s=0.01)
    world.upstream.files |= {f"/api/packages/{name}": b"{}" for name in ("ash", "oak")}
    resumed = asyncio.Event()

    async def hang(incoming):
        await resumed.wait()
        return world.upstream.file_response(incoming, incoming.path)

    world.upstream.outage = hang
    waiting = asyncio.create_task(node.hub.nobody.get("/api/packages/oak"))
    assert (await node.hub.nobody.get(ASH)).headers[ORIGIN] == "cache"
    assert upstream_api._outage_wait_s(node.hub.hub, mirror_of(node)) is not None
    assert not waiting.done()
    resumed.set()
    assert (await waiting).headers[ORIGIN] == "upstream"


async def test_a_pause_limits_the_responses_to_requested_releases(node):
    await install(node, "elm-1.0.0")
    await configure(node, paused=True)
    get = node.hub.nobody.get
    assert versions((await get("/api/packages/elm")).value) == ["1.0.0"]
    assert [(await get(path)).status for path in (ASH, "/api/packages/elm/releases/1.1.0")] == [
        503
    ] * 2
    assert (await get(SEARCH)).value == []


async def test_only_pre_releases_and_unsafe_links(world, node):
    links = {"Home": "https://example.org", "Trap": "javascript:alert(1)"}
    body = package("beta", "0.1.0-rc.1", pages=links, app="beta_app")
    world.upstream.publish("beta", "0.1.0-rc.1", body=body)
    await follow(world, node)
    adjust(node, offline=True)
    about = (await request(node, "/api/packages/beta")).value
    assert (about["latest_version"], about["latest_stable_version"]) == ("0.1.0-rc.1", None)
    assert about["configs"]["mix.exs"] == '{:beta_app, "~> 0.1.0-rc.1", hex: :beta}'
    assert about["meta"]["links"] == {"Home": "https://example.org"}


async def test_a_slow_search_ends_a_known_outage(world, node):
    async def respond(_):
        await is_sent.wait()
        return Response(text='[{"name": "aspen"}]', content_type="application/json")

    is_sent, circuit = asyncio.Event(), mirror_of(node).upstream.circuits["api"]
    world.upstream.statuses["/api/packages"] = 500
    await node.hub.nobody.get(SEARCH)
    assert circuit.last_error
    world.upstream.outage = respond
    assert (await mirror_of(node).search.find("as", outage_wait_s=0.01)).unavailable
    is_sent.set()
    await eventually(lambda: circuit.last_error is None)


async def test_a_withheld_search_has_the_headers_of_any_other_after_a_403(world, node):
    assert (await node("package", "reserve", "secret_x")).code == 0
    world.upstream.statuses["/api/packages"] = 403
    for text in ("as", "secret_x"):
        response = await node.hub.nobody.get(f"/api/packages?search={text}")
    assert response.headers[ORIGIN] == "cache"
