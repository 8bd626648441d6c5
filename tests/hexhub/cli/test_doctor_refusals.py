"""What the doctor says of members that refuse this node."""

from __future__ import annotations

from typing import Any

from hexhub.cli import checks_network
from hexhub.cli.node import Options

WHY = "the other end holds another secret"


class Told(Options):
    """A node that knows of one member, which refuses it, as a stranger does."""

    def request(self, method: str, path: str, **more: Any) -> Any:
        if path == "/cluster/clocks":
            return {}
        away = {"name": "hub2", "reachable": False, "address": "127.0.0.1:2"}
        refused = {"127.0.0.1:2": WHY, "127.0.0.1:3": WHY}
        return {"node": "hub1", "members": [{"name": "hub1"}, away], "refused": refused}


def test_a_member_that_refuses_this_node_is_named_with_the_reason() -> None:
    found = [
        (one.about, one.level, one.said) for one in checks_network.check_members(Told(None, None))
    ]
    assert found == [
        ("member hub2", "bad", f"handshake failed: {WHY}"),
        ("node at 127.0.0.1:3", "bad", f"handshake failed: {WHY}"),
    ]
