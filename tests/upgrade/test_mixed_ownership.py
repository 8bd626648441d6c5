"""A cluster keeps its storage and backup directories through an upgrade."""

import json
from pathlib import Path

from tests.hexhub.packages import package
from tests.support import members
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration


def assert_owner(cluster):
    for node in cluster:
        node.command("backup", "run")
        node.command("storage", "sweep")
        assert node.operator("GET", "/storage/status")["ownership"] == "owned"


@releases.previous
def test_an_upgrade_and_a_failover_need_no_claim(tmp_path, release):
    shared, separate = tmp_path / "backups", tmp_path / "backups-of-hub3"
    cluster = members.start(
        tmp_path,
        3,
        root=releases.check_out(release),
        own={"hub3": {"HEXHUB_BACKUP_DIR": str(separate)}},
        HEXHUB_README_PICTURES="false",
        STORAGE_PATH=str(tmp_path / "storage"),
        HEXHUB_BACKUP_DIR=str(shared),
        HEXHUB_BACKUP_KEEP="2",
    )
    try:
        cluster.wait_until_healthy()
        first, *rest = cluster
        first.create_user("mara")
        key = first.create_key("mara", "api")
        first.must_publish(package("acorn"), key)
        assert_owner(cluster)
        for node in rest:
            upgrade(node, cluster)
        assert_owner(cluster)
        upgrade(first, cluster)
        wait_for_migration(cluster)
        assert_owner(cluster)

        fence = Path(tmp_path, "storage/.hexhub/fence")
        leader, before = cluster.leader, json.loads(fence.read_text())
        leader.must_publish(package("birch"), key)
        until(lambda: json.loads(fence.read_text())["applied"] > before["applied"], "a new token")
        leader.kill()
        survivor = cluster.others(leader)[0]
        upload = {"key": key, "body": package("cedar")}
        until(lambda: survivor.request("POST", "/api/publish", **upload).status < 300, "a publish")
        leader.start()
        cluster.wait_until_healthy()
        assert_owner(cluster)
        assert [len(list(each.glob("*.tar.gz"))) for each in (shared, separate)] == [2, 2]
    finally:
        cluster.stop()
