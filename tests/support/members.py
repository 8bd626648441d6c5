"""Several nodes of one cluster, each a real process that can be killed and started again."""

from __future__ import annotations

import contextlib
import http.client
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from tests.ports import free_ports
from tests.support.node import ROOT, RunningNode
from tests.support.polling import PATIENCE_S, until

SECRET = "a secret that all members of the test share, and nobody else"
PATIENT = f"""
import runpy
import cluster.store
cluster.store.VISIBILITY_SECONDS = {PATIENCE_S}
cluster.store.SHOW_SECONDS = {PATIENCE_S}  # its name in 0.1.0
runpy.run_module("hexhub", run_name="__main__", alter_sys=True)
"""
"""A node whose writes wait for slow members without a limit.

With the default of one second, a test that writes on one node and reads on another would depend on
this machine's speed.
"""


def nursery_of(name: str) -> int:
    """Three nurseries serve all names, and hub1 to hub3 each have their own."""
    return sum(name.encode()) % 3


class MemberNode(RunningNode):
    """A named node that shares the root secret with the others."""

    program = ("-c", PATIENT)
    show_seconds = PATIENCE_S
    prepare = ""

    def __init__(
        self, folder: Path, name: str, settings: Mapping[str, str], root: Path = ROOT
    ) -> None:
        folder.mkdir()
        self.name = name
        self.copied = {
            "nursery": nursery_of(name),
            "show_seconds": self.show_seconds,
            "prepare": self.prepare,
        }
        given = {"NODE_NAME": name, "SECRET_KEY_BASE": SECRET, **settings}
        super().__init__(folder, given, root)

    def kill(self) -> None:
        """Kill the process, as in a power failure."""
        self.process.kill()
        self.process.wait()

    def start(self) -> None:
        """Restart the node with its data."""
        self._start()

    @property
    def runs(self) -> bool:
        return self.process.poll() is None

    def state(self) -> dict[str, Any]:
        """Return `/api/cluster/status`, or an empty result while the node does not respond."""
        try:
            value: dict[str, Any] = self.request("GET", "/api/cluster/status").json()
        except (OSError, ValueError, http.client.HTTPException):
            return {}
        return value

    def healthy_among(self, count: int) -> bool:
        """Whether the node accepts writes, and reaches `count` members."""
        state = self.state()
        members = [each for each in state.get("members", []) if each["reachable"]]
        return bool(state.get("quorum")) and len(members) == count and self.has_tables()


class Members:
    """The nodes of one cluster."""

    def __init__(self, nodes: list[MemberNode]) -> None:
        self.nodes = nodes

    def __iter__(self) -> Any:
        return iter(self.nodes)

    @property
    def leader(self) -> MemberNode:
        """Return the current leader, according to a node that accepts writes."""

        def found() -> MemberNode | None:
            for node in self.nodes:
                state = node.state() if node.runs else {}
                if state.get("quorum") and state.get("leader"):
                    return next(n for n in self.nodes if n.name == state["leader"])
            return None

        return until(found, "a leader")

    def others(self, than: MemberNode) -> list[MemberNode]:
        return [node for node in self.nodes if node is not than]

    def wait_until_healthy(self) -> None:
        """Until every node runs, is a member with all others, and has caught up."""
        until(
            lambda: all(node.healthy_among(len(self.nodes)) for node in self.nodes),
            f"healthy: {[node.state() for node in self.nodes]}",
        )

    def stop(self) -> list[int]:
        """Stop all nodes simultaneously, and return their exit codes."""
        with ThreadPoolExecutor() as pool:
            return list(pool.map(_stop, self.nodes))


def _stop(node: MemberNode) -> int:
    return node.stop() if node.runs else 0


def start(
    folder: Path,
    count: int,
    *,
    together: bool = True,
    own: Mapping[str, Mapping[str, str]] | None = None,
    root: Path = ROOT,
    **settings: str,
) -> Members:
    """Start `count` new nodes simultaneously. With `together`, they form a cluster.

    `own` has each node's own settings, by name. `root` is the checkout whose code they run.
    """
    ports = free_ports(count)
    names = [f"hub{number}" for number in range(1, count + 1)]
    listed = ",".join(f"{name}@127.0.0.1:{port}" for name, port in zip(names, ports, strict=True))
    meeting = {"CLUSTERING_ENABLED": "true", "CLUSTER_NODES": listed} if together else {}

    def one(number: int) -> MemberNode:
        name = names[number]
        given = {
            "CLUSTER_PORT": str(ports[number]),
            **meeting,
            **settings,
            **(own or {}).get(name, {}),
        }
        return MemberNode(folder / name, name, given, root)

    nodes: list[MemberNode] = []
    with contextlib.ExitStack() as stack, ThreadPoolExecutor() as pool:
        for node in pool.map(one, range(count)):
            stack.callback(node.kill)
            nodes.append(node)
        stack.pop_all()
    return Members(nodes)
