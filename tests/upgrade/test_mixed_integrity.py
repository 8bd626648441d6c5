"""Table checks and rebuilds on real nodes, during an upgrade and a rollback."""

import json
from pathlib import Path

from tests.cluster.damage import change_value, state_file, zero_pages
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration


def check(node):
    result = node.try_command("tables", "check", "--json")
    return result.code, json.loads(result.stdout or "{}")


def doctor(node):
    return node.try_command("doctor").stdout


def tables(node):
    return state_file(Path(node.environment["DATA_DIR"]) / "cluster")


@releases.previous
def test_table_checks_and_rebuilds_work_across_a_rollback_and_an_upgrade(tmp_path, release):
    old = releases.check_out(release)
    members = start(tmp_path, 3, root=old, CLUSTER_EXPECT="3")
    try:
        members.wait_until_healthy()
        one, two, three = members
        one.command("user", "create", "mara", "--email", "mara.marker@example.org")
        for node in (one, two):
            upgrade(node, members)
        for _ in range(3):  # this many refused connections would be reported
            code, report = check(one)
            assert (code, report["not_compared"]) == (0, {})
        assert not json.loads(one.command("cluster", "status", "--json")).get("refused")

        # 0.3.0 writes both files without updating their checksums.
        two.stop()
        two.root = old
        two.start()
        members.wait_until_healthy()
        members.leader.command("cluster", "transfer")
        for node in (two, three):
            upgrade(node, members)
        wait_for_migration(members)
        until(lambda: check(one)[0] == 0, "equal rows")
        assert "rebuilt" not in doctor(two)

        change_value(tables(two), b"example.org", b"exAmple.org")
        code, report = check(one)
        assert (code, report["differing"]) == (7, ["hub2"])
        assert "run `hexhub tables rebuild` on hub2" in doctor(three)
        assert b"hexhub_tables_differing_members 1.0" in three.request("GET", "/metrics").body
        two.command("tables", "rebuild")
        until(lambda: check(one)[0] == 0, "equal rows after the rebuild")

        zero_pages(tables(three), b"mara.marker")

        def is_repaired():
            # Applying an entry to the damaged page exits the process, which a supervisor restarts.
            if not three.runs:
                assert any(each in three.log_text() for each in ("is damaged", "MDB_", "mdb.c:"))
                three.start()
            return check(one)[0] == 0 and "rebuilt at" in doctor(three)

        until(is_repaired, "the tables are rebuilt")
    finally:
        members.stop()
