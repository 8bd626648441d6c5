"""Features that must wait until no member runs the real code of 0.2.0."""

from contextlib import ExitStack

import pytest

from tests.support.members import MemberNode, start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration
from tests.upgrade.write import fill

SETTINGS = {"HEXHUB_README_PICTURES": "false"}
ADMIN_KEY = ("key", "create", "ops", "--user", "mara", "--permission", "admin")
ROTATE = ("signing-key", "rotate", "--yes")


@pytest.fixture(scope="module")
def old_code():
    return releases.check_out(releases.V0_2_0)


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def start_old_cluster(stack, folder, count, code):
    members = start(folder, count, root=code, CLUSTER_EXPECT=str(count), **SETTINGS)
    stack.callback(members.stop)
    members.wait_until_healthy()
    fill(members.leader)
    return members


def join_command(target):
    address = f"{target.name}@127.0.0.1:{target.environment['CLUSTER_PORT']}"
    return ("cluster", "join", address, "--replica")


def test_new_features_are_refused_until_the_upgrade_completes(stack, tmp_path, old_code):
    members = start_old_cluster(stack, tmp_path, 2, old_code)
    new, old = members
    old.operator("POST", "/users/mara/admin", admin=True)
    fingerprint = old.fingerprint()
    upgrade(new, members)
    replica = MemberNode(tmp_path / "replica1", "replica1", SETTINGS)
    stack.callback(replica.kill)

    for leader in (old, new):
        new.command("cluster", "transfer", leader.name)
        for node, command in (
            (replica, join_command(old)),
            (replica, join_command(new)),
            (new, ("cluster", "demote", new.name)),
            (new, ADMIN_KEY),
            (new, ROTATE),
        ):
            refused = node.try_command(*command)
            assert refused.code != 0, command
            assert "hub2 runs" in refused.stderr, command
            assert "0.2.0" in refused.stderr, command
    assert [member["replica"] for member in new.state()["members"]] == [False, False]
    assert new.fingerprint() == fingerprint

    upgrade(old, members)
    wait_for_migration(members)
    replica.command(*join_command(old))
    until(lambda: replica.state().get("role") == "replica", "the replica has joined")
    admin_key = new.command(*ADMIN_KEY)
    assert replica.request("GET", "/api/admin/users", key=admin_key).status == 200
    new.command(*ROTATE)
    assert replica.fingerprint() == old.fingerprint() != fingerprint
