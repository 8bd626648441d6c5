"""Joining and leaving with shared storage, hub.yaml and an administrator from the environment."""

import pytest

from tests.hexhub.packages import package
from tests.support import members
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster")


def test_joining_transfers_storage_ownership_and_a_former_member_stays_blank(tmp_path):
    shared, file = tmp_path / "shared", tmp_path / "hub.yaml"
    file.write_text("public_packages: allow\norganizations: {acme: {members: {boss: admin}}}\n")
    nodes = members.start(
        tmp_path,
        2,
        together=False,
        STORAGE_PATH=str(shared),
        HEXHUB_APPLY=str(file),
        HEXHUB_ADMIN_USER="boss",
        HEXHUB_ADMIN_EMAIL="boss@example.org",
        HEXHUB_ADMIN_PASSWORD="a long enough password",
    )
    try:
        first, second = nodes.nodes
        target = f"{first.name}@127.0.0.1:{first.environment['CLUSTER_PORT']}"
        for node in (second, first):
            until(lambda node=node: "acme" in node.command("org", "list"), "hub.yaml is applied")
            node.must_publish(package("acorn"), node.create_key("boss", "api"))
        assert first.try_command("storage", "sweep").code == 5
        second.command("cluster", "join", target, "--force", "--discard", second.name)
        nodes.wait_until_healthy()
        until(lambda: first.try_command("storage", "sweep").code == 0, "the cluster is the owner")

        second.command("cluster", "leave")
        second.command("cluster", "join", target)
        nodes.wait_until_healthy()
    finally:
        nodes.stop()
