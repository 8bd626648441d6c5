"""Real nodes whose dependencies a test can break one by one, with adjusted timings."""

import asyncio
import json
import os
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from functools import cache
from pathlib import Path

from cluster.consensus import pysyncobj_adapter
from cluster.transport import handshake
from hexhub.backup.incremental import exclusion
from hexhub.backup.schedules import base as schedule
from hexhub.backup.schedules.bucket import BucketSchedule
from hexhub.clock import SYSTEM_CLOCK
from hexhub.domain.operations import backups
from hexhub.node import app
from hexhub.node.background import health_probes
from hexhub.runtime.outbound.http_client import Client
from hexhub.services.sso import sso_rechecks
from tests.support.members import PATIENT, MemberNode

FORBIDDEN = b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
FULL_DISK = "full-disk"
"""While a node's home directory has this file, its disks are below the reserve."""
SLOW_ELECTIONS = {
    "raftMinTimeout": 4.0,
    "raftMaxTimeout": 5.0,
    "leaderFallbackTimeout": 6.0,
    "connectionTimeout": 6.0,
}
"""A busy machine stalls a leader for longer than the default half second, and the tests assert
that the leader stays. A deliberate handover does not wait for these timeouts."""


class Link:
    """A TCP proxy on loopback. Its mode is `pass`, `refuse` or `hang`."""

    def __init__(self, loop, target, refusal=b""):
        self._loop, self._target, self._refusal = loop, target, refusal
        self._mode, self._writers, self._tasks = "pass", set(), set()
        self._server = self._run(asyncio.start_server(self._serve, "127.0.0.1", 0))
        self.port = self._server.sockets[0].getsockname()[1]

    def _run(self, work):
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(30)

    def set(self, mode):
        """A hang also silences the open connections. Any other change closes them."""

        async def change():
            self._mode = mode
            for writer in () if mode == "hang" else self._writers:
                writer.transport.abort()

        self._run(change())

    def close(self):
        async def finish():
            await asyncio.gather(*self._tasks)

        self._loop.call_soon_threadsafe(self._server.close)
        self.set("refuse")
        self._run(finish())

    async def _serve(self, reader, writer):
        writers = {writer}
        self._writers |= writers
        self._tasks.add(asyncio.current_task())
        with suppress(OSError):
            if self._mode == "pass":
                back, onward = await asyncio.open_connection("127.0.0.1", self._target)
                writers.add(onward)
                self._writers.add(onward)
                await asyncio.gather(self._copy(reader, onward), self._copy(back, writer))
            elif self._mode == "hang":
                await reader.read()
            elif self._refusal and await reader.read(1 << 16):
                writer.write(self._refusal)
        for each in writers:
            each.close()
        self._writers -= writers
        self._tasks.discard(asyncio.current_task())

    async def _copy(self, reader, writer):
        with suppress(OSError):
            while data := await reader.read(1 << 16):
                if self._mode == "pass":
                    writer.write(data)
                    await writer.drain()
        if self._mode != "hang":
            writer.close()


@asynccontextmanager
async def event_loop():
    yield asyncio.get_running_loop()


class BreakableNode(MemberNode):
    """`TEST_LINKS` maps ports that all members must name alike to this node's links."""

    program = ("-c", f"from {__name__} import install\ninstall()\n{PATIENT}")
    prepare = __name__


def install():
    """Runs in the node's process, before it has its environment."""
    links = cache(lambda: dict(json.loads(os.environ["TEST_LINKS"])))
    dial, statvfs, create_schedule = handshake.dial, os.statvfs, app.backup_schedule
    raft_settings = pysyncobj_adapter.SyncObjConf

    def measure_disk(path):
        state = statvfs(path)
        if not Path(os.environ["HOME"], FULL_DISK).exists():
            return state
        free = (50 << 20) // state.f_frsize
        return os.statvfs_result((*state[:3], free, free, *state[5:]))

    def create_frequent_schedule(config, clock):
        created = create_schedule(config, clock)
        created.every = timedelta(seconds=4)
        return created

    handshake.dial = lambda to, *rest: dial((to[0], links().get(to[1], to[1])), *rest)
    Client._proxy = lambda _, url: (
        f"http://127.0.0.1:{links()[url.port]}" if url.port in links() else None
    )
    os.statvfs, app.backup_schedule = measure_disk, create_frequent_schedule
    pysyncobj_adapter.SyncObjConf = lambda **own: raft_settings(**own | SLOW_ELECTIONS)
    timings = SYSTEM_CLOCK.timings
    timings.health_stall_s, timings.health_probe_s, timings.health_damping_s = 1, 5, 7
    sso_rechecks.EVERY_S = BucketSchedule.check_interval_s = schedule.RETRY_S = 1
    health_probes.FAILED_BACKUP_S = 2
    # A member that is partitioned during a backup cannot release its lease, like a killed one.
    backups.LEASE, exclusion.RENEW_S = timedelta(seconds=24), 6
