"""A command about the whole hub selects a member only if all running nodes form one cluster."""

import pytest

from hexhub.cli import hexhub
from hexhub.runtime.local import control_socket
from tests.hexhub.cli.declared import HUB_WIDE, uses_operator_routes
from tests.hexhub.cli.local_machine import machine as machine

MEMBER = {"cluster": "one", "state": "active", "quorum": True, "replica": False}


def test_every_listed_command_exists_and_uses_operator_routes():
    for path in HUB_WIDE:
        command = hexhub
        for word in path.split():
            command = command.commands[word]
        assert uses_operator_routes(path), path


@pytest.mark.parametrize(
    ("command", "first", "target"),
    [
        ("announcement clear", {}, "a"),
        ("announcement clear", {"state": "unjoined"}, "b"),
        ("announcement clear", {"quorum": False}, "b"),
        ("announcement clear", {"replica": True}, "b"),
        ("announcement clear", {"cluster": "two"}, None),
        ("announcement clear", {"node": "b"}, None),
        ("announcement clear", None, None),
        ("cluster drain", {}, None),
        ("config reload", {}, None),
        ("storage stats", {}, None),
    ],
)
def test_a_hub_wide_command_selects_a_node_only_within_one_cluster(
    machine, monkeypatch, command, first, target
):
    def request(folder, *_, **__):
        if (own := first if folder.name == "a" else {}) is None:
            raise TimeoutError
        return 200, MEMBER | {"node": folder.name} | own

    monkeypatch.setattr(control_socket, "request", request)
    for name in "ab":
        machine.register(machine.home, machine.home / name)
    expected = f"target: {target} (" if target else "several nodes are running"
    assert expected in machine.run(*command.split()).err
