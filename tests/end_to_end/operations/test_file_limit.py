"""A node that reaches its limit on open files."""

import http.client
import resource
import socket
from contextlib import ExitStack, closing

import pytest

from tests.support.polling import until

pytestmark = pytest.mark.subject("operations")


def test_idle_connections_are_closed_and_the_limit_is_reported(node):
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (512, 512))
    with ExitStack() as stack:
        for _ in range(600):  # each then waits for its next request
            client = stack.enter_context(socket.create_connection(("127.0.0.1", node.port), 30))
            client.sendall(b"GET /health/live HTTP/1.1\r\nHost: hub\r\n\r\n")
        with closing(http.client.HTTPConnection("127.0.0.1", node.port, timeout=10)) as late:
            late.request("GET", "/health")
            assert late.getresponse().status == 200
        problem = "the open file limit is 512, and the node has reached it"
        assert problem in node.try_command("doctor").text
        until(lambda: problem in node.try_command("status").text, "status reports the limit")
    assert "too many open files" in node.log_text()
