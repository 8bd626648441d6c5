"""The cache of failed requests."""

from datetime import UTC, datetime

from hexhub.errors import Unreachable
from hexhub.mirror.cache.failures import FAILED_FOR, Failures


def test_expired_errors_are_released():
    now = datetime(2026, 1, 1, tzinfo=UTC)
    failures = Failures(lambda: now)
    for number in range(100):
        failures.add_error(f"packages/lib{number}", Unreachable("down"))
        now += FAILED_FOR / 2
    retained = [path for path, each in failures.by_path.items() if each.error]
    assert retained == ["packages/lib98", "packages/lib99"]
