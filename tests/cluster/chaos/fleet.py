"""Member processes, their clients, and the history of requests and responses."""

from __future__ import annotations

import asyncio
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import msgspec

from tests.cluster.chaos.member import Settings
from tests.ports import free_port

ROOT = Path(__file__).parents[3]
ANSWER_SECONDS = 12.0
PATIENCE_SECONDS = 120.0
"""A generous timeout, so that a slow machine fails no test."""
CLIENT_SECONDS = 3.0


class NoResponse(Exception):
    """The member did not respond, so the request's outcome is unknown."""


class Refused(Exception):
    """The member responded that it did not apply the request."""


@dataclass
class Fleet:
    """Members of one cluster."""

    root: Path
    count: int = 3
    hosts: dict[str, str] = field(default_factory=dict)
    fronts: dict[str, str] = field(default_factory=dict)
    """The advertised address of each member that is not reached at its own host."""
    prefix: dict[str, list[str]] = field(default_factory=dict)
    program: dict[str, list[str]] = field(default_factory=dict)
    """The module that runs instead of a plain member."""
    snapshot_entries: int = 2000
    disk_reserve: int = 0
    replicas: int = 0
    """How many replicas start in addition to the `count` voters."""
    running: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)
    _logs: list[Any] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.names = [f"n{at}" for at in range(self.count)]
        self.names += [f"r{at}" for at in range(self.replicas)]
        self.ports = {name: free_port() for name in self.names}

    def start(self, name: str) -> None:
        """Start a member, always with the same command line."""
        hosts = {one: self.hosts.get(one, "127.0.0.1") for one in self.names}
        seen = {**hosts, **self.fronts}
        settings = Settings(
            name=name,
            directory=str(self.root / name),
            bind=(hosts[name], self.ports[name]),
            advertise=self.fronts.get(name, ""),
            dials_from=hosts[name] if self.fronts else "",
            peers=[(one, seen[one], self.ports[one]) for one in self.names],
            expect=self.count,
            snapshot_entries=self.snapshot_entries,
            disk_reserve=self.disk_reserve,
            replica=name.startswith("r"),
        )
        log = (self.root / f"{name}.log").open("ab")
        self._logs.append(log)
        self.running[name] = subprocess.Popen(
            [
                *self.prefix.get(name, []),
                sys.executable,
                "-m",
                *self.program.get(name, ["tests.cluster.chaos.member"]),
                msgspec.json.encode(settings).decode(),
            ],
            cwd=ROOT,
            stdout=log,
            stderr=log,
        )

    def add(self) -> str:
        """Start another member, which joins the others automatically."""
        name = f"n{len(self.ports)}"
        self.names.append(name)
        self.ports[name] = free_port()
        self.start(name)
        return name

    def wipe(self, name: str) -> None:
        """Kill a member, and restart it with an empty disk."""
        self.kill(name)
        shutil.rmtree(self.root / name)

    async def ended(self, name: str, seconds: float = PATIENCE_SECONDS) -> int:
        """Wait for a member to exit, and return its exit code."""
        process = self.running[name]
        end = time.monotonic() + seconds
        while (code := process.poll()) is None:
            assert time.monotonic() < end, f"{name} goes on: {self.logs()}"
            await asyncio.sleep(0.05)
        self.kill(name)
        return code

    def kill(self, name: str) -> None:
        process = self.running.pop(name)
        process.send_signal(signal.SIGKILL)
        process.wait()
        with suppress(FileNotFoundError):
            os.unlink(self.root / f"{name}.sock")

    def close(self) -> None:
        for name in list(self.running):
            self.kill(name)
        for log in self._logs:
            log.close()

    async def send_request(self, name: str, *question: Any, seconds: float = ANSWER_SECONDS) -> Any:
        """Send one request to one member. Raises Silent, Refused."""
        try:
            async with asyncio.timeout(seconds):
                reader, writer = await asyncio.open_unix_connection(
                    str(self.root / f"{name}.sock"), limit=64 << 20
                )
                try:
                    writer.write(msgspec.json.encode(question) + b"\n")
                    line = await reader.readline()
                finally:
                    writer.close()
        except (OSError, TimeoutError) as error:
            if isinstance(error, ConnectionRefusedError | FileNotFoundError):
                raise Refused("nobody listens") from None
            raise NoResponse(repr(error)) from None
        if not line:
            raise NoResponse("it hung up")
        kind, value = msgspec.json.decode(line)
        if kind == "ok":
            return value
        raise Refused(value) if kind == "no" else NoResponse(value)

    async def leader(self, seconds: float = PATIENCE_SECONDS) -> str:
        """Wait for a leader, and return it."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for name in list(self.running):
                with suppress(NoResponse, Refused):
                    status = await self.send_request(name, "status", seconds=5.0)
                    if status["role"] == "leader" and status["quorum"]:
                        return name
            await asyncio.sleep(0.05)
        raise AssertionError(f"nobody leads after {seconds} s: {self.logs()}")

    async def knows(
        self, name: str, holds: Callable[[dict[str, Any]], bool], seconds: float = PATIENCE_SECONDS
    ) -> None:
        """Wait until a member's status satisfies the condition."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            with suppress(NoResponse, Refused):
                if holds(await self.send_request(name, "status", seconds=5.0)):
                    return
            await asyncio.sleep(0.05)
        raise AssertionError(f"{name} is not so after {seconds} s: {self.logs()}")

    async def formed(self) -> None:
        """Wait until all members form one cluster, and reach each other."""
        for name in self.names:
            if name not in self.running:
                self.start(name)
        end = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < end:
            with suppress(NoResponse, Refused):
                seen = [await self.send_request(name, "status", seconds=5.0) for name in self.names]
                if all(
                    len([m for m in one["members"] if m["reachable"]]) == len(self.names)
                    and len(one["members"]) == len(self.names)
                    and one["quorum"]
                    and one["role"] != "joining"
                    for one in seen
                ):
                    return
            await asyncio.sleep(0.1)
        raise AssertionError(f"no cluster after {PATIENCE_SECONDS} s: {self.logs()}")

    async def wait_until_converged(self, seconds: float = PATIENCE_SECONDS) -> int:
        """Start the stopped members. Returns the log index once all have applied the same entries."""
        for name in self.names:
            if name not in self.running:
                self.start(name)
        end = time.monotonic() + seconds
        found: list[int] = []
        while time.monotonic() < end:
            with suppress(NoResponse, Refused):
                for name in self.names:
                    await self.send_request(name, "read", "c", seconds=10.0)
                seen = [await self.send_request(name, "status", seconds=5.0) for name in self.names]
                found = [one["applied"] for one in seen]
                if len(set(found)) == 1:
                    return found[0]
            await asyncio.sleep(0.1)
        raise AssertionError(f"not alike after {seconds} s: {found} {self.logs()}")

    def logs(self) -> str:
        lines = []
        for name in self.names:
            path = self.root / f"{name}.log"
            if path.exists():
                lines += [f"{name}: {line}" for line in path.read_text().splitlines()[-15:]]
        return "\n" + "\n".join(lines)


@dataclass
class Operation:
    """A client's request, with its start and end times."""

    kind: str
    title: str
    began: float
    ended: float = 0.0
    value: int | None = None
    refused: bool = False


class Clients:
    """Clients that increment and read a counter on each member in turn, and record a history."""

    def __init__(self, fleet: Fleet, count: int, seed: int) -> None:
        self.fleet = fleet
        self.history: list[Operation] = []
        self.stopping = False
        self._seed = seed
        self._tasks = [asyncio.create_task(self._run(at)) for at in range(count)]
        self.acknowledged_at = time.monotonic()

    async def wait_for_writes(self, seconds: float = PATIENCE_SECONDS) -> None:
        """Wait until writes that began after this call are acknowledged."""
        now, end = time.monotonic(), time.monotonic() + seconds
        while not any(one.began > now for one in self.acknowledged):
            assert time.monotonic() < end, f"no write in {seconds} s: {self.fleet.logs()}"
            await asyncio.sleep(0.02)

    async def stop(self) -> None:
        self.stopping = True
        await asyncio.gather(*self._tasks)

    @property
    def acknowledged(self) -> list[Operation]:
        return [one for one in self.history if one.kind == "add" and one.value is not None]

    async def _run(self, at: int) -> None:
        chance = random.Random(self._seed * 100 + at)
        number = 0
        while not self.stopping:
            names = list(self.fleet.running)
            if not names:
                await asyncio.sleep(0.02)
                continue
            kind = "read" if chance.random() < 0.25 else "add"
            number += 1
            request = Operation(kind, f"{at}-{number:06}", time.monotonic())
            self.history.append(request)
            question = ("add", "c", "notes", request.title) if kind == "add" else ("read", "c")
            try:
                name = chance.choice(names)
                request.value = await self.fleet.send_request(
                    name, *question, seconds=CLIENT_SECONDS
                )
                if kind == "add":
                    self.acknowledged_at = time.monotonic()
            except Refused:
                request.refused = True
                await asyncio.sleep(0.02)
            except NoResponse:
                await asyncio.sleep(0.02)
            request.ended = time.monotonic()

    async def check(self) -> None:
        """Assert that no member lost, duplicated or invented a write, and that responses are ordered."""
        await self.fleet.wait_until_converged()
        for name in self.fleet.names:
            total, listed = await self.fleet.send_request(name, "audit", "c", "notes")
            notes = dict(listed)
            assert sorted(map(int, notes.values())) == list(range(1, total + 1)), "not once each"
            for one in self.history:
                if one.kind != "add":
                    continue
                if one.value is not None:
                    assert notes.get(one.title) == str(one.value), f"{name} lost {one}"
                if one.refused:
                    assert one.title not in notes, f"{name} has what was refused: {one}"
        in_order(self.history)


def in_order(history: list[Operation]) -> None:
    """The counter is linearizable: a response includes every write that was acknowledged before."""
    answered = [one for one in history if one.value is not None]
    newest, ends = 0, sorted(answered, key=lambda one: one.ended)
    at = 0
    for one in sorted(answered, key=lambda one: one.began):
        while at < len(ends) and ends[at].ended < one.began:
            newest = max(newest, ends[at].value or 0)
            at += 1
        assert one.value is not None
        least = newest + 1 if one.kind == "add" else newest
        assert one.value >= least, f"{one} after {newest} had been answered"


@asynccontextmanager
async def fleet(root: Path, count: int = 3, **more: Any) -> AsyncIterator[Fleet]:
    """A formed cluster."""
    instance = Fleet(root, count, **more)
    try:
        await instance.formed()
        yield instance
    finally:
        instance.close()
