"""A proxy between a real mirror and its upstream that forwards, delays or adds files."""

from __future__ import annotations

import http.client
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PATIENCE_S = 60.0
PASSED = ("etag", "content-type", "cache-control", "location")


@dataclass
class UpstreamProxy:
    """A proxy to `port`, whose process may be running or stopped."""

    port: int
    url: str = ""
    files: dict[str, bytes] = field(default_factory=dict)
    """Files that the proxy serves itself, by path, because the upstream lacks them."""
    requests: Counter[str] = field(default_factory=Counter)
    held: str | None = None
    """The path whose response stops halfway."""
    in_the_middle: threading.Event = field(default_factory=threading.Event)
    let_go: threading.Event = field(default_factory=threading.Event)

    def hold(self, path: str) -> None:
        """Pause the next response for a path halfway until `let_go`, and then truncate it."""
        self.in_the_middle.clear()
        self.let_go.clear()
        self.held = path

    def wait_for_the_middle(self) -> None:
        assert self.in_the_middle.wait(PATIENCE_S), f"{self.held} was not asked for"


@contextmanager
def upstream_proxy(port: int) -> Iterator[UpstreamProxy]:
    """Run a proxy to `port` on a free port."""
    way = UpstreamProxy(port)

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            way.requests[self.path] += 1
            if self.path in way.files:
                self._say(200, {}, way.files[self.path])
                return
            sent = {
                name: self.headers[name]
                for name in ("If-None-Match", "Accept", "User-Agent")
                if name in self.headers
            }
            upstream = http.client.HTTPConnection("127.0.0.1", way.port, timeout=PATIENCE_S)
            try:
                upstream.request("GET", self.path, headers=sent)
                response = upstream.getresponse()
                reported = {
                    name: value for name, value in response.getheaders() if name.lower() in PASSED
                }
                if self.path == way.held:
                    self._half(response, reported)
                else:
                    self._say(response.status, reported, response.read())
            except (OSError, http.client.HTTPException):
                self.close_connection = True
            finally:
                upstream.close()

        def _half(self, response: http.client.HTTPResponse, reported: dict[str, str]) -> None:
            way.held = None
            length = int(response.headers["content-length"])
            self._head(response.status, reported, length)
            self.wfile.write(response.read(length // 2))
            self.wfile.flush()
            way.in_the_middle.set()
            way.let_go.wait(PATIENCE_S)
            self.close_connection = True

        def _say(self, status: int, reported: dict[str, str], body: bytes) -> None:
            self._head(status, reported, None if status == 304 else len(body))
            self.wfile.write(body)

        def _head(self, status: int, reported: dict[str, str], length: int | None) -> None:
            self.send_response(status)
            for name, value in reported.items():
                self.send_header(name, value)
            if length is not None:
                self.send_header("Content-Length", str(length))
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.daemon_threads = True
    way.url = f"http://127.0.0.1:{server.server_address[1]}"
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05})
    thread.start()
    try:
        yield way
    finally:
        way.let_go.set()
        server.shutdown()
        server.server_close()
        thread.join()
