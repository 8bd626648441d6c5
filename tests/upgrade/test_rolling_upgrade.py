"""Clusters that mix this release with the real code of the previous one."""

from hexhub.schema import schema
from tests.end_to_end.support import balancers
from tests.end_to_end.support.traffic import Traffic, sha256
from tests.hexhub.packages import package
from tests.support.members import start
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration
from tests.upgrade.saved_stores import check
from tests.upgrade.write import fill


@releases.previous
def test_a_rolling_upgrade_fails_no_request(tmp_path, release):
    old_schema = releases.SCHEMAS[releases.VERSIONS[release]]
    old = releases.check_out(release)
    members = start(tmp_path, 3, root=old, HEXHUB_README_PICTURES="false")
    try:
        members.wait_until_healthy()
        last = members.leader
        first, second = members.others(last)
        fill(last)
        key = last.create_key("mara", "api")
        with balancers.in_front_of("haproxy", members.nodes, tmp_path / "haproxy") as front:
            traffic = Traffic(front, key, "rolling")
            with traffic:
                upgrade(first, members)
                traffic.wait_for_more(traffic.published + 6)
                first.command("cluster", "transfer", first.name)  # new code leads old code
                for node in (second, last):
                    traffic.wait_for_more(traffic.published + 6)
                    upgrade(node, members)
                wait_for_migration(members)
                traffic.wait_for_more(traffic.published + 6)
        assert (traffic.failed_writes, traffic.failed_reads) == ([], [])
        for node in members:
            for name, checksum in traffic.seen.items():
                assert sha256(node.request("GET", f"/tarballs/{name}-1.0.0.tar").body) == checksum
        check(last)

        assert last.stop() == 0
        last.root = old
        if old_schema == schema.number:  # without a migration, a member can be downgraded
            last.start()
            members.wait_until_healthy()
            last.must_publish(package("downgraded"), key)
            assert first.request("GET", "/packages/downgraded").status == 200
        else:
            refusal = last.try_command("serve").text
            assert f"schema {schema.number}, this program knows {old_schema}" in refusal
    finally:
        members.stop()
