"""`doctor` and `cluster status` on the data, members and CLI of earlier releases."""

import json

import pytest

from hexhub.schema import schema
from tests.support.members import start
from tests.support.node import ROOT, RunningNode
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, upgrade_stopped
from tests.upgrade.saved_stores import FORMATS, unpack
from tests.upgrade.write import ARCHIVES, SECRET

MIGRATED = f"the data is at schema {schema.number}, and no migration is pending"
RECORDED_VERSIONS = [
    version
    for commit, version in releases.VERSIONS.items()
    if not releases.is_before(commit, releases.V0_5_0)
]
"""These releases record that they created a hub."""


def report(node):
    value = json.loads(node.try_command("doctor", "--json").stdout)
    findings = {each["check"]: each for each in value["findings"]}
    return findings, [each["id"] for each in value.get("upgrade_actions", ())]


@pytest.mark.parametrize("number", FORMATS)
def test_saved_data_is_migrated_and_every_action_is_checked(number, tmp_path):
    unpack(ARCHIVES / f"format-{number}.tar.gz", tmp_path / "data")
    node = RunningNode(tmp_path, {"SECRET_KEY_BASE": SECRET, "HEXHUB_README_PICTURES": "false"})
    try:
        version = number.partition("-")[2]
        has_chosen = releases.SCHEMAS.get(version, 0) >= releases.SCHEMAS["0.12.0"]
        assert report(node)[1] == ([] if has_chosen else ["public_packages"])
        node.allow_public_packages()
        findings, actions = report(node)
        assert findings["schema"]["message"].startswith(MIGRATED)
        assert (findings["upgrade"]["level"], actions) == ("ok", [])
        recorded = version if version in RECORDED_VERSIONS else ""
        assert node.operator("GET", "/cluster")["first_release"] == recorded
    finally:
        assert node.stop() == 0


@releases.previous
def test_a_rolling_upgrade_reports_the_migration(tmp_path, release):
    old = releases.check_out(release)
    members = start(tmp_path, 2, root=old, CLUSTER_EXPECT="2", HEXHUB_README_PICTURES="false")
    try:
        members.wait_until_healthy()
        first, last = members
        upgrade(first, members)
        waiting = f"to schema {schema.number} waits for hub2; until then, a member can be downgraded to {releases.PREVIOUS_VERSION}"
        assert waiting in first.command("cluster", "status")
        findings, actions = report(first)
        assert waiting in findings["schema"]["message"]
        assert actions == ["mixed_versions"]

        last.root = ROOT  # only the CLI
        assert report(last)[0]["schema"]["level"] == "note"

        upgrade(last, members)
        until(lambda: MIGRATED in first.try_command("cluster", "status").text, "the migration")
        first.root = old  # only the CLI
        assert "has a quorum" in first.command("cluster", "status")
        assert report(first)[0]["versions"]["level"] == "ok"
    finally:
        members.stop()


def test_an_action_is_reported_until_its_command_has_run(tmp_path):
    old = releases.check_out(releases.V0_3_0)
    members = start(tmp_path, 2, root=old, CLUSTER_EXPECT="2", HEXHUB_README_PICTURES="false")
    try:
        members.wait_until_healthy()
        first, _ = members
        client = "client add portal --redirect-uri https://portal.example/back --scope api:read"
        first.command(*client.split())
        upgrade_stopped(members)
        assert report(first)[1] == ["unknown_creators"]
        command = report(first)[0]["grants"]["fix"].partition(": hexhub ")[2]
        first.command(*command.split())
        findings, actions = report(first)
        assert (findings["upgrade"]["level"], actions) == ("ok", [])
    finally:
        members.stop()
