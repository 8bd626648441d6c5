"""Files from allowed sources: the proxy's limits, pins, access and the quota."""

import hashlib

import pytest

from hexhub.domain.core import objects
from hexhub.formats.network import outbound_url
from hexhub.mirror.sources import files, prefetch
from hexhub.runtime.outbound import http_client
from tests.hexhub.browser import Browser
from tests.hexhub.mirror.sources.world import with_source


async def test_file_is_a_download_and_is_served_without_its_origin(world):
    world.origin.files["/acme/tool.js"] = b"tool"
    response = await world.get("acme/tool.js?token=1", Authorization="secret", Cookie="a=b")
    assert (response.body, response.headers["Content-Disposition"]) == (b"tool", "attachment")
    assert response.headers["Content-Type"] == "application/octet-stream"
    assert not {"Authorization", "Cookie"} & world.origin.headers[-1].keys()
    world.origin.statuses["/"] = 503
    world.wait(10**8)
    assert [(await world.get("acme/tool.js")).body for _ in range(3)] == [b"tool"] * 3
    await world.run("mirror", "source", "remove", f"{world.origin.url}/acme")
    assert (await world.get("acme/tool.js")).status == 403


async def test_a_file_leaves_the_space_for_publishing(world, monkeypatch):
    world.origin.files["/acme/tool"] = b"tool"
    monkeypatch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 100 << 20)
    response = await world.get("acme/tool")
    assert (response.status, b"caching is paused" in response.body) == (503, True)


async def test_sources_can_be_paused_without_a_public_upstream(world):
    world.origin.files["/acme/tool"] = b"tool"
    await world.hub.user("root", password="a good password", admin=True)
    browser = Browser(world.hub)
    await browser.sign_in("root", "a good password")
    await browser.send("/admin/upstream", "/admin/upstream", paused="on")
    assert "Paused" in (await browser.get("/admin/upstream")).text
    assert (await world.get("acme/tool")).status == 503
    await browser.send("/admin/upstream", "/admin/upstream", "paused")
    world.wait()
    assert (await world.get("acme/tool")).body == b"tool"


async def test_only_whole_normalized_segments_match(world):
    for path in ("acme-private/x/file", "other/x/file"):
        response = await world.get(path)
        assert response.status == 403
        assert b"hexhub mirror source add " in response.body
    for path in (
        "%2e%2e/other/file",
        "..%2Fother/file",
        "%252e%252e/file",
        "a%5Cb",
        "a;b",
        "a%3Fb",
    ):
        assert (await world.get(f"acme/{path}")).status in (400, 403)
    assert (await world.hub.nobody.get(f"/sources/a@{world.origin.host}/acme/file")).status == 400
    assert not world.origin.requests


async def test_redirect_to_a_private_address_must_stay_below_a_source(world):
    origin = world.origin
    origin.files |= {"/acme/new": b"moved", "/internal/secret": b"secret"}
    origin.redirects |= {"/acme/old": "/acme/new?signature=1", "/acme/loop": "/acme/loop"}
    origin.redirects["/acme/leak"] = "/acme/../internal/secret"
    assert (await world.get("acme/old")).body == b"moved"
    assert [(await world.get(f"acme/{each}")).status for each in ("leak", "loop")] == [502, 502]
    assert origin.requests["/internal/secret"] == 0


async def test_redirect_to_an_invalid_url_is_the_fault_of_the_origin(world):
    for name, target in (("scheme", "file:///tool"), ("port", "http://127.0.0.1:99999/")):
        world.origin.redirects[f"/acme/{name}"] = target
        assert (await world.get(f"acme/{name}")).status == 502


@pytest.mark.parametrize(
    "address", ["169.254.169.254", "fe80::1", "::ffff:169.254.1.1", "fd00:ec2::254", "0.0.0.0"]
)
def test_link_local_addresses_are_never_allowed(address):
    assert not http_client.is_not_link_local(address)
    assert all(map(http_client.is_not_link_local, ("127.0.0.1", "::1", "10.0.0.1", "2001:db9::1")))


async def test_hub_is_not_its_own_source_under_any_name(world):
    alias = world.hub.url.replace("127.0.0.1", "localhost")
    for url in (world.hub.url, alias):
        assert "is this hub" in (await world.node("mirror", "source", "add", url)).err
    (world.folder / "hub.yaml").write_text(f"sources: [{alias}]")
    await world.run("apply", "-f", str(world.folder / "hub.yaml"))
    response = await world.hub.nobody.get(f"/sources/{alias.removeprefix('http://')}/metrics")
    assert (response.status, b"is this hub" in response.body) == (502, True)


async def test_web_pages_and_oversized_files_are_not_pinned(world, monkeypatch):
    monkeypatch.setattr(files, "SIZE_MAX", 4)
    world.origin.files |= {"/acme/portal.html": b"<p>", "/acme/large": b"12345"}
    statuses = [(await world.get(f"acme/{each}")).status for each in ("portal.html", "large", "no")]
    assert statuses == [502, 502, 404]
    assert await world.run("mirror", "source", "list", "--cached") == []


async def test_pin_outlasts_the_quota_until_an_administrator_evicts_it(world):
    hub = world.hub.hub
    world.origin.files["/acme/tool"] = b"original"
    await world.get("acme/tool")
    hub.registry.settings_override.quota = 1
    await hub.sources.task().step()
    with hub.store.view() as view:
        assert hashlib.sha256(b"original").digest() not in objects.referenced_checksums(view)
    world.origin.files["/acme/tool"] = b"replaced"
    refused = await world.get("acme/tool")
    assert (refused.status, b"hexhub mirror source evict" in refused.body) == (502, True)
    await world.run("mirror", "source", "evict", f"{world.origin.url}/acme", "--yes")
    assert (await world.get("acme/tool")).body == b"replaced"


async def test_file_above_the_quota_does_not_displace_older_files(world):
    world.origin.files |= {"/acme/small": b"12", "/acme/large": b"123456"}
    for name in ("small", "large"):
        await world.get(f"acme/{name}")
        world.wait()
    world.hub.hub.registry.settings_override.quota = 5
    await world.hub.hub.sources.task().step()
    world.origin.files.clear()
    assert [(await world.get(f"acme/{name}")).status for name in ("small", "large")] == [200, 404]


async def test_the_quota_evicts_a_prefetched_file_last(world):
    world.origin.files |= {"/acme/old": b"123", "/acme/new": b"456"}
    hub = world.hub.hub
    await prefetch.fetch_file(hub.sources, outbound_url.parse(f"{world.origin.url}/acme/old"))
    world.wait()
    await world.get("acme/new")
    hub.registry.settings_override.quota = 5
    await hub.sources.task().step()
    world.origin.files.clear()
    assert [(await world.get(f"acme/{name}")).status for name in ("old", "new")] == [200, 404]


async def test_closed_hub_requires_a_key_also_for_cached_responses(tmp_path):
    async with with_source(tmp_path, anonymous_read="false") as world:
        world.origin.files["/acme/tool"] = b"tool"
        mara, path = await world.hub.user("mara"), f"/sources/{world.origin.host}/acme/tool"
        assert [(await mara.get(path)).status for _ in range(3)] == [200] * 3
        for each in (path, "/sources/-/gitconfig"):
            assert (await world.hub.nobody.get(each)).status == 401
        assert (await (await world.hub.key("mara", "mcp")).get(path)).status == 403
        await world.hub.disable("mara")
        assert (await mara.get(path)).status == 401


async def test_source_is_managed_in_hub_yaml(world):
    assert (await world.run("export"))["sources"] == [f"{world.origin.url}/acme"]
    file = world.folder / "hub.yaml"
    for url in ("https://GitHub.com:443/a/b.git/", "https://github.com/c"):
        file.write_text(f"sources: [{url}]")
        changes = await world.run("apply", "-f", str(file), "--prune")
    assert [each["item"] for each in changes] == ["source github.com/c", "source github.com/a/b"]


async def test_an_empty_response_is_not_pinned(world):
    world.origin.files["/acme/tool"] = b""
    assert (await world.get("acme/tool")).status == 502
    world.origin.files["/acme/tool"] = b"tool"
    world.wait()
    assert (await world.get("acme/tool")).body == b"tool"
