"""An import lists whatever differs from its source, repairs its own work and undoes no other."""

import gzip
import json
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import count
from pathlib import Path

import pytest
import pytest_asyncio

from hexhub.cli.imports import source_client
from hexhub.schema import Owner, Package, Release
from hexhub.storage import backends
from tests.end_to_end.support.phoenix_backups import phoenix_backup
from tests.hexhub.cli.commands import Node, operated
from tests.hexhub.hubs import Person
from tests.hexhub.packages import Requirement, crafted, docs, metadata, package
from tests.support.source_registry import FINGERPRINT, Registry

pytestmark = pytest.mark.asyncio(loop_scope="module")
serial = count()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def shared(tmp_path_factory, transport):
    async with operated(tmp_path_factory.mktemp("hub"), transport) as node:
        mara, *_ = [await node.hub.user(name) for name in ("mara", "nora", "olga")]
        yield node, mara


@dataclass
class Scene:
    node: Node
    mara: Person
    source: Registry
    url: str
    repository: str
    folder: Path

    async def run(self, *words, user="mara", **environ):
        words += ("--user", user, "--repository", self.repository, "--json")
        output = await self.node("import", *words, XDG_CACHE_HOME=str(self.folder), **environ)
        return output.code, json.loads(output.out) if output.out else output.err

    async def hub(self, *more, **options):
        self.source.build()
        return await self.run("hub", self.url, "--fingerprint", FINGERPRINT, *more, **options)

    def write(self):
        return self.source.build().write(self.folder / "registry")

    def rows(self, table, *key):
        with self.node.hub.hub.store.view() as view:
            return list(view.scan(table, self.repository, *key))

    def requires(self, name):
        return self.rows(Release, name)[0].required


@pytest_asyncio.fixture(loop_scope="module")
async def scene(shared, tmp_path, monkeypatch):
    monkeypatch.setattr(source_client, "WAIT_S", 0.001)
    (node, mara), name, source = shared, f"org{next(serial)}", Registry("acme")
    await node.hub.organization(name, mara, nora="write")
    with ExitStack() as stack:
        yield Scene(node, mara, source, stack.enter_context(source.serve()), name, tmp_path)


def problems(report):
    return {
        key: set(report[key]) for key in ("skipped", "differences", "unverified") if report[key]
    }


async def test_signed_registry_determines_dependency_repositories(scene):
    needs = {
        "ledger": Requirement("~> 1.0"),
        "named": Requirement("~> 1.0", repository="acme"),
        "paid": Requirement("~> 1.0", repository="vendor"),
        "plug": Requirement("~> 1.0", repository="hexpm"),
    }
    scene.source.add(package("billing", requirements=needs))
    assert (await scene.run("static", str(scene.write())))[0] == 0
    own = scene.repository
    assert scene.requires("billing") == (
        "hexpm/plug",
        f"{own}/ledger",
        f"{own}/named",
        "vendor/paid",
    )


async def test_rerun_repairs_a_dependency_and_the_preview_does_not(scene):
    body = package("billing", requirements={"ledger": Requirement("~> 1.0")})
    (scene.folder / "tarballs").mkdir()
    (scene.folder / "tarballs/billing-1.0.0.tar").write_bytes(body)
    assert (await scene.run("static", str(scene.folder)))[0] == 0
    scene.source.add(body)
    scene.source.add(package("ledger"))
    code, report = await scene.hub("--dry-run")
    assert (code, report["counts"]["dependencies would be repaired"]) == (0, 1)
    assert scene.requires("billing") == ("hexpm/ledger",)
    code, report = await scene.hub()
    assert (code, report["counts"]["dependencies repaired"]) == (0, 1)
    assert scene.requires("billing") == (f"{scene.repository}/ledger",)
    assert scene.source.count("/tarballs/billing") == 0


@pytest.mark.extended
@pytest.mark.parametrize(
    ("missing", "expected"),
    [
        ("tarballs/oak-1.0.0.tar", {"skipped": {"oak-1.0.0.tar"}}),
        ("packages/oak", {"skipped": {"packages/oak", "oak-1.0.0.tar"}}),
        ("public_key", {"unverified": {"public_key"}}),
    ],
)
async def test_incomplete_directory_is_reported(scene, missing, expected):
    scene.source.add(package("oak"), retired="leaks")
    (scene.write() / missing).unlink()
    for more in (("--dry-run",), ()):
        code, report = await scene.run("static", str(scene.folder / "registry"), *more)
        assert (code, problems(report)) == (10, expected)
    assert all(each.retirement for each in scene.rows(Release))


async def test_release_that_only_the_index_lists_is_a_difference(scene):
    scene.source.add(package("oak"))
    stale = scene.source.build().files["/packages/oak"]
    scene.source.add(package("oak", "2.0.0"))
    scene.source.build().files["/packages/oak"] = stale
    code, report = await scene.run("hub", scene.url, "--fingerprint", FINGERPRINT)
    assert (code, problems(report)) == (10, {"differences": {"oak 2.0.0"}})


async def test_changes_on_the_hub_are_listed_and_not_undone(scene):
    for version in ("1.0.0", "2.0.0"):
        owners = {"mara": "full", "nora": "maintainer"}
        scene.source.add(package("oak", version), retired="leaks", docs=docs(), owners=owners)
    scene.source.add(package("pine"))
    assert (await scene.hub())[0] == 0
    await scene.node.hub.make_mutable(scene.repository)
    api = f"/api/repos/{scene.repository}/packages"
    for path in ("releases/1.0.0/retire", "releases/1.0.0/docs", "releases/2.0.0", "owners/nora"):
        assert (await scene.mara.delete(f"{api}/oak/{path}")).status == 204
    assert (await scene.mara.delete(f"{api}/pine/releases/1.0.0")).status == 204
    await scene.mara.publish(package("oak", "3.0.0"), repository=scene.repository)
    before = [scene.rows(table) for table in (Package, Release, Owner)]
    expected = {"retirement of oak 1.0.0", "docs of oak 1.0.0", "owner nora of oak"}
    expected |= {"oak-2.0.0.tar", "oak-3.0.0.tar", "pine-1.0.0.tar"}
    for more in (("--dry-run",), ()):
        code, report = await scene.hub(*more)
        assert (code, problems(report)) == (10, {"differences": expected})
    assert [scene.rows(table) for table in (Package, Release, Owner)] == before


async def test_ownership_that_ended_with_a_membership_is_not_restored(scene):
    scene.source.add(package("oak"), owners={"mara": "maintainer", "nora": "maintainer"})
    assert (await scene.hub())[0] == 0
    for verb in ("remove", "add"):
        assert (await scene.node("org", "member", verb, scene.repository, "nora")).code == 0
    code, report = await scene.hub()
    assert (code, problems(report)) == (10, {"differences": {"owner nora of oak"}})
    assert [each.username for each in scene.rows(Owner)] == ["mara"]


async def test_docs_that_only_the_hub_has_are_listed_unless_excluded(scene):
    scene.source.add(package("oak"))
    assert (await scene.hub())[0] == 0
    path = f"/api/repos/{scene.repository}/packages/oak/releases/1.0.0/docs"
    assert (await scene.mara.post(path, data=docs())).status == 201
    code, report = await scene.hub()
    assert (code, problems(report)) == (10, {"differences": {"docs of oak 1.0.0"}})
    assert (await scene.hub("--no-docs"))[0] == 0


async def test_two_tarballs_of_one_version_are_reported(scene):
    (scene.folder / "tarballs").mkdir()
    for name in "ab":
        (scene.folder / f"tarballs/{name}.tar").write_bytes(package("oak", text=name))
    code, report = await scene.run("static", str(scene.folder))
    assert (code, problems(report)) == (10, {"skipped": {"a.tar"}})


async def test_missing_organization_is_named(scene):
    scene.source.add(package("oak"))
    scene.repository = "missing"
    code, error = await scene.hub()
    assert (code, "org create missing" in error) == (3, True)
    assert (await scene.run("static", str(scene.write())))[0] == 10


async def test_hex_api_key_is_trimmed(scene):
    lock = scene.folder / "mix.lock"
    lock.write_text("%{}\n")
    key, url = f"{scene.mara.authorization}\n", scene.node.hub.url
    output = await scene.node("check", str(lock), HEX_API_KEY=key, HEX_API_URL=url)
    assert output.code == 0, output


async def test_moved_package_is_not_imported_again(scene):
    scene.source.add(package("roamer"))
    assert (await scene.hub())[0] == 0
    await scene.node.hub.organization("elsewhere", scene.mara)
    moved = await scene.node("package", "move", f"{scene.repository}/roamer", "elsewhere")
    assert moved.code == 0, moved
    code, report = await scene.hub()
    assert (code, problems(report), scene.rows(Package)) == (10, {"differences": {"roamer"}}, [])


async def test_changes_in_the_source_are_followed(scene):
    scene.source.add(package("oak"), retired="leaks", docs=docs(), owners={"nora": "maintainer"})
    assert (await scene.hub())[0] == 0
    scene.source.add(package("oak"), retired="x" * 200, docs=docs("new"), owners={"nora": "full"})
    code, report = await scene.hub()
    imported = dict.fromkeys(("retirement imported", "docs imported", "owner imported"), 1)
    assert (code, report["counts"]) == (0, {"release there": 1} | imported)
    assert scene.rows(Release)[0].retirement.message == "x" * 140


@pytest.mark.extended
@pytest.mark.parametrize("used", [False, True])
async def test_stand_in_owner_is_removed_unless_they_used_the_package(scene, used):
    scene.repository, name = "hexpm", f"public{next(serial)}"
    scene.source.add(package(name), owners={"nora": "full"})
    assert (await scene.hub("--no-owners"))[0] == 0
    path = f"/api/packages/{name}/releases/1.0.0"
    assert (await scene.mara.delete(path)).status == 422
    if used:
        assert (await scene.mara.post(f"{path}/docs", data=docs())).status == 201
    assert (await scene.hub())[0] == (10 if used else 0)
    assert {each.username for each in scene.rows(Owner, name)} == {
        "nora",
        "mara" if used else "nora",
    }


@pytest.mark.extended
async def test_legacy_metadata_is_a_warning_only_for_an_import(scene):
    scene.repository = "hexpm"
    links = {"Git": "git@example.org:a.git", "Home": "https://example.org"}
    legacy = crafted(metadata("legacy", licenses=["Apache 2.0"], links=links, version="1.0.0+b1"))
    assert (await scene.mara.publish(legacy)).status == 422
    scene.source.add(legacy)
    unsafe = {"plug": {"app": "../plug", "requirement": "~> 1.0", "optional": False}}
    scene.source.add(crafted(metadata("unsafe", requirements=unsafe)))
    scene.source.add(crafted(metadata("elixir")))
    code, report = await scene.hub()
    assert (code, problems(report)) == (10, {"skipped": {"unsafe-1.0.0.tar", "elixir-1.0.0.tar"}})
    assert report["warnings"]["legacy-1.0.0+b1.tar"].count(";") == 2
    assert scene.rows(Package, "legacy")[0].meta.links == {"Home": "https://example.org"}
    assert (await scene.mara.get("/tarballs/legacy-1.0.0+b1.tar")).body == legacy
    for page in ("legacy", "legacy/1.0.0+b1"):
        assert (await scene.mara.get(f"/packages/{page}")).status == 200


@pytest.mark.extended
@pytest.mark.parametrize(("user", "reason"), [("nobody", "no user"), ("olga", "may not publish")])
async def test_preview_checks_the_publisher(scene, user, reason):
    scene.source.add(package("oak"))
    for more in (("--dry-run",), ()):
        code, report = await scene.hub(*more, user=user)
        assert (code, reason in report["skipped"]["oak-1.0.0.tar"]) == (10, True)


async def test_owner_outside_the_organization_does_not_block_the_release(scene):
    scene.source.add(package("oak"), owners={"olga": "full", "stranger": "full"})
    for more in (("--dry-run",), ()):
        code, report = await scene.hub(*more)
        assert (code, problems(report)) == (10, {"skipped": {"owner olga of oak"}})
    assert len(scene.rows(Release)) == 1


async def test_hidden_owners_and_docs_are_unverified_unless_excluded(scene):
    scene.source.add(package("oak"), docs=docs())
    scene.source.add(package("pine"))
    scene.source.files["/api/packages/pine/owners"] = b"<html>"
    scene.source.statuses = {"/api/packages/oak/owners": 401, "/docs/oak-1.0.0.tar.gz": 403}
    code, report = await scene.hub()
    expected = {"owners of oak", "owners of pine", "docs of oak 1.0.0"}
    assert (code, problems(report)) == (10, {"unverified": expected})
    assert (await scene.hub("--no-owners", "--no-docs"))[0] == 0


async def test_rate_limit_is_awaited_and_a_resumed_run_repeats_no_api_request(scene):
    for name in ("oak", "pine", "yew"):
        scene.source.add(package(name), owners={"nora": "full"}, docs=docs(name))
    scene.source.limit, scene.source.statuses = 2, {"/tarballs/oak-1.0.0.tar": 500}
    code, report = await scene.hub()
    assert (code, report["counts"]["release imported"]) == (10, 2)
    assert scene.source.limited
    scene.source.limit, scene.source.statuses = None, {}
    scene.source.requests.clear()
    assert (await scene.hub())[0] == 0
    assert [scene.source.count(each) for each in ("/api/", "/tarballs/", "/docs/")] == [0, 1, 1]
    assert (await scene.hub())[0] == 0
    assert scene.source.count("/api/") == 3


async def test_netrc_authenticates_an_import_without_a_key(scene):
    scene.source.add(package("oak"))
    scene.source.secret = "Basic YTpi"
    (scene.folder / "netrc").write_text("machine 127.0.0.1 login a password b")
    assert (await scene.hub(NETRC=str(scene.folder / "netrc")))[0] == 0
    assert len(scene.rows(Release, "oak")) == 1


async def test_a_key_overrides_netrc_and_an_empty_ca_file_is_refused(scene):
    scene.source.add(package("oak"))
    scene.source.secret = "key"
    for name, text in (
        ("key", "key"),
        ("netrc", "machine 127.0.0.1 login a password b"),
        ("ca", ""),
    ):
        (scene.folder / name).write_text(text)
    key = ("--key-file", str(scene.folder / "key"))
    assert (await scene.hub(*key, NETRC=str(scene.folder / "netrc")))[0] == 0
    code, error = await scene.hub(*key, "--ca-file", str(scene.folder / "ca"))
    assert (code, "cannot load the CA file" in error) == (2, True)


async def test_phoenix_backup_is_compared_with_its_own_tables(scene):
    rows = [
        {"package_name": "billing", "version": each, "has_docs": True}
        for each in ("1.0.0", "2.0.0")
    ]
    needs = {"ledger": Requirement("~> 1.0", repository="hexpm")}
    files = {"manifest.json": b"{}", "users.json": b"[]", "owners.json": b"[]"} | {
        "releases.json": json.dumps(rows).encode(),
        "packages/billing-1.0.0.tar": package("billing", requirements=needs),
        "packages/ledger-1.0.0.tar": package("ledger"),
    }
    code, report = await scene.run("phoenix", str(phoenix_backup(scene.folder / "a.tar", files)))
    assert (code, problems(report)) == (
        10,
        {"skipped": {"packages/billing-2.0.0.tar"}, "unverified": {"docs of billing 1.0.0"}},
    )
    assert scene.requires("billing") == (f"{scene.repository}/ledger",)
    native = phoenix_backup(scene.folder / "b.tar", {"header.json": b"{}", "manifest.json": b"{}"})
    code, error = await scene.run("phoenix", str(native))
    assert (code, "backup restore" in error) == (7, True)


async def test_public_dependency_is_not_repointed_to_a_package_that_does_not_exist(scene):
    needs = dict.fromkeys(("cowboy", "ledger"), Requirement("~> 1.0"))
    body = package("billing", requirements=needs)
    (scene.folder / "tarballs").mkdir()
    (scene.folder / "tarballs/billing-1.0.0.tar").write_bytes(body)
    assert (await scene.run("static", str(scene.folder)))[0] == 0
    scene.source.add(body)
    scene.source.add(package("ledger"))
    for more in (("--dry-run",), ()):
        code, report = await scene.hub(*more)
        assert (code, problems(report)) == (10, {"differences": {"dependencies of billing 1.0.0"}})
        assert "dependency cowboy of billing" in report["warnings"]
    assert scene.requires("billing") == ("hexpm/cowboy", f"{scene.repository}/ledger")


async def test_unselected_dependency_of_a_source_named_hexpm_is_named(scene):
    scene.source.name = "hexpm"
    needs = dict.fromkeys(("jason", "ledger"), Requirement("~> 1.0", repository="hexpm"))
    scene.source.add(package("billing", requirements=needs))
    scene.source.add(package("ledger"))
    code, report = await scene.hub("--package", "billing")
    assert (code, set(report["warnings"])) == (0, {"dependency ledger"})
    assert (await scene.hub("--package", "billing", "--package", "ledger"))[0] == 0
    assert scene.requires("billing") == ("hexpm/jason", f"{scene.repository}/ledger")


async def test_files_that_the_storage_lost_are_imported_again(scene):
    body, archive = package("lost"), docs("lost")
    scene.source.add(body, docs=archive)
    assert (await scene.hub())[0] == 0
    (release,) = scene.rows(Release)
    for checksum in (release.outer_checksum, release.docs_checksum):
        (await backends.backend_of(scene.node.hub.hub.storage).open(checksum)).path.unlink()
    counts = {"release would be repaired": 1, "docs would be repaired": 1}
    assert (await scene.hub("--dry-run"))[1]["counts"] == counts
    scene.source.statuses = {"/tarballs/lost-1.0.0.tar": 404}
    assert (await scene.hub("--no-docs"))[0] == 10
    scene.source.statuses = {}
    code, report = await scene.hub()
    assert (code, report["counts"]) == (0, {"release repaired": 1, "docs repaired": 1})
    reader = await scene.node.hub.key("mara", "repositories")
    tree = f"/repos/{scene.repository}"
    assert (await reader.get(f"{tree}/tarballs/lost-1.0.0.tar")).body == body
    assert (await reader.get(f"{tree}/docs/lost-1.0.0.tar.gz")).body == archive


@pytest.mark.extended
@pytest.mark.parametrize("limit", ["packages", "bytes"])
async def test_preview_adds_up_the_quota(scene, limit):
    scene.source.add(package("oak"))
    scene.source.add(package("oak", "2.0.0") if limit == "bytes" else package("yew"))
    most = len(package("oak")) + 1 if limit == "bytes" else 1
    assert (await scene.node("quota", "set", scene.repository, f"--{limit}", str(most))).code == 0
    (code, preview), (_, report) = await scene.hub("--dry-run"), await scene.hub()
    assert (code, preview["counts"]) == (10, {"release would be imported": 1})
    assert list(preview["skipped"].values()) == list(report["skipped"].values())


async def test_owner_whom_the_source_removed_is_a_difference(scene):
    scene.source.add(package("oak"), owners={"nora": "full"})
    assert (await scene.hub())[0] == 0
    scene.source.add(package("oak"))
    code, report = await scene.hub()
    assert (code, problems(report)) == (10, {"differences": {"owner nora of oak"}})


async def test_forbidden_docs_are_absent_if_the_api_confirms_it(scene):
    scene.source.add(package("oak"))
    scene.source.statuses = {"/docs/oak-1.0.0.tar.gz": 403}
    assert (await scene.hub())[0] == 0


async def test_docs_that_only_the_api_lists_are_unverified(scene):
    scene.source.prefix = "/repos/acme"
    scene.source.add(package("oak"), docs=docs())
    scene.source.statuses = {"/repos/acme/docs/oak-1.0.0.tar.gz": 404}
    code, report = await scene.hub("--organization", "acme")
    assert (code, problems(report)) == (10, {"unverified": {"docs of oak 1.0.0"}})


async def test_skipped_items_keep_their_released_labels(scene):
    scene.source.add(package("oak"), docs=b"not an archive")
    scene.source.add(package("pine"))
    del scene.source.files["/tarballs/pine-1.0.0.tar"]
    report = (await scene.hub())[1]
    assert problems(report) == {"skipped": {"oak-1.0.0.tar.gz", "pine-1.0.0.tar"}}
    files = dict.fromkeys(("users.json", "owners.json", "releases.json"), b"[]") | {
        "manifest.json": b"{}",
        "packages/oak-1.0.0.tar": package("oak"),
        "docs/oak-1.0.0.tar.gz": b"not an archive",
    }
    report = (await scene.run("phoenix", str(phoenix_backup(scene.folder / "a.tar", files))))[1]
    assert problems(report) == {"skipped": {"docs/oak-1.0.0.tar.gz"}}


async def test_hidden_files_are_ignored_and_misplaced_tarballs_are_listed(scene):
    scene.source.add(package("oak"))
    for name in ("packages/.DS_Store", "tarballs/._oak-1.0.0.tar"):
        (scene.write() / name).write_bytes(b"\0")
    assert (await scene.run("static", str(scene.write())))[0] == 0
    (scene.folder / "tarballs/old").mkdir(parents=True)
    for name in ("yew-1.0.0.tar.gz", "old/yew-0.1.0.tar"):
        (scene.folder / "tarballs" / name).write_bytes(package("yew"))
    code, report = await scene.run("static", str(scene.folder))
    assert (code, problems(report)) == (10, {"skipped": {"yew-1.0.0.tar.gz", "yew-0.1.0.tar"}})


async def test_compressed_phoenix_backup_is_previewed_like_the_import(scene):
    scene.repository, name = "hexpm", f"public{next(serial)}"
    release = {"package_name": name, "version": "1.0.0"}
    tables = {
        "users.json": [
            {"username": f"Nils{name}", "email": f"{name}@example.org"},
            {"username": "twin", "email": f"{name}@example.org"},
            {"username": "no", "email": "no@example.org"},
        ],
        "owners.json": [{"package_name": name, "username": f"Nils{name}", "level": "full"}],
        "releases.json": [
            release | {"retired": True, "updated_at": "2024-02-01T00:00:00Z"},
            release | {"retired": False, "updated_at": "2024-01-01T00:00:00Z"},
        ],
        "packages/metadata.json": [{"name": name, "private": True}],
        "manifest.json": {},
    }
    files = {table: json.dumps(rows).encode() for table, rows in tables.items()}
    path = phoenix_backup(scene.folder / "a", files | {f"packages/{name}-1.0.0.tar": package(name)})
    path.write_bytes(gzip.compress(path.read_bytes()))
    for more in (("--dry-run",), ()):
        code, report = await scene.run("phoenix", str(path), *more)
        assert (code, problems(report)) == (10, {"skipped": {"user twin", "user no"}})
        assert "is private" in report["warnings"][name]
    assert scene.rows(Release, name)[0].retirement
    assert [each.username for each in scene.rows(Owner, name)] == [f"nils{name}"]


async def test_file_and_key_mistakes_are_named(shared, tmp_path):
    node, empty = shared[0], tmp_path / "empty"
    empty.touch()
    assert (await node("audit", "verify", str(empty))).code == 5
    assert (await node("backup", "create", "-", "--without-secrets")).code == 2
    checked = await node("config", "check", HEXHUB_UPSTREAM_CA_FILE=str(empty))
    assert checked.code != 0
    assert "UPSTREAM_CA_FILE" in checked.out + checked.err


@pytest.mark.extended
@pytest.mark.parametrize("history", ["none", "imported without owners", "owner added on the hub"])
async def test_an_organization_retains_its_public_package(scene, history):
    organization, scene.repository = scene.repository, "hexpm"
    name, owners = f"oak_{organization}", {"nora": "maintainer", organization: "full"}
    scene.source.add(package(name), owners=owners)
    scene.source.files[f"/api/orgs/{organization}"] = json.dumps({"name": organization}).encode()
    if history != "none":
        assert (await scene.hub("--no-owners"))[0] == 0
    if history == "owner added on the hub":
        await scene.mara.put(f"/api/packages/{name}/owners/olga", {})
        code, report = await scene.hub()
        assert code == 10
        assert "hex.owner transfer" in report["differences"][f"owner {organization} of {name}"]
        assert scene.rows(Owner, name, "olga")
        return
    assert (await scene.hub("--dry-run"))[0] == 0
    assert not scene.rows(Owner, name, organization)
    for version in ("1.1.0", "1.2.0"):  # olga is not a member
        scene.source.add(package(name, version), owners=owners)
        code, report = await scene.hub(user="olga")
        assert (code, problems(report)) == (0, {})
        assert {row.username: row.level for row in scene.rows(Owner, name)} == owners


async def test_an_organization_does_not_replace_a_maintainer_of_the_same_name(scene):
    organization, scene.repository = scene.repository, "hexpm"
    name = f"elm_{organization}"
    scene.source.add(package(name), owners={"nora": "full", organization: "maintainer"})
    code, report = await scene.hub()
    assert {row.username: row.level for row in scene.rows(Owner, name)} == {"nora": "full"}
    assert code == 10
    assert f"owner {organization} of {name}" in report["differences"]


@pytest.mark.extended
@pytest.mark.parametrize("status", [200, 401, 404])
async def test_a_transfer_requires_evidence_of_an_organization(scene, status):
    organization, scene.repository = scene.repository, "hexpm"
    name, lookup = f"ash_{organization}", f"/api/orgs/{organization}"
    scene.source.add(package(name), owners={organization: "full"})
    scene.source.files[lookup] = b"<html>"
    scene.source.statuses = {} if status == 200 else {lookup: status}
    for more in (("--dry-run",), ()):
        code, report = await scene.hub(*more)
        assert (code, problems(report)) == (
            10,
            {"differences": {f"owner {organization} of {name}"}},
        )
    assert [row.username for row in scene.rows(Owner, name)] == ["mara"]
    await scene.mara.put(f"/api/packages/{name}/owners/{organization}", {"transfer": True})
    assert (await scene.hub())[0] == 0


async def test_a_private_source_needs_a_repository(scene):
    body = package("undisclosed")
    scene.source.add(body)
    scene.source.build()
    files = {
        "manifest.json": b"{}",
        "users.json": b"[]",
        "owners.json": b"[]",
        "releases.json": b"[]",
        "packages/metadata.json": b'[{"name": "undisclosed", "private": true}]',
        "packages/undisclosed-1.0.0.tar": body,
    }
    hub = ("hub", scene.url, "--fingerprint", FINGERPRINT)
    phoenix = ("phoenix", str(phoenix_backup(scene.folder / "a.tar", files)))
    scene.repository = "hexpm"
    for words in (hub, (*hub, "--package", "undisclosed"), phoenix):
        output = await scene.node(
            "import", *words, "--user", "mara", XDG_CACHE_HOME=str(scene.folder)
        )
        assert (output.code, "add --repository" in output.err) == (2, True), output
        assert not scene.rows(Release, "undisclosed")
    await scene.hub()
    assert scene.rows(Release, "undisclosed")


async def test_an_inactive_phoenix_owner_is_only_a_warning(scene):
    scene.repository, name = "hexpm", f"public{next(serial)}"
    user = {"username": "former", "email": "former@example.org", "deactivated_at": "2024-01-01"}
    tables = {
        "users.json": [user],
        "owners.json": [{"package_name": name, "username": "former", "level": "full"}],
        "releases.json": [{"package_name": name, "version": "1.0.0"}],
        "manifest.json": {},
    }
    files = {table: json.dumps(rows).encode() for table, rows in tables.items()}
    path = phoenix_backup(scene.folder / "a", files | {f"packages/{name}-1.0.0.tar": package(name)})
    code, report = await scene.run("phoenix", str(path))
    assert code == 0
    assert "is not imported, because the user is inactive" in report["warnings"].values()
    assert "former" not in [each.username for each in scene.rows(Owner, name)]
