"""A batched operation whose leader is killed midway finishes on the next leader."""

import threading

import pytest

from tests.end_to_end.support.large_packages import publish_large_package, release_count
from tests.support.members import start
from tests.support.packages import tarball
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster")

RELEASES = 100
ATTEMPTS = 5


def kill_leader_during_move(members, source, target):
    """Returns the killed leader, and the move's job once it has ended."""
    leader = members.leader
    witness = members.others(leader)[0]
    known = {job["id"] for job in witness.operator("GET", "/jobs")}
    command = ("package", "move", f"{source}/core", target)
    moving = threading.Thread(target=leader.try_command, args=command)
    moving.start()

    def job(*, ended):
        new = (job for job in witness.operator("GET", "/jobs") if job["id"] not in known)
        return next((job for job in new if job["ended_at"] or not ended), None)

    try:
        until(lambda: job(ended=False), "the move has started")
    finally:
        leader.kill()
        moving.join()
    return leader, until(lambda: job(ended=True), "the move has ended")


def test_next_leader_finishes_a_move(tmp_path):
    members = start(tmp_path, 3, CLUSTER_EXPECT="3", DEPENDENCY_CHECK="off")
    try:
        members.wait_until_healthy()
        node = members.leader
        node.create_user("mara")
        source, target = "acme", "zenith"
        for name in (source, target):
            node.create_organization(name, "mara")
        key = node.create_key("mara", "api", "repositories")
        publish_large_package(node, key, source, RELEASES)

        for _ in range(ATTEMPTS):
            killed, job = kill_leader_during_move(members, source, target)
            assert (job["kind"], job["state"]) == ("package move", "done")
            killed.start()
            members.wait_until_healthy()
            if job["node"] != killed.name:
                break
            source, target = target, source  # it had finished before the kill
        else:
            pytest.fail("every move finished before its leader was killed")

        for node in members:
            until(lambda node=node: release_count(node, key, target) == RELEASES, "it has moved")
            assert release_count(node, key, source) == 0
            path = f"/repos/{target}/tarballs/core-1.0.7.tar"
            assert node.request("GET", path, key=key).status == 200
        node.must_publish(tarball("core", "1.0.0", {"a": b"new"}), key, source)
    finally:
        members.stop()
    assert not any("Traceback" in node.log_text() for node in members)
