"""`doctor` lists the outstanding upgrade actions, and both it and `cluster status` the migration."""

import json
from pathlib import Path

import pytest

from cluster import Member
from hexhub import __version__
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import ConnectionFailed
from hexhub.cli.diagnostics import checks_upgrade
from hexhub.cli.framework.node import Failed, Options
from hexhub.domain.core import cluster_version, settings
from hexhub.monitoring.findings import cluster, sso, upgrade
from hexhub.schema import FormerName, Setting, schema
from tests.hexhub.cli.commands import operated, run
from tests.hexhub.cli.diagnostics.stubs import StubTransport
from tests.hexhub.packages import package

pytestmark = pytest.mark.subject("upgrade")

PAGES = sorted((Path(__file__).parents[4] / "docs").glob("*/upgrade-notes.md"))


@pytest.fixture
async def node(tmp_path, transport):
    async with operated(tmp_path, transport) as running:
        yield running


async def report(node):
    return json.loads((await node("doctor", "--json")).out)


async def actions(node):
    return [each["id"] for each in (await report(node))["upgrade_actions"]]


def finding(value, check):
    (found,) = [each for each in value["findings"] if each["check"] == check]
    return found


async def put(node, row):
    await node.hub.hub.store.transact(lambda tx: tx.put(row))


async def created_by(node, release):
    await put(node, Setting(name=settings.FIRST_RELEASE, value=release.encode()))


async def remove_a_name_that_exists_upstream(node):
    now = node.hub.clock.now()
    await put(node, FormerName(name="pine", repository="hexpm", clash="exists", created_at=now))


async def test_a_new_hub_has_no_action_and_no_pending_migration(node):
    value = await report(node)
    assert value["upgrade_actions"] == []
    assert finding(value, "upgrade")["message"] == "no outstanding action was detected"
    assert finding(value, "schema")["level"] == "ok"
    message = finding(value, "schema")["message"]
    assert f"schema {schema.number}, and no migration is pending" in message
    assert f"\n{message}\n" in (await node("cluster", "status")).out
    status = json.loads((await node("cluster", "status", "--json")).out)
    assert (status["first_release"], status["migration"]["pending"]) == (__version__, False)


@pytest.mark.extended
async def test_an_action_applies_only_to_hubs_from_before_its_release(node):
    await remove_a_name_that_exists_upstream(node)
    for release, expected in ((__version__, []), ("0.10.0", []), ("", ["removed_names"])):
        await created_by(node, release)
        assert await actions(node) == expected
        assert finding(await report(node), "name clashes")["level"] == "note"


@pytest.mark.extended
async def test_actions_are_printed_once_after_the_other_findings_until_they_are_done(node):
    await created_by(node, "")
    code = (await node("doctor")).code
    await remove_a_name_that_exists_upstream(node)
    await put(node, Setting(name=settings.SCIM_TOKEN, value=b"without a creator"))
    output = await node("doctor")
    others, names, grants, *summary = output.out.split("\n\n")
    assert [each[:15] for each in summary] == ["Problem: A node" if code else "No check failed"]
    assert output.code == code
    assert "note  upgrade: outstanding actions: 2" in others
    assert "name clashes:" not in others
    assert names.startswith("Upgrade to 0.4.0: Resolve the names")
    assert "(removed_names)\nnote  name clashes:" in names
    assert "sso scim-token" in grants
    value = await report(node)
    assert value["upgrade_actions"][1]["findings"] == [finding(value, "grants")]
    assert set(finding(value, "grants")) == {
        "check",
        "message",
        "level",
        "fix",
        "members",
    }

    assert (await node("package", "allow", "hexpm/pine", "--wins", "upstream")).code == 0
    assert await actions(node) == ["unknown_creators"]


async def test_an_outside_owner_is_an_action_only_at_the_full_level(node):
    await created_by(node, "")
    mara = await node.hub.user("mara")
    await node.hub.user("olaf")
    await node.hub.organization("acme", mara)
    await mara.publish(package("acorn"))
    await mara.put("/api/packages/acorn/owners/acme", {"transfer": True})
    for level, expected in (("full", ["outside_owners"]), ("maintainer", [])):
        assert (await mara.put("/api/packages/acorn/owners/olaf", {"level": level})).status < 300
        assert await actions(node) == expected


@pytest.mark.extended
@pytest.mark.parametrize(
    ("route", "about", "error"),
    [
        ("/names/withheld", "names", ConnectionFailed("timed out")),
        ("/keys/narrowed", "keys", Failed("no such route", ExitCode.NOT_FOUND)),
    ],
)
async def test_an_incomplete_check_is_not_a_success(node, monkeypatch, route, about, error):
    def fail(options, method, path, request=Options.request, **more):
        if path in ("/findings", route):
            raise error
        return request(options, method, path, **more)

    monkeypatch.setattr(Options, "request", fail)
    summary = finding(await report(node), "upgrade")
    assert summary["level"] == "note"
    assert summary["message"].endswith(f"did not complete: {about}")


def test_a_stopped_node_is_not_a_success(tmp_path):
    environ = {"DATA_DIR": str(tmp_path), "UPSTREAM_ENABLED": "false"}
    value = json.loads(run("doctor", "--json", stdin="", environ=environ).out)
    assert finding(value, "upgrade")["level"] == "note"


def test_the_sso_and_encryption_checks_name_their_actions():
    rows = [{"name": "vera"}]
    found = [
        *sso.check_deprovisioning(dict.fromkeys(sso.GAPS, rows)),
        *sso.check_encrypted_values({"stale": False, "unreadable": rows}),
    ]
    assert list(checks_upgrade.list_outstanding(found)) == [
        "restricted_accounts",
        "earlier_issuers",
        "detached_accounts",
        "unreadable_values",
    ]


@pytest.mark.parametrize(("other", "action"), [("0.4.0", "mixed_versions"), ("", "")])
def test_an_unknown_version_is_not_an_action(other, action):
    members = [{"name": "a", "version": "0.5.0"}, {"name": "b", "version": other}]
    assert cluster._versions(members).action == action


def member(name, schema, *, reachable=True, replica=False):
    return Member(name, "follower", reachable, 0, 0, schema=schema, replica=replica)


@pytest.mark.parametrize(
    ("stored", "other", "level", "expected"),
    [
        (4, member("b", 0, reachable=False), "ok", "the oldest release that can open it is 0.4.0"),
        (3, member("b", 3), "note", "waits for b; until then, a member can be downgraded to 0.3.0"),
        (1, member("b", 1), "note", "can be downgraded to 0.1.0"),
        (4, member("b", 5), "note", "the migration to schema 5 waits for a;"),
        (3, member("b", 4, reachable=False), "note", "waits for b;"),
        (3, member("b", 3, replica=True), "note", "waits for b;"),
        (3, member("b", 3, replica=True, reachable=False), "note", "is in progress"),
        (3, member("b", 0, replica=True), "note", "is in progress"),
        (3, member("b", 4), "note", "is in progress, so do not downgrade"),
    ],
)
def test_the_migration_names_the_members_that_it_waits_for(stored, other, level, expected):
    migration = cluster_version.describe_migration(stored, [member("a", 4), other])
    found = upgrade.check_schema({"schema": stored, "quorum": True, "migration": migration})
    assert found.level == level
    assert expected in found.message


def test_an_unknown_migration_is_not_a_success_and_promises_no_downgrade():
    pending = cluster_version.describe_migration(3, [member("a", 4), member("b", 3)])
    for state in ({}, {"schema": 4}, {"schema": 3, "quorum": False, "migration": pending}):
        found = upgrade.check_schema(state)
        assert (found.level, "downgraded" in found.message) == ("note", False)


@pytest.mark.parametrize(
    "inactive",
    [
        {"state": "unjoined", "state_reason": "it left", "next_step": "join"},
        {"suspended": "a copy is running"},
    ],
)
def test_a_node_without_the_current_data_reports_no_success(inactive):
    migration = cluster_version.describe_migration(4, [member("a", 4)])
    schema = upgrade.check_schema({"schema": 4, "migration": migration} | inactive)
    options = Options(None, None)
    options.transport = StubTransport({"/cluster": {"members": []}})
    found = checks_upgrade.review_actions(options, [schema], set())
    assert [(each.about, each.level) for each in found] == [("schema", "note"), ("upgrade", "note")]


def test_the_upgrade_page_marks_each_action_under_its_release():
    sections = "".join(each.read_text() for each in PAGES).split("\n## Upgrade ")[1:]
    for name, action in upgrade.ACTIONS.items():
        if name != "mixed_versions":  # this is the procedure itself
            (text,) = [each for each in sections if action.release in each.partition("\n")[0]]
            assert f"`{name}`" in text
