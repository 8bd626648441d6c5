"""A replica with a stable name, as in a StatefulSet, rejoins after it was scaled down."""

from __future__ import annotations

import shutil
from contextlib import ExitStack

import pytest

from tests.support import members
from tests.support.members import MemberNode
from tests.support.polling import until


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
