"""A complete node in this process: its listeners, cluster links and background tasks."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from pathlib import Path
from unittest.mock import patch

from argon2 import PasswordHasher

from hexhub import config
from hexhub.http.listening import bind
from hexhub.hub import Hub
from hexhub.monitoring.metrics.page import Metrics
from hexhub.node import app, serving
from hexhub.node.background import background_tasks
from hexhub.node.reloading import SettingsReloader
from hexhub.runtime.task_runner import Task
from hexhub.timings import Timings
from tests.aged_hub.ledger import Ledger
from tests.hexhub.hubs import quiet_log
from tests.support import polling
from tests.support.clock import ManualClock

PATIENCE_S = 900.0
"""One task or request may process the whole hub, which takes minutes on a busy machine."""
eventually = partial(polling.eventually, patience_s=PATIENCE_S)
FAST_HASHER = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)

_node: ContextVar[Node] = ContextVar("node")


class Node:
    """Use it inside `instrumented`. A change of `settings` applies at a reload or restart."""

    def __init__(self, folder: Path, settings: Mapping[str, str], ledger: Ledger) -> None:
        self.folder, self.ledger = folder, ledger
        self.settings = {**settings, "DATA_DIR": str(folder / "data")}
        self.url = f"http://127.0.0.1:{settings['PORT']}"
        self.clock = ManualClock(Timings())
        self.faults: list[str] = []
        self.hub: Hub
        self.opened = 0
        """How often the node has begun to serve. It reopens when it joins or leaves a cluster."""
        self._tasks: dict[str, Task] = {}
        self._started: Counter[str] = Counter()
        self._ended: Counter[str] = Counter()
        self._stop = asyncio.Event()
        self._serving: asyncio.Task[None] | None = None

    def load_config(self) -> config.Config:
        return config.load(self.settings, checkout=self.folder)

    async def start(self) -> None:
        opened, self._stop = self.opened, asyncio.Event()
        task = self._serving = asyncio.create_task(self._serve())
        await eventually(lambda: self.opened > opened or task.done(), "the node serves")
        if task.done():
            await self.stop()

    async def stop(self) -> None:
        task, self._serving = self._serving, None
        if task is not None:
            self._stop.set()
            await task

    async def restart(self, **settings: str) -> None:
        await self.stop()
        self.settings |= settings
        await self.start()

    async def _serve(self) -> None:
        _node.set(self)
        loaded = self.load_config()
        reloading = SettingsReloader(loaded, self.load_config)
        with bind(loaded.host, loaded.port) as sock:
            frontend = serving.Frontend(reloading, sock, Metrics(), quiet_log(self.faults))
            while not self._stop.is_set():
                await serving._serve_hub(frontend, self._stop)

    def _adopt(self, tasks: list[Task]) -> list[Task]:
        """Count the runs of the tasks, and let `run_tasks` wake each of them."""

        def counted(task: Task) -> Task:
            async def step() -> None:
                self._started[task.name] += 1
                try:
                    await task.step()
                finally:
                    self._ended[task.name] += 1

            return replace(task, step=step, wake=task.wake or asyncio.Event(), debounce_s=0)

        self._tasks = {task.name: counted(task) for task in tasks}
        self.opened += 1
        return list(self._tasks.values())

    async def run_tasks(self) -> None:
        """Run each background task of the leader now, and require that it succeeds."""
        wanted = {
            name: 1 if task.interval_s is None else self._started[name] + 1
            for name, task in self._tasks.items()
        }
        failures = {name: each.failures for name, each in self.hub.tasks.statuses.items()}
        for task in self._tasks.values():
            task.wake.set()
        for name, runs in wanted.items():
            await eventually(lambda n=name, r=runs: self._ended[n] >= r, f"the task {name} has run")
        await asyncio.sleep(0.05)  # the runner records a failure after the step has ended
        failed = {
            name: each.last_error
            for name, each in self.hub.tasks.statuses.items()
            if each.failures > failures.get(name, 0) or each.consecutive_failures
        }
        assert not failed, f"background tasks failed: {failed}"


@contextmanager
def instrumented() -> Iterator[None]:
    """Connect the hubs that `Node` serves to its clock, ledger and task counters."""
    configured = background_tasks.configured

    @asynccontextmanager
    async def open_hub(*arguments, **options) -> AsyncIterator[Hub]:
        node = _node.get()
        async with app.open_hub(*arguments, clock=node.clock, **options) as hub:
            hub.store.on_proposal = node.ledger.record_proposal
            hub.auth.passwords._hasher = FAST_HASHER
            node.hub = hub
            yield hub

    def tasks(hub: Hub, loaded: config.Config) -> list[Task]:
        return _node.get()._adopt(list(configured(hub, loaded)))

    with (
        patch.object(serving, "open_hub", open_hub),
        patch.object(serving, "print_banner"),
        patch.object(background_tasks, "configured", tasks),
    ):
        yield
