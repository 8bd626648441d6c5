"""A loopback HTTPS proxy that serves several hosts with a private CA, and records each request."""

import socketserver
import ssl
import threading
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler

from tests.hexhub.http import certificates

HOP_BY_HOP = {"connection", "content-length", "expect", "te", "transfer-encoding"}


@dataclass
class Request:
    host: str
    method: str
    path: str
    headers: dict
    body: bytes

    def contains(self, text):
        return text in f"{self.path} {self.headers}" or text.encode() in self.body


def forward_to(node):
    """A server that passes each request to a node."""

    def respond(request):
        with closing(HTTPConnection("127.0.0.1", node.port, timeout=60)) as connection:
            connection.request(request.method, request.path, request.body or None, request.headers)
            response = connection.getresponse()
            return response.status, dict(response.getheaders()), response.read()

    return respond


class Network:
    """`servers` has a function for each host, which returns the status, headers and body."""

    def __init__(self, folder, servers):
        self.servers, self.requests = dict(servers), []
        self.authority, *files = certificates.write_with_authority(folder, *servers)
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(*files)

    @contextmanager
    def replaced(self, host, server=None):
        """Without a server, the host is unreachable."""
        original, self.servers[host] = self.servers[host], server
        try:
            yield
        finally:
            self.servers[host] = original

    @contextmanager
    def serve(self):
        with socketserver.ThreadingTCPServer(("127.0.0.1", 0), _Handler) as server:
            server.daemon_threads, server.network = True, self
            self.proxy = f"http://127.0.0.1:{server.server_address[1]}"
            thread = threading.Thread(target=server.serve_forever, args=(0.05,))
            thread.start()
            try:
                yield self
            finally:
                server.shutdown()
                thread.join()


class _Handler(BaseHTTPRequestHandler):
    protocol_version, timeout, disable_nagle_algorithm = "HTTP/1.1", 60, True

    def do_CONNECT(self):
        network, self.close_connection = self.server.network, True
        reachable = network.servers.get(self.path.partition(":")[0])
        self.wfile.write(
            b"HTTP/1.1 %d -\r\nContent-Length: 0\r\n\r\n" % (200 if reachable else 403)
        )
        if reachable:
            with (
                suppress(OSError),
                network.context.wrap_socket(self.connection.dup(), server_side=True) as tunnel,
            ):
                _Handler(tunnel, self.client_address, self.server)

    def do_GET(self):
        network, host = self.server.network, self.headers["Host"].partition(":")[0]
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request = Request(host, self.command, self.path, _end_to_end(self.headers), body)
        network.requests.append(request)
        status, headers, body = network.servers[host](request)
        self.send_response_only(status)
        for name, value in (_end_to_end(headers) | {"content-length": len(body)}).items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        self.do_GET()

    def log_message(self, *_):
        pass


def _end_to_end(headers):
    return {name.lower(): text for name, text in headers.items() if name.lower() not in HOP_BY_HOP}
