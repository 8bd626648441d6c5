"""A real replica behind a loopback proxy that delays or stalls its cluster traffic."""

import signal
import subprocess
import sys
from contextlib import contextmanager

from tests.ports import free_port
from tests.support.members import MemberNode
from tests.support.node import ROOT
from tests.support.polling import until


class DistantReplica(MemberNode):
    """A replica of `cluster` with `delay` seconds in each direction. It is ready when created."""

    program = ("-m", "bench.support.delayed_link")

    def __init__(self, cluster, delay, **settings):
        port = str(free_port())
        peers = [node.environment["CLUSTER_PORT"] for node in cluster.voters]
        command = [sys.executable, *self.program, "proxy", str(delay), port, *peers]
        self._proxy = cluster.stack.enter_context(subprocess.Popen(command, cwd=ROOT))
        cluster.stack.callback(self._proxy.kill)
        own = {
            "CLUSTER_ROLE": "replica",
            "CLUSTERING_ENABLED": "true",
            "CLUSTER_NODES": cluster.voter.environment["CLUSTER_NODES"],
            "CLUSTER_PORT": port,
            "PYTHONUNBUFFERED": "1",  # a Python setting starts `program` instead of a fork
        }
        super().__init__(cluster.folder / "replica1", "replica1", cluster.settings | own | settings)
        cluster.stack.callback(self.kill)
        self.wait_until_ready()

    def wait_until_ready(self):
        until(lambda: self.request("GET", "/health/ready").status == 200, "the replica is ready")

    @contextmanager
    def partitioned(self):
        """Deliver nothing and reset no connection, like a network that drops packets."""
        self._proxy.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._proxy.send_signal(signal.SIGCONT)
        self.wait_until_ready()
