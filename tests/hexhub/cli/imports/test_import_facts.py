"""`hexhub import static` applies and compares the security facts of a package export."""

import json
import re
import shlex
import shutil

import pytest

from hexhub.formats.repository.resource_path import ADVISORIES_FILE, FACTS_FILE
from hexhub.schema import ExpiredRelease, Release
from tests.hexhub.cli.commands import operated
from tests.hexhub.cli.packages.export_site import ADMIN, CORE, Site
from tests.hexhub.mirror.release_checks import add_rules
from tests.hexhub.packages import docs, package
from tests.support.advisories import record
from tests.support.locks import mix_lock


class Hubs:
    def __init__(self, source, inside):
        self.source, self.inside = source, inside

    async def import_(self, *options, code=0, folder=None):
        command = ("import", "static", str(folder or self.source.acme), "--repository=acme")
        output = await self.inside.node(*command, "--user=mara", *options)
        assert output.code == code, output
        return output.out

    async def transfer(self, *options, code=0):
        await self.source.export(*options)
        return await self.import_(code=code)

    async def status(self):
        return (await self.inside.mara.get("/repos/acme/tarballs/core-1.0.0.tar")).status

    async def advise(self, *packages, **more):
        await self.source.post(
            f"{ADMIN}/advisories", {"advisories": [record("A-1", *packages, **more)]}
        )

    def only_web(self):
        return self.source.lock(mix_lock({"acme/web": "1.0.0"}))


@pytest.fixture
async def hubs(tmp_path, transport):
    """Two hubs with the same rules, after their first transfer."""
    async with (
        operated(tmp_path / "source", transport) as source,
        operated(tmp_path / "inside", transport) as inside,
    ):
        hubs = Hubs(*[await Site.create(node, tmp_path / "export") for node in (source, inside)])
        for node in (source, inside):
            await add_rules(node, "advisory high", "retired", repository="acme")
        for name in ("core", "web"):
            await hubs.source.publish(package(name))
        assert "no differences" in await hubs.transfer()
        yield hubs


async def test_a_blocking_advisory_and_its_correction_arrive_without_the_files(hubs, tmp_path):
    await hubs.advise("acme/core")
    await hubs.source.export(hubs.only_web())
    await hubs.import_("--dry-run")
    assert await hubs.status() == 200
    assert "no differences" in await hubs.import_()
    assert await hubs.status() == 403
    older = shutil.copytree(hubs.source.acme, tmp_path / "older")
    await hubs.advise("acme/other")  # with the same date
    assert "no differences" in await hubs.transfer(hubs.only_web())
    assert "is older than the export of" in await hubs.import_(folder=older)
    assert await hubs.status() == 200


async def test_an_import_ends_only_a_retirement_that_the_hub_did_not_set(hubs):
    await hubs.source.retire()
    await hubs.transfer()
    assert await hubs.status() == 403
    await hubs.source.mara.delete(f"{CORE}/1.0.0/retire")
    await hubs.transfer()
    assert await hubs.status() == 200
    await hubs.inside.retire()
    assert "retired on the hub only" in await hubs.transfer(code=10)
    assert await hubs.status() == 403


@pytest.mark.extended
@pytest.mark.parametrize("removed", ["repos/acme/packages/core", "orgs/acme"])
async def test_an_import_prints_the_command_that_removes_a_removed_release(hubs, removed):
    await hubs.source.post(f"{ADMIN}/{removed}/remove", {"reason": "Malware"})
    await hubs.source.export()  # the facts outlast the export that deletes the files
    output = await hubs.transfer(code=10)
    assert await hubs.status() == 200
    for command in re.findall(r"package remove [^`]+", output):
        assert (await hubs.inside.node(*shlex.split(command), "--yes")).code == 0
    await hubs.import_()
    assert await hubs.status() == 404


async def test_an_expired_release_is_reported_without_failing(hubs):
    def expire(tx):
        tx.delete(row := tx.get(Release, "acme", "core", "1.0.0"))
        key = {"repository": "acme", "package": "core", "version": "1.0.0"}
        tx.put(ExpiredRelease(**key, release=row, expired_at=row.created_at))

    await hubs.source.publish()
    await hubs.source.node.hub.hub.store.transact(expire)
    output = await hubs.transfer()
    assert "warning core-1.0.0.tar: expired" in output
    assert "remove" not in output
    assert "no differences" not in output


async def test_a_rule_that_only_the_source_has_is_a_difference(hubs):
    await hubs.source.block()
    assert "set the same rules" in await hubs.transfer(code=10)
    await hubs.inside.block()
    assert "no differences" in await hubs.import_()


async def test_a_new_selection_discloses_no_other_package_and_its_import_names_them(hubs):
    await hubs.advise("acme/core", "acme/web", rating="low", summary="A flaw in core")
    await hubs.source.remove()
    shutil.rmtree(hubs.source.folder)
    output = await hubs.transfer(hubs.only_web())
    assert "core" not in (hubs.source.acme / FACTS_FILE).read_text()
    assert "warning package core: is on the hub, but not covered" in output
    assert "no differences" not in output


async def test_a_copy_without_its_facts_is_reported(hubs):
    await hubs.advise("acme/core", rating="low")
    await hubs.source.export()
    for name in (FACTS_FILE, ADVISORIES_FILE):
        (hubs.source.acme / name).unlink()
    report = json.loads(await hubs.import_("--json", code=10))
    assert (list(report["differences"]), list(report["unverified"])) == (
        ["advisory A-1"],
        [FACTS_FILE],
    )


async def test_facts_of_another_export_or_from_the_future_are_unverified(hubs):
    path = hubs.source.acme / FACTS_FILE
    outdated = path.read_bytes()
    await hubs.source.retire()
    hubs.source.node.hub.clock.advance(2 * 86_400)
    assert "correct the clocks" in await hubs.transfer(code=10)
    path.write_bytes(outdated)
    assert "from different exports" in await hubs.import_(code=10)


async def test_the_fixed_release_arrives_after_the_hubs_only_release_is_removed(hubs):
    await hubs.source.publish()
    await hubs.source.post(
        f"{ADMIN}/repos/acme/packages/core/releases/1.0.0/remove", {"reason": "Malware"}
    )
    (command,) = re.findall(r"package remove [^`]+", await hubs.transfer(hubs.only_web(), code=10))
    assert "never" not in (await hubs.inside.node(*shlex.split(command), "--dry-run")).out
    assert (await hubs.inside.node(*shlex.split(command), "--yes")).code == 0
    assert "1 release imported" in await hubs.transfer()
    assert await hubs.status() == 404
    assert (await hubs.inside.mara.publish(package("core"), repository="acme")).status == 422


async def test_a_new_directory_has_the_removals_of_a_deleted_organization(hubs):
    await hubs.source.post(f"{ADMIN}/orgs/acme/remove", {"reason": "Malware"})
    shutil.rmtree(hubs.source.folder)
    assert "package remove acme/core" in await hubs.transfer(code=10)


async def test_a_package_that_both_hubs_moved_is_no_difference(hubs):
    for site, code in ((hubs.source, 10), (hubs.inside, 0)):
        await site.node.hub.organization("beta", site.mara)
        assert (await site.node("package", "move", "acme/core", "beta")).code == 0
        await hubs.transfer(code=code)


async def test_a_copy_into_an_earlier_one_may_retain_a_blocked_tarball(hubs, tmp_path):
    copy = shutil.copytree(hubs.source.acme, tmp_path / "copy")
    await hubs.source.publish()
    await hubs.source.retire()
    await hubs.source.export()
    await hubs.import_(folder=shutil.copytree(hubs.source.acme, copy, dirs_exist_ok=True))
    assert await hubs.status() == 403


async def test_the_hub_ignores_older_facts_from_a_concurrent_import(hubs):
    older = json.loads((hubs.source.acme / FACTS_FILE).read_text())["packages"]["core"]
    await hubs.source.retire()
    await hubs.transfer()
    body = {"package": "core", "facts": older}
    await hubs.inside.post(f"{ADMIN}/import/facts?repository=acme", body)
    state = await hubs.inside.mara.get(f"{ADMIN}/import/package?repository=acme&package=core")
    assert state.value["facts"]["releases"]["1.0.0"].get("retirement") == ["security", "Update"]


@pytest.mark.extended
@pytest.mark.parametrize("target", ["acme", "hexpm"])
async def test_another_organizations_directory_needs_confirmation(hubs, target):
    for site in (hubs.source, hubs.inside):
        await site.node.hub.organization("beta", site.mara)
    await hubs.source.post("/api/repos/beta/publish", data=package("payroll"))
    await hubs.source.export()
    folder, path = hubs.source.folder / "repos/beta", f"/api/repos/{target}/packages/payroll"
    command = ("import", "static", str(folder), f"--repository={target}", "--user=mara")
    refused = await hubs.inside.node(*command)
    assert (refused.code, "--rename" in refused.err) == (2, True)
    assert (await hubs.inside.mara.get(path)).status == 404
    assert (await hubs.inside.node(*command, "--rename")).code == 0
    assert (await hubs.inside.mara.get(path)).status == 200
    repeated = await hubs.inside.node(*command)
    assert (repeated.code, "the source is beta" in repeated.out) == (0, True)


async def test_a_sibling_directory_is_refused_before_its_organization_exists(hubs):
    await hubs.source.node.hub.organization("beta", hubs.source.mara)
    await hubs.source.post("/api/repos/beta/publish", data=package("core", "3.0.0"))
    await hubs.source.export()
    await hubs.import_(folder=hubs.source.folder / "repos/beta", code=2)
    assert "no differences" in await hubs.import_()


@pytest.mark.extended
async def test_a_release_that_a_complete_export_omits_is_reported(hubs):
    await hubs.source.publish()
    for site in (hubs.source, hubs.inside):
        await site.block()
    assert "no differences" in await hubs.transfer(hubs.only_web())
    output = await hubs.transfer()
    assert re.search("core-3.0.0.tar: .* --include-blocked", output)
    assert "no differences" not in output
    assert "no differences" in await hubs.transfer("--include-blocked")


@pytest.mark.extended
async def test_docs_are_compared_with_the_newest_export(hubs, tmp_path):
    await hubs.source.post(f"{CORE}/1.0.0/docs", data=docs("first"))
    await hubs.source.export()
    older = shutil.copytree(hubs.source.acme, tmp_path / "older")
    shutil.rmtree(hubs.source.acme / "docs")
    assert "docs of core 1.0.0: missing on the hub" in await hubs.import_(code=10)
    await hubs.source.post(f"{CORE}/1.0.0/docs", data=(corrected := docs("corrected")))
    await hubs.transfer(hubs.only_web())
    await hubs.import_(folder=older)
    assert (await hubs.inside.mara.get("/repos/acme/docs/core-1.0.0.tar.gz")).body == corrected
    await hubs.source.mara.delete(f"{CORE}/1.0.0/docs")
    assert "docs of core 1.0.0: on the hub only" in await hubs.transfer(code=10)
