"""Building long lists in time slices."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

from hexhub.derived import time_slices
from hexhub.schema import User
from tests.hexhub.hubs import TestHub


async def test_gather_yields_to_other_tasks_between_slices() -> None:
    seen: list[str] = []

    async def others() -> None:
        while len(seen) < 100:
            seen.append("others")
            await asyncio.sleep(0)

    def steps() -> Iterator[int]:
        for number in range(3):
            seen.append(f"step {number}")
            yield number

    task = asyncio.ensure_future(others())
    assert await time_slices.gather(steps(), turn_s=0.0) == [0, 1, 2]
    assert seen[:6] == ["step 0", "others", "step 1", "others", "step 2", "others"]
    await task


async def test_gather_returns_a_list_that_fits_one_slice() -> None:
    assert await time_slices.gather(range(5), turn_s=60.0) == [0, 1, 2, 3, 4]


async def test_sliced_reads_preserve_the_input_order(hub: TestHub) -> None:
    for name in ("mara", "tomas", "vera"):
        await hub.user(name)
    names = ["vera", "nobody", "mara", "tomas"]
    for turn_s in (0.0, 60.0):
        found = await time_slices.read(
            hub.hub.store, names, lambda view, name: view.get(User, name), turn_s=turn_s
        )
        assert [user and user.username for user in found] == ["vera", None, "mara", "tomas"]
