"""Circuit breaker that suspends upstream requests after repeated failures."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from typing import Literal, TypeAlias

from hexhub.errors import BadUpstreamResponse, NotFound, Unreachable
from hexhub.mirror.client.retries import Retryable
from hexhub.runtime.retry_after import NO_AUTO_RETRY_S, RETRY_WINDOW

State: TypeAlias = Literal["closed", "open", "half-open"]

FAILURES_MAX = 5
"""Consecutive failures that open the circuit."""
OPEN_MIN = timedelta(seconds=5)
OPEN_MAX = timedelta(seconds=60)
HOLD_MAX = timedelta(seconds=300)
"""Upper limit for the upstream's Retry-After."""


class Circuit:
    """Closed: all requests pass. Open: none pass. Half-open: one passes, and its result decides.

    Without `single_probe`, a half-open circuit admits all requests. A server that no background
    task probes can stay half-open for hours, and would then fail the next parallel build.
    """

    def __init__(self, now: Callable[[], datetime], *, single_probe: bool = True) -> None:
        self._single_probe = single_probe
        self._now = now
        self._failures = 0
        self._open_for = OPEN_MIN
        self._until: datetime | None = None
        self._failing_since: datetime | None = None
        self._probing = False
        self._retry_after: datetime | None = None
        self.last_error: str | None = None
        self.last_answer: datetime | None = None
        """Time of the last upstream response."""

    @property
    def state(self) -> State:
        """The circuit breaker's state: `closed`, `open` or `half-open`."""
        if self._until is None:
            return "closed"
        return "open" if self._now() < self._until else "half-open"

    @property
    def needs_probe(self) -> bool:
        """Whether to test for recovery. A pause that the upstream requested is respected."""
        return self._until is not None and not self.is_paused

    @property
    def is_paused(self) -> bool:
        """Whether the upstream's Retry-After is still in effect."""
        return self._retry_after is not None and self._now() < self._retry_after

    @property
    def is_at_threshold(self) -> bool:
        """Whether the circuit is closed, and one more failure opens it."""
        return self._until is None and self._failures + 1 >= FAILURES_MAX

    def retry_after_s(self, seconds: float) -> int:
        """Round `seconds` for Retry-After. In a long outage, raise it to stop automatic retries."""
        since = self._failing_since
        long = since is not None and self._now() - since > RETRY_WINDOW
        return max(NO_AUTO_RETRY_S if long else 1, round(seconds))

    def enter(self) -> None:
        """Admit a request. Raises Unreachable if the circuit is open or already being probed."""
        state = self.state
        if state == "open" or (state == "half-open" and self._probing and self._single_probe):
            assert self._until is not None
            left = (self._until - self._now()).total_seconds()
            raise Unreachable(
                f"upstream requests are suspended after a failure: {self.last_error}",
                self.retry_after_s(left),
            )
        self._probing = state == "half-open"

    @contextmanager
    def guard(self) -> Iterator[None]:
        """Admit a request, and record its result. Raises Unreachable."""
        self.enter()
        try:
            yield
        except Retryable as failed:
            self.failed(str(failed))
            raise
        except (NotFound, BadUpstreamResponse):
            self.succeeded()
            raise
        except BaseException:
            self.abandoned()
            raise
        self.succeeded()

    def give_up(self, server: str, failed: Retryable, delay_s: float) -> Unreachable:
        """Return the error for a last attempt. An outage or a Retry-After opens the circuit."""
        if failed.connecting or failed.after_s is not None:
            self.open(str(failed), failed.after_s)
        after_s = self.retry_after_s(failed.after_s or delay_s)
        return Unreachable(f"{server} cannot be reached: {failed}", after_s)

    def succeeded(self) -> None:
        """Close the circuit after an upstream response, including a 404."""
        self.last_answer = self._now()
        self._failures, self._until, self._probing = 0, None, False
        self._failing_since = None
        self._open_for, self.last_error = OPEN_MIN, None

    def failed(self, error: str) -> None:
        """Count a failure, and open the circuit at the threshold or after a failed probe."""
        self._failures += 1
        self._failing_since = self._failing_since or self._now()
        self.last_error = error
        if self._probing or self._failures >= FAILURES_MAX:
            self.open(error)

    def abandoned(self) -> None:
        """Release the probe slot of a canceled request."""
        self._probing = False

    def try_now(self) -> None:
        """Make an open circuit half-open immediately, for a manual connection test."""
        if self._until is not None:
            self._until = min(self._until, self._now())

    def open(self, error: str, hold_s: float | None = None) -> None:
        """Open the circuit for `hold_s` (the upstream's Retry-After) or an exponential backoff."""
        self.last_error, self._probing = error, False
        self._failing_since = self._failing_since or self._now()
        if hold_s is not None:
            self._until = self._now() + min(HOLD_MAX, timedelta(seconds=hold_s))
            self._retry_after = self._until
            return
        self._until = self._now() + self._open_for
        self._open_for = min(OPEN_MAX, 2 * self._open_for)
