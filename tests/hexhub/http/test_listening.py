"""A stopping node's listening socket."""

import socket
import sys

import pytest

from hexhub.http.listening import BACKLOG, bind, stop_handshakes


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has socket filters")
def test_a_stopping_socket_serves_its_queued_connections_and_admits_no_other():
    with bind("127.0.0.1", 0) as listener:
        listener.listen(BACKLOG)
        with socket.create_connection(listener.getsockname(), timeout=30) as queued:
            stop_handshakes(listener)
            queued.sendall(b"request")
            with listener.accept()[0] as accepted:
                accepted.settimeout(30)
                assert accepted.recv(7) == b"request"
        # The queue is empty now, so a backlog of 0 would admit this one.
        with pytest.raises(TimeoutError):
            socket.create_connection(listener.getsockname(), timeout=0.2).close()
