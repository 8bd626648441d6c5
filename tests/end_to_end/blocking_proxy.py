"""A loopback HTTPS proxy that rejects and records every request, so clients cannot reach hex.pm."""

from __future__ import annotations

import socketserver
import threading
from contextlib import contextmanager
from dataclasses import dataclass


@dataclass
class BlockingProxy:
    environment: dict[str, str]
    requests: list[str]


@contextmanager
def blocking_proxy():
    requests = []

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            requests.append(self.rfile.readline().decode("latin-1").strip())
            self.wfile.write(b"HTTP/1.1 403 Forbidden\r\nConnection: close\r\n\r\n")

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        url = f"http://127.0.0.1:{server.server_address[1]}"
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05})
        thread.start()
        try:
            yield BlockingProxy({"https_proxy": url, "HTTPS_PROXY": url}, requests)
        finally:
            server.shutdown()
            thread.join()
