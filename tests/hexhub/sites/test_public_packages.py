"""A hub refuses new public packages until an administrator allows them."""

import json

import pytest

from tests.hexhub.browser import Browser
from tests.hexhub.cli.automation.config_files import write_config
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import crafted, metadata, package

PASSWORD = "a good password"


@pytest.fixture
async def node(tmp_path):
    async with operated(tmp_path / "hub", allow_public=False) as opened:
        yield opened


@pytest.fixture
async def mara(node):
    mara = await node.hub.user("mara", admin=True, password=PASSWORD)
    await node.hub.organization("acme", mara)
    return mara


async def is_allowed(node):
    return json.loads((await node("package", "public", "--json")).out)["allowed"]


async def test_the_refusal_names_the_option_and_the_command(node, mara):
    proprietary = crafted(metadata("oak", licenses=["Proprietary"]))
    for body in (package("oak"), proprietary):
        refused = await mara.publish(body)
        assert (refused.status, list(refused.errors)) == (422, ["repository"])
        assert "`organization:`" in refused.errors["repository"]
        assert "hexhub package public allow" in refused.errors["repository"]
    assert (await mara.publish(proprietary, repository="acme")).status == 201
    moved = await node("package", "move", "acme/oak", "hexpm")
    assert (moved.code, "only private packages" in moved.err) == (5, True)


async def test_an_existing_public_package_still_receives_releases(node, mara):
    await node("package", "public", "allow")
    assert (await mara.publish(package("oak"))).status == 201
    await node("package", "public", "refuse")
    assert (await mara.publish(package("oak", "1.1.0"))).status == 201
    assert (await mara.publish(package("ash"))).status == 422


async def test_no_quota_allows_public_packages(node, mara):
    await node("package", "public", "allow")
    assert (await node("quota", "set", "hexpm", "--packages", "0")).code == 0
    assert not await is_allowed(node)
    for line in ("set hexpm --bytes 1G", "set hexpm --packages 5", "remove hexpm"):
        assert (await node("quota", *line.split())).code == 0
        assert (await mara.publish(package("oak"))).status == 422


async def test_the_page_changes_the_choice(node, mara):
    browser, action = Browser(node.hub), "/admin/repositories/public-packages"
    await browser.sign_in("mara", PASSWORD)
    for expected in (True, False):
        await browser.send("/admin/repositories", action)
        assert await is_allowed(node) == expected


async def test_a_zero_quota_in_an_older_file_means_refuse(node, tmp_path):
    async def apply(text, *options):
        return await node("apply", "-f", write_config(tmp_path, text), *options)

    await apply("public_packages: allow")
    await apply("rules: [deny elm]")
    assert await is_allowed(node)
    older = "quota: {packages: 0, bytes: 1G}"
    assert (await apply(older)).code == 0
    assert not await is_allowed(node)
    assert (await apply(older, "--dry-run")).out == "nothing to change\n"
    assert "public_packages: refuse" in (await node("export")).out
    assert (await apply(f"{older}\npublic_packages: allow")).code == 5


async def test_allowing_one_name_leaves_the_others_refused(node, mara):
    assert "public allow oak`" in (await mara.publish(package("oak"))).errors["repository"]
    for name in ("oak", "hexpm/ash", "elm"):
        assert (await node("package", "public", "allow", name)).code == 0
    assert (await node("package", "public", "allow", "Oak tree")).code == 5
    assert (await node("package", "public", "refuse", "elm")).out.endswith("elm is refused\n")
    assert (await node("package", "public")).out.endswith("refused, except: ash, oak\n")
    statuses = [(await mara.publish(package(name))).status for name in ("oak", "elm", "fir")]
    assert statuses == [201, 422, 422]
    await mara.publish(package("ash"), repository="acme")
    assert (await node("package", "move", "acme/ash", "hexpm")).code == 0
    assert (await node("package", "move", "hexpm/oak", "acme")).code == 0
    assert (await node("package", "public")).out.endswith("refused, except: ash\n")


async def test_an_import_into_hexpm_authorizes_only_itself(node, mara, tmp_path):
    async with operated(tmp_path / "old") as old:
        await (await old.hub.user("olaf")).publish(package("oak"))
        assert (await old("package", "export", str(tmp_path / "export"))).code == 0
    command = ("import", "static", str(tmp_path / "export/repos/hexpm"), "--user", "mara")
    assert (await node(*command)).code == 10
    assert (await node(*command, "--repository", "hexpm", "--dry-run")).code == 0
    assert (await mara.get("/api/packages/oak")).status == 404
    assert (await node(*command, "--repository", "hexpm")).code == 0
    assert (await mara.get("/api/packages/oak")).status == 200
    assert (await mara.publish(package("ash"))).status == 422
