"""Persists the registry lists and the package catalog across restarts."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from hexhub.hub import Hub
from hexhub.runtime.task_runner import Task

FOLDER = "derived"
SAVE_EVERY_S = 600.0
FIRST_SAVE_S = 60.0


@asynccontextmanager
async def saved_lists(hub: Hub, data_dir: Path) -> AsyncIterator[None]:
    """Reuse saved lists. Save them on exit, and periodically in case of a crash."""
    hub.registry.hosted.persist_to(data_dir / FOLDER / "registry")
    hub.search.packages.persist_to(data_dir / FOLDER / "catalogue")
    task = Task("saved_lists", lambda: _save(hub), SAVE_EVERY_S, initial_delay_s=FIRST_SAVE_S)
    try:
        async with hub.tasks.running([task]):
            yield
    finally:
        await _save(hub)


async def _save(hub: Hub) -> None:
    await hub.registry.hosted.save()
    await hub.search.packages.save()
