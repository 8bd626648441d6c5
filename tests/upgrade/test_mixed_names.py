"""Former names and upstream removals while one member still runs an earlier release."""

from contextlib import ExitStack

from tests.end_to_end.support.mirror_settings import mirroring
from tests.hexhub.packages import package
from tests.support.members import start
from tests.support.node import RunningNode
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.gate_findings import finding_kinds
from tests.upgrade.rolling import upgrade, wait_for_migration


@releases.previous
def test_records_of_a_mixed_cluster_apply_on_the_last_upgraded_member(tmp_path, release):
    with ExitStack() as stack:
        (tmp_path / "upstream").mkdir()
        upstream = RunningNode(tmp_path / "upstream", {})
        stack.callback(upstream.stop)
        (tmp_path / "upstream.pem").write_text(upstream.public_key())
        settings = mirroring(upstream.url, tmp_path / "upstream.pem")
        root = releases.check_out(release)
        members = start(tmp_path, 2, root=root, CLUSTER_EXPECT="2", **settings)
        stack.callback(members.stop)
        members.wait_until_healthy()
        new, old = members
        for node in (old, upstream):
            node.create_user("mara")
        ours, theirs = (node.create_key("mara", "api") for node in (old, upstream))
        deleted = {"by_new": new, "by_old": old}
        for name in deleted:
            old.must_publish(package(name), ours)
        for name in (*deleted, "evil"):
            upstream.must_publish(package(name), theirs)
        upgrade(new, members)

        for name, node in deleted.items():
            path = f"/api/packages/{name}/releases/1.0.0"
            assert node.request("DELETE", path, key=ours).status == 204
        until(lambda: new.request("GET", "/tarballs/evil-1.0.0.tar").status == 200, "a download")
        upstream.command("package", "remove", "hexpm/evil", "--reason", "malware", "--yes")

        def clashes(node):
            return {row["name"]: row["state"] for row in node.operator("GET", "/names/clashes")}

        withheld = dict.fromkeys(deleted, "withheld")
        until(lambda: finding_kinds(new, "evil") == ["removed"], "the removal", 240)
        until(lambda: clashes(new) == withheld, "the backfill", 240)
        until(lambda: finding_kinds(old, "evil") == ["removed"], "the old member's gate", 240)
        # A 0.3.0 member caches the upstream's packages, which must not lift the protection.
        for name in deleted:
            old.request("GET", f"/packages/{name}")

        upgrade(old, members)
        wait_for_migration(members)
        for node in members:
            assert clashes(node) == withheld
            assert {node.request("GET", f"/packages/{name}").status for name in deleted} == {404}
            assert [row["name"] for row in node.operator("GET", "/mirror/removed")] == ["evil"]
            assert finding_kinds(node, "evil") == ["removed"]
