"""`hexhub vendor`, and prefetch, export, import and hub.yaml for vendor repositories."""

import asyncio
import json
import tarfile

import pytest

from hexhub.cli.framework.node import Options
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import mirror_settings
from tests.hexhub.cli.diagnostics.route_checks import check_upstreams
from tests.hexhub.mirror.vendor_locks import MIX_LOCK, REBAR_LOCK
from tests.hexhub.packages import package
from tests.hexhub.vendors import ENTRY, LICENSE, PRO, TARBALL, vendor_registry, with_vendor
from tests.support.source_registry import FINGERPRINT, PEM

pytestmark = pytest.mark.subject("mirror")


@pytest.fixture
async def world(tmp_path, upstream_keys):
    async with with_vendor(tmp_path, upstream_keys[0]) as world:
        yield world


async def value(node, *arguments, **environ):
    output = await node(*arguments, "--json", **environ)
    assert output.code == 0, output
    return json.loads(output.out)


async def test_add_explains_each_mistake_and_stores_nothing(world):
    (world.folder / "other.pem").write_bytes(PEM)
    world.vendor.files["/portal/names"] = b"<html>"
    pem = ("--public-key", str(world.folder / "other.pem"))
    for more, changes, expected in (
        ((), {"key": "wrong"}, "the key is wrong or the license has expired"),
        ((), {"key": None}, "the upstream requires a key"),
        ((), {"key": "two\nlines"}, "must be one line"),
        ((), {"fingerprint": FINGERPRINT}, f"public key {world.vendor.fingerprint}"),
        (pem, {}, "does not verify with the public key"),
        (pem, {"url": f"{world.url}/portal"}, "not a Hex registry file"),
        ((), {"name": "obanpro"}, "signed for the repository 'oban'"),
        ((), {"name": "acme"}, "is the name of an organization"),
        ((), {"name": "hexpm"}, "is reserved"),
        ((), {"url": "http://user:secret@127.0.0.1"}, "must not contain credentials"),
        (("--org", "nobody"), {}, "is not an organization"),
        (("--package", "oban_web"), {}, "it has no package oban_web"),
    ):
        output = await world.try_add(*more, **changes)
        assert (output.code, expected in output.err) == (5, True), output
    assert await value(world.node, "upstream", "list") == []


@pytest.mark.extended
@pytest.mark.parametrize("status", [402, 403])
@pytest.mark.parametrize(("covered", "verified"), [(9, 8), (6, 4), (1, 0), (0, None)])
async def test_add_explains_a_license_that_excludes_releases(world, status, covered, verified):
    for minor in range(10):
        world.vendor.add(package("oban_pro", f"1.{minor}.0"))
        if minor >= covered:
            world.vendor.statuses[f"/tarballs/oban_pro-1.{minor}.0.tar"] = status
    world.vendor.build()
    output = await world.try_add()
    refusal = f"lists oban_pro 1.9.0 but refused its tarball (status {status})"
    assert refusal in output.out + output.err
    assert output.code == (5 if verified is None else 0)
    assert verified is None or f"verified oban_pro 1.{verified}.0" in output.out
    assert world.vendor.count("/tarballs/") <= 4


async def test_vendor_without_lists_needs_a_package_name(world):
    world.remove_lists()
    assert "--package" in (await world.try_add()).err
    assert "verified oban_pro 1.0.0" in (await world.add("--package", "oban_pro")).out
    result = await value(world.node, "mirror", "add", "oban_pro", "--upstream", "oban")
    assert (result["fetched"], result["had"], result["skipped"]) == (1, 1, 2)


async def test_organization_takes_the_public_key_of_its_server(world, upstream_keys):
    organization = vendor_registry(upstream_keys[0], "globex", "/repos/globex")
    with organization.serve() as url:
        await world.add(name="globex", url=f"{url}/repos/globex")
        assert (await world.mara.get(f"/repo/repos/globex/{TARBALL}")).body == PRO
    assert (
        "already been taken" in (await world.node("org", "create", "globex", "--admin", "mara")).err
    )


async def test_key_is_never_shown_and_a_new_url_discards_it(world, upstream_keys):
    await world.add()
    for command in (("upstream", "list"), ("export",), ("audit", "export")):
        output = await world.node(*command)
        assert "oban" in output.out
        assert LICENSE not in output.out
    moved = vendor_registry(upstream_keys[0])
    with moved.serve() as url:
        refused = await world.node("upstream", "set", "oban", "--url", url)
        assert "the upstream requires a key" in refused.err
        changed = await value(world.node, "upstream", "set", "oban", "--url", url, "--skip-test")
        assert not changed["has_key"]
        assert (await world.fetch()).status == 502


async def test_doctor_reports_an_expired_license_and_an_outage_differently(world):
    await world.add()
    options = Options(data_dir=world.node.data_dir, config_file=None)

    async def finding():
        (found,) = await asyncio.to_thread(lambda: list(check_upstreams(options)))
        return found

    assert (await finding()).level == "ok"
    world.vendor.statuses["/names"] = 503
    assert (await finding()).level == "note"
    del world.vendor.statuses["/names"]
    world.vendor.files["/names"] = b"<html>Sign in"
    assert (await finding()).level == "bad"
    world.vendor.secret = "renewed"
    expired = await finding()
    assert (expired.level, expired.fix) == ("bad", "hexhub vendor set oban --key-file FILE")
    hub, paused = world.hub.hub, mirror_settings.MirrorSettings(paused=True)
    await hub.store.transact(mirror_settings.put, OPERATOR, paused, hub.now())
    assert (await finding()).level == "note"


async def test_prefetch_does_not_ignore_a_tool_when_an_upstream_is_selected(world):
    await world.add()
    output = await world.node("mirror", "add", "--upstream", "oban", "--tool", "esbuild@0.25.4")
    assert (output.code, "without --upstream" in output.err) == (2, True)


async def test_organization_cannot_be_deleted_while_it_has_an_upstream(world):
    await world.add()
    output = await world.node("org", "delete", "acme", "--reason", "closed", "--yes")
    assert "hexhub vendor remove" in output.err.replace(f"--hub {world.hub.url} ", "")


@pytest.mark.extended
@pytest.mark.parametrize("lock", [MIX_LOCK, REBAR_LOCK], ids=["mix", "rebar3"])
async def test_prefetch_uses_the_upstream_of_each_locked_release(world, lock):
    await world.add("--package", "oban_pro")
    (world.folder / "project.lock").write_text(lock)
    result = await value(world.node, "mirror", "add", "--lock", str(world.folder / "project.lock"))
    assert f"upstreams/oban/{TARBALL}" in [each["path"] for each in result["files"]]
    assert world.mirror.index.get(TARBALL) is not None
    assert world.public.count("oban_pro") == 0


async def test_prefetch_skips_public_packages_if_their_mirror_is_disabled(tmp_path, upstream_keys):
    lock = tmp_path / "mix.lock"
    lock.write_text(MIX_LOCK[:-1] + ', "jason": {:hex, :jason, "1.0.0", "", [:mix], [], "hexpm"}}')
    async with with_vendor(tmp_path, upstream_keys[0], upstream_enabled="false") as world:
        await world.add()
        result = await value(world.node, "mirror", "add", "--lock", str(lock))
        assert result["skipped"] == 1
        assert world.mirror.index.get(TARBALL) is not None


async def test_export_has_a_vendor_only_on_request_and_imports_offline(world, upstream_keys):
    await world.add()
    await world.fetch()
    plain, full = str(world.folder / "plain.tar"), str(world.folder / "full.tar")
    await value(world.node, "mirror", "export", plain)
    with tarfile.open(plain) as archive:
        assert archive.getnames() == ["hexhub-mirror.json"]
        assert json.load(archive.extractfile("hexhub-mirror.json"))["format"] == 1
    await value(world.node, "mirror", "export", full, "--upstream", "oban")
    pem = world.folder / "oban.pem"
    pem.write_text((await world.node("upstream", "public-key", "oban")).out)
    async with with_vendor(world.folder / "inside", upstream_keys[0], offline="true") as inside:
        refused = await inside.node("mirror", "import", full)
        assert (refused.code, "vendor add" in refused.out) == (1, True)
        assert "not tested" in (await inside.add("--public-key", str(pem), key=None)).out
        await value(inside.node, "mirror", "import", full)
        assert (await inside.fetch()).body == PRO
        assert (await inside.mara.get(f"/repo/repos/oban/{ENTRY}")).status == 200
        assert (await inside.mara.get(f"/{TARBALL}")).status != 200
        assert inside.vendor.requests.total() == 0


async def test_cache_commands_select_the_upstream(world):
    await world.add()
    await world.fetch()
    assert await value(world.node, "mirror", "list") == []
    assert (await world.node("mirror", "evict", "oban_pro", "--upstream", "other")).code == 3
    assert len(await value(world.node, "mirror", "verify", "--upstream", "oban")) == 3
    assert len(await value(world.node, "mirror", "evict", "oban_pro", "--upstream", "oban")) == 2


async def test_hub_yaml_manages_an_upstream_and_never_sends_its_key_to_a_new_url(world):
    await world.add()
    file = world.folder / "hub.yaml"
    exported = (await world.node("export")).out
    file.write_text(exported)

    async def apply(*more, **environ):
        return await value(world.node, "apply", "-f", str(file), *more, **environ)

    assert await apply() == await apply(REPOSITORY_OBAN_KEY=LICENSE) == []
    (change,) = await apply(REPOSITORY_OBAN_KEY="renewed")
    assert "renewed" not in json.dumps(change)
    assert world.hub.hub.upstreams.get("oban").key == "renewed"
    file.write_text(exported.replace(world.url, f"{world.url}/moved"))
    assert "REPOSITORY_OBAN_KEY is not set" in (await world.node("apply", "-f", str(file))).err
    file.write_text(exported.partition("upstreams:")[0])
    assert [each["item"] for each in await apply("--prune")] == ["upstream oban"]
    file.write_text(exported)
    await apply(REPOSITORY_OBAN_KEY=LICENSE)
    assert (await world.fetch()).body == PRO


async def test_set_rejects_an_empty_public_key_file(world):
    await world.add()
    (empty := world.folder / "empty.pem").touch()
    output = await world.node("upstream", "set", "oban", "--public-key", str(empty))
    assert (output.code, "is empty" in output.err) == (2, True), output
