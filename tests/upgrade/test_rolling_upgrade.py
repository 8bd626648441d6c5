"""Clusters that mix this release with the real code of earlier ones."""

import re
from datetime import timedelta

from hexhub import __version__
from hexhub.clock import utc_now
from hexhub.schema import schema
from tests.end_to_end.support import balancers
from tests.end_to_end.support.traffic import Traffic, sha256
from tests.hexhub.packages import package
from tests.support.members import start
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration
from tests.upgrade.saved_stores import check
from tests.upgrade.write import fill


def test_a_rolling_upgrade_from_0_1_fails_no_request(tmp_path):
    old = releases.check_out(releases.V0_1_0)
    expires = (utc_now() + timedelta(days=7)).date()
    new_control = ("advisory", "accept", "acme", "CVE-2026-1", "--reason=x", f"--expires={expires}")
    members = start(tmp_path, 3, root=old)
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
                traffic.wait_for_more(traffic.published + 6)
                upgrade(second, members)

                status = first.command("cluster", "status")
                versions = dict(re.findall(r"^(hub\d) .* (\d+\.\d+\.\d+)$", status, re.MULTILINE))
                assert versions == {
                    first.name: __version__,
                    second.name: __version__,
                    last.name: "0.1.0",
                }
                assert f"{last.name} 0.1.0" in first.try_command("doctor").text
                assert f": {last.name} runs 0.1.0." in first.try_command(*new_control).stderr
                first.command("rules", "license", "deny", "AGPL-*")  # that member enforces this

                upgrade(last, members)
                wait_for_migration(members)
                traffic.wait_for_more(traffic.published + 6)
        assert (traffic.failed_writes, traffic.failed_reads) == ([], [])
        for node in members:
            for name, checksum in traffic.seen.items():
                assert sha256(node.request("GET", f"/tarballs/{name}-1.0.0.tar").body) == checksum
        first.command(*new_control)
        check(last)

        assert last.stop() == 0
        last.root = old
        assert f"schema {schema.number}, this program knows 1" in last.try_command("serve").text
    finally:
        members.stop()


@releases.previous_and(*releases.ALL[2:])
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


def test_approvals_are_refused_while_a_member_runs_the_first_release(tmp_path):
    old = releases.check_out(releases.V0_1_0_INITIAL)
    approvals = ("package", "publishing", "hexpm/decimal", "--approvals", "1")
    members = start(tmp_path, 2, root=old, CLUSTER_EXPECT="2")
    try:
        members.wait_until_healthy()
        first, last = members
        fill(first)
        upgrade(first, members)
        assert "hub2 runs 0.1.0" in first.try_command(*approvals).stderr
        upgrade(last, members)
        wait_for_migration(members)
        check(last)
        first.command(*approvals)

        assert last.stop() == 0
        last.root = old
        assert f"schema {schema.number}, this program knows 1" in last.try_command("serve").text
    finally:
        members.stop()
