"""Package timestamps, on which mirrors depend."""

from __future__ import annotations

from datetime import timedelta

from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import docs, package


async def test_the_update_time_of_a_package_never_decreases(hub: TestHub, mara: Person) -> None:
    """Clocks of two nodes differ, and a mirror refuses a list of names with an older date."""
    await mara.publish(package("pine", "1.0.0"))

    async def date() -> str:
        return str((await mara.get("/api/packages/pine")).value["updated_at"])

    first = await date()
    hub.clock.ahead = timedelta(seconds=-30)
    await mara.publish(package("pine", "1.1.0"))
    assert await date() == first
    await mara.post("/api/packages/pine/releases/1.0.0/docs", data=docs("pine"))
    assert await date() == first
    hub.clock.ahead = timedelta(seconds=30)
    await mara.publish(package("pine", "1.2.0"))
    assert await date() > first
