"""JSON fields have standard names, and both spellings name a license rule."""

import json

import pytest

from hexhub.cli.common.transport import error_message
from tests.hexhub.cli.commands import operated


@pytest.fixture
async def node(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        await node.hub.user("mara")
        assert (await node("org", "create", "acme", "--admin", "mara")).code == 0
        yield node


async def output(node, command):
    return json.loads((await node(*command.split(), "--json")).out)


async def test_json_has_only_the_standard_names(node):
    stats = await output(node, "storage stats")
    assert {"referenced", "pointed_to"} & stats.keys() == {"referenced"}
    key = (await output(node, "key create ci --user mara"))["key"]
    assert {"made_by", "created_by"} & key.keys() == {"created_by"}
    assert (await output(node, "retention set acme --dry-run")).keys() == {"rules", "expiring"}
    for finding in (await output(node, "doctor"))["findings"]:
        assert {"check", "about", "said"} & finding.keys() == {"check"}
    hook = await output(node, "hook add https://hooks.example.org/x")
    assert {"url", "address", "off_because"} & hook.keys() == {"url"}


async def test_audit_export_adds_names_only_on_request_and_verifies_them(node, tmp_path):
    plain = [json.loads(line) for line in (await node("audit", "export")).out.splitlines()]
    exported = await node("audit", "export", "--standard-names")
    records = [json.loads(line) for line in exported.out.splitlines()]
    first = plain[0]
    assert not {"position", "timestamp", "actor"} & first.keys()
    added = {"position": first["place"], "timestamp": first["moment"], "actor": first["by"]}
    assert records[0] == first | added | ({"actor": "anonymous"} if first["by"] == "nobody" else {})

    file = tmp_path / "log.jsonl"
    for change, code in (({}, 0), ({"actor": "user:other"}, 5), ({"position": 9}, 5)):
        file.write_text("\n".join(map(json.dumps, [records[0] | change, *records[1:]])))
        assert (await node("audit", "verify", str(file))).code == code, change


@pytest.mark.parametrize("spelling", ["license", "licence"])
async def test_license_rule_is_removed_by_either_spelling(node, spelling):
    assert (await output(node, "rules license deny MIT"))["id"] == "licence deny MIT"
    assert "license deny MIT" in (await node("rules", "list")).out
    removed = await node("rules", "remove", f"{spelling} deny MIT")
    assert (removed.code, removed.out) == (0, "Removed rule 'license deny MIT'\n")
    again = await node("rules", "remove", f"{spelling} deny MIT")
    assert (again.code, "hexpm has no rule 'license deny MIT'" in again.err) == (3, True)


async def test_permission_error_names_the_owner(node):
    refused = await node("key", "create", "ci", "--user", "mara", "--permission", "package:acme/x")
    assert refused.code == 5
    assert "permission: the key's owner does not own this package" in refused.err


async def test_transfer_on_a_single_node_states_the_reason(node):
    refused = await node("cluster", "transfer")
    assert (refused.code, "is the only member of its cluster" in refused.err) == (6, True)


async def test_an_empty_name_never_selects_the_whole_collection(node):
    await node("package", "public", "refuse")
    for name in ("", "hexpm/"):
        assert (await node("package", "public", "allow", name)).code == 3
    assert "are refused" in (await node("package", "public")).out


def test_nested_errors_are_named_by_their_path():
    errors = {"a": {"b": "is invalid", "c": {"d": "is missing"}}, "licence": "is unknown"}
    assert error_message({"errors": errors}, 422) == (
        "a.b: is invalid; a.c.d: is missing; license: is unknown"
    )
