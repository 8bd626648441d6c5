"""Batched operations while one member still runs an earlier release."""

from tests.end_to_end.support.large_packages import publish_large_package, release_count
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration


@releases.previous
def test_both_releases_run_and_follow_batches(tmp_path, release):
    root = releases.check_out(release)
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
        upgrade(new, members)

        new.command("package", "move", "small/core", "first")
        until(lambda: release_count(old, key, "first") == 8, "the old member sees the move")
        new.command("package", "move", "large/core", "second")
        until(lambda: release_count(old, key, "second") == 30, "the old member has each batch")
        old.command("package", "move", "second/core", "large")
        until(lambda: release_count(new, key, "large") == 30, "the new member has each batch")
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
