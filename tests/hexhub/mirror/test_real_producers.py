"""The mirror follows upstreams that do not rebuild their lists, or that lower their dates."""

import json
import re

import pytest

from hexhub.formats.repository.registry_values import RetirementReason
from hexhub.mirror.registry import package_refresher
from tests.hexhub.mirror.release_checks import gate, open_world, poll, releases
from tests.support.hex_upstream import LISTS
from tests.support.source_registry import PEM

pytestmark = pytest.mark.extended

PINE = "/packages/pine"


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        for name in ("pine", "oak"):
            world.upstream.publish(name, "1.0.0")
        yield world


async def used(world, *names, route="", **settings):
    node = await world.start("hub", **settings)
    for name in names:
        assert (await node.hub.nobody.get(f"{route}/packages/{name}")).status == 200
    await poll(node)
    return node


async def is_retired(node):
    return (await releases(node.hub.nobody, PINE))["1.0.0"].retired is not None


@pytest.mark.parametrize("restarts", [False, True])
async def test_a_used_package_is_revalidated_without_a_request(world, restarts):
    node = await used(world, "pine")
    world.upstream.retire("pine", "1.0.0")
    await world.advance(minutes=51)
    node = await world.start("hub") if restarts else node
    await poll(node)
    requests = world.upstream.requests[PINE]
    assert await is_retired(node)
    assert world.upstream.requests[PINE] == requests == 2


async def test_lists_confirm_a_package_for_less_than_an_hour(world):
    node = await used(world, "pine", serving_mode="hot")
    assert not await is_retired(node)
    world.upstream.retire("pine", "1.0.0")
    await world.advance(minutes=59)
    await node.hub.hub.mirror.poller.poll()  # the refresher is behind
    assert await is_retired(node)


async def test_revalidation_is_bounded_and_ends_a_week_after_the_last_use(world, monkeypatch):
    node = await used(world, "pine", "oak", route="/repo")  # which needs no freshness headers
    monkeypatch.setattr(package_refresher, "BATCH_MAX", 1)

    async def revalidations(**later):
        await world.advance(**later)
        before = world.upstream.requests.copy()
        await poll(node)
        requested = world.upstream.requests - before
        return sorted(path for path in requested if not path.startswith((*LISTS, "/keys/")))

    first, second = await revalidations(days=6), await revalidations(seconds=30)
    assert (len(first), sorted(first + second)) == (1, ["/packages/oak", PINE])
    assert await revalidations(minutes=45) == []
    await node.hub.nobody.get("/repo/packages/oak")
    await poll(node)
    assert await revalidations(days=2) + await revalidations(seconds=30) == ["/packages/oak"]


@pytest.mark.parametrize("is_cached", [True, False])
async def test_a_reversed_retirement_ends_although_the_lists_still_show_it(world, is_cached):
    world.upstream.retire("pine", "1.0.0", RetirementReason.DEPRECATED)
    world.upstream.build_lists()
    node = await used(world, "oak", *["pine"] * is_cached)
    world.upstream.retire("pine", "1.0.0", None)
    await world.advance(minutes=5)
    first = {"retired" if is_cached else "contradicted"}
    assert await gate(node.hub.nobody, "pine", "1.0.0") == first
    await world.advance(minutes=61)
    assert await gate(node.hub.nobody, "pine", "1.0.0") == {"passed"}

    inside = await world.start("inside", offline="true")
    await world.transfer(node, inside)
    assert await gate(inside.hub.nobody, "pine", "1.0.0") == {"passed"}


class Vendor:
    path = "/upstreams/vendor/packages/pro"

    def __init__(self, world, node, user):
        self.world, self.upstream, self.node, self.user = world, world.upstream, node, user

    async def versions_after(self, **later):
        await self.world.advance(**later)
        await poll(self.node)
        return list(await releases(self.user, self.path))

    async def doctor(self):
        output = (await self.node("doctor", "--json")).out
        report = json.loads(re.sub(r"(?m)^\d{4}-.*$", "", output))
        return [each for each in report["findings"] if each["check"] == "mirror"]


@pytest.fixture(params=["lists", "no lists"])
async def vendor(tmp_path, request):
    async with open_world(tmp_path, "vendor", vendor=True) as world:
        upstream = world.upstream
        for version in ("1.0.0", "1.0.1"):
            upstream.publish("pro", version)
        if request.param == "no lists":
            upstream.statuses = dict.fromkeys(LISTS, 404)
        node = await world.start("hub", upstream_enabled="false")
        user = await node.hub.user("mara")
        await node.hub.organization("acme", user)
        (tmp_path / "vendor.pem").write_bytes(PEM)
        options = (
            "--org",
            "acme",
            "--public-key",
            str(tmp_path / "vendor.pem"),
            "--package",
            "pro",
        )
        assert (await node("upstream", "add", "vendor", upstream.url, *options)).code == 0
        found = Vendor(world, node, user)
        for _ in range(2):
            assert await found.versions_after(seconds=30) == ["1.0.0", "1.0.1"]
        yield found


async def test_a_withdrawn_release_is_reported_and_then_accepted(vendor):
    vendor.upstream.remove("pro", "1.0.1")
    for _ in range(2):
        assert await vendor.versions_after(minutes=11) == ["1.0.0", "1.0.1"]
    findings = await vendor.doctor()
    assert {each["level"] for each in findings} == {"bad"}
    assert "mirror evict --path packages/pro --upstream vendor" in str(findings)
    vendor.node = await vendor.world.start("hub", upstream_enabled="false")
    vendor.user.hub = vendor.node.hub
    assert await vendor.versions_after(minutes=50) == ["1.0.0"]
    assert await vendor.doctor() == []
    assert await gate(vendor.user, "vendor/pro", "1.0.1") == {"removed"}


async def test_a_passing_rollback_is_not_accepted_later(vendor):
    current = dict(vendor.upstream.files)
    vendor.upstream.remove("pro", "1.0.1")
    for stale in ({}, current, {}):
        vendor.upstream.stale = stale
        assert await vendor.versions_after(minutes=61) == ["1.0.0", "1.0.1"]


async def test_a_file_with_a_wrong_signature_is_never_accepted(vendor):
    vendor.upstream.stale = {"/packages/pro": b"not signed"}
    for _ in range(3):
        assert await vendor.versions_after(hours=13) == ["1.0.0", "1.0.1"]
    assert "public key" in (await vendor.doctor())[0]["fix"]


async def test_an_older_release_can_become_visible(vendor):
    vendor.upstream.vendor = False  # with release dates
    vendor.upstream.publish("pro", "0.9.0")
    assert await vendor.versions_after(minutes=5) == ["0.9.0", "1.0.0", "1.0.1"]


@pytest.mark.parametrize("vendor", ["lists"], indirect=True)
async def test_a_package_that_a_lapsed_license_hides_is_still_served(vendor):
    vendor.upstream.publish("free", "1.0.0")
    for version in ("1.0.0", "1.0.1"):
        vendor.upstream.remove("pro", version)
    vendor.upstream.statuses["/packages/pro"] = 403
    for _ in range(2):
        assert await vendor.versions_after(hours=25) == ["1.0.0", "1.0.1"]
    assert await gate(vendor.user, "vendor/pro", "1.0.1") == {"contradicted"}


@pytest.mark.parametrize("vendor", ["lists"], indirect=True)
async def test_a_tarball_that_the_license_excludes_is_explained(vendor):
    vendor.upstream.statuses["/tarballs/pro-1.0.1.tar"] = 403
    for _ in range(2):  # the second response uses the cached refusal
        response = await vendor.user.get("/upstreams/vendor/tarballs/pro-1.0.1.tar")
        assert response.status == 404
        assert "license does not cover" in response.headers["X-Hex-Message"]
