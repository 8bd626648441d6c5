"""Fake nodes behind a real load balancer."""

import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

BROWSER = {"Accept": "text/html,*/*"}


class Handler(BaseHTTPRequestHandler):
    """Echoes the node's name, the request line and the body."""

    def respond(self):
        node = self.server
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        node.received.append(self.path)
        node.forwarded[self.path] = self.headers.get_all("X-Forwarded-For")
        node.thawed.wait()
        if self.path == "/api/crash":
            return
        text = f"{node.name} {self.command} {self.path} ".encode() + body
        route = self.path.partition("?")[0]
        with suppress(OSError):
            self.send_response(node.statuses.get(self.path, node.statuses.get(route, 200)))
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

    do_GET = do_POST = do_DELETE = respond

    def log_message(self, *_):
        pass


class FakeNode(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, name, address=("127.0.0.1", 0)):
        super().__init__(address, Handler)
        self.name = name
        self.statuses = {}
        self.received = []
        self.forwarded = {}
        self.thawed = threading.Event()
        self.thawed.set()
        threading.Thread(target=self.serve_forever, args=(0.02,)).start()
