"""Imported advisories apply to the vendor that their package URL names."""

import json

import pytest

from tests.hexhub.formats.test_osv import advisory
from tests.hexhub.mirror.test_named_upstreams import MIX_LOCK
from tests.hexhub.vendors import with_vendor
from tests.support.locks import mix_lock

JASON = mix_lock({"jason": "1.0.0"})


@pytest.fixture
async def world(tmp_path, upstream_keys):
    async with with_vendor(tmp_path, upstream_keys[0]) as world:
        yield world


async def import_advisory(world, *purls, fixed="2.0.0", **changed):
    ranges = [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": fixed}]}]
    affected = [{"package": {"purl": purl}, "ranges": ranges} for purl in purls]
    file = world.folder / "osv.json"
    file.write_text(json.dumps(advisory(affected=affected, **changed)))
    output = await world.node("advisory", "import", str(file))
    assert output.code == 0, output


async def gate(world, lock=None):
    return (await world.mara.post("/api/check?fail=high", data=lock or MIX_LOCK.encode())).status


async def affected_packages(world):
    rows = json.loads((await world.node("advisory", "list", "--json")).out)
    return sorted(name for row in rows for name in row["packages"])


@pytest.mark.parametrize("added_first", [True, False])
@pytest.mark.parametrize("url", ["{vendor}/", "{hub}/upstreams/oban"])
async def test_advisory_applies_to_the_vendor_only(world, url, added_first):
    url = url.format(vendor=world.url, hub=world.hub.hub.url)
    if added_first:
        await world.add()
    await import_advisory(world, f"pkg:hex/oban_pro?repository_url={url}")
    if not added_first:
        await world.add()
    assert (await gate(world), await affected_packages(world)) == (422, ["oban/oban_pro"])


async def test_unknown_url_applies_to_the_public_package(world):
    await import_advisory(world, "pkg:hex/jason?repository_url=https://other.example")
    await world.add()
    assert await gate(world, JASON) == 422


async def test_advisory_stays_with_a_vendor_whose_url_changed(world):
    await world.add()
    await world.node("upstream", "set", "oban", "--url", f"{world.url}/moved", "--skip-test")
    purl = f"pkg:hex/oban_pro?repository_url={world.url}/moved"
    await import_advisory(world, purl)
    await world.node("upstream", "set", "oban", "--url", world.url, "--skip-test")
    await import_advisory(world, purl)
    assert await affected_packages(world) == ["oban/oban_pro"]


async def test_advisory_for_the_purl_in_an_sbom_fails_the_gate(world):
    await world.add()
    await world.mara.put("/api/orgs/acme/projects/shop/lock", data=MIX_LOCK.encode())
    (component,) = (await world.mara.get("/api/orgs/acme/projects/shop/sbom")).value["components"]
    assert component["purl"] == f"pkg:hex/oban_pro@1.0.0?repository_url={world.url}"
    assert await gate(world) == 200
    await import_advisory(world, component["purl"])
    assert await gate(world) == 422
