"""Data of earlier versions is opened, read and written by this one; data of later ones is refused."""

from __future__ import annotations

import json
import os
import sys
from datetime import datetime
from pathlib import Path

import pytest
from click.testing import CliRunner

from hexhub.cli import hexhub
from hexhub.clock import utc_now
from hexhub.schema import schema
from tests.hexhub.packages import package
from tests.support.members import Members, start
from tests.support.node import ROOT, RunningNode, run
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.raised import raise_numbers
from tests.upgrade.saved_stores import FORMATS, check, read_files, unpack
from tests.upgrade.write import ACKNOWLEDGED, ARCHIVES, MOVED_VERSIONS, PASSPHRASE, SECRET, fill

WITH_UNFINISHED_MOVE = [
    name for name in FORMATS if releases.SCHEMAS.get(name.partition("-")[2], 1) >= 4
]


def check_controls(node: RunningNode) -> None:
    """Everything that `enable_controls` configured is still in force."""
    key = node.create_key("mara", "api", name="controls after")
    assert node.publish(package("trusted", "1.1.0"), key).status == 403
    staged = "/tarballs/reviewed-1.1.0.tar"
    assert node.request("GET", staged).status == 404
    node.command("package", "approve", "hexpm/reviewed", "1.1.0")
    assert node.request("GET", staged).body == package("reviewed", "1.1.0")
    assert "AGPL-*" in node.command("rules", "list")
    assert "acme" in node.command("retention", "list")
    assert "release.retire" in node.command("hook", "list")


def check_move(node: RunningNode, started_at: datetime) -> None:
    """This process finishes the move that `stop_during_move` started."""

    def find_ended_move():
        jobs = node.operator("GET", "/jobs")
        return next(
            (job for job in jobs if job["kind"] == "package move" and job["ended_at"]), None
        )

    job = until(find_ended_move, "the move has ended")
    assert job["state"] == "done"
    assert datetime.fromisoformat(job["ended_at"]) > started_at
    key = node.create_key("mara", "api", "repositories", name="moved")
    for version in MOVED_VERSIONS:
        path = f"tarballs/moving-{version}.tar"
        assert node.request("GET", f"/repos/zenith/{path}", key=key).body == package(
            "moving", version
        )
        assert node.request("GET", f"/repos/acme/{path}", key=key).status == 404
    node.must_publish(package("moving", "2.0.0"), key, "zenith")  # its locks are released


def test_the_current_journal_format_has_a_fixture() -> None:
    from cluster.consensus.journal import FORMAT

    assert int(FORMATS[-1].partition("-")[0]) >= FORMAT


@pytest.mark.parametrize("number", FORMATS)
def test_a_store_of_an_earlier_format_is_opened(number: str, tmp_path: Path) -> None:
    unpack(ARCHIVES / f"format-{number}.tar.gz", tmp_path / "data")
    started_at = utc_now()
    node = RunningNode(tmp_path, {"SECRET_KEY_BASE": SECRET})
    try:
        assert node.fingerprint() == (ARCHIVES / f"fingerprint-{number}").read_text().strip()
        check(node)
        assert node.operator("GET", "/cluster")["schema"] == schema.number
        if number != "1":
            check_controls(node)
        if number in WITH_UNFINISHED_MOVE:
            check_move(node, started_at)
    finally:
        assert node.stop() == 0


@pytest.mark.parametrize("number", FORMATS)
def test_acknowledged_writes_survive_a_crash_and_an_upgrade(number: str, tmp_path: Path) -> None:
    unpack(ARCHIVES / f"killed-{number}.tar.gz", tmp_path / "data")
    acknowledged = json.loads((tmp_path / "data" / ACKNOWLEDGED).read_text())
    assert len(acknowledged) >= 24
    node = RunningNode(tmp_path, {"SECRET_KEY_BASE": SECRET})
    try:
        for name in acknowledged:
            assert node.request("GET", f"/tarballs/{name}-1.0.0.tar").body == package(name)
        check(node)
    finally:
        assert node.stop() == 0


def test_every_format_version_can_be_incremented(tmp_path: Path) -> None:
    """The next release opens the current data, and this release refuses the next one's."""
    tomorrow = raise_numbers(tmp_path / "tomorrow")
    unpack(ARCHIVES / f"killed-{FORMATS[-1]}.tar.gz", tmp_path / "data")
    environment = {"PATH": os.environ["PATH"], "DATA_DIR": str(tmp_path / "data")}
    foreseen = run(
        [sys.executable, "-m", "hexhub", "serve", "--dry-run"],
        cwd=tomorrow,
        environment=environment,
    )
    assert "to format 2, which older versions refuse\non startup, in this order" in foreseen.text
    node = RunningNode(tmp_path, {"SECRET_KEY_BASE": SECRET}, tomorrow)
    try:
        check(node)
        passphrase = tmp_path / "passphrase"
        passphrase.write_text(PASSPHRASE)
        created = ("backup", "create", str(tmp_path / "made"), "--passphrase-file", str(passphrase))
        node.command(*created)
        node.root = ROOT  # only the CLI: the node keeps running
        rejected = node.try_command(*created, "--force")
        assert (rejected.code, "the tables were not checked" in rejected.text) == (0, True), (
            rejected.text
        )
        node.root = tomorrow
        node.kill()
        node.restart()
        assert node.request("GET", "/tarballs/decimal-1.2.0.tar").status == 200
    finally:
        assert node.stop() == 0
    node.root = ROOT
    refused = node.try_command("serve")
    assert refused.code != 0
    assert "format 2, this program knows 1" in refused.text
    node.environment["DATA_DIR"] = str(tmp_path / "restored")
    restore = ("backup", "restore", str(tmp_path / "made"), "--passphrase-file", str(passphrase))
    assert "is from a newer HexHub" in node.try_command(*restore).text
    node.root = tomorrow
    old = str(ARCHIVES / f"backup-{FORMATS[-1]}.tar.gz")
    node.command("backup", "restore", old, *restore[3:])
    node.restart()
    try:
        check(node)
    finally:
        assert node.stop() == 0


@pytest.mark.parametrize("number", FORMATS)
def test_a_dry_run_reports_the_migration_and_changes_nothing(number: str, tmp_path: Path) -> None:
    unpack(ARCHIVES / f"format-{number}.tar.gz", tmp_path / "data")
    before = {path: path.read_bytes() for path in read_files(tmp_path)}
    environ = {"DATA_DIR": str(tmp_path / "data"), "SECRET_KEY_BASE": SECRET}
    message = CliRunner(env=environ).invoke(hexhub, ["serve", "--dry-run"])
    assert message.exit_code == 0, message.output
    stored = releases.SCHEMAS.get(number.partition("-")[2], 1)
    assert f"format 1, schema {stored}" in message.output
    value = json.loads(
        CliRunner(env=environ).invoke(hexhub, ["serve", "--dry-run", "--json"]).output
    )
    assert value["members"] == ["hex_hub1"]
    assert ("no migration is needed" in message.output) is not value["changes"]
    assert {path: path.read_bytes() for path in read_files(tmp_path)} == before


def test_indexes_change_only_with_the_schema_number() -> None:
    """Members of one number write the same index rows: else an older one would leave some out."""
    known = json.loads((ARCHIVES / f"indexes-{schema.number}.json").read_text())
    assert {name: schema.shape.get(name) for name in known} == known


@pytest.mark.parametrize("number", FORMATS)
def test_a_backup_of_an_earlier_format_is_restored(number: str, tmp_path: Path) -> None:
    (tmp_path / "passphrase").write_text(PASSPHRASE)
    environment = {"PATH": os.environ["PATH"], "DATA_DIR": str(tmp_path / "data")}
    backup = str(ARCHIVES / f"backup-{number}.tar.gz")
    output = run(
        [
            sys.executable,
            "-m",
            "hexhub",
            "backup",
            "restore",
            backup,
            "--passphrase-file",
            str(tmp_path / "passphrase"),
        ],
        cwd=ROOT,
        environment=environment,
    )
    assert output.code == 0, output
    node = RunningNode(tmp_path, {})
    try:
        assert node.fingerprint() == (ARCHIVES / f"fingerprint-{number}").read_text().strip()
        check(node)
    finally:
        assert node.stop() == 0


@pytest.fixture
def base(request: pytest.FixtureRequest) -> Path:
    """The code of an earlier release."""
    return releases.check_out(request.param)


def bases(*in_ci: str) -> pytest.MarkDecorator:
    """Run a test from every earlier release. Those not named are in the `long` tier."""
    others = [
        pytest.param(each, marks=pytest.mark.long) for each in releases.ALL if each not in in_ci
    ]
    params = [*others, *releases.cases(in_ci)]
    return pytest.mark.parametrize("base", params, indirect=True, ids=releases.label)


@bases(*releases.ALL)
def test_a_single_node_is_upgraded_in_place(base: Path, tmp_path: Path) -> None:
    folder = tmp_path / "node"
    folder.mkdir()
    node = RunningNode(folder, {}, base)
    try:
        fill(node)
        fingerprint = node.fingerprint()
    finally:
        assert node.stop() == 0
    node.root = ROOT
    node.restart()
    try:
        assert node.fingerprint() == fingerprint
        check(node)
    finally:
        assert node.stop() == 0


def _publish(node: RunningNode, name: str, key: str) -> None:
    until(lambda: node.publish(package(name), key).status == 201, f"{name} is published")


def _everywhere(members: Members, key: str, written: list[str]) -> None:
    """Publish through each member, and read all that was ever published from each, with a key."""
    for node in members:
        written.append(f"by_{len(written)}")
        _publish(node, written[-1], key)
    for node in members:
        for name in written:
            assert node.request("GET", f"/tarballs/{name}-1.0.0.tar").body == package(name)
            assert node.request("GET", f"/packages/{name}").status == 200
        inner = node.request("GET", "/repos/acme/tarballs/inner-1.0.0.tar", key=key)
        assert inner.body == package("inner")


@releases.previous
def test_a_rolling_upgrade_replicates_writes_and_revocations(release: str, tmp_path: Path) -> None:
    _upgrade(tmp_path, releases.check_out(release), ROOT)


@releases.previous
def test_a_rolling_upgrade_can_increment_every_format_version(release: str, tmp_path: Path) -> None:
    _upgrade(tmp_path, releases.check_out(release), raise_numbers(tmp_path / "tomorrow"))


def _upgrade(tmp_path: Path, before: Path, after: Path) -> None:
    """Both versions together take writes and show them everywhere, whichever of them leads."""
    (tmp_path / "cluster").mkdir()
    members = start(tmp_path / "cluster", 3, root=before)
    written: list[str] = []
    try:
        members.wait_until_healthy()
        leader = members.leader
        fill(leader)
        fingerprint = leader.fingerprint()
        key = leader.create_key("mara", "api", "repositories", name="all")
        _everywhere(members, key, written)
        for node in (*members.others(leader), leader):
            assert node.stop() == 0
            node.root = after
            node.start()
            members.wait_until_healthy()
            node.operator("PUT", "/public-packages", allowed=True)
            _everywhere(members, key, written)
            if node.root != members.leader.root:  # the newer code leads the older, too
                node.command("cluster", "transfer", node.name)
                until(lambda node=node: members.leader is node, "it leads")  # type: ignore[misc]
                _everywhere(members, key, written)
            lost = node.create_key("mara", "api", name=f"lost {node.name}")
            node.command("key", "revoke", f"lost {node.name}", "--user", "mara")
            for each in members:
                assert each.request("GET", "/api/users/me", key=lost).status == 401
        assert {node.fingerprint() for node in members} == {fingerprint}
        check(members.leader)
    finally:
        members.stop()


@pytest.mark.parametrize("number", FORMATS)
def test_a_backup_of_an_earlier_format_yields_its_packages(number: str, tmp_path: Path) -> None:
    backup, folder = str(ARCHIVES / f"backup-{number}.tar.gz"), tmp_path / "recovered"
    command = [sys.executable, "-m", "hexhub", "backup", "extract", backup, str(folder)]
    output = run(command, cwd=ROOT, environment={"PATH": os.environ["PATH"]})
    assert output.code == 0, output
    assert {each.name for each in folder.glob("repos/*")} >= {"acme", "hexpm"}
    assert (folder / "repos/acme/packages/inner").exists()
    assert list(folder.glob("repos/acme/tarballs/inner-*.tar"))
    assert list(folder.glob("repos/hexpm/docs/*.tar.gz"))
