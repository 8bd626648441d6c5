"""A backup yields its packages without the passphrase or the root secret."""

import asyncio
import json

import pytest

from tests.hexhub.backup.local_site import local_site
from tests.hexhub.cli.commands import operated, run
from tests.hexhub.packages import docs, package

pytestmark = pytest.mark.extended

RELEASE = "/api/repos/acme/packages/core/releases/1.0.0"


@pytest.fixture(params=["archive", "incremental", "tables-only"])
async def site(request, tmp_path, monkeypatch):
    async with local_site(tmp_path, monkeypatch, request.param) as site:
        olaf = await site.node.hub.user("olaf")
        await site.node.hub.organization("acme", olaf)
        for version in ("1.0.0", "1.1.0"):
            await olaf.publish(package("core", version), repository="acme")
            await olaf.post(f"{RELEASE[:-5]}{version}/docs", data=docs())
        await olaf.post(f"{RELEASE}/retire", {"reason": "security", "message": "Unsafe"})
        await site.back_up()
        yield site


async def without_secret(site, *arguments):
    environ = {"DATA_DIR": str(site.folder.parent / "empty")}
    if site.schedule.tables_only:
        environ["STORAGE_PATH"] = str(site.node.hub.folder / "data/storage")
    command, *more = map(str, arguments)
    return await asyncio.to_thread(run, "backup", command, str(site.folder), *more, environ=environ)


async def test_a_new_hub_imports_the_extracted_packages(site, tmp_path):
    refused = await without_secret(site, "restore")
    assert (refused.code, "hexhub backup extract" in refused.err) == (7, True)
    assert (await without_secret(site, "extract", tmp_path / "out")).code == 0
    assert [each.name for each in (tmp_path / "out").iterdir()] == ["repos"]
    assert (await without_secret(site, "extract", tmp_path / "out")).code == 5

    async with operated(tmp_path / "other") as node:
        nora = await node.hub.user("nora")
        await node.hub.organization("acme", nora)
        for name in ("acme", "hexpm"):
            folder = str(tmp_path / "out/repos" / name)
            done = await node("import", "static", folder, "--repository", name, "--user", "nora")
            assert (done.code, "found no differences" in done.out) == (0, True), done
        assert (await nora.get("/tarballs/acorn-1.0.0.tar")).body == site.acorn
        for version in ("1.0.0", "1.1.0"):
            body = (await nora.get(f"/repos/acme/tarballs/core-{version}.tar")).body
            assert body == package("core", version)
            assert (await nora.get(f"/repos/acme/docs/core-{version}.tar.gz")).body == docs()
        assert (await nora.get(RELEASE)).value["retirement"]["message"] == "Unsafe"


@pytest.mark.parametrize("site", ["incremental"], indirect=True)
async def test_a_damaged_tarball_costs_only_its_release(site, tmp_path):
    site.blob(package("core")).write_bytes(b"damaged")
    done = await without_secret(site, "extract", tmp_path / "out", "--json")
    report = json.loads(done.out)
    assert (done.code, list(report["omitted"])) == (10, ["repos/acme/tarballs/core-1.0.0.tar"])
    assert report["repositories"]["acme"] == {"packages": 1, "releases": 1}


async def test_verify_states_what_a_recovery_needs(site):
    packages = "storage" if site.schedule.tables_only else "nothing"
    for needed in ("root secret", "passphrase"):
        value = json.loads((await without_secret(site, "verify", "--json")).out)
        assert value["recovery"] == {"hub": needed, "packages": packages}
        assert f"the hub needs the {needed}" in (await without_secret(site, "verify")).out
        site.schedule.passphrase = "correct horse battery"
        await site.back_up()
