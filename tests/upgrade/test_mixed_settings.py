"""Settings are inherited during a rolling upgrade."""

from tests.hexhub.packages import package
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration

TARBALL = "/tarballs/pine-1.0.0.tar"


def check_inheritance(members, reporter):
    until(lambda: all(each.request("GET", TARBALL).status == 404 for each in members), "closed")
    assert "is inherited from hub1 on hub2, hub3" in reporter.command("doctor")


@releases.previous
def test_both_releases_inherit_the_strictest_setting(tmp_path, release):
    old, own = releases.check_out(release), {"hub1": {"ANONYMOUS_READ": "false"}}
    members = start(tmp_path, 3, root=old, own=own, HEXHUB_README_PICTURES="false")
    try:
        members.wait_until_healthy()
        strict, unset, last = members.nodes
        strict.create_user("mara")
        strict.must_publish(package("pine"), strict.create_key("mara", "api"))
        for node in (strict, unset):
            upgrade(node, members)
        check_inheritance(members, last)
        assert {each.request("GET", "/health/ready").status for each in members} == {200}

        archive = str(tmp_path / "older.tar.gz")
        last.command("backup", "create", archive, "--without-secrets")
        last.command("backup", "verify", archive)

        upgrade(last, members)
        wait_for_migration(members)
        check_inheritance(members, last)
    finally:
        members.stop()
