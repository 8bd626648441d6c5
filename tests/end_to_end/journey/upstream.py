"""A mock of hex.pm that can deliver a tarball slowly, but without a stall."""

import threading
import time
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random

from tests.end_to_end.journey.link import serving
from tests.support.packages import mix_project, rebar3_project, tarball
from tests.support.source_registry import Registry

PROJECTS = {"mix": mix_project, "rebar3": rebar3_project}
PIECE_BYTES = 4096
AGE_DAYS = 30


def _tarball_path(name):
    return f"/tarballs/{name}-1.0.0.tar"


class Upstream(Registry):
    def __init__(self):
        super().__init__("hexpm")
        self._durations, self._ended = {}, set()

    def publish(self, name, tool="mix", *, size=0, seconds=0):
        """Add version 1.0.0, whose download takes `seconds`. Its file `priv/data` has `size` bytes."""
        data = Random(name).randbytes(size)
        self.add(tarball(name, "1.0.0", PROJECTS[tool](name, "1.0.0") | {"priv/data": data}))
        self._durations[_tarball_path(name)] = seconds
        self._backdate(name, AGE_DAYS)
        self.build()

    def publish_many(self, names, days_ago=AGE_DAYS):
        """Add version 1.0.0 of small packages. Call `build` afterward."""
        for name in names:
            self.add(tarball(name, "1.0.0", mix_project(name, "1.0.0")))
            self._backdate(name, days_ago)

    def _backdate(self, name, days):
        releases, at = (
            self.releases[name],
            datetime.fromtimestamp(time.time(), UTC) - timedelta(days=days),
        )
        releases["1.0.0"] = replace(releases["1.0.0"], published_at=at)

    def downloads(self, name):
        """How many downloads of the package's tarball have started."""
        return self.requests[_tarball_path(name)]

    def download_has_ended(self, name):
        """Whether a download of the package's tarball is complete, or was abandoned."""
        return _tarball_path(name) in self._ended

    def _send(self, path, body, stream, stopped):
        began, seconds = time.monotonic(), self._durations.get(path, 0)
        with suppress(ConnectionError):
            for start in range(0, len(body), PIECE_BYTES):
                if stopped.wait(began + seconds * start / len(body) - time.monotonic()):
                    break
                stream.write(body[start : start + PIECE_BYTES])
        self._ended.add(path)

    @contextmanager
    def serve(self):
        """Yield the URL."""
        upstream, stopped = self, threading.Event()

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                path = self.path.partition("?")[0]
                status, headers, body = upstream.respond(path, None)
                self.send_response(status)
                for name, value in (headers | {"Content-Length": len(body)}).items():
                    self.send_header(name, str(value))
                self.end_headers()
                upstream._send(path, body, self.wfile, stopped)

            def log_message(self, *_):
                pass

        with serving(ThreadingHTTPServer(("127.0.0.1", 0), Handler)) as server:
            try:
                yield f"http://127.0.0.1:{server.server_port}"
            finally:
                stopped.set()
