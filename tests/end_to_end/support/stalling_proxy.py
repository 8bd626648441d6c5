"""A proxy that can stall its traffic."""

import select
import socket
import socketserver
import threading
from contextlib import suppress


class StallingProxy(socketserver.ThreadingTCPServer):
    """Forwards connections to a local port, but withholds the request that contains `marker`."""

    daemon_threads = True
    request_queue_size = 64

    def __init__(self, port, marker):
        super().__init__(("127.0.0.1", 0), None)
        self.port, self.marker, self.stalled = port, marker, threading.Event()

    def finish_request(self, client, address):
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.port)) as server:
            while True:
                source = select.select([client, server], [], [])[0][0]
                data = source.recv(1 << 16)
                if source is client and self.marker in data:
                    self.stalled.set()
                    while data := client.recv(1 << 16):
                        pass
                if not data:
                    return
                (server if source is client else client).sendall(data)
