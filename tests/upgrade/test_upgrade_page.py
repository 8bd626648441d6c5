"""The commands of docs/operations/upgrade.md upgrade an earlier release, and roll it back."""

import re
import shlex
import subprocess
from pathlib import Path

import pytest

from hexhub import __version__
from hexhub.schema import schema
from tests.support.members import start
from tests.support.node import ROOT
from tests.upgrade import releases
from tests.upgrade.rolling import wait_for_migration
from tests.upgrade.saved_stores import check
from tests.upgrade.write import fill

PAGE = (ROOT / "docs/operations/upgrade.md").read_text()
TARBALL = "/tarballs/decimal-1.0.0.tar"


def run_block(block, node, release, folder):
    """Run a block on a node, and return its last output. Only systemctl and pip are simulated."""
    output = ""
    for line in map(str.strip, block.strip().splitlines()):
        line = line.replace("/etc/hexhub", str(folder)).replace("/backup/", f"{folder}/backup/")
        if line == "systemctl stop hexhub":
            assert node.stop() == 0
        elif line == "systemctl start hexhub":
            node.launch()  # the next step must wait for it
        elif "pip install" in line:
            assert f"hexhub-{__version__}-" in line
            node.root = release
        elif line.startswith("hexhub "):
            output = node.command(*shlex.split(line)[1:])
        else:
            subprocess.run(["sh", "-ec", line], check=True)
    return output


@pytest.mark.parametrize("count", [1, 3])
@releases.previous
def test_the_documented_upgrade_and_rollback_succeed(tmp_path, count, release):
    backup, install, wait, status, doctor = re.findall(r"```sh\n(.*?)```", PAGE, re.S)
    old = releases.check_out(release)
    members = start(tmp_path, count, together=count > 1, root=old, HEXHUB_README_PICTURES="false")
    try:
        members.wait_until_healthy()
        fill(members.leader)
        plan = run_block(backup, members.nodes[0], old, tmp_path)
        by_name = {node.name: node for node in members}
        order = [by_name[name] for name in re.findall(r"^\d\. (\w+):", plan, re.M)]
        assert len(order) == count
        if count > 1:  # until the last member is upgraded, a rollback loses nothing
            run_block(install + wait, order[0], ROOT, tmp_path)
            key = order[0].create_key("mara", "api", name="upgraded")
            run_block(install + wait, order[0], old, tmp_path)
            assert order[0].request("GET", "/api/users/me", key=key).status == 200
        is_current = releases.SCHEMAS[releases.VERSIONS[release]] == schema.number
        for node in order:
            preview = run_block(install, node, ROOT, tmp_path)
            assert ("no migration is needed" in preview) == is_current
            run_block(wait, node, ROOT, tmp_path)
        wait_for_migration(members)
        shown = run_block(status, order[-1], ROOT, tmp_path)
        assert shown.partition("VERSION")[2].count(f" {__version__}") == count
        assert "no migration is pending" in shown
        for node in members:
            assert "no outstanding action" in run_block(doctor, node, ROOT, tmp_path)
        check(order[0])

        members.stop()  # "If the data was migrated"
        for node in order:
            data = Path(node.environment["DATA_DIR"])
            data.rename(data.with_name("migrated"))
            node.root = old
        (archive,) = (tmp_path / "backup").iterdir()
        order[0].command(
            "backup", "restore", str(archive), "--passphrase-file", str(tmp_path / "passphrase")
        )
        for node in order:
            node.start()
        members.wait_until_healthy()
        assert {node.request("GET", TARBALL).status for node in order} == {200}
    finally:
        members.stop()
