"""The choice about public packages during a rolling upgrade from 0.11.0, and its migration."""

import pytest

from tests.hexhub.packages import package
from tests.support.members import start
from tests.support.node import ROOT
from tests.upgrade import releases
from tests.upgrade.rolling import wait_for_migration


@pytest.mark.parametrize("has_zero_quota", [False, True])
def test_members_agree_until_the_migration_and_then_refuse(tmp_path, has_zero_quota):
    members = start(tmp_path, 3, root=releases.check_out(releases.V0_11_0))
    try:
        members.wait_until_healthy()
        new, _, old = members
        old.create_user("mara")
        key = old.create_key("mara", "api")
        old.must_publish(package("oak"), key)
        if has_zero_quota:
            old.command("quota", "set", "hexpm", "--packages", "0", "--bytes", "1G")

        def status(node, name, version="1.0.0"):
            return node.request("POST", "/api/publish", key=key, body=package(name, version)).status

        for node in members:
            if node is old:
                expected = 422 if has_zero_quota else 201
                assert (status(new, "ash"), status(old, "elm")) == (expected, expected)
                assert "hub3 runs 0.11.0" in new.try_command("package", "public", "refuse").stderr
            node.stop()
            node.root = ROOT
            node.start()
            members.wait_until_healthy()
        wait_for_migration(members)

        assert (status(new, "fir"), status(new, "oak", "1.1.0")) == (422, 201)
        assert ("package public allow" in new.try_command("doctor").stdout) != has_zero_quota
        if has_zero_quota:
            (quota,) = new.operator("GET", "/quotas")
            assert (quota["packages"], quota["bytes"]) == (None, 1 << 30)
        new.command("package", "public", "allow")
        assert status(old, "fir") == 201
    finally:
        members.stop()
