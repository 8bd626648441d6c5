"""`serve --dry-run` predicts which cached downloads the upgraded node refuses."""

import hashlib
import json
import re

import pytest

from hexhub import __version__
from hexhub.cli.server import upgrade_preview
from hexhub.domain.core.cluster_version import SCHEMA_OF_RELEASE
from hexhub.mirror.operator_tasks import blocked_preview
from tests.end_to_end.support.mirror_settings import mirroring
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.packages import package
from tests.support import members
from tests.support.node import ROOT, RunningNode
from tests.upgrade import releases
from tests.upgrade.dry_runs import dry_run
from tests.upgrade.saved_stores import read_files

TARBALLS = {
    "acorn-1.0.0": package("acorn"),
    "denied-1.0.0": package("denied"),
    "exempt-1.0.0": package("exempt", licenses=("GPL-3.0-only",)),
    "relicensed-1.0.0-rc.1": package("relicensed", "1.0.0-rc.1", licenses=("GPL-3.0-only",)),
    "relicensed-2.0.0": package("relicensed", "2.0.0", licenses=("MIT",)),
    "young-1.0.0": package("young"),
}
RULES = (
    "advisory low",
    "deny denied",
    "allow exempt",
    "license deny GPL-3.0-only",
    "cooldown 7d --package young",
)
BLOCKED = TARBALLS.keys() - {"exempt-1.0.0", "relicensed-2.0.0"}


@pytest.fixture(scope="module")
def settings(tmp_path_factory):
    folder = tmp_path_factory.mktemp("upstream")
    upstream = RunningNode(folder, {})
    upstream.create_user("mara")
    key = upstream.create_key("mara", "api")
    for tarball in TARBALLS.values():
        upstream.must_publish(tarball, key)
    (folder / "key.pem").write_text(upstream.public_key())
    yield mirroring(upstream.url, folder / "key.pem")
    upstream.stop()


@pytest.fixture
def node(release, settings, tmp_path):
    """A stopped node of an earlier release, which cached each tarball before it had rules."""
    node = RunningNode(tmp_path, settings, releases.check_out(release))
    try:
        assert refused(node) == set()
        (tmp_path / "osv.json").write_text(json.dumps(advisory()))
        node.command("advisory", "import", str(tmp_path / "osv.json"))
        for rule in RULES:
            node.command("rules", *rule.split())
    finally:
        assert node.stop() == 0
    node.root = ROOT
    return node


def refused(node):
    statuses = {name: node.request("GET", f"/repo/tarballs/{name}.tar").status for name in TARBALLS}
    assert set(statuses.values()) <= {200, 403}
    return {name for name, status in statuses.items() if status == 403}


def listed(node, key):
    rows = json.loads(dry_run(node, "--json"))[key]
    return {f"{each['package']}-{each['version']}" for each in rows}


@releases.previous_and(releases.V0_4_0, releases.V0_3_0, releases.V0_5_0, releases.V0_6_0)
def test_the_preview_matches_the_upgraded_node(node, release, tmp_path):
    before = {path: path.read_bytes() for path in read_files(tmp_path / "data")}
    assert (listed(node, "blocked_releases"), listed(node, "unchecked_releases")) == (
        BLOCKED,
        set(),
    )
    text = dry_run(node)
    assert "hexpm/relicensed 1.0.0-rc.1" in text
    with_actions = {
        each.release for each in upgrade_preview.actions_after(releases.PREVIOUS_VERSION)
    }
    assert (f"actions for {__version__}" in text) == bool(with_actions)
    assert "These results change" in text
    assert "](" not in text
    assert text.count("deny denied") == 1
    assert (f"before {releases.PREVIOUS_VERSION}, also" in text) == (release != releases.PREVIOUS)
    assert {path: path.read_bytes() for path in read_files(tmp_path / "data")} == before

    node.restart()
    try:
        assert refused(node) == BLOCKED
    finally:
        assert node.stop() == 0
    # Only a migration leaves evidence in the data that a release has run.
    remaining = {each["release"] for each in json.loads(dry_run(node, "--json"))["actions"]}
    assert remaining == with_actions - SCHEMA_OF_RELEASE.keys()


def test_actions_before_the_upgrade_are_marked_and_listed_first():
    actions = [each for each in upgrade_preview.actions_after("0.6.0") if each.release == "0.7.0"]
    is_before = [each.action.startswith("Before: ") for each in actions]
    assert (is_before[0], is_before[-1]) == (True, False)
    assert is_before == sorted(is_before, reverse=True)
    assert actions[0].condition == "Any hub"
    assert "If you use" not in {each.condition for each in actions}


def printed(release):
    notes = dict(upgrade_preview.notes_after("0"))
    return "\n".join(upgrade_preview._describe_notes(release, notes[release]))


@pytest.mark.parametrize(
    ("release", "notes"), [*upgrade_preview.notes_after("0")], ids=lambda text: text[:6]
)
def test_every_word_of_a_release_is_printed(release, notes):
    without_heads = re.sub(r"(?m)^\|.*\n\|---.*$", "", notes).replace(" |", " ").replace("\n|", " ")
    words = iter(printed(release).split())
    assert [word for word in without_heads.split() if word not in words] == []


def test_the_actions_of_this_release_are_printed_as_plain_text(monkeypatch):
    monkeypatch.setattr(upgrade_preview, "__version__", "0.8.0")
    text = printed("0.8.0")
    assert ("actions for 0.8.0" in text, "- Scheduled backups" in text) == (True, True)
    assert "](" not in text


def test_a_release_may_require_no_action(tmp_path, monkeypatch):
    (page := tmp_path / "upgrade.md").write_text("# Upgrade\n\n## Upgrade to 9.0.0\n\nNo action.\n")
    monkeypatch.setattr(upgrade_preview, "PAGES", [str(page)])
    assert list(upgrade_preview.actions_after("0.1.0")) == []


@releases.previous_and(releases.V0_5_0, releases.V0_6_0)
def test_a_release_that_was_not_evaluated_is_reported(node, release, tmp_path, monkeypatch):
    [file] = tmp_path.rglob(hashlib.sha256(TARBALLS["relicensed-1.0.0-rc.1"]).hexdigest())
    file.unlink()
    # Since 0.7.0, adding the rule records the license, so the tarball is not needed.
    unchecked = {"relicensed-1.0.0-rc.1"} if releases.is_before(release, releases.V0_7_0) else set()
    assert listed(node, "unchecked_releases") == unchecked
    assert listed(node, "blocked_releases") == BLOCKED - unchecked

    monkeypatch.setattr(blocked_preview, "TIME_LIMIT_S", 0)
    assert listed(node, "unchecked_releases") == TARBALLS.keys()
    assert "no rule blocks" not in dry_run(node)


@releases.previous_and(releases.V0_5_0, releases.V0_6_0)
def test_the_cache_of_a_disabled_mirror_is_not_reported_as_allowed(node):
    node.environment["UPSTREAM_ENABLED"] = "false"
    assert listed(node, "unchecked_releases") == TARBALLS.keys()
    assert "no rule blocks" not in dry_run(node)
    assert upgrade_preview.MEMBER_NOTE not in dry_run(node)


def test_a_member_states_that_its_data_can_be_outdated(tmp_path):
    nodes = members.start(tmp_path, 2, HEXHUB_README_PICTURES="false")
    try:
        nodes.wait_until_healthy()
    finally:
        for each in nodes:
            each.stop()
    assert upgrade_preview.MEMBER_NOTE in dry_run(nodes.nodes[0])
