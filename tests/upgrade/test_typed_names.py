"""The incident commands work between this CLI and the previous release's node, and the reverse."""

import json
import shlex
import sys

import pytest

from tests.hexhub.packages import package
from tests.support.node import ROOT, RunningNode, run
from tests.upgrade import releases


@releases.previous
@pytest.mark.parametrize("older", ["node", "cli"])
def test_incident_commands_work_across_releases(tmp_path, older, release):
    previous = releases.check_out(release)
    node_code, cli_code = (previous, ROOT) if older == "node" else (ROOT, previous)
    node = RunningNode(tmp_path, {"HEXHUB_README_PICTURES": "false"}, node_code)

    def hexhub(line, stdin=None):
        command = [sys.executable, "-m", "hexhub", *shlex.split(line)]
        output = run(command, cwd=cli_code, environment=node.environment, stdin=stdin)
        assert output.code == 0, output
        return output.stdout

    try:
        node.create_user("mara")
        node.operator("POST", "/orgs", name="acme", admin="mara")
        key = node.create_key("mara", "api")
        assert node.publish(package("core"), key, "acme").status == 201
        assert hexhub("rules deny jason") == "Added rule 'deny jason'\n"
        assert hexhub("rules remove 'deny jason'") == "Removed rule 'deny jason'\n"
        hexhub("rules deny core --repository acme")
        assert hexhub("rules explain acme/core 1.0.0").startswith("acme/core 1.0.0 refused by")
        assert json.loads(hexhub("downloads --package core --json"))["downloads"] == []
        assert "Removed" in hexhub("package remove acme/core 1.0.0 --reason test")
        assert "intact" in hexhub("audit verify", hexhub("audit export"))
    finally:
        node.stop()
