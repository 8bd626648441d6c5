"""Throttles failed password and code attempts per user or IP address.

Counted per node and not replicated: a guess must not cost a write.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from datetime import datetime, timedelta

from cachetools import LRUCache

from hexhub.formats.network import ip_addresses

GUESSERS_MAX = 50_000


@dataclass(frozen=True, slots=True)
class Limit:
    """The number of failures allowed within a sliding window."""

    name: str
    failures: int
    within: timedelta


SIGN_IN = Limit("sign-in", 10, timedelta(minutes=15))
OTP_OF_USER = Limit("one-time password", 5, timedelta(minutes=10))
OTP_OF_IP = Limit("one-time password", 20, timedelta(minutes=15))
DEVICE_OF_USER = Limit("device code", 10, timedelta(minutes=15))
DEVICE_OF_IP = Limit("device code", 30, timedelta(minutes=15))
RESET_OF_IP = Limit("password reset", 10, timedelta(minutes=15))
MAIL_OF_USER = Limit("mail", 10, timedelta(minutes=60))


class FailedAttempts:
    """Counts failures. With `enabled` off there is no limit."""

    def __init__(self, *, enabled: bool = True) -> None:
        self._enabled = enabled
        self._failures: LRUCache[tuple[Limit, str], deque[datetime]] = LRUCache(GUESSERS_MAX)

    def is_exhausted(self, limit: Limit, who: str, now: datetime) -> bool:
        """Whether this user or IP address has reached the limit."""
        failures = self._failures.get((limit, ip_addresses.subscriber_network(who)))
        if not self._enabled or failures is None:
            return False
        while failures and now - failures[0] >= limit.within:
            failures.popleft()
        return len(failures) >= limit.failures

    def record_failure(self, limit: Limit, who: str, now: datetime) -> None:
        """Record a failure. A full cache evicts the least recently active caller."""
        guesser = (limit, ip_addresses.subscriber_network(who))
        failures = self._failures.setdefault(guesser, deque(maxlen=limit.failures))
        failures.append(now)
