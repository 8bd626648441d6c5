"""A scripted HTTP server that stands in for a hub, a load balancer or a proxy."""

import json
import threading
import time
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace

import pytest

from hexhub import __version__
from hexhub.cli.remote import connection, oauth
from tests.hexhub.cli.commands import run
from tests.hexhub.storage.conftest import s3_server  # noqa: F401


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if "/whoami" in self.path and self.server.version_checks:
            script = [self.server.version_checks.pop()]
        else:
            script = self.server.responses
            self.server.requests.append(
                SimpleNamespace(
                    method=self.command, path=self.path, headers=self.headers, body=body
                )
            )
        status, value, headers = script.pop(0) if len(script) > 1 else script[0]
        if status is None:
            return
        is_page = isinstance(value, str)
        data = (value if is_page else json.dumps(value)).encode()
        kind = "text/html" if is_page else "application/json"
        self.send_response(status)
        for name, text in {"Content-Type": kind, "Content-Length": len(data), **headers}.items():
            self.send_header(name, text)
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST = do_PUT = do_DELETE = do_CONNECT = respond

    def log_message(self, *_):
        pass


class MockHub(HTTPServer):
    def __init__(self, home, tls):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"{'https://localhost' if tls else 'http://127.0.0.1'}:{self.server_port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.requests, self.responses = [], []
        self.version_checks, self.version = [], (200, {"version": __version__}, {})
        self.environ = {"HOME": str(home), "HEXHUB_HUB": self.url, "HEXHUB_API_KEY": "s3cret"}

    def reply(self, status, value=None, headers=None):
        """Queue a response; the last one repeats. Text is HTML, and status None disconnects."""
        self.responses.append((status, value, headers or {}))
        return self

    def run(self, *arguments, stdin="", **environ):
        """The version check of a command is neither scripted nor recorded."""
        self.version_checks = [] if "login" in arguments else [self.version]
        return run(*arguments, stdin=stdin, environ=self.environ | environ)


@pytest.fixture
def start_mock(tmp_path):
    with ExitStack() as stack:

        def start(tls=None):
            server = stack.enter_context(MockHub(tmp_path / "home", tls))
            thread = threading.Thread(target=server.serve_forever, args=(0.002,))
            thread.start()
            stack.callback(thread.join)
            stack.callback(server.shutdown)
            return server

        yield start


@pytest.fixture
def mock(start_mock):
    return start_mock()


@pytest.fixture(autouse=True)
def delays(monkeypatch):
    """Record the client's delays and shorten them."""
    recorded = []

    def sleep(seconds):
        recorded.append(seconds)
        assert len(recorded) < 1000, "the login was never approved"
        time.sleep(0.02)

    for module in (connection, oauth):
        clock = SimpleNamespace(sleep=sleep, time=time.time, monotonic=time.monotonic)
        monkeypatch.setattr(module, "time", clock)
    return recorded
