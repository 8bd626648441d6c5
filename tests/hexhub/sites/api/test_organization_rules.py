"""An organization's administrators block and unblock its releases."""

import json
import shlex
from urllib.parse import quote

import pytest

from hexhub.domain.rules import organization_rules
from tests.hexhub.cli.commands import serving
from tests.hexhub.packages import package

RULES, ID = "/api/orgs/acme/rules", "deny core == 1.0.0"
RULE = {"pattern": "core", "requirement": "== 1.0.0", "reason": "Corrupts invoices"}
OWN = f"{RULES}/{quote(ID)}"


@pytest.fixture(autouse=True)
async def node(hub, mara):
    await hub.organization("acme", mara)
    for version in ("1.0.0", "1.1.0"):
        await mara.publish(package("core", version), repository="acme")
    async with serving(hub) as node:
        yield node


async def fetch(person, version="1.0.0", repository="acme"):
    return (await person.get(f"/repos/{repository}/tarballs/core-{version}.tar")).status


async def apply(node, folder, *rules):
    file = folder / "hub.yaml"
    file.write_text(json.dumps({"organizations": {"acme": {"rules": rules}}}))
    assert (await node("apply", "-f", str(file), "--prune")).code == 0


async def test_an_administrator_blocks_and_unblocks_a_release(mara):
    assert await fetch(mara) == 200
    added = await mara.post(RULES, RULE)
    assert (added.status, added.value["matched"]) == (201, ["acme/core 1.0.0"])
    assert [await fetch(mara), await fetch(mara, "1.1.0")] == [403, 200]
    assert (await mara.post(RULES, RULE | {"reason": "Use 1.1.0"})).status == 201
    (listed,) = (await mara.get(RULES)).value
    assert (listed["id"], listed["reason"], listed["added_by"]) == (ID, "Use 1.1.0", "organization")
    assert (await mara.delete(OWN)).status == 204
    assert await fetch(mara) == 200
    assert (await mara.delete(OWN)).status == 404
    actions = [each["action"] for each in (await mara.get("/api/orgs/acme/audit-logs")).value]
    assert actions[:3] == ["rule.remove", "rule.add", "rule.add"]


@pytest.mark.parametrize(
    "change",
    [
        {"kind": "allow"},
        {"pattern": "hexpm/jason"},
        {"pattern": None},
        {"repository": "hexpm"},
        {"version": "1.0.0"},
        {"requirement": ""},
    ],
)
async def test_only_a_valid_deny_rule_for_the_organization_is_added(mara, change):
    assert (await mara.post(RULES, RULE | change)).status == 422
    assert (await mara.get(RULES)).value == []


async def test_no_one_administers_the_public_repository(mara):
    assert (await mara.post("/api/orgs/hexpm/rules", {"pattern": "jason"})).status == 403
    assert (await mara.delete("/api/orgs/hexpm/rules/deny%20jason")).status == 403


@pytest.mark.parametrize("was_own", [False, True])
@pytest.mark.parametrize("source", ["command", "hub.yaml"])
async def test_a_rule_of_the_hub_stays_the_hubs(mara, node, tmp_path, source, was_own):
    if was_own:
        await mara.post(RULES, RULE)
    if source == "command":
        await node(
            "rules", "deny", "acme/core", "--version", "== 1.0.0", "--reason", RULE["reason"]
        )
    else:
        await apply(node, tmp_path, {"rule": ID, "reason": RULE["reason"]})
    assert (await mara.post(RULES, RULE)).status == 403
    assert (await mara.delete(OWN)).status == 403
    assert (await mara.delete(f"{RULES}/{quote('deny acme/core == 1.0.0', safe='')}")).status == 403
    assert await fetch(mara) == 403


async def test_hub_yaml_neither_exports_nor_prunes_an_organizations_rule(mara, node, tmp_path):
    await apply(node, tmp_path, ID)
    await node("rules", "remove", ID, "--repository", "acme")
    assert (await mara.post(RULES, RULE)).status == 201
    await apply(node, tmp_path)
    exported = await node("export")
    assert ID not in exported.out
    assert "rules that organizations added" in exported.err
    assert await fetch(mara) == 403
    assert (await mara.delete(OWN)).status == 204


async def test_the_copy_that_follows_a_moved_package_is_the_hubs(hub, mara, node):
    await hub.organization("beta", mara)
    await mara.post(RULES, RULE)
    assert (await node("package", "move", "acme/core", "beta")).code == 0
    assert await fetch(mara, repository="beta") == 403
    assert (await mara.delete(OWN.replace("acme", "beta"))).status == 403


async def test_warnings_name_only_visible_packages(hub, mara, node):
    olaf = await hub.user("olaf")
    await hub.organization("beta", olaf)
    await olaf.publish(package("secret"), repository="beta")
    for pattern in ("secret", "secrt", "s*"):
        added = await mara.post(RULES, {"pattern": pattern})
        assert "matches no known package" in added.headers["x-hex-message"]
        assert "beta" not in f"{added.headers} {added.body}"
    assert "acme/core" in (await mara.post(RULES, {"pattern": "cor"})).headers["x-hex-message"]
    await node("rules", "allow", "acme/core", "--version", "== 1.0.0")
    overridden = await mara.post(RULES, {"pattern": "core"})
    assert "still allows acme/core 1.0.0" in overridden.headers["x-hex-message"]


async def test_the_number_of_rules_is_limited(mara, monkeypatch):
    monkeypatch.setattr(organization_rules, "RULES_MAX", 1)
    added = [await mara.post(RULES, each) for each in (RULE, RULE, {"pattern": "web"})]
    assert [each.status for each in added] == [201, 201, 422]


async def test_the_cli_accepts_an_org_admin_key(hub, mara, node):
    async def run(line, preset="org-admin"):
        key = await node("key", "create", "k", "--org", "acme", "--preset", preset)
        environ = {"HEXHUB_API_KEY": key.out.strip()}
        return await node("--hub", hub.url, "rules", *shlex.split(line), **environ)

    deny = "deny acme/core --version '== 1.0.0' --reason Broken"
    for line, preset in (
        (deny, "publish"),
        (deny, "fetch"),
        ("deny jason", "org-admin"),
        ("deny beta/core", "org-admin"),
        ("allow acme/core", "org-admin"),
        ("list", "org-admin"),
    ):
        refused = await run(line, preset)
        assert (refused.code, "org-admin key" in refused.err) == (4, True), refused
    added = await run(deny)
    assert (added.out, added.err) == (f"Added rule '{ID}' for acme\n", "  blocks acme/core 1.0.0\n")
    assert await fetch(mara) == 403
    assert (await run("list --repository acme")).out.split()[-2:] == ["Broken", "organization"]
    assert (await run("remove 'deny acme/core == 1.0.0'")).out == f"Removed rule '{ID}' for acme\n"
    assert await fetch(mara) == 200
    assert (await run(f"remove '{ID}' --repository acme")).code == 3
    await node("rules", "deny", "acme/core")
    refused = await run("remove 'deny acme/core'")
    assert (refused.code, "hub's administrators" in refused.err) == (4, True)
