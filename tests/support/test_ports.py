"""Test ports collide neither with a node's default cluster port nor with outgoing connections."""

from tests import ports

EPHEMERAL_START = 32768


def test_no_default_cluster_port_is_allocated_or_ephemeral():
    cluster_ports = {port + 1000 for port in ports._USABLE}
    assert cluster_ports.isdisjoint(ports._USABLE)
    assert max(cluster_ports) < EPHEMERAL_START
    assert ports.free_port() in ports._USABLE
