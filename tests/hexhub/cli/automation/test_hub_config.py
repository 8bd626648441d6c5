"""Exporting, planning, applying and pruning hub.yaml."""

from __future__ import annotations

import json
import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from hexhub.schema import AuditRecord
from tests.hexhub.cli.automation.config_files import CHAT, KEY, WHOLE, write_config
from tests.hexhub.cli.commands import Node, operated
from tests.hexhub.packages import package

PEOPLE = ("mara", "tomas", "yes")
TYPED = (
    "\ufefforganizations:\r\n  acme:\r\n    members: {mara: admin,\tyes: write}\r\n"
    "    quota: {bytes: 10G}\r\nrules: cooldown 7d\r\n"
)


@pytest.fixture(autouse=True)
def secret_file(tmp_path: Path) -> None:
    (tmp_path / "ci.secret").write_text(f"{KEY}\n")


@pytest.fixture
async def node(tmp_path: Path, transport: str) -> AsyncIterator[Node]:
    async with operated(tmp_path / "node", transport, allow_public=False) as opened:
        for name in PEOPLE:
            await opened.hub.user(name)
        yield opened


async def exported(node: Node) -> str:
    printed = await node("export")
    assert printed.code == 0, printed.err
    return printed.out


async def test_an_applied_file_equals_its_export(node: Node, tmp_path: Path) -> None:
    assert await exported(node) == "{}\n"
    file = write_config(tmp_path, WHOLE)
    planned = await node("apply", "-f", file, "--dry-run", "--exit-code", CHAT_HOOK=CHAT)
    assert (planned.code, await exported(node)) == (11, "{}\n"), planned.err
    applied = await node("apply", "-f", file, CHAT_HOOK=CHAT)
    assert (applied.code, applied.out) == (0, planned.out)
    assert "+ member acme yes: write\n" in applied.out
    assert await exported(node) == WHOLE

    again = await node("apply", "-f", file, "--plan", "--exit-code", "--prune")
    assert (again.code, again.out) == (0, "nothing to change\n")


async def test_apply_accepts_human_readable_sizes_and_ambiguous_yaml_names(
    node: Node, tmp_path: Path
) -> None:
    assert (await node("apply", "-f", write_config(tmp_path, TYPED))).code == 0
    found = json.loads((await node("export", "--json")).out)
    assert found["organizations"]["acme"]["members"] == {"mara": "admin", "yes": "write"}
    assert found["organizations"]["acme"]["quota"] == {"bytes": 10 << 30}
    assert found["rules"] == ["cooldown 7d"]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("text", "code", "message"),
    [
        ("organizations:\n  acme:\n    memebers: {}\n", 2, "line 3: unknown key memebers (did"),
        ("rules: [\n", 2, "line 2"),
        ("organizations: {acme: {seats: many}}\n", 2, "'many' is not a whole number"),
        ("rules: []\nrules: []\n", 2, "line 2: rules appears twice"),
        ("issuers: {x: {url: 'https://x.example'}}\n", 2, "kind is missing"),
        ("organizations: {acme: {members: {mara: write}}}\n", 5, "needs a member with the role"),
        ("organizations: {acme: {members: {mara: admin, 'no body': read}}}\n", 5, "acme no body"),
        ("rules: [forbid x]\n", 5, "line 1: rule 'forbid x': kind must be allow, deny"),
        (f"hooks:\n  a:\n    url: {CHAT}\n", 5, "keep it out of the file"),
        ("hooks:\n  a:\n    url: {value: x}\n", 2, "line 3: literal secrets are not allowed"),
        ("hooks:\n  a: {url: 'https://x.example', secret: abc}\n", 2, "use {env: NAME}"),
        ("hooks:\n  a: {url: 'https://x.example', active: maybe}\n", 2, "must be true or false"),
    ],
)
async def test_an_invalid_file_is_reported_and_changes_nothing(
    node: Node, tmp_path: Path, text: str, code: int, message: str
) -> None:
    refused = await node("apply", "-f", write_config(tmp_path, text))
    assert refused.code == code
    assert message in refused.err
    assert await exported(node) == "{}\n"


async def test_prune_removes_only_managed_items(node: Node, tmp_path: Path) -> None:
    await node("org", "create", "acme", "--admin", "mara")
    await node("rules", "deny", "by_hand")
    members = "organizations: {acme: {members: {mara: admin, tomas: read}}}\n"
    await node("apply", "-f", write_config(tmp_path, members + "rules: [deny by_file]\n"))
    await node("apply", "-f", write_config(tmp_path, "reserved_names: [acme_*]\n"))
    before = await exported(node)
    assert "by_file" in before
    pruned = await node(
        "apply", "--prune", "-f", write_config(tmp_path, "reserved_names: [acme_*]\n")
    )
    assert set(pruned.out.splitlines()) == {
        "- member acme tomas",
        "~ member acme mara: admin -> admin (kept as the last administrator, and no longer managed)",
        "- rule hexpm deny by_file",
    }
    assert "by_hand" in await exported(node)


HOOKS = "organizations: {acme: {members: {mara: admin}, hooks: {chat: {%s}}}}"


async def test_apply_requires_a_secret_only_when_its_reference_changes(
    node: Node, tmp_path: Path
) -> None:
    file = write_config(tmp_path, HOOKS % "url: {env: CHAT_HOOK}, secret: {file: ci.secret}")
    assert (await node("apply", "-f", file, CHAT_HOOK=CHAT)).code == 0
    assert CHAT not in await exported(node) + (await node("audit", "export")).out

    changed = await node("apply", "-f", file, CHAT_HOOK=CHAT + "2")
    assert changed.out.count("\n") == 1
    assert ("~ hook acme chat" in changed.out, CHAT in changed.out) == (True, False)
    (tmp_path / "ci.secret").unlink()
    assert (await node("apply", "-f", file)).out == "nothing to change\n"
    elsewhere = write_config(tmp_path, HOOKS % "url: {env: OTHER}")
    refused = await node("apply", "-f", elsewhere)
    assert (refused.code, "the variable OTHER is not set" in refused.err) == (5, True)


async def test_a_manually_created_webhook_is_exported(node: Node, tmp_path: Path) -> None:
    await node("org", "create", "acme", "--admin", "mara")
    await node("hook", "add", CHAT, "--org", "acme")
    text = await exported(node)
    assert "env: HOOK_ACME_2" in text
    assert (await node("apply", "-f", write_config(tmp_path, text))).out == "nothing to change\n"


async def test_apply_merges_the_files_of_a_directory_and_rejects_duplicates(
    node: Node, tmp_path: Path
) -> None:
    write_config(tmp_path / "hub", "organizations: {acme: {members: {mara: admin}}}\n", "acme.yaml")
    write_config(tmp_path / "hub", '{"organizations": {"acme": {"seats": 5}}}', "seats.json")
    assert (await node("apply", "-f", str(tmp_path / "hub"))).code == 0
    assert "seats: 5" in await exported(node)
    write_config(tmp_path / "hub", "organizations: {acme: {seats: 6}}\n", "other.yaml")
    refused = await node("apply", "-f", str(tmp_path / "hub"))
    assert (refused.code, "seats acme: is in two files" in refused.err) == (5, True)


async def test_a_plan_prints_license_and_its_json_has_the_stored_id(node, tmp_path):
    write_config(tmp_path, "rules: [license deny AGPL-*]\n", "rules.yaml")
    plan = "apply", "-f", str(tmp_path / "rules.yaml"), "--plan"
    assert (await node(*plan)).out == "+ rule hexpm license deny AGPL-*: license deny AGPL-*\n"
    [change] = json.loads((await node(*plan, "--json")).out)
    assert change["item"] == "rule hexpm licence deny AGPL-*"


BY_HAND = (
    "org create acme --admin mara",
    "org member add acme tomas --role write",
    "org publishing acme --approvals 1 --secret-scan off",
    "retention set acme --keep 3 --only all",
    "quota set acme --packages 7",
    "rules deny oak --repository acme",
    "rules license deny AGPL-*",
    "rules license allow GPL-3.0 --package mongo_*",
    "rules retired",
    "rules cooldown 36h",
    "rules advisory high",
    "package reserve acme_*",
    "policy put acme strict POLICY",
    "issuer add gitlab https://gitlab.example.com --kind gitlab",
    "publisher add acme/core --claim repository=acme/core --workflow ci.yml",
    "publisher add hexpm/acorn --claim repository=acme/acorn --workflow ci.yml",
    "hook add https://hooks.slack.com/services/T0/B0/abcdef --org acme --event release.*",
    "publisher only hexpm/acorn",
    "package publishing hexpm/acorn --approvals 1 --secret-scan-ignore test/**",
    "retention keep-all hexpm/acorn",
    "notice set Soon --level fatal",
)


async def test_an_export_reproduces_the_configuration_on_a_new_hub(
    node: Node, tmp_path: Path, transport: str
) -> None:
    """Also a new one, where nobody has an account and no package is there."""
    mara = await node.hub.key("mara", "api")
    await node("package", "public", "allow")
    assert (await mara.publish(package("acorn"))).status == 201
    policy = write_config(tmp_path, '{"visibility": "public"}', "policy.json")
    for line in BY_HAND:
        done = await node(*line.replace("POLICY", policy).split())
        assert done.code == 0, (line, done.err)
    text = await exported(node)
    assert json.loads((await node("export", "--json")).out)["packages"]["acorn"] == {
        "trusted_only": True,
        "approvals": 1,
        "secret_scan_ignore": ["test/**"],
        "retention": {"only": "none"},
    }
    variable = re.search(r"HOOK_ACME_\d+", text)
    assert variable is not None
    async with operated(tmp_path / "new", transport, allow_public=False) as new:
        applied = await new("apply", "-f", write_config(tmp_path, text), **{variable[0]: CHAT})
        assert applied.code == 0, applied.err
        assert await exported(new) == text
        await (await new.hub.user("otto")).publish(package("acorn"))
        assert await exported(new) == text


async def test_the_trusted_only_event_names_the_repository(node: Node, tmp_path: Path) -> None:
    text = "organizations: {acme: {members: {mara: admin}, packages: {core: {trusted_only: true}}}}"
    applied = await node("apply", "-f", write_config(tmp_path, text))
    assert applied.code == 0, applied.err
    records = await node.hub.hub.store.transact(lambda tx: list(tx.scan(AuditRecord)))
    (record,) = (row for row in records if row.action == "publisher.only")
    assert record.params == {"package": {"name": "core", "repository": "acme"}, "only": True}
