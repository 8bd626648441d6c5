"""The choice about public packages across upgrades."""

import pytest

from tests.hexhub.packages import package
from tests.support.members import start
from tests.support.node import ROOT
from tests.upgrade import releases
from tests.upgrade.rolling import install, wait_for_migration


@pytest.mark.parametrize("has_zero_quota", [False, True])
def test_a_hub_of_0_11_0_refuses_new_ones_after_the_migration(tmp_path, has_zero_quota):
    members = start(tmp_path, 1, root=releases.check_out(releases.V0_11_0))
    try:
        members.wait_until_healthy()
        (node,) = members
        node.create_user("mara")
        key = node.create_key("mara", "api")
        node.must_publish(package("oak"), key)
        if has_zero_quota:
            node.command("quota", "set", "hexpm", "--packages", "0", "--bytes", "1G")
        install([node], ROOT)
        wait_for_migration(members)

        assert node.publish(package("fir"), key).status == 422
        node.must_publish(package("oak", "1.1.0"), key)
        assert ("package public allow" in node.try_command("doctor").stdout) != has_zero_quota
        if has_zero_quota:
            (quota,) = node.operator("GET", "/quotas")
            assert (quota["packages"], quota["bytes"]) == (None, 1 << 30)
        node.command("package", "public", "allow")
        node.must_publish(package("fir"), key)
    finally:
        members.stop()


@releases.previous
def test_a_single_name_and_a_public_only_key_wait_for_every_member(tmp_path, release):
    members = start(tmp_path, 2, root=releases.check_out(release), CLUSTER_EXPECT="2")
    commands = ("package public allow oak", "key create ci --user mara --permission releases:hexpm")
    try:
        members.wait_until_healthy()
        new, old = members
        old.create_user("mara")
        old.command("package", "public", "refuse")
        install([new], ROOT)
        members.wait_until_healthy()
        for line in commands:
            assert f"hub2 runs {releases.PREVIOUS_VERSION}" in new.try_command(*line.split()).stderr
        install([old], ROOT)
        members.wait_until_healthy()
        wait_for_migration(members)
        _, key = (new.command(*line.split()).strip() for line in commands)
        assert [old.publish(package(name), key).status for name in ("oak", "ash")] == [201, 422]
    finally:
        members.stop()
