"""Voters are replaced with the real commands while the others run an earlier release."""

import json
from contextlib import ExitStack

import pytest

from tests.support.members import MemberNode, start
from tests.support.packages import rebar3_project, tarball
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade

pytestmark = pytest.mark.subject("cluster")

SETTINGS = {"HEXHUB_README_PICTURES": "false"}


@releases.previous
def test_voters_change_under_an_older_leader(tmp_path, release):
    code = releases.check_out(release)
    with ExitStack() as stack:
        members = start(tmp_path, 3, root=code, **SETTINGS)
        stack.callback(members.stop)
        members.wait_until_healthy()
        new, old, dead = members
        old.create_user("mara")
        key = old.create_key("mara", "api")
        contents = [
            tarball(f"pkg{n}", "1.0.0", rebar3_project(f"pkg{n}", "1.0.0")) for n in range(20)
        ]
        for content in contents:
            old.must_publish(content, key)
        upgrade(new, members)
        new.command("cluster", "transfer", old.name)
        status = new.command("cluster", "status", "--wait")
        assert "unknown" not in status

        dead.kill()
        waited = new.try_command("cluster", "status", "--wait", "--timeout", "0")
        assert (waited.code, "no response from hub3" in waited.stderr) == (6, True)
        for command in (("leave",), ("remove", old.name, "--skip-copy")):
            refused = new.try_command("cluster", *command)
            assert (refused.code, "no quorum" in refused.stderr) == (5, True), refused
        new.command("cluster", "remove", dead.name)

        added = MemberNode(tmp_path / "hub4", "hub4", SETTINGS)
        stack.callback(added.kill)
        added.command("cluster", "join", f"{old.name}@127.0.0.1:{old.environment['CLUSTER_PORT']}")
        until(lambda: "membership.join" in str(added.operator("GET", "/audit")), "the record")
        assert new.command("cluster", "leave") == "hub1 has left the cluster"
        # A 0.3.0 node would leave without copying, so the command runs on the newer one.
        added.operator("POST", "/users/mara/admin", admin=True)
        added.environment["HEXHUB_API_KEY"] = added.create_key("mara", "admin", name="ops")
        left = added.command("--hub", old.url, "--node", old.name, "cluster", "leave", "--json")
        assert (json.loads(left)["left"], json.loads(left)["lost"]) == ("hub2", [])
        old.kill()
        for n, content in enumerate(contents):
            assert added.request("GET", f"/repo/tarballs/pkg{n}-1.0.0.tar").body == content
        added.command("cluster", "status", "--wait")
