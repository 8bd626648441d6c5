"""Rules of this release while one member still runs the previous one."""

from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration


@releases.previous
def test_both_releases_share_rules(tmp_path, release):
    members = start(tmp_path, 2, root=releases.check_out(release), CLUSTER_EXPECT="2")
    try:
        members.wait_until_healthy()
        new, old = members
        upgrade(new, members)
        narrow = ("rules", "allow", "jason", "--despite", "cooldown")
        new.command(*narrow)
        until(lambda: old.operator("GET", "/rules"), "the grant")
        old.command("rules", "remove", "allow-despite-cooldown jason")
        new.command("rules", "deny", "evil", "--reason", "Malware")
        until(lambda: "refused" in old.command("rules", "explain", "evil", "1.0.0"), "the block")

        upgrade(old, members)
        wait_for_migration(members)
        old.command(*narrow)
        rules = {each["id"]: each["reason"] for each in old.operator("GET", "/rules")}
        assert rules == {"allow-despite-cooldown jason": None, "deny evil": "Malware"}
    finally:
        members.stop()


@releases.previous
def test_both_releases_share_an_advisory_exemption(tmp_path, release):
    members = start(tmp_path, 2, root=releases.check_out(release), CLUSTER_EXPECT="2")
    exempt = ("rules", "allow", "cowlib", "--despite", "CVE-2026-1")
    exempt += ("--reason", "No fix", "--expires", "2999-01-01")
    try:
        members.wait_until_healthy()
        new, old = members
        upgrade(new, members)
        new.command(*exempt)
        assert [each["expires_on"] for each in old.operator("GET", "/rules")] == ["2999-01-01"]
    finally:
        members.stop()
