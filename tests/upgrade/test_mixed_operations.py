"""Batched operations while one member still runs version 0.3.0."""

from tests.end_to_end.test_operation_failover import publish_large_package, release_count
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.test_rolling_upgrade import upgrade, wait_for_migration


def test_only_an_oversized_move_requires_a_completed_upgrade(tmp_path):
    root = releases.check_out(releases.FOURTH)
    members = start(tmp_path, 2, root=root, CLUSTER_EXPECT="2", DEPENDENCY_CHECK="off")
    try:
        members.wait_until_healthy()
        new, old = members
        old.create_user("mara")
        for name in ("small", "large", "first", "second"):
            old.create_organization(name, "mara")
        key = old.create_key("mara", "api", "repositories")
        publish_large_package(old, key, "small", 8)
        publish_large_package(old, key, "large", 30)
        assert old.try_command("package", "move", "large/core", "second").code == 6
        upgrade(new, members)

        new.command("package", "move", "small/core", "first")
        until(lambda: release_count(old, key, "first") == 8, "the old member sees the move")
        assert (
            "Finish the upgrade" in new.try_command("package", "move", "large/core", "second").text
        )
        retired = new.request(
            "POST",
            "/api/repos/large/packages/core/retire",
            key=key,
            body=b'{"reason": "security"}',
            headers={"content-type": "application/json"},
        )
        assert retired.status == 204
        new.command("org", "delete", "first", "--reason", "closed", "--yes")
        until(lambda: release_count(old, key, "first") == 0, "the old member sees the deletion")
        assert "package retire" in old.command("job", "list")

        upgrade(old, members)
        wait_for_migration(members)
        old.command("package", "move", "large/core", "second")
        assert release_count(old, key, "second") == 30
    finally:
        members.stop()
