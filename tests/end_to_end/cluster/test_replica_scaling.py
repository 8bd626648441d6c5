"""A replica with a stable name, as in a StatefulSet, rejoins after a scale-down, unless removed."""

from __future__ import annotations

import shutil
from contextlib import ExitStack

import pytest

from tests.support import members
from tests.support.members import MemberNode
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster")


@pytest.mark.parametrize(("expiry", "volume"), [("24h", "empty"), ("3s", "retained")])
def test_a_replica_rejoins_and_follows_a_missed_key_rotation(tmp_path, expiry, volume):
    def registry(node):
        return node.request("GET", "/names").body

    with ExitStack() as stack:
        shared = {"CLUSTER_EXPECT": "1", "HEXHUB_REPLICA_EXPIRY": expiry}
        voters = members.start(tmp_path, 1, **shared)
        (voter,) = voters
        stack.callback(voter.kill)
        voters.wait_until_healthy()
        voter.create_user("mara")
        shared |= {key: voter.environment[key] for key in ("CLUSTERING_ENABLED", "CLUSTER_NODES")}
        replica = MemberNode(tmp_path / "r0", "r0", shared | {"CLUSTER_ROLE": "replica"})
        stack.callback(replica.kill)
        until(lambda: replica.healthy_among(2) and voter.healthy_among(2), "the replica joins")
        assert replica.stop() == 0

        if volume == "empty":
            shutil.rmtree(replica.environment["DATA_DIR"])
        else:
            until(lambda: len(voter.state()["members"]) == 1, "the replica expires")
        voter.command("signing-key", "rotate", "--yes")
        replica.start()
        until(lambda: replica.healthy_among(2) and voter.healthy_among(2), "the replica rejoins")
        until(lambda: replica.state().get("role") == "replica", "it has caught up")
        until(lambda: registry(replica) == registry(voter), "the new signature")


def test_a_replica_that_expired_long_ago_can_be_removed_permanently(tmp_path):
    with ExitStack() as stack:
        shared = {"CLUSTER_EXPECT": "1", "HEXHUB_REPLICA_EXPIRY": "1s", "HEXHUB_STALE_RIGHTS": "0"}
        voters = members.start(tmp_path, 1, **shared)
        (voter,) = voters
        stack.callback(voter.kill)
        voters.wait_until_healthy()
        shared |= {key: voter.environment[key] for key in ("CLUSTERING_ENABLED", "CLUSTER_NODES")}
        replica = MemberNode(tmp_path / "r0", "r0", shared | {"CLUSTER_ROLE": "replica"})
        stack.callback(replica.kill)
        until(lambda: replica.healthy_among(2) and voter.healthy_among(2), "the replica joins")
        assert replica.stop() == 0
        until(lambda: len(voter.state()["members"]) == 1, "the replica expires")
        rotate = ("signing-key", "rotate", "--yes")  # lists the replicas that may serve stale reads
        until(lambda: "r0" not in voter.command(*rotate).split(), "its stale reads end")

        assert voter.try_command("cluster", "remove", "r1").code == 3
        assert voter.command("cluster", "remove", "r0") == "r0 is no longer a member"
        replica.start()
        until(lambda: "r0 was removed" in replica.log_text(), replica.log_text)
        assert len(voter.state()["members"]) == 1
