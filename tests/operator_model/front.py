"""A generated load balancer in front of all machines, and the check that it reaches one hub."""

import gzip
import re
from contextlib import contextmanager

from tests.end_to_end.support import balancers
from tests.operator_model.ledger import ORGANIZATION
from tests.support.node import RunningNode
from tests.support.polling import until

UNAVAILABLE = (502, 503, 504)


class Front(balancers.Balancer):
    publish = RunningNode.publish

    def __init__(self, name, port, node_count):
        super().__init__(port)
        self.name = name
        self._rounds = 2 * node_count  # other requests also advance nginx's rotation

    def check(self, key, public_key, releases):
        """Assert that every node behind nginx has this key and these releases, or is skipped.

        Every member must have applied the releases, because a response is never retried unless it
        reports an outage. The registry is read, since a download would replicate the object.
        """
        for _ in range(self._rounds):
            assert self.read("/public_key", key) == public_key, "nginx returned another public key"
        for _ in range(self._rounds):
            names = gzip.decompress(self.read(f"/repos/{ORGANIZATION}/names", key))
            missing = set(releases) - {each.decode() for each in re.findall(rb"pkg\d+", names)}
            assert not missing, f"nginx reached a hub without {sorted(missing)}"

    def read(self, path, key):
        """Return the body of the first response that reports no outage. It must have status 200."""

        def respond():
            response = self.request("GET", path, key=key)
            return response.status not in UNAVAILABLE and response

        response = until(respond, f"nginx serves {path}")
        assert response.status == 200, f"nginx returned {response.status} for {path}"
        return response.body


@contextmanager
def running(program, node, ports, folder):
    """Run a load balancer for these HTTP ports, with the configuration that `node` generates."""
    addresses = [word for port in ports for word in ("--node", f"127.0.0.1:{port}")]
    generated = node.command("gen-config", program, *addresses)
    with balancers.running(program, generated, folder) as balancer:
        yield Front(program, balancer.port, len(ports))
