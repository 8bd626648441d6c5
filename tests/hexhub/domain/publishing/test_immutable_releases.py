"""The publishing rule that limits replacing and reverting, and the email about both."""

import ast
from datetime import timedelta
from pathlib import Path

import pytest
import yaml

import hexhub
from hexhub import schema as s
from hexhub.domain.publishing import admission
from hexhub.services.mail import text
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.domain.cascade.table_rows import rows
from tests.hexhub.packages import Requirement, docs, package
from tests.hexhub.sites.api.approvers import PASSWORD, approver, require_approvals
from tests.support.locks import mix_lock

pytestmark = pytest.mark.extended

CORE = "/api/repos/acme/packages/core/releases/1.0.0"
RULE = 'acme has the publishing rule "immutable releases". Publish a new version, or retire'
CHANGED = package("core", text="changed")


@pytest.fixture
async def node(tmp_path):
    async with operated(tmp_path) as node:
        yield node


@pytest.fixture
def hub(node):
    return node.hub


@pytest.fixture
async def mara(hub):
    mara = await hub.user("mara", password=PASSWORD)
    await hub.organization("acme", mara)
    assert (await mara.publish(package("core"), repository="acme")).status == 201
    return mara


def is_immutable(hub):
    return any(row.immutable_releases for row in rows(hub, s.PublishingRules))


async def test_a_release_is_immutable_after_its_window(hub, mara):
    hub.clock.ahead += timedelta(hours=23)
    assert (await mara.publish(package("core", text="early"), repository="acme")).status == 200
    await mara.publish(package("core"), repository="acme")
    hub.clock.ahead += timedelta(hours=2)
    for refused in (await mara.publish(CHANGED, repository="acme"), await mara.delete(CORE)):
        assert (refused.status, RULE in refused.errors["inserted_at"]) == (422, True)
    assert (await mara.get("/repos/acme/tarballs/core-1.0.0.tar")).body == package("core")

    assert (await mara.post(f"{CORE}/docs", data=docs())).status == 201
    assert (await mara.post(f"{CORE}/retire", {"reason": "other"})).status == 204
    assert (await mara.publish(package("core", "2.0.0"), repository="acme")).status == 201
    assert (await mara.delete(CORE.replace("1.0.0", "2.0.0"))).status == 204


async def test_a_hub_administrator_can_still_remove_a_release(node, hub, mara):
    hub.clock.ahead += timedelta(days=2)
    removed = await node("package", "remove", "acme/core", "--reason", "Malware", "--yes")
    assert (removed.code, rows(hub, s.Release)) == (0, [])


async def test_a_retry_needs_only_the_permission_to_publish(hub, mara):
    reader = await hub.user("olaf")
    await mara.post("/api/orgs/acme/members", {"name": "olaf", "role": "read"})
    hub.clock.ahead += timedelta(days=2)
    before = hub.hub.store.applied
    assert (await mara.publish(package("core"), repository="acme", replace=None)).status == 200
    assert hub.hub.store.applied == before
    assert (await reader.publish(package("core"), repository="acme")).status in (403, 404)


async def test_an_imported_release_has_no_window(node, hub, mara, tmp_path):
    (tmp_path / "old/tarballs").mkdir(parents=True)
    (tmp_path / "old/tarballs/oak-1.0.0.tar").write_bytes(package("oak"))
    await node("import", "static", str(tmp_path / "old"), "--repository", "acme", "--user", "mara")
    replaced = await mara.publish(package("oak", text="changed"), repository="acme")
    for refused in (replaced, await mara.delete(CORE.replace("core", "oak"))):
        assert "never an imported one" in refused.errors["inserted_at"]


async def test_approvals_neither_outlast_nor_restart_the_window(hub, mara):
    olaf = await approver(hub, "olaf")
    await mara.post("/api/orgs/acme/members", {"name": "olaf", "role": "admin"})
    await require_approvals(hub, 1)
    created_at = rows(hub, s.Release)[0].created_at
    for hours, status in ((23, 200), (2, 422)):
        await mara.publish(package("core", text=str(hours)), repository="acme")
        (staged,) = rows(hub, s.StagedRelease)
        await mara.publish(package("core", text=str(hours)), repository="acme", replace=None)
        assert rows(hub, s.StagedRelease) == [staged]
        hub.clock.ahead += timedelta(hours=hours)
        checksum = staged.release.outer_checksum.hex()
        assert (await olaf(CORE, checksum=checksum)).status == status
        assert rows(hub, s.Release)[0].created_at == created_at
    announced = [row for row in rows(hub, s.Mail) if row.template == "release_published"]
    assert sum(bool(dict(row.values)["replaced_at"]) for row in announced) == 1


async def test_every_interface_changes_the_rule_with_an_audit_record(node, hub, mara):
    await (browser := Browser(hub)).sign_in("mara", PASSWORD)
    await node("org", "publishing", "acme", "--no-immutable-releases")
    assert not is_immutable(hub)
    page = await browser.get("/orgs/acme/publishing")
    assert 'name="immutable_releases"' in page.text
    await browser.submit(page, "/orgs/acme/publishing", approvals="0", immutable_releases="true")
    assert is_immutable(hub)
    await mara.request("PATCH", "/api/orgs/acme/publishing", json={"immutable_releases": False})
    assert not is_immutable(hub)
    records = [row.params for row in rows(hub, s.AuditRecord) if row.action == "publishing.change"]
    assert [each["immutable_releases"] for each in records] == [False, True, False]


@pytest.mark.parametrize("value", [False, True])
async def test_a_hub_yaml_that_omits_the_rule_leaves_it_unchanged(node, hub, mara, tmp_path, value):
    await hub.make_mutable("acme")
    file = tmp_path / "hub.yaml"
    for publishing in ({"immutable_releases": value}, {"secret_scan": "block"}):
        file.write_text(yaml.safe_dump({"organizations": {"acme": {"publishing": publishing}}}))
        assert (await node("apply", "-f", str(file), "--prune")).code == 0
        assert is_immutable(hub) == value
    assert ("immutable_releases: false" in (await node("export")).out) == (not value)


@pytest.mark.parametrize("verb", ["reverted", "replaced"])
async def test_the_email_names_the_pins_that_its_recipient_can_see(hub, mara, verb):
    olaf = await hub.user("olaf")
    await hub.organization("beta", olaf)
    for version in ("1.0.0", "1.1.0"):
        await mara.publish(package("oak", version))
    await mara.put("/api/packages/oak/owners/olaf", {"level": "full"})
    for name, requirement in (("exact", "== 1.1.0"), ("loose", "~> 1.0")):
        needs = {"oak": Requirement(requirement, repository="hexpm")}
        await mara.publish(package(name, requirements=needs), repository="acme")
    await olaf.put("/api/orgs/beta/projects/shop/lock", data=mix_lock({"oak": "1.1.0"}))
    earlier = rows(hub, s.Mail)
    if verb == "reverted":
        assert (await mara.delete("/api/packages/oak/releases/1.1.0")).status == 204
    else:
        assert (await mara.publish(package("oak", "1.1.0", "changed"))).status == 200
    listed = []
    for mail in (each for each in rows(hub, s.Mail) if each not in earlier):
        email = text.render_email(mail.template, mail.values, "https://hub.example")
        assert email.subject.endswith(f"oak v1.1.0 {verb}")
        listed.append([line for line in email.text.splitlines() if line.startswith("- ")])
    assert sorted(listed) == [["- package acme/exact 1.0.0"], ["- project beta/shop (main)"]]


CHECKED = {
    "approvals.publish": ("approvals.publish", "admission.check"),
    "approvals._publish_approved": ("approvals.approve", "_check_admission"),
    "imports.import_release": ("imports.check_release", "admission.check"),
    "retention.restore": ("retention.restore", "admission.check"),
    "releases.revert": ("releases.revert", "admission.require_mutable"),
}
"""The paths that the rule covers, each with the function and the call that apply it."""
EXEMPT = {
    "its callers are checked": "releases.put",
    "the tarball is unchanged": """docs.put releases._set_retirement imports.repair_requirements
        approvals_results.conclude client_limits._record""",
    "retention": "retention.expire",
    "a hub administrator's removal": "removals.remove_release removals.withdraw removals.delete_rows",
    "a hub administrator's move": """package_moves._switch package_moves.advance
        package_moves._copy_releases package_moves._update_copies""",
    "a step of the deletions above": "table_lifecycles._delete_alone",
    "writes another table": """advisories.add_statements approvals._stage approvals.approve
        approvals_results.discard download_history.record
        project_alerts.add_to_digests scim._create_account secret_scans.save_results""",
}


def calls_by_function():
    for path in Path(hexhub.__file__).parent.rglob("*.py"):
        source = path.read_text("utf-8")
        for function in ast.walk(ast.parse(source)) if "elease" in source else ():
            if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef):
                calls = [each for each in ast.walk(function) if isinstance(each, ast.Call)]
                yield path.stem, function, calls


def is_writer(module, function, calls):
    """Types are unknown here, so any write counts in a function that handles a release."""
    called = {ast.unparse(each.func) for each in calls}
    nodes = list(ast.walk(function))
    names = {each.id for each in nodes if isinstance(each, ast.Name)}
    names |= {each.attr for each in nodes if isinstance(each, ast.Attribute)}
    writes = called & {"tx.put", "tx.delete", "cascade.delete", "cascade.cascade_versions"}
    handles = names & {"Release", "release", "stored_releases", "get_release"}
    return bool(writes and handles) or ("put" if module == "releases" else "releases.put") in called


def test_every_function_that_writes_or_deletes_a_release_is_accounted_for():
    functions = {f"{each[0]}.{each[1].name}": each for each in calls_by_function()}
    writers = {name for name, each in functions.items() if is_writer(*each)}
    assert writers == {*CHECKED, *" ".join(EXEMPT.values()).split()}
    for name, (checker, call) in CHECKED.items():
        assert call in {ast.unparse(each.func) for each in functions[checker][2]}, name


def test_every_new_tarball_passes_the_rule():
    actions = dict(admission.CHECKS)[admission._check_replacement]
    exempt = admission.Action.REPEAT | admission.Action.DOCS | admission.Action.IMPORT_DOCS
    assert actions == ~exempt
