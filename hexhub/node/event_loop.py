"""The event loop of a node: uvloop, without its loss of a TLS connection's last bytes.

When a slow reader pauses a TLS transport, uvloop stops decrypting but keeps reading the socket. If
the server then closes the connection, uvloop discards the undecrypted bytes. The correction is in
the loop, so that it covers every client library.
"""

from __future__ import annotations

from typing import Any

import uvloop


class EventLoop(uvloop.Loop):
    """Stops reading an outbound TLS socket while any byte awaits decryption."""

    async def create_connection(self, *arguments: Any, **options: Any) -> Any:
        transport, protocol = await super().create_connection(*arguments, **options)
        if options.get("ssl"):
            _limit_undecrypted_bytes(transport)
        return transport, protocol

    async def start_tls(self, *arguments: Any, **options: Any) -> Any:
        transport = await super().start_tls(*arguments, **options)
        _limit_undecrypted_bytes(transport)
        return transport


def _limit_undecrypted_bytes(transport: Any) -> None:
    if transport is not None and not transport.is_closing():
        transport.set_read_buffer_limits(high=1, low=0)
