"""`doctor` reports members that reject this node."""

from __future__ import annotations

from hexhub.cli.diagnostics import checks_network
from hexhub.cli.framework.node import Options
from tests.hexhub.cli.stubs import StubTransport

WHY = "the other end holds another secret"


def test_a_member_that_refuses_this_node_is_named_with_the_reason() -> None:
    unreachable = {"name": "hub2", "reachable": False, "address": "127.0.0.1:2"}
    refused = {"127.0.0.1:2": WHY, "127.0.0.1:3": WHY}
    state = {"node": "hub1", "members": [{"name": "hub1"}, unreachable], "refused": refused}
    options = Options(None, None)
    options.transport = StubTransport({"/cluster": state, "/cluster/clocks": {}})
    found = [(one.about, one.level, one.message) for one in checks_network.check_members(options)]
    assert found == [
        ("member hub2", "bad", f"handshake failed: {WHY}"),
        ("node at 127.0.0.1:3", "bad", f"handshake failed: {WHY}"),
    ]
