"""A volume is reported before it fills, and only while its growth would fill it."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from hexhub.storage.disk.space_forecast import SpaceForecast

GIB, DAY_S = 1 << 30, 86400


@pytest.mark.parametrize(
    ("used_by_day", "expected"),
    [
        ([10, 70, 70], "..."),  # a first import
        ([90] * 3, "..."),
        ([78, 82, 86, 90, 94], "...!!"),
        ([50, *[90] * 9], ".!!!!!!!.."),
        ([80, 95, 60], ".!."),
        ([99.9], "!"),
    ],
)
async def test_a_warning_needs_little_room_for_the_recent_growth(
    monkeypatch, used_by_day, expected
):
    forecast, found = SpaceForecast(), ""
    for day, used in enumerate(used_by_day):
        usage = SimpleNamespace(total=100 * GIB, used=int(used * GIB), free=int((100 - used) * GIB))
        monkeypatch.setattr("shutil.disk_usage", lambda _, usage=usage: usage)
        found += "!" if await forecast.check(Path("volume"), day * DAY_S) else "."
    assert found == expected
