"""Runs the commands of docs/operations/cluster.md verbatim in a private network."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from tests.end_to_end.support.clean import Checkout, Machine, blocks
from tests.support.node import ROOT
from tests.support.own_network import own_network
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster")

PAGE = (ROOT / "docs" / "operations" / "cluster.md").read_text("utf-8")
ON_THREE, ON_ONE_MACHINE = (text for _, text in blocks(PAGE, "## Create a cluster"))
((_, GROW),) = blocks(PAGE, "## Add nodes")
SETTINGS = {"UPSTREAM_ENABLED": "false"}


@pytest.fixture
def checkout(tmp_path: Path) -> Iterator[Machine]:
    machine = Machine(tmp_path / "home", Checkout(tmp_path / "hub").root, SETTINGS)
    with own_network():
        yield machine
        machine.run("./scripts/cluster.sh stop --all")


def _are_together(machine: Machine) -> bool:
    nodes = json.loads(machine.try_run("./scripts/cluster.sh status --json").stdout)
    return [len(node.get("members", [])) for node in nodes] == [3, 3, 3]


def test_three_fresh_nodes_form_a_cluster_on_one_machine(checkout: Machine) -> None:
    *start, status = ON_ONE_MACHINE.splitlines()
    checkout.run("\n".join(start))
    until(lambda: _are_together(checkout), "a cluster")
    assert checkout.run(status).count("follower") == 2


def test_one_node_grows_to_three(checkout: Machine) -> None:
    checkout.run("./scripts/cluster.sh start --detach")
    checkout.run(GROW)
    until(lambda: _are_together(checkout), "a cluster")


def _knows_all(machine: Machine) -> bool:
    output = machine.try_run("hexhub cluster status --json")
    return output.code == 0 and len(json.loads(output.stdout)["members"]) == 3


def test_three_fresh_nodes_form_a_cluster_on_three_machines(tmp_path: Path) -> None:
    """All on the loopback device, which has the addresses of the page."""
    secret = tmp_path / "secret"
    secret.write_text("s" * 44)
    program = tmp_path / "bin" / "hexhub"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\nPYTHONPATH={ROOT} exec {sys.executable} -m hexhub "$@"\n')
    program.chmod(0o755)
    machines = []
    with own_network():
        try:
            for number in "123":
                address = f"10.0.0.{number}/24"
                subprocess.run(["ip", "address", "add", address, "dev", "lo"], check=True)
                home = tmp_path / f"machine{number}"
                machine = Machine(home, home, {**SETTINGS, "DATA_DIR": str(home / "data")})
                machine.environment["PATH"] = f"{program.parent}:{machine.environment['PATH']}"
                machines.append(machine)
                text = ON_THREE.replace("/etc/hexhub/secret", str(secret))
                text = text.replace("=hub1 ", f"=hub{number} ").replace(
                    "=10.0.0.1 ", f"=10.0.0.{number} "
                )
                machine.run(f"{text.rstrip()} >log 2>&1 &\necho $! >pid")
            for machine in machines:
                until(partial(_knows_all, machine), "a cluster")
        finally:
            for machine in machines:
                machine.try_run("kill $(cat pid); tail --pid=$(cat pid) -f /dev/null")
    logs = [(machine.home / "log").read_text() for machine in machines]
    assert all("stopped" in log for log in logs), logs
