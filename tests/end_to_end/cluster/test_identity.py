"""A copied voter, a rollback and a restore, as an operator sees them on real nodes."""

import shutil
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.end_to_end.cluster.replica_cluster import Cluster
from tests.support.members import MemberNode
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster")


def data(node):
    return Path(node.environment["DATA_DIR"])


def is_ready(node):
    return node.request("GET", "/health/ready").status == 200


def has_package(cluster, node, name):
    path = f"/api/repos/acme/packages/{name}"
    return node.request("GET", path, key=cluster.key).status == 200


def test_a_replica_survives_a_copy_a_rollback_and_a_restore(tmp_path):
    with ExitStack() as stack:
        cluster = Cluster(stack, tmp_path, 1, {})
        voter, replica = cluster.voter, cluster.start_replica()
        voter.command("backup", "create", str(tmp_path / "backup.tar"), "--without-secrets")
        voter.kill()
        for name in ("snapshot", "copy"):
            shutil.copytree(data(voter), tmp_path / name, ignore=shutil.ignore_patterns("*.sock"))
        voter.start()
        until(lambda: is_ready(voter), "the voter is ready")
        cluster.publish(voter, "lost")

        copy = MemberNode(tmp_path / "staging", "staging", {"DATA_DIR": str(tmp_path / "copy")})
        stack.callback(copy.kill)
        assert "another process" in copy.request("GET", "/health/read").json()["status"]
        assert copy.request("GET", "/api/repos/acme/packages/inner", key=cluster.key).status == 503
        assert copy.try_command("package", "remove", "acme/inner", "--reason", "x", "--yes").code
        assert "stop this copy" in copy.try_command("doctor").text
        until(lambda: voter.operator("GET", "/cluster")["duplicates"], "the copy is reported")
        assert "runs on a copy of the data of hub1" in voter.command("cluster", "status")
        copy.kill()

        until(lambda: has_package(cluster, replica, "lost"), "the replica has the release")
        voter.kill()
        shutil.rmtree(data(voter))
        (tmp_path / "snapshot").rename(data(voter))
        voter.start()
        until(lambda: is_ready(voter), "the voter is ready")
        cluster.publish(voter, "second")
        until(lambda: has_package(cluster, replica, "second"), "the replica resynchronizes")
        assert not has_package(cluster, replica, "lost")
        assert "its history diverged" in replica.try_command("doctor").text
        assert b"hexhub_node_set_aside 1.0" in replica.request("GET", "/metrics").body

        voter.kill()
        shutil.rmtree(data(voter))
        voter.command("backup", "restore", str(tmp_path / "backup.tar"))
        voter.start()
        until(lambda: is_ready(voter), "the restored voter is ready")
        cluster.publish(voter, "third")
        until(lambda: has_package(cluster, replica, "third"), "the replica follows the restore")
        assert not has_package(cluster, replica, "second")
        assert "was restored or recovered" in replica.try_command("cluster", "status").text
