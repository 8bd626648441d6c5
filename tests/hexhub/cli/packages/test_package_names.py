"""A change to the name rules never withholds a package in use without saying so."""

import json
from contextlib import AsyncExitStack

import pytest

from hexhub.schema import PublishingRules
from tests.hexhub import hubs, mirrors
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package

pytestmark = pytest.mark.extended

PASSWORD = "a good password"
PINE = "/repo/tarballs/pine-1.0.0.tar"
FORK = ("package allow acme/pine", "publish")


@pytest.fixture
async def node(tmp_path, upstream_keys, transport):
    """Builds have used the upstream's pine."""
    async with AsyncExitStack() as stack:
        upstream = await stack.enter_async_context(
            hubs.running(tmp_path / "upstream", signing_key_file=str(upstream_keys[0]))
        )
        await (await upstream.user("author")).publish(package("pine"))
        settings = mirrors.mirror_settings(upstream, upstream_keys)
        node = await stack.enter_async_context(operated(tmp_path / "hub", transport, **settings))
        node.mara = await node.hub.user("mara", admin=True, password=PASSWORD)
        for name in ("acme", "zenith"):
            await node.hub.organization(name, node.mara)
        assert await is_served(node)
        yield node


async def is_served(node):
    return (await node.hub.nobody.get(PINE)).status == 200


async def run(node, *steps):
    """Run commands, and return the output of the last. `publish` publishes the fork."""
    output = None
    for step in steps:
        if step == "publish":
            response = await node.mara.publish(package("pine", "9.0.0"), repository="acme")
            assert response.status == 201, response.body
        else:
            output = await node(*step.split())
            assert output.code == 0, output
    return output and output.out


async def doctor_notes(node):
    report = json.loads((await node("doctor", "--json")).out)
    return [each["message"] for each in report["findings"] if each["check"] == "names"]


@pytest.mark.parametrize(
    ("before", "served"),
    [
        ((), True),
        (("package allow acme/pine --wins upstream",), True),
        (("package reserve pi*",), False),
        (("package allow acme/pine --wins own", "publish"), False),
    ],
)
async def test_allowing_a_private_fork_leaves_public_urls_unchanged(node, before, served):
    await run(node, *before)
    assert await is_served(node) == served
    for organization in ("acme", "zenith"):
        assert "warning" not in await run(node, f"package allow {organization}/pine")
        response = await node.mara.publish(package("pine", "9.1.0"), repository=organization)
        assert (response.status, await is_served(node)) == (201, served)


async def test_allowing_a_name_that_the_upstream_lacks_keeps_it_protected(node):
    assert json.loads(await run(node, "package allow acme/vault --json"))["wins"] == "own"


async def test_an_exception_without_effect_names_the_one_that_outranks_it(node):
    assert "exception for acme/pine" in await run(node, *FORK, "package allow hexpm/pine")
    assert await is_served(node)


CHANGES = {
    "allow": (
        FORK,
        "allow acme/pine --wins own",
        {"repository": "acme", "name": "pine", "wins": "own"},
    ),
    "disallow": (FORK, "disallow acme/pine", {"repository": "acme", "name": "pine"}),
    "reserve": ((), "reserve *ine", {"pattern": "*ine"}),
}


@pytest.mark.parametrize("change", CHANGES)
async def test_commands_and_doctor_name_a_withheld_package(node, change):
    before, command, _ = CHANGES[change]
    await run(node, *before)
    assert await doctor_notes(node) == []
    assert "builds that use them fail: pine\n" in await run(node, f"package {command}")
    assert not await is_served(node)
    (note,) = await doctor_notes(node)
    assert note.endswith(": pine")
    await run(node, "package allow hexpm/pine --wins upstream")
    assert (await is_served(node), await doctor_notes(node)) == (True, [])


async def test_apply_and_its_plan_name_a_withheld_package(node, tmp_path):
    (tmp_path / "hub.yaml").write_text("reserved_names: [pi*, acme_*]")
    apply = f"apply -f {tmp_path}/hub.yaml"
    planned = json.loads(await run(node, f"{apply} --plan --json"))
    assert [each.get("withholds") for each in planned] == [None, ["pine"]]
    assert await is_served(node)
    assert "builds that use them fail: pine\n" in await run(node, apply)
    assert not await is_served(node)
    assert "warning" not in await run(node, apply)


@pytest.mark.parametrize("after", ["allowed_names: {pine: own}", ""])
async def test_apply_names_a_package_that_an_allowed_name_withholds(node, tmp_path, after):
    file = tmp_path / "hub.yaml"
    apply = f"apply --prune -f {file}"
    file.write_text("reserved_names: [pi*]\nallowed_names: {pine: upstream}")
    await run(node, apply)
    assert await is_served(node)
    file.write_text(f"reserved_names: [pi*]\n{after}")
    assert "builds that use them fail: pine\n" in await run(node, apply)
    assert not await is_served(node)


@pytest.mark.parametrize("change", CHANGES)
async def test_forms_ask_before_they_withhold_a_package(node, change):
    before, _, fields = CHANGES[change]
    await run(node, *before)
    browser, path = Browser(node.hub), f"/admin/names/{change}"
    await browser.sign_in("mara", PASSWORD)
    warning = await browser.submit(await browser.get("/admin/names"), path, **fields)
    assert (warning.status, "has served: pine." in warning.text) == (422, True)
    assert await is_served(node)
    assert (await browser.submit(warning, path)).status == 303
    assert not await is_served(node)


@pytest.mark.parametrize("staged", [False, True])
async def test_a_private_name_is_not_published_publicly_until_it_is_allowed(node, staged):
    hub = node.hub
    rules = PublishingRules(repository="acme", package="", approvals=int(staged))
    await hub.hub.store.transact(lambda tx: tx.put(rules))
    assert (await node.mara.publish(package("billing"), repository="acme")).status == 201
    publishers = (node.mara, await hub.key("acme", "api", organization=True))
    for before in ((), ("package allow hexpm/billing --wins upstream",)):
        await run(node, *before)
        for publisher in publishers:
            response = await publisher.publish(package("billing", "1.1.0"))
            assert response.status == 422
            assert "--organization acme" in response.errors["name"]
    await run(node, "package allow hexpm/billing")
    assert (await node.mara.publish(package("billing", "1.1.0"))).status == 201


async def test_a_private_name_is_not_disclosed_to_other_publishers(node):
    assert (await node.mara.publish(package("billing"), repository="acme")).status == 201
    assert (await (await node.hub.user("olaf")).publish(package("billing"))).status == 201


@pytest.mark.parametrize(("days", "status"), [(1, 422), (60, 201)])
async def test_a_corrected_package_is_not_published_publicly_again(node, days, status):
    await node.mara.publish(package("billing"))
    node.hub.clock.advance(days * 86400)
    private = await node.mara.publish(package("billing"), repository="acme")
    assert "package remove hexpm/billing" in private.headers["X-Hex-Message"]
    again = await node.mara.publish(package("billing", "1.1.0"))
    assert again.status == status
    assert "acme" in (again.errors["name"] if status == 422 else again.headers["X-Hex-Message"])


async def test_a_reverted_private_package_is_not_published_publicly(node):
    await node.mara.publish(package("billing"), repository="acme")
    assert (await node.mara.delete("/api/repos/acme/packages/billing/releases/1.0.0")).status == 204
    assert (await node.mara.publish(package("billing"))).status == 422
