"""Imported advisories apply to the vendor that their package URL names, also across an air gap."""

import json
import tarfile

import pytest
from msgspec.structs import replace

from hexhub.domain.catalog import advisories
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.mirror.vendor_locks import MIX_LOCK
from tests.hexhub.packages import package
from tests.hexhub.vendors import with_vendor
from tests.support.locks import mix_lock

pytestmark = pytest.mark.subject("mirror")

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


@pytest.mark.extended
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


@pytest.fixture
async def inside(world, upstream_keys):
    """An offline hub. Both hubs have the vendor, and `world` has cached both packages."""
    await world.add()
    await world.fetch()
    assert (await world.node("mirror", "add", "jason")).code == 0
    pem = world.folder / "oban.pem"
    pem.write_text((await world.node("upstream", "public-key", "oban")).out)
    async with with_vendor(world.folder / "inside", upstream_keys[0], offline="true") as inside:
        await inside.add("--public-key", str(pem), key=None)
        yield inside


async def export(world, name, *more):
    file = str(world.folder / name)
    assert (await world.node("mirror", "export", file, *more)).code == 0
    return file


async def import_export(inside, file):
    output = await inside.node("mirror", "import", file, "--json")
    assert output.code == 0, output
    return [row["status"] for row in json.loads(output.out)["files"] if "advis" in row["path"]]


def stored(world):
    """Return the rows as 0.6.0 stores them, without their sources."""
    with world.hub.hub.store.view() as view:
        return [replace(row, statements=(), revised_at=None) for row in advisories.list_all(view)]


@pytest.mark.extended
async def test_export_carries_advisories_and_withdrawals_in_any_order(world, inside):
    await import_advisory(world, "pkg:hex/jason", "pkg:hex/oban/oban_pro")
    older = await export(world, "older.tar", "--upstream", "oban")
    assert await import_export(inside, older) == ["fetched"] * 2
    assert (await gate(inside), await gate(inside, JASON)) == (422, 422)
    assert stored(inside) == stored(world)
    assert await import_export(inside, older) == ["had"] * 2
    await import_advisory(world, modified="2026-03-01T00:00:00Z", withdrawn="2026-03-01T00:00:00Z")
    for file in (await export(world, "newer.tar"), older):
        await import_export(inside, file)
        assert (await gate(inside), await gate(inside, JASON)) == (200, 200)


async def test_public_export_names_no_other_package(world, inside):
    assert (await world.mara.publish(package("vault"), repository="acme")).status == 201
    hidden = ("acme/vault", "vault", "oban/oban_pro", "paid?repository_url=https://other.example")
    purls = [f"pkg:hex/{name}" for name in hidden]
    links = [{"type": "WEB", "url": "https://git.example/oban_pro"}]
    await import_advisory(world, "pkg:hex/jason", *purls, summary="In Vault", references=links)
    await import_advisory(world, *purls, id="SECRET-1")
    with tarfile.open(await export(world, "public.tar")) as archive:
        text = archive.extractfile("hexhub-mirror.json").read().decode().lower()
    assert [each for each in ("acme", "vault", "oban", "paid", "secret") if each in text] == []
    assert (json.loads(text)["format"], len(json.loads(text)["advisories"])) == (1, 1)


@pytest.mark.extended
@pytest.mark.parametrize("is_partial", [False, True])
async def test_import_replaces_only_the_entries_that_it_covers(world, inside, is_partial):
    others = ("pkg:hex/acme/core", "pkg:hex/oban/oban_pro")
    await import_advisory(inside, "pkg:hex/jason", "pkg:hex/unlisted", *others)
    (row,) = stored(inside)
    await inside.hub.hub.store.transact(lambda tx: tx.put(row))
    more = ["pkg:hex/unlisted"] * is_partial
    await import_advisory(
        world, "pkg:hex/jason", *more, fixed="1.0.0", modified="2026-03-01T00:00:00Z"
    )
    await import_export(inside, await export(world, "public.tar"))
    expected = ["acme/core", "hexpm/jason", *["hexpm/unlisted"] * is_partial, "oban/oban_pro"]
    assert (await affected_packages(inside), await gate(inside, JASON)) == (expected, 200)
