"""A staged release is hidden on all three nodes, and visible on each once it is approved."""

from __future__ import annotations

import json

import pytest

from tests.end_to_end.support.rebar3_hex import Rebar3Hex
from tests.support import members
from tests.support.packages import rebar3_project, tarball

pytestmark = pytest.mark.subject("cluster", "application")


def test_an_approval_is_visible_on_every_node_immediately(tmp_path):
    nodes = members.start(tmp_path, 3, UPSTREAM_ENABLED="false", HEXHUB_README_PICTURES="false")
    try:
        nodes.wait_until_healthy()
        first, second, _ = nodes
        first.create_user("mara")
        first.create_organization("acme", admin="mara")
        first.command("org", "publishing", "acme", "--approvals", "1")
        key = first.create_key("mara", "api", "repositories")

        def found(path):
            headers = {"Authorization": key}
            return [node.request("GET", path, headers=headers).status for node in nodes]

        def statuses(version):
            path = f"/api/repos/acme/packages/core/releases/{version}/staged"
            replies = (node.request("GET", path, headers={"Authorization": key}) for node in nodes)
            return [json.loads(reply.body)["status"] for reply in replies]

        for version in ("1.0.0", "1.1.0", "1.2.0"):
            package = tarball("core", version, rebar3_project("core", version))
            reply = Rebar3Hex(first, key).publish("core", package, organization="acme").reply
            assert reply.status == 201
            assert statuses(version) == ["staged"] * 3
            paths = [
                f"/repos/acme/tarballs/core-{version}.tar",
                f"/api/repos/acme/packages/core/releases/{version}",
            ]
            assert [found(path) for path in paths] == [[404] * 3] * 2
            second.command("package", "approve", "acme/core", version)
            assert [found(path) for path in paths] == [[200] * 3] * 2
            assert statuses(version) == ["approved"] * 3
    finally:
        nodes.stop()
