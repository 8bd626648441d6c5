"""`hexhub package export`: content, repeats, interruptions, concurrent changes and file ownership."""

import asyncio
import itertools
import random
import shutil
import sqlite3
from contextlib import closing
from hashlib import sha256
from unittest.mock import Mock

import pytest

from hexhub.cli.packages.package_export import directory
from hexhub.cli.packages.package_export.source import ExportSource
from hexhub.domain.catalog import advisories
from hexhub.formats.repository import envelope
from hexhub.formats.repository.resource_path import FACTS_FILE
from hexhub.schema import AuditRecord
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.local import LocalBlob
from tests.hexhub.cli.commands import operated
from tests.hexhub.cli.packages.export_site import ADMIN, CORE, Site
from tests.hexhub.packages import docs, package
from tests.support.locks import mix_lock
from tests.support.packages import Requirement

pytestmark = pytest.mark.extended

ALL = {"acme/core 1.0.0", "acme/core 2.0.0", "acme/web 1.0.0", "hexpm/open 1.0.0"}
ADVISORY = {
    "id": "ACME-1",
    "summary": "Accepts any password",
    "modified": "2026-01-01T00:00:00Z",
    "database_specific": {"severity": "HIGH"},
    "affected": [
        {
            "package": {"ecosystem": "Hex", "name": "core", "purl": "pkg:hex/acme/core"},
            "versions": ["1.0.0"],
        }
    ],
}


@pytest.fixture
async def site(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        site = await Site.create(node, tmp_path / "export")
        await site.post("/api/publish", data=package("open"))
        await site.publish(package("core"))
        await site.publish(package("core", "2.0.0"))
        needs = dict.fromkeys(("core", "open"), Requirement("~> 1.0"))
        await site.publish(package("web", requirements=needs))
        await site.post(f"{CORE}/1.0.0/docs", data=docs())
        yield site


def change_before(monkeypatch, step, change):
    """Change the hub once, immediately before the export's first request of this kind."""
    loop, original = asyncio.get_running_loop(), getattr(ExportSource, step)

    def changed(*arguments):
        monkeypatch.setattr(ExportSource, step, original)
        asyncio.run_coroutine_threadsafe(change(), loop).result()
        return original(*arguments)

    monkeypatch.setattr(ExportSource, step, changed)


async def test_another_hub_imports_the_export_without_a_difference(
    site, tmp_path_factory, transport
):
    await site.retire()
    await site.post(f"{ADMIN}/advisories", {"advisories": [ADVISORY]})
    assert (await site.export())["copied"] == 5
    files = site.files()
    assert site.releases() == ALL
    assert site.folder.stat().st_mode & 0o777 == 0o700
    for path in ("packages/core", "packages/web", "docs/core-1.0.0.tar.gz", "public_key"):
        assert files[f"repos/acme/{path}"] == (await site.mara.get(f"/repos/acme/{path}")).body
    with site.node.hub.hub.store.view() as view:
        actors = [row.by for row in view.scan(AuditRecord) if row.action == "registry.export"]
    assert actors == [site.node.audit_actor]

    async with operated(tmp_path_factory.mktemp("other"), transport) as node:
        other = await Site.create(node, site.folder)
        await other.rotate()  # test hubs share a key
        for name in ("hexpm", "acme"):
            command = ("import", "static", f"{site.folder}/repos/{name}", f"--repository={name}")
            assert (await node(*command, "--user=mara", "--dry-run")).code == 0
            assert (await other.mara.get(f"{ADMIN}/advisories")).value == []
            assert "no differences" in (await node(*command, "--user=mara")).out
        for path in ("packages/core", "packages/web", "versions"):
            bodies = files[f"repos/acme/{path}"], (await other.mara.get(f"/repos/acme/{path}")).body
            exported, imported = (
                envelope.read_unverified(each, size_max=1 << 20) for each in bodies
            )
            assert imported == exported
        await site.rotate()
        await site.export()
        assert "another hub" in await other.export(code=5)
        assert site.releases() == ALL


async def test_a_repeat_copies_only_changes_and_retains_granted_access(site):
    await site.export()
    site.folder.chmod(0o750)
    assert (await site.export())["copied"] == 0
    await site.publish()
    await site.replace()
    (site.acme / "tarballs/web-1.0.0.tar").write_bytes(b"damaged on this disk")
    assert (await site.export())["copied"] == 3
    assert site.releases() == ALL | {"acme/core 3.0.0"}
    assert site.folder.stat().st_mode & 0o777 == 0o750


async def test_staged_and_blocked_releases_are_excluded(site):
    await site.export()
    assert (await site.node("org", "publishing", "acme", "--approvals", "1")).code == 0
    await site.publish()
    await site.block()
    report = await site.export()
    assert (len(report["blocked"]), len(report["deleted"])) == (2, 4)
    assert site.releases() == {"acme/web 1.0.0", "hexpm/open 1.0.0"}
    await site.export("--include-blocked")
    assert site.releases() == ALL


async def test_selections_accumulate(site):
    await site.export(site.lock(mix_lock({"acme/core": "1.0.0", "plug": "1.0.0"})))
    assert site.releases() == {"acme/core 1.0.0"}
    await site.export(site.lock(b'[{<<"web">>,{pkg,<<"web">>,<<"1.0.0">>},0}].'))
    assert site.releases() == {"acme/core 1.0.0", "acme/web 1.0.0"}
    await site.export("--repository=hexpm")
    await site.export(site.lock(b"%{}"))
    assert site.releases() == ALL - {"acme/core 2.0.0"}
    assert "no organization" in await site.export("--repository=acne", code=3)
    assert "is empty" in await site.export("--repository=", code=2)


async def test_omitted_locked_releases_are_named(site):
    await site.block()
    await site.post(f"{ADMIN}/repos/hexpm/packages/open/remove", {"reason": "Leaked a key"})
    lock = mix_lock(dict.fromkeys(("acme/core", "acme/absent", "other/lib", "open"), "1.0.0"))
    replaced = mix_lock({"acme/web": "1.0.0"}, checksum="b" * 64)
    omitted = (await site.export(site.lock(lock), site.lock(replaced), code=10))["omitted"]
    for repository, name, reason in (
        ("acme", "core", "--include-blocked"),
        ("acme", "absent", "not published"),
        ("acme", "web", "another checksum"),
        ("hexpm", "open", "was removed"),
        ("other", "lib", "no such repository"),
    ):
        assert reason in omitted[f"repos/{repository}/tarballs/{name}-1.0.0.tar"]
    assert site.releases() == set()


async def test_lost_objects_are_named_and_earlier_copies_are_retained(site):
    await site.export("--repository=hexpm")
    site.stored(package("open")).unlink()
    site.stored(docs()).unlink()
    site.stored(package("core", "2.0.0")).write_bytes(b"damaged")
    omitted = (await site.export(code=10))["omitted"]
    assert set(omitted) == {
        "repos/acme/docs/core-1.0.0.tar.gz",
        "repos/acme/tarballs/core-2.0.0.tar",
    }
    assert site.releases() == ALL - {"acme/core 2.0.0"}


@pytest.mark.parametrize("problem", ["interrupted", "does not match"])
async def test_a_large_object_that_fails_while_streaming_is_omitted(site, monkeypatch, problem):
    async def chunks(self, start, end):
        yield bytes(end - 1)
        if problem == "interrupted":
            raise Damaged("as S3 reports a corrupt object")
        yield b"x"

    await site.publish(package("large", text=random.Random(1).randbytes(300_000).hex()))
    with monkeypatch.context() as patch:
        patch.setattr(LocalBlob, "chunks", chunks)
        omitted = (await site.export(code=10))["omitted"]
    assert problem in omitted["repos/acme/tarballs/large-1.0.0.tar"]
    assert "storage verify" in omitted["repos/acme/tarballs/large-1.0.0.tar"]
    if problem == "interrupted":  # the hub logs every aborted response
        assert "corrupt object" in site.node.hub.faults.pop()
    assert site.releases() == ALL
    await site.export()
    assert site.releases() == ALL | {"acme/large 1.0.0"}


@pytest.mark.release
@pytest.mark.parametrize("step", ["download", "entry", "lists"])
@pytest.mark.parametrize("change", ["publish", "replace", "remove", "block", "retire"])
async def test_a_concurrent_change_leaves_a_consistent_registry(site, monkeypatch, step, change):
    change_before(monkeypatch, step, getattr(site, change))
    await site.export()
    remaining = {each for each in ALL if "core" not in each or change not in ("remove", "block")}
    assert site.releases() == remaining


async def test_a_concurrent_key_rotation_fails_the_export(site, monkeypatch):
    change_before(monkeypatch, "lists", site.rotate)
    assert "rotated" in await site.export(code=7)
    await site.export()
    assert site.releases() == ALL


@pytest.mark.release
@pytest.mark.socket_only("the order of writes does not depend on the transport")
async def test_an_export_can_be_interrupted_after_every_write(site, monkeypatch, tmp_path):
    await site.export()
    shutil.copytree(site.folder, tmp_path / "before")
    await site.remove()
    await site.publish(package("web", "2.0.0"))
    await site.export()
    expected = site.files()
    for limit in itertools.count():
        shutil.rmtree(site.folder)
        shutil.copytree(tmp_path / "before", site.folder)
        with monkeypatch.context() as patch:
            sync = Mock(side_effect=[*[None] * limit, OSError("No space left on device")])
            patch.setattr(directory, "sync_directory_if_possible", sync)
            if (await site.node("package", "export", str(site.folder))).code == 0:
                break
        assert "acme/web 1.0.0" in site.releases(complete=False)
        await site.export()
        assert site.files() == expected
    assert limit == 10


async def test_foreign_files_are_neither_replaced_nor_deleted(site):
    await site.export()
    await site.publish()
    foreign = dict.fromkeys(("repos/acme/tarballs/core-3.0.0.tar", "repos/acme/README"), b"mine")
    for path, content in foreign.items():
        (site.folder / path).write_bytes(content)
    assert "core-3.0.0.tar, because no export wrote it" in await site.export(code=5)
    await site.post(f"{ADMIN}/orgs/acme/remove", {"reason": "Team dissolved"})
    edited = site.acme / "docs/core-1.0.0.tar.gz"
    edited.write_bytes(b"edited")
    assert str(edited) in await site.export(code=5)
    edited.unlink()
    await site.export()
    lists = ("names", "versions", "public_key", FACTS_FILE)
    files = site.files().items()
    assert {
        path: body for path, body in files if "acme" in path and not path.endswith(lists)
    } == foreign


async def test_unsafe_directories_are_refused(site, tmp_path):
    site.acme.mkdir(parents=True)
    site.folder.chmod(0o755)
    assert "chmod 700" in await site.export(code=2)
    site.folder.chmod(0o700)
    (site.acme / "docs").symlink_to(tmp_path)
    assert "no export wrote it" in await site.export(code=5)
    (site.acme / "docs").unlink()
    with directory.open_directory(site.folder):
        assert "another export" in await site.export(code=1)
    (tmp_path / "outside").touch()
    with closing(sqlite3.connect(site.folder / directory.STATE / "files.db")) as record, record:
        row = ("acme", "", "../../../outside", sha256().hexdigest())
        record.execute("INSERT INTO files VALUES (?, ?, ?, ?)", row)
    assert "invalid registry path" in await site.export(code=7)
    assert (tmp_path / "outside").exists()


@pytest.mark.socket_only("it calls the admin API directly")
async def test_content_requires_the_callers_recent_audit_record(site):
    id = (await site.post(f"{ADMIN}/package-export", {"repository": "acme"})).value["export"]
    nora = await site.node.hub.user("nora", admin=True, permissions=("admin",))

    async def status(caller=site.mara, export=id, repository="acme", name="core"):
        query = f"export={export}&repository={repository}&package={name}&version=1.0.0"
        checksum = sha256(package("core")).hexdigest()
        return (
            await caller.get(f"{ADMIN}/package-export/object?{query}&checksum={checksum}")
        ).status

    assert await status() == 200
    for name in ("web", "%00", "x" * 2000):
        assert await status(name=name) in (400, 404)
    assert await status(nora) == await status(export="1") == await status(repository="hexpm") == 422
    site.node.hub.clock.advance(86_401)
    assert await status() == 422


async def test_a_hub_that_lost_its_data_does_not_empty_the_export(
    site, tmp_path_factory, transport
):
    await site.export()
    files = site.files()
    async with operated(tmp_path_factory.mktemp("recreated"), transport) as node:
        assert node.hub.hub.keys.registry.public.pem.encode() == files["repos/acme/public_key"]
        recreated = await Site.create(node, site.folder)
        for options in ((), ("--repository=acme",)):
            assert "Choose a new directory" in await recreated.export(*options, code=5)
    assert site.files() == files
    await site.export()
    for previous in ("", "\0", "x" * 2000):
        response = await site.mara.post(f"{ADMIN}/package-export", {"previous": previous})
        assert response.status in (400, 422)


async def test_an_overtaken_export_changes_nothing(site, monkeypatch):
    async def overtake():
        with directory.open_directory(site.folder) as opened:
            opened.begin("a later export", None)

    change_before(monkeypatch, "locked_releases", overtake)
    lock = site.lock(mix_lock({"acme/core": "1.0.0"}))
    assert "another export" in await site.export(lock, code=1)
    assert site.files() == {}


@pytest.mark.parametrize(
    ("change", "ratings", "difference"),
    [
        ({}, ["high"], None),
        ({"database_specific": {"severity": "LOW"}}, ["low"], None),
        ({"withdrawn": "2026-02-01T00:00:00Z"}, [], None),
        ({"withdrawn": "2026-02-01T00:00:00Z", "affected": []}, [], "not withdrawn"),
        ({"modified": "2025-01-01T00:00:00Z"}, ["high"], None),
    ],
)
async def test_an_import_leaves_the_advisories_of_other_packages_intact(
    site, change, ratings, difference
):
    await site.export()
    plug = {"package": {"ecosystem": "Hex", "name": "plug"}, "versions": ["1.0.0"]}
    await site.post(f"{ADMIN}/advisories", {"advisories": [ADVISORY | {"affected": [plug]}]})
    record = ADVISORY | {"modified": "2026-02-01T00:00:00Z"} | change
    site.set_advisory(record)
    output = await site.node("import", "static", str(site.acme), "--repository=acme", "--user=mara")
    (stored,) = (await site.mara.get(f"{ADMIN}/advisories")).value
    assert (stored["rating"], stored["withdrawn"]) == ("high", False)
    assert "hexpm/plug" in stored["packages"]
    assert output.code == (10 if difference else 0)
    assert (difference or "no differences") in output.out
    with site.node.hub.hub.store.view() as view:
        assert [row.cvss_rating for row in advisories.of_package(view, "acme", "core")] == ratings


@pytest.mark.parametrize(
    ("change", "difference"),
    [
        ({"database_specific": {"severity": "LOW"}}, "has another severity for core"),
        ({"withdrawn": "2026-02-01T00:00:00Z"}, "does not apply to core"),
    ],
)
async def test_an_import_reports_an_advisory_that_the_hub_overrides(site, change, difference):
    await site.post(f"{ADMIN}/advisories", {"advisories": [ADVISORY]})
    await site.export()
    newer = ADVISORY | {"modified": "2026-02-01T00:00:00Z"} | change
    await site.post(f"{ADMIN}/advisories", {"advisories": [newer]})
    output = await site.node("import", "static", str(site.acme), "--repository=acme", "--user=mara")
    assert (output.code, difference in output.out) == (10, True), output


async def test_an_import_ignores_the_advisory_file_of_another_tool(site):
    await site.export()
    (site.acme / "advisories.json").write_text('{"notes": []}')
    output = await site.node("import", "static", str(site.acme), "--repository=acme", "--user=mara")
    assert output.code == 0, output


async def test_an_identical_foreign_file_is_not_listed(site):
    await site.export()
    await site.publish()
    (site.acme / "tarballs/core-3.0.0.tar").write_bytes(package("core", "3.0.0"))
    assert "core-3.0.0.tar, because no export wrote it" in await site.export(code=5)
    assert site.releases(complete=False) == ALL


async def test_a_deleted_package_of_a_rebar_lock_is_named_with_a_selected_repository(site):
    assert (await site.mara.delete("/api/repos/acme/packages/web/releases/1.0.0")).status == 204
    names = ("web", "open", "plug")
    entries = ",".join(f'{{<<"{name}">>,{{pkg,<<"{name}">>,<<"1.0.0">>}},0}}' for name in names)
    report = await site.export("--repository=acme", site.lock(f"[{entries}].".encode()), code=10)
    assert list(report["omitted"]) == ["repos/acme/tarballs/web-1.0.0.tar"]


async def test_a_deleted_organization_leaves_no_release_to_import(site):
    await site.export()
    await site.post(f"{ADMIN}/orgs/acme/remove", {"reason": "Team dissolved"})
    await site.export()
    assert site.releases() == {"hexpm/open 1.0.0"}
    output = await site.node("import", "static", str(site.acme), "--repository=acme", "--user=mara")
    assert output.code == 0, "a hub without the organization can import every directory"


async def test_an_import_refuses_an_advisory_that_is_dated_in_the_future(site):
    await site.export()
    record = ADVISORY | {"modified": "2999-01-01T00:00:00Z"}
    site.set_advisory(record)
    output = await site.node("import", "static", str(site.acme), "--repository=acme", "--user=mara")
    assert output.code == 10
    assert "is dated in the future" in output.out
    assert (await site.mara.get(f"{ADMIN}/advisories")).value == []


@pytest.mark.parametrize("exists", [False, True])
async def test_an_imported_date_hides_no_advisory_of_another_package(site, exists):
    await site.export()
    if exists:
        await site.post(f"{ADMIN}/advisories", {"advisories": [ADVISORY]})
    site.set_advisory(ADVISORY | {"modified": "2026-02-01T00:00:00Z"})
    command = ("import", "static", str(site.acme), "--repository=acme", "--user=mara")
    assert (await site.node(*command)).code == 0

    withdrawn = ADVISORY | {"withdrawn": ADVISORY["modified"]}
    await site.post(f"{ADMIN}/advisories", {"advisories": [withdrawn]})
    (stored,) = (await site.mara.get(f"{ADMIN}/advisories")).value
    assert not stored["withdrawn"], "an older record about the same package is still ignored"

    plug = {"package": {"ecosystem": "Hex", "name": "plug"}, "versions": ["1.0.0"]}
    await site.post(f"{ADMIN}/advisories", {"advisories": [ADVISORY | {"affected": [plug]}]})
    (stored,) = (await site.mara.get(f"{ADMIN}/advisories")).value
    assert "hexpm/plug" in stored["packages"]


async def test_an_older_export_does_not_undo_the_correction_of_a_shared_advisory(site):
    await site.export()
    (core,) = ADVISORY["affected"]
    plug = {"package": {"ecosystem": "Hex", "name": "plug"}, "versions": ["1.0.0"]}
    await site.post(f"{ADMIN}/advisories", {"advisories": [ADVISORY | {"affected": [plug]}]})
    older = ADVISORY | {"affected": [core | {"versions": ["0.1.0"]}]}
    corrected = ADVISORY | {"modified": "2026-02-01T00:00:00Z"}
    command = ("import", "static", str(site.acme), "--repository=acme", "--user=mara")

    for record, expected in [(older, 0), (corrected, 1), (older, 1), (older, 1)]:
        site.set_advisory(record)
        assert (await site.node(*command)).code == 0
        release = (await site.mara.get("/api/repos/acme/packages/core/releases/1.0.0")).value
        assert len(release.get("security_advisories", [])) == expected


@pytest.mark.parametrize(
    "change", [{"database_specific": {"severity": "LOW"}}, {"withdrawn": ADVISORY["modified"]}]
)
async def test_an_older_record_that_names_more_packages_does_not_undo_an_export(site, change):
    await site.export()
    site.set_advisory(ADVISORY | {"modified": "2026-02-01T00:00:00Z"})
    command = ("import", "static", str(site.acme), "--repository=acme", "--user=mara")
    assert (await site.node(*command)).code == 0
    (core,) = ADVISORY["affected"]
    plug = {"package": {"ecosystem": "Hex", "name": "plug"}, "versions": ["1.0.0"]}
    record = ADVISORY | {"affected": [core | {"versions": ["0.1.0"]}, plug]} | change

    for modified, applies in [("01", True), ("01", True), ("03", False)]:
        record["modified"] = f"2026-{modified}-01T00:00:00Z"
        await site.post(f"{ADMIN}/advisories", {"advisories": [record]})
        (stored,) = (await site.mara.get(f"{ADMIN}/advisories")).value
        release = (await site.mara.get("/api/repos/acme/packages/core/releases/1.0.0")).value
        assert ("hexpm/plug" in stored["packages"]) == ("withdrawn" not in change)
        assert ((stored["rating"], stored["withdrawn"]) == ("high", False)) == applies
        assert bool(release.get("security_advisories")) == applies


async def test_an_older_record_about_another_package_does_not_remove_an_exported_one(site):
    await site.export()
    plug = {"package": {"ecosystem": "Hex", "name": "plug"}, "versions": ["1.0.0"]}
    feed = {"advisories": [ADVISORY | {"affected": [plug]}]}
    await site.post(f"{ADMIN}/advisories", feed)
    site.set_advisory(ADVISORY | {"modified": "2026-02-01T00:00:00Z"})
    command = ("import", "static", str(site.acme), "--repository=acme", "--user=mara")
    assert (await site.node(*command)).code == 0
    await site.post(f"{ADMIN}/advisories", feed)
    (stored,) = (await site.mara.get(f"{ADMIN}/advisories")).value
    assert sorted(stored["packages"]) == ["acme/core", "hexpm/plug"]


async def test_an_export_does_not_lower_an_unrated_advisory_of_another_package(site):
    await site.export()
    low = {"modified": "2026-02-01T00:00:00Z", "database_specific": {"severity": "LOW"}}
    site.set_advisory(ADVISORY | low)
    command = ("import", "static", str(site.acme), "--repository=acme", "--user=mara")
    assert (await site.node(*command)).code == 0
    plug = {"package": {"ecosystem": "Hex", "name": "plug"}, "versions": ["1.0.0"]}
    unrated = ADVISORY | {"affected": [plug], "database_specific": {}}
    await site.post(f"{ADMIN}/advisories", {"advisories": [unrated]})
    (stored,) = (await site.mara.get(f"{ADMIN}/advisories")).value
    assert (stored["rating"], stored["packages"]) == (None, ["acme/core", "hexpm/plug"])
