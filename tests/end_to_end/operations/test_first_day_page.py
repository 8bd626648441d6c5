"""The settings and commands of docs/operations/production.md, on a new node."""

from __future__ import annotations

import re
import shlex

import pytest

from tests.deploy import manual
from tests.hexhub.packages import package
from tests.support.node import ROOT, RunningNode

pytestmark = pytest.mark.subject("operations")

PAGE = "operations/production.md"
STEPS = (
    "Create an administrator, an organization and a CI key",
    "Add developers",
    "Back up the hub",
    "Verify the installation",
)


def test_first_day_ends_with_a_private_repository_and_a_backup(tmp_path):
    text = (ROOT / "docs" / PAGE).read_text("utf-8")
    settings = dict(re.findall(r"^\| `(HEXHUB_\w+)` \| `(.+?)` \|", text, flags=re.M))
    backups = tmp_path / "backups"
    script = "".join(block for step in STEPS for block in manual.blocks(PAGE, step))
    commands = [shlex.split(line, comments=True)[1:] for line in script.splitlines()]
    assert (len(settings), len(commands)) == (4, 9)
    # `doctor` resolves the host of the public URL, so the test uses one on this machine.
    local = {"HEXHUB_URL": "https://localhost", "HEXHUB_BACKUP_DIR": str(backups)}
    (passphrase := tmp_path / "passphrase").write_text("a passphrase for backups\n")
    local["HEXHUB_BACKUP_PASSPHRASE_FILE"] = str(passphrase)
    node = RunningNode(tmp_path, settings | local)
    try:
        printed = {" ".join(command[:2]): node.command(*command) for command in commands}
        assert "https://localhost/" in printed["user create"]
        assert printed["public-key --fingerprint"].startswith("SHA256:")
        assert list(backups.glob("hexhub-*Z.tar.gz"))

        assert node.publish(package("core"), node.create_key("nora", "api"), "acme").status == 201
        tarball = "/repos/acme/tarballs/core-1.0.0.tar"
        fetch_key = printed["key create"].strip()
        assert node.request("GET", tarball, key=fetch_key).body == package("core")
        assert node.request("GET", tarball).status == 404
        assert node.request("GET", "/repo/names").status in (401, 403, 404)
    finally:
        assert node.stop() == 0
