"""Deletes this node's unpacked copies of replaced archives. Garbage collection deletes the archives.

Documentation that is uploaded on every merge would otherwise fill the cache.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from cluster import Change
from hexhub.derived import table_scans
from hexhub.domain.core import objects
from hexhub.runtime.task_runner import Task
from hexhub.schema import Release, StagedRelease

if TYPE_CHECKING:
    from cluster import Store, View
    from hexhub.storage.unpacked import PackCache

EVERY_S = 3600.0
DEBOUNCE_S = 5.0


def task(store: Store, unpacked: PackCache) -> Task:
    """Return the task. A release's next change also covers the replacements that it missed."""
    changed, wake = set[tuple[str, ...]](), asyncio.Event()

    def note(change: Change) -> None:
        changed.update(key for kind, key in change.keys or () if kind in (Release, StagedRelease))
        if changed:
            wake.set()

    def find(view: View, keys: list[tuple[str, ...]]) -> set[bytes]:
        return {each for key in keys for each in objects.superseded_checksums(view, *key)}

    async def step() -> None:
        keys = list(changed)
        changed.clear()
        await unpacked.erase(*await table_scans.read_in_thread(store, find, keys))

    store.subscribe(note)
    return Task("replaced_archives", step, EVERY_S, wake=wake, debounce_s=DEBOUNCE_S)
