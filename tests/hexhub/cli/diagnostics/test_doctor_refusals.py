"""`doctor` reports members that reject this node."""

from __future__ import annotations

from hexhub.monitoring.findings.cluster import check_members

WHY = "the other end holds another secret"


def test_a_member_that_refuses_this_node_is_named_with_the_reason() -> None:
    unreachable = {"name": "hub2", "reachable": False, "address": "127.0.0.1:2"}
    refused = {"127.0.0.1:2": WHY, "127.0.0.1:3": WHY}
    state = {"node": "hub1", "members": [{"name": "hub1"}, unreachable], "refused": refused}
    found = [(one.about, one.level, one.message) for one in check_members(state)]
    assert found == [
        ("member hub2", "bad", f"handshake failed: {WHY}"),
        ("node at 127.0.0.1:3", "bad", f"handshake failed: {WHY}"),
    ]
