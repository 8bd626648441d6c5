"""A volume is nearly full shortly before caching pauses, whatever this process has observed."""

from types import SimpleNamespace

import pytest

from hexhub.storage.disk import disk_reserve

MIB, GIB = 1 << 20, 1 << 30
PAUSE = 336 * MIB


@pytest.mark.parametrize(
    ("total", "free", "evictable", "is_nearly_full"),
    [
        (100 * GIB, PAUSE + GIB + MIB, 0, False),
        (100 * GIB, PAUSE + GIB - MIB, 0, True),
        (2000 * MIB, PAUSE + 201 * MIB, 0, False),
        (2000 * MIB, PAUSE + 199 * MIB, 0, True),
        (100 * GIB, 0, 0, True),
        (20 * GIB, 512 * MIB, 15 * GIB, False),  # a replica's cache has filled its volume
        (0, 0, 0, False),  # some FUSE mounts report no size
    ],
)
async def test_the_warning_starts_a_gibibyte_or_a_tenth_before_the_pause(
    monkeypatch, tmp_path, total, free, evictable, is_nearly_full
):
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(total=total))
    monkeypatch.setattr(disk_reserve, "free_bytes", lambda _: free)
    warning = await disk_reserve.DiskReserve(tmp_path, 64 * MIB).space_warning(evictable)
    assert bool(warning) == is_nearly_full
