"""An export, applied to a new hub, reproduces every exported table. Exclusions are declared."""

import ast
import importlib
import json
import re
import shlex
from pathlib import Path
from typing import get_args

import msgspec
import pytest

from hexhub import schema as s
from hexhub.actions.hub_config.webhook_cipher import WebhookCipher
from hexhub.domain.core import settings
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.hub_config.config_items import KINDS
from hexhub.domain.hub_config.table_exports import REPORTED
from hexhub.domain.operations import mirror_settings, upstreams
from hexhub.domain.trusted_publishing import issuers
from hexhub.storage.ownership import ledger
from tests.hexhub.cli.automation.config_files import CHAT, KEY, write_config
from tests.hexhub.cli.automation.exported_tables import EXPORTED, UNREPORTED
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package
from tests.support.source_registry import PEM

pytestmark = pytest.mark.extended

ROOT = Path(__file__).resolve().parents[4]
ENTERPRISE = "https://ghe.corp.example/_services/token"
DEFAULT_ISSUER = f"issuers: {{github: {{url: '{issuers.GITHUB.url}', kind: github}}}}"
POLICY = {
    "description": "Approved dependencies",
    "visibility": "public",
    "repositories": [
        {
            "repository": "hexpm",
            "advisory_min_severity": "high",
            "retirement_reasons": ["security"],
            "cooldown": "7d",
            "overrides": [{"action": "allow", "package": "oak", "requirement": "~> 1.0"}],
        }
    ],
}
COMMANDS = f"""
org member add acme tomas --role write
org create beta --admin tomas
org publishing acme --approvals 1 --secret-scan off --secret-scan-ignore test/** --require-ci-mapping
package publishing hexpm/acorn --approvals 1 --secret-scan-ignore priv/** --require-ci-mapping
retention set acme --keep 3 --keep-days 5 --only all
retention keep-all hexpm/acorn
quota set acme --packages 7 --bytes 1G
quota set hexpm --packages 9
rules deny oak --version '< 1.4.0' --repository acme --reason 'Leaks: tokens'
rules license allow GPL-3.0 --package mongo_*
rules retired
rules cooldown 36h --package phoenix*
rules advisory high
rules allow cowlib --despite CVE-2026-1 --reason 'No fix' --expires 2999-01-01
package reserve acme_*
package allow acme/jason --wins upstream
package allow hexpm/plug --wins own
policy put acme strict FOLDER/policy.json
issuer add github {ENTERPRISE} --kind github
issuer add company https://gitlab.example.com --kind gitlab
publisher add acme/core --claim repository=acme/core --workflow ci.yml --environment live --fetch beta
publisher add hexpm/acorn --issuer company --claim project_path=acme/acorn
publisher only hexpm/acorn
advisory accept acme/shop CVE-2026-1234 --reason Unreachable --expires EXPIRES
sso map developers acme:write
sso map platform --admin
sso exempt tomas
hook add {CHAT} --org acme --event release.* --format teams
mirror source add https://github.com/tailwindlabs
upstream add oban https://repo.example --org acme --public-key FOLDER/key.pem --key-file FOLDER/license --package oban_pro --skip-test
notice set Soon --level fatal
apply -f FOLDER/more.yaml
"""
MANUAL_CHANGES = """
org publishing acme --secret-scan block --approvals 0 --secret-scan-ignore a --no-require-ci-mapping
org publishing acme --immutable-releases
package publishing hexpm/acorn --secret-scan-ignore other/** --approvals 0 --no-require-ci-mapping
retention remove acme
retention remove hexpm/acorn
quota set acme --packages 1
package public refuse
rules advisory low
rules remove 'retired *'
package release acme_*
package disallow acme/jason
policy delete acme strict
publisher only hexpm/acorn --off
issuer remove company
advisory revoke acme/shop CVE-2026-1234
sso map developers acme:read
sso remove platform
sso require off
sso exempt tomas --remove
hook switch HOOK off
hook secret HOOK
hook remove HOOK
mirror source remove https://github.com/tailwindlabs
upstream remove oban --yes
notice clear
"""
ONLY_IN_FILES = """
organizations: {acme: {seats: 9, members: {nora: read}, packages: {core: {trusted_only: true}}}}
hooks: {ci: {url: "https://ci.example.org/hex", secret: {env: CI_SECRET}, active: false}}
sso: {require: 30d}
"""


@pytest.fixture
async def hubs(tmp_path, transport):
    """Two hubs with the same accounts."""
    async with (
        operated(tmp_path / "old", transport) as old,
        operated(tmp_path / "new", transport) as new,
    ):
        for node in (old, new):
            for name in ("mara", "tomas"):
                await node.hub.user(name)
        await run(old, "org create acme --admin mara")
        yield old, new


async def run(node, *lines, **environ):
    for line in lines:
        output = await node(*shlex.split(line), **environ)
        assert output.code == 0, (line, output.err)
    return output


async def copy(old, new, folder, **environ):
    text = (await run(old, "export")).out
    chat_hooks = dict.fromkeys(re.findall(r"HOOK_\w+", text), CHAT)
    await run(new, f"apply -f {write_config(folder, text)}", **chat_hooks, **environ)


def exported_rows(node):
    """Return the preserved fields of the exported rows, with their secrets decrypted."""
    cipher, found = WebhookCipher(node.hub.hub), {}
    with node.hub.hub.store.view() as view:
        for stored, omitted in EXPORTED.items():
            rows = [view.get(s.Setting, stored)] if isinstance(stored, str) else view.scan(stored)
            values = []
            for row in filter(None, rows):
                value = msgspec.structs.asdict(row)
                if stored is s.Hook:
                    value["url"] = cipher.open(row.url)
                if stored is s.NamedUpstream:
                    value["auth_key"] = cipher.open(row.auth_key, upstreams.PURPOSE)
                ignored = ("created_at", "updated_at", *omitted)
                values.append({key: each for key, each in value.items() if key not in ignored})
            found[stored] = sorted(values, key=repr)
    return found


def trusted(node):
    with node.hub.hub.store.view() as view:
        return {row.name: (row.url, row.kind) for row in issuers.list_all(view)}


def written_settings():
    """Return the names that the source passes to `Setting` or `put_once`."""
    found = {settings.KEY_LISTS, *(ledger.PREFIX + kind for kind in get_args(ledger.Kind))}
    for path in (ROOT / "hexhub").rglob("*.py"):
        text = path.read_text()
        if not re.search(r"\bSetting\(name=|\bput_once\b", text):
            continue
        module = importlib.import_module(".".join(path.relative_to(ROOT).with_suffix("").parts))
        for call in filter(lambda each: isinstance(each, ast.Call), ast.walk(ast.parse(text))):
            words = [ast.unparse(each) for each in (call.func, *call.args)]
            if words[0] == "Setting":
                names = [ast.unparse(each.value) for each in call.keywords if each.arg == "name"]
            else:
                names = words[2:3] if "settings.put_once" in words[:2] else []
            # These only pass on names or prefixes that are found elsewhere.
            names = {*names} - {"name", "PREFIX + kind", "row_name(roots)"}
            found |= {eval(each, vars(module)) for each in names}
    return found


def test_every_table_and_setting_is_declared_once():
    declared = [*EXPORTED, *(stored for each in REPORTED for stored in each.stored)]
    declared += [stored for each in UNREPORTED.values() for stored in each]
    existing = ({table.record for table in s.schema} - {s.Setting}) | written_settings()
    assert set(declared) == existing, "update exported_tables.py or table_exports.REPORTED"
    assert len(declared) == len(existing)


def test_the_manual_lists_every_exclusion():
    page = (ROOT / "docs/reference/configuration-as-code.md").read_text().lower()
    section = page.partition("### export exclusions")[2].partition("\n#")[0]
    labels = [*(each.label for each in REPORTED), *UNREPORTED]
    assert [label for label in labels if label.lower() not in section] == []


async def configure(hubs, tmp_path):
    """Give the first hub every kind of item."""
    for node in hubs:
        assert (await (await node.hub.key("mara", "api")).publish(package("acorn"))).status == 201
    files = {"policy.json": json.dumps(POLICY), "key.pem": PEM.decode(), "license": "paid"}
    for name, text in (files | {"more.yaml": ONLY_IN_FILES}).items():
        write_config(tmp_path, text, name)
    expires = f"{hubs[0].hub.hub.now().year + 1}-01-01"
    lines = COMMANDS.replace("FOLDER", str(tmp_path)).replace("EXPIRES", expires)
    await run(hubs[0], *lines.strip().splitlines(), CI_SECRET=KEY)


async def test_a_manual_change_of_every_managed_kind_names_the_file(hubs, tmp_path):
    node, _ = hubs
    await configure(hubs, tmp_path)
    assert "hub.yaml" not in (await run(node, "notice set Later")).err
    await run(node, "org publishing acme --no-immutable-releases")
    await copy(node, node, tmp_path)
    with node.hub.hub.store.view() as view:
        hook = next(row.id for row in view.scan(s.Hook) if row.name)
    warned = ""
    for line in MANUAL_CHANGES.replace("HOOK", hook).strip().splitlines():
        output = await run(node, line)
        assert output.err.count("hub.yaml manages") == 1, line
        warned += output.err
    # test_reported_effects.py covers the first two, and no command changes the others.
    others = {"member", "publisher", "organization", "seats", "removed issuer"}
    assert {kind.word for kind in KINDS if f"'{kind.word}" not in warned} == others
    secrets = {"CI_SECRET": KEY, "REPOSITORY_OBAN_KEY": "paid"}
    assert "manages" not in (await run(node, f"apply -f {tmp_path}/hub.yaml", **secrets)).err


async def test_a_round_trip_preserves_every_exported_field(hubs, tmp_path):
    old, new = hubs
    await configure(hubs, tmp_path)
    before = exported_rows(old)
    for stored, rows in before.items():
        assert rows, f"add a command that fills {stored}"
        for field in msgspec.structs.fields(s.Setting if isinstance(stored, str) else stored):
            default = field.default if field.default_factory is msgspec.NODEFAULT else {}
            if field.name in rows[0]:
                assert any(row[field.name] != default for row in rows), f"set {stored} {field.name}"

    await copy(old, new, tmp_path, CI_SECRET=KEY, REPOSITORY_OBAN_KEY="paid")
    assert exported_rows(new) == before
    with new.hub.hub.store.view() as view:
        assert view.get(s.Package, "hexpm", "acorn").trusted_only  # in an excluded table


@pytest.mark.parametrize(
    "change",
    [
        f"issuer add github {ENTERPRISE} --kind github",
        f"issuer add github {issuers.GITHUB.url} --kind generic",
        "issuer remove github",
    ],
)
async def test_a_changed_built_in_issuer_survives(hubs, tmp_path, change):
    old, new = hubs
    await run(old, change)
    if issuers.GITHUB.url not in change:
        await run(old, f"issuer add actions {issuers.GITHUB.url} --kind github")
    await copy(old, new, tmp_path)
    assert trusted(new) == trusted(old)
    assert exported_rows(new) == exported_rows(old)
    again = await run(new, f"apply --prune -f {tmp_path}/hub.yaml")
    assert again.out == "nothing to change\n"


async def test_pruning_with_an_export_retains_the_default_issuer(hubs, tmp_path):
    node, _ = hubs
    await run(node, "issuer remove github")
    await run(node, f"issuer add github {issuers.GITHUB.url} --kind github")
    assert "issuers" not in (await run(node, "export")).out
    await run(node, f"apply -f {write_config(tmp_path, DEFAULT_ISSUER)}")
    await run(node, f"apply --prune -f {write_config(tmp_path, (await run(node, 'export')).out)}")
    assert "github" in trusted(node)


async def test_a_file_without_the_new_keys_prunes_only_managed_exceptions(hubs, tmp_path):
    node, _ = hubs
    await run(node, "package allow acme/jason --wins own")
    text = "removed_issuers: [github]\nallowed_names: {plug: own}"
    await run(node, f"apply -f {write_config(tmp_path, text)}")
    pruned = await run(node, f"apply --prune -f {write_config(tmp_path, 'rules: [retired]')}")
    assert pruned.out == "+ rule hexpm retired *: retired\n- allowed name hexpm plug\n"
    assert [row["name"] for row in exported_rows(node)[s.AllowedName]] == ["jason"]
    assert trusted(node) == {}
    await run(node, f"apply -f {write_config(tmp_path, DEFAULT_ISSUER)}")
    assert "github" in trusted(node)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("removed_issuers: [github]", "a publisher of acme/core uses this issuer"),
        ("removed_issuers: [company]", "is not a built-in issuer"),
        (f"removed_issuers: [github]\n{DEFAULT_ISSUER}", "is also in removed_issuers"),
        ("allowed_names: {plug: theirs}", "allowed name hexpm plug"),
        (f"allowed_names: {{{'x' * 600}: own}}", "allowed name hexpm xxx"),
    ],
    ids=["used", "not built in", "contradictory", "winner", "name"],
)
async def test_an_invalid_item_is_refused(hubs, tmp_path, text, message):
    node, _ = hubs
    await run(node, "publisher add acme/core --claim repository=acme/core")
    before = exported_rows(node)
    refused = await node("apply", "-f", write_config(tmp_path, text))
    assert (refused.code, message in refused.err) == (5, True), refused.err
    assert exported_rows(node) == before


async def test_an_export_names_only_the_exclusions_in_use(hubs):
    node, _ = hubs
    store, now = node.hub.hub.store, node.hub.hub.now()
    await run(node, "publisher add acme/core --claim repository=acme/core")

    async def edit_publisher(**fields):
        await store.transact(
            lambda tx: tx.put(msgspec.structs.replace(next(tx.scan(s.Publisher)), **fields))
        )

    paused = mirror_settings.MirrorSettings(paused=True)
    for label, change in {
        "CI login mappings": lambda: run(node, "issuer map github tlee tomas"),
        "network rules": lambda: run(node, "network block 203.0.113.0/24"),
        "generated webhook secrets": lambda: run(node, f"hook add {CHAT}"),
        "pinned repository IDs": lambda: edit_publisher(pinned={"repository_id": "1"}),
        "mirror settings": lambda: store.transact(mirror_settings.put, OPERATOR, paused, now),
    }.items():
        assert label not in (await run(node, "export")).err
        await change()
        assert label in (await run(node, "export")).err
    printed = await run(node, "export --json")
    assert "note: the export omits this hub's signing key, accounts, " in printed.err
    assert list(json.loads(printed.out)) == ["organizations", "public_packages", "hooks"]


async def test_a_preview_prints_only_the_changed_fields(hubs, tmp_path, upstream_keys):
    node, _ = hubs
    upstream = {"url": "https://a.example", "org": "acme", "public_key": PEM.decode()}

    def file(**changes):
        return write_config(tmp_path, json.dumps({"upstreams": {"oban": upstream | changes}}))

    await run(node, f"apply -f {file(key={'env': 'LICENSE'})}", LICENSE="paid")
    moved = await run(node, f"apply --plan -f {file(url='https://b.example')}")
    assert moved.out == "~ upstream oban: url https://a.example -> https://b.example, key removed\n"
    other = upstream_keys[1].read_text()
    rekeyed = await run(node, f"apply --plan -f {file(public_key=other, packages=['oban_pro'])}")
    assert (
        rekeyed.out == '~ upstream oban: public_key changed, packages (not set) -> ["oban_pro"]\n'
    )
