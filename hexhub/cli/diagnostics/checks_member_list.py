"""Compares the members in a node's settings with those of its cluster."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

from hexhub.cli.framework.node import Options
from hexhub.config import Config
from hexhub.config.values import member_list
from hexhub.errors import CannotStart
from hexhub.monitoring.findings.finding import Finding
from hexhub.monitoring.findings.identity import inactivity

CHECK = "member list"
UPDATE = (
    "correct HEXHUB_CLUSTER_JOIN on every member. For the systemd service, run "
    "`hexhub service install --cluster LIST --no-start`"
)


def check_member_list(options: Options, state: dict[str, Any]) -> Iterator[Finding]:
    """Yield the differences. Only a command on the node's machine can read the list."""
    if options.is_remote or inactivity(state) or not state.get("cluster"):
        return
    try:
        config = options.local.own_config
    except CannotStart as error:
        yield Finding(CHECK, "note", "the member list was not checked", str(error))
    else:
        yield from compare_members(config, state["members"])


def compare_members(config: Config, members: list[dict[str, Any]]) -> Iterator[Finding]:
    """CLUSTER_JOIN's list is the intended membership, whereas HEXHUB_CLUSTER_NODES may have spares."""
    intended = member_list(config.cluster_join)
    listed = dict(each.split("@", 1) for each in intended or config.cluster_nodes)
    for name in sorted(listed.keys() - {each["name"] for each in members}):
        problem = f"{name} is listed, but has not joined"
        if intended:
            yield Finding(CHECK, "bad", problem, f"add that node, or {UPDATE}")
        else:
            yield Finding(
                CHECK, "note", problem, "add that node, or remove it from HEXHUB_CLUSTER_NODES"
            )
    for member in members if intended else ():
        name, address = member["name"], member["address"]
        if name not in listed and not member["replica"]:
            yield Finding(CHECK, "note", f"{name} is a voter, but is not listed", UPDATE)
        elif name in listed and not address.endswith(":0") and _has_moved(listed[name], address):
            problem = f"{name} is listed at {listed[name]}, but is at {address}"
            yield Finding(CHECK, "note", problem, UPDATE)


def _has_moved(listed: str, actual: str) -> bool:
    first, second = urlsplit(f"//{listed}"), urlsplit(f"//{actual}")
    before, after = _network_addresses(first.hostname), _network_addresses(second.hostname)
    return first.port not in (None, second.port) or bool(before and after and not before & after)


def _network_addresses(host: str | None) -> set[str]:
    """Omit loopback, to which Debian resolves the machine's own name."""
    with suppress(OSError):  # the DNS check reports it
        found = {str(each[4][0]) for each in socket.getaddrinfo(host, None)}
        return {each for each in found if not each.startswith("127.")}
    return set()
