"""Limits on failed authentication attempts."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from hexhub.services.limits import failed_attempts
from hexhub.services.limits.failed_attempts import SIGN_IN, FailedAttempts, Limit

NOW = datetime(2030, 1, 1, tzinfo=UTC)
THREE = Limit("test", 3, timedelta(minutes=10))


def _fail(counted: FailedAttempts, who: str, times: int, now: datetime = NOW) -> None:
    for _ in range(times):
        counted.record_failure(THREE, who, now)


def test_the_limit_is_exhausted_by_the_last_allowed_failure() -> None:
    counted = FailedAttempts()
    _fail(counted, "192.0.2.1", 2)
    assert not counted.is_exhausted(THREE, "192.0.2.1", NOW)
    _fail(counted, "192.0.2.1", 1)
    assert counted.is_exhausted(THREE, "192.0.2.1", NOW)
    assert not counted.is_exhausted(THREE, "192.0.2.2", NOW)
    assert not counted.is_exhausted(SIGN_IN, "192.0.2.1", NOW)


def test_failures_expire_individually() -> None:
    counted = FailedAttempts()
    for minute in range(3):
        _fail(counted, "mara", 1, NOW + timedelta(minutes=minute))
    assert counted.is_exhausted(THREE, "mara", NOW + timedelta(minutes=9, seconds=59))
    assert not counted.is_exhausted(THREE, "mara", NOW + timedelta(minutes=10))
    _fail(counted, "mara", 1, NOW + timedelta(minutes=10))
    assert counted.is_exhausted(THREE, "mara", NOW + timedelta(minutes=10))


def test_addresses_in_one_ipv6_prefix_share_a_limit() -> None:
    counted = FailedAttempts()
    for number in range(3):
        _fail(counted, f"2001:db8::{number + 1:x}", 1)
    assert counted.is_exhausted(THREE, "2001:db8::ffff", NOW)
    assert not counted.is_exhausted(THREE, "2001:db8:0:1::1", NOW)


@pytest.mark.extended
def test_the_number_of_tracked_clients_is_bounded() -> None:
    counted = FailedAttempts()
    for number in range(failed_attempts.GUESSERS_MAX + 100):
        counted.record_failure(THREE, f"user{number}", NOW)
    assert len(counted._failures) == failed_attempts.GUESSERS_MAX


def test_a_disabled_limit_is_never_exhausted() -> None:
    counted = FailedAttempts(enabled=False)
    _fail(counted, "mara", 100)
    assert not counted.is_exhausted(THREE, "mara", NOW)
