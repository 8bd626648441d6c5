"""A loopback HTTPS proxy that rejects and records every request, so clients cannot reach hex.pm."""

from __future__ import annotations

import atexit
import functools
import socketserver
import ssl
import threading
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass

from tests.hexhub.http import certificates

HEX_HOSTS = ("hex.pm", "repo.hex.pm", "builds.hex.pm")
REFUSAL = b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"


@dataclass
class BlockingProxy:
    environment: dict[str, str]
    requests: list[str]
    """The first line of each request, such as `CONNECT hex.pm:443 HTTP/1.1`.

    For a decrypted connection, it is followed by the first line inside and the headers' names.
    """

    def possible_leaks(self):
        """Every request, except Hex's anonymous check for a newer version of itself."""
        update_check = "CONNECT repo.hex.pm:443 HTTP/1.1 GET /installs/hex-1.x.csv"
        return [
            each for each in self.requests if not each.startswith(update_check) or "auth" in each
        ]


def _read_head(stream):
    """The first line of a request, and the names of its headers."""
    first, names = stream.readline().decode("latin-1").strip(), []
    while line := stream.readline().decode("latin-1").strip():
        names.append(line.partition(":")[0].lower())
    return first, names


@contextmanager
def blocking_proxy(folder=None):
    """With a `folder` for its certificate, the proxy decrypts Hex's requests before refusing them."""
    requests, trust, context = [], {}, None
    if folder is not None:
        authority, certificate, key = certificates.write_with_authority(folder, *HEX_HOSTS)
        trust = {"HEX_CACERTS_PATH": str(authority)}
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
    lock = threading.Lock()

    class Handler(socketserver.StreamRequestHandler):
        timeout = 60

        def handle(self):
            with suppress(OSError):
                first, _ = _read_head(self.rfile)
                with lock:
                    position = len(requests)
                    requests.append(first)
                if context is None or not first.startswith("CONNECT "):
                    self.wfile.write(REFUSAL)
                    return
                self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
                with (
                    context.wrap_socket(self.connection.dup(), server_side=True) as tunnel,
                    tunnel.makefile("rb") as stream,
                ):
                    inner, names = _read_head(stream)
                    requests[position] = " ".join([first, inner, *names])
                    tunnel.sendall(REFUSAL)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        url = f"http://127.0.0.1:{server.server_address[1]}"
        variables = {"https_proxy": url, "HTTPS_PROXY": url, "no_proxy": "localhost,127.0.0.1"}
        thread = threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True)
        thread.start()
        try:
            yield BlockingProxy(variables | trust, requests)
        finally:
            server.shutdown()
            thread.join()


@functools.cache
def default_proxy():
    """The proxy of every client for which a test provides none."""
    stack = ExitStack()
    atexit.register(stack.close)
    return stack.enter_context(blocking_proxy())
