"""An import from a server named hexpm neither discloses nor confuses its packages."""

import pytest

from hexhub.domain.rules import upstream_names
from hexhub.schema import Release
from tests.hexhub.cli.notices.name_scene import scene as scene
from tests.hexhub.packages import Requirement, package
from tests.support.source_registry import FINGERPRINT, Registry

pytestmark = pytest.mark.extended


@pytest.fixture
def source():
    registry = Registry("hexpm")
    registry.add(package("shop", requirements={"jason": Requirement("~> 1.0")}))
    with registry.serve() as registry.url:
        yield registry


async def run(scene, source, *options):
    source.build()
    command = ("import", "hub", source.url, "--fingerprint", FINGERPRINT, "--user=mara")
    return await scene.node(*command, *options, XDG_CACHE_HOME=str(scene.folder))


async def test_a_source_that_needs_a_key_is_not_public_by_default(scene, source):
    source.secret = "secret"
    (scene.folder / "key").write_text(source.secret)
    key = f"--key-file={scene.folder}/key"
    assert "only with a key" in (await run(scene, source, key)).err
    assert await scene.fetch("hexpm/shop") == 404
    assert (await run(scene, source, key, "--repository=hexpm")).code == 0
    assert (await run(scene, source, key)).code == 0


async def test_a_repeated_import_without_its_repository_is_refused(scene, source):
    assert (await run(scene, source, "--repository=acme")).code == 0
    assert "private packages named shop" in (await run(scene, source)).err
    assert await scene.fetch("hexpm/shop") == 404


async def test_an_omitted_organization_is_named(scene, source):
    source.files |= Registry("acme", "/repos/acme").build().files
    assert "Add --organization acme" in (await run(scene, source, "--repository=acme")).err
    assert await scene.fetch("acme/shop") == 404


@pytest.mark.parametrize(("is_copy", "needs"), [(True, "hexpm"), (False, "acme")])
async def test_only_an_unmodified_copy_resolves_to_the_public_package(
    scene, source, is_copy, needs
):
    public = (await scene.mara.get("/tarballs/jason-1.0.0.tar")).body
    source.add(public if is_copy else package("jason", text="forked"))
    assert (await run(scene, source, "--repository=acme")).code == 10
    with scene.hub.hub.store.view() as view:
        assert view.get(Release, "acme", "shop", "1.0.0").required == (f"{needs}/jason",)


async def test_an_unchecked_import_is_not_replaced_by_an_older_namesake(scene, source, monkeypatch):
    async def unchecked(name):
        return "unchecked"

    hub = scene.hub.hub
    earlier = hub.now().replace(year=2020)
    monkeypatch.setattr(hub.mirror.names, "check_collision", unchecked)
    assert (await run(scene, source, "--repository=hexpm")).code == 0
    await hub.store.transact(upstream_names.record_clash, "hexpm", "shop", "exists", earlier)
    assert await scene.fetch("hexpm/shop") == 200
    assert "shop" in (await scene.run("package clashes")).out


async def test_a_registry_without_its_lists_is_reported(scene, source):
    folder = source.build().write(scene.folder / "registry")
    for name in ("names", "versions"):
        (folder / name).unlink()
    output = await scene.node("import", "static", str(folder), "--repository=acme", "--user=mara")
    assert (output.code, "may be incomplete" in output.out) == (0, True)
    assert "no differences" not in output.out


async def test_a_corrected_import_names_the_public_copy(scene, source):
    assert (await run(scene, source)).code == 0
    assert "package remove hexpm/shop" in (await run(scene, source, "--repository=acme")).out
    source.add(package("shop", "1.1.0"))
    assert (await run(scene, source)).code == 2
    assert await scene.fetch("hexpm/shop", version="1.1.0") == 404


async def test_an_export_with_a_release_in_both_repositories_imports_again(scene, source):
    for repository in ("hexpm", "acme"):
        assert (await run(scene, source, f"--repository={repository}")).code == 0
    export = scene.folder / "export"
    assert (await scene.node("package", "export", str(export))).code == 0
    for folder in (source.write(scene.folder / "alone"), export / "repos/hexpm"):
        assert (await scene.node("import", "static", str(folder), "--user=mara")).code == 0


@pytest.mark.parametrize(("private", "code"), [("shop", 0), ("other", 2)])
async def test_an_export_makes_a_private_name_public_only_if_it_has_both(
    scene, source, private, code
):
    assert (await run(scene, source, "--repository=acme")).code == 0
    sibling = Registry("acme")
    sibling.add(package(private))
    sibling.build().write(scene.folder / "repos/acme")
    public = source.write(scene.folder / "repos/hexpm")
    assert (await scene.node("import", "static", str(public), "--user=mara")).code == code


async def test_a_public_dependent_waits_for_its_conflicting_dependency(scene, source):
    source.add(package("jason", text="in-house"))
    assert "would install the upstream's jason" in (await run(scene, source)).out
    assert await scene.fetch("hexpm/shop") == 404
    await scene.run("package allow hexpm/jason")
    assert (await run(scene, source)).code == 0


async def test_a_working_dependency_is_not_pointed_at_a_refused_package(scene, source):
    source.add((await scene.mara.get("/tarballs/jason-1.0.0.tar")).body)
    await run(scene, source, "--repository=acme")
    source.add(package("jason", "1.0.1", text="patched"))
    assert (await run(scene, source, "--repository=acme")).code == 10
    with scene.hub.hub.store.view() as view:
        assert view.get(Release, "acme", "shop", "1.0.0").required == ("hexpm/jason",)
