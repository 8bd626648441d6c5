"""Delays or holds the traffic of one in-process node, through relays on the loopback."""

import asyncio
import socket
import time
from contextlib import suppress

from cluster.transport import handshake


class SlowNetwork:
    """Relays every connection to or from the node with this name."""

    def __init__(self, monkeypatch, members, name):
        self.delay = 0.0
        """Seconds in each direction."""
        self.flowing = asyncio.Event()
        self.flowing.set()
        self._tasks = []
        real = handshake.dial

        async def dial(address, key, hello):
            node = members.nodes.get(name)
            if hello.name != name and (node is None or address != node.address):
                return await real(address, key, hello)

            def accepted(reader, writer):
                self._tasks.append(asyncio.create_task(self._relay(reader, writer, address)))

            listener = socket.create_server(("127.0.0.1", 0))
            server = await asyncio.start_server(accepted, sock=listener)
            try:
                return await real(listener.getsockname(), key, hello)
            finally:
                server.close()

        monkeypatch.setattr(handshake, "dial", dial)

    async def close(self):
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _relay(self, reader, writer, address):
        ends = [writer]
        try:
            await asyncio.sleep(2 * self.delay)  # the TCP handshake
            responses, target = await asyncio.open_connection(*address)
            ends.append(target)
            async with asyncio.TaskGroup() as group:
                for source, sink in ((reader, target), (responses, writer)):
                    queue = asyncio.Queue()
                    group.create_task(self._read(source, queue))
                    group.create_task(self._write(queue, sink))
        finally:
            for end in ends:
                end.transport.abort()

    async def _read(self, reader, queue):
        with suppress(OSError):
            while data := await reader.read(1 << 20):
                queue.put_nowait((time.monotonic() + self.delay, data))
                await self.flowing.wait()
        queue.put_nowait((time.monotonic() + self.delay, b""))

    async def _write(self, queue, writer):
        while True:
            due, data = await queue.get()
            await asyncio.sleep(due - time.monotonic())
            await self.flowing.wait()
            if not data:
                writer.write_eof()
                return
            writer.write(data)
            await writer.drain()
