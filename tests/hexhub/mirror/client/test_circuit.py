"""The circuit breaker to the upstream."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from hexhub.errors import Unreachable
from hexhub.mirror.client.circuit import (
    FAILURES_MAX,
    HOLD_MAX,
    OPEN_MAX,
    OPEN_MIN,
    Circuit,
)
from hexhub.runtime.retry_after import NO_AUTO_RETRY_S, RETRY_WINDOW


class Clock:
    def __init__(self) -> None:
        self.time = datetime(2026, 1, 1, tzinfo=UTC)

    def __call__(self) -> datetime:
        return self.time


def _state(circuit: Circuit) -> str:
    return circuit.state


def _opened() -> tuple[Circuit, Clock]:
    clock = Clock()
    circuit = Circuit(clock)
    for _ in range(FAILURES_MAX):
        circuit.enter()
        circuit.failed("no answer")
    return circuit, clock


def test_consecutive_failures_open_the_circuit_with_a_retry_delay() -> None:
    circuit, _ = _opened()
    assert circuit.state == "open"
    with pytest.raises(Unreachable, match="no answer") as refused:
        circuit.enter()
    assert refused.value.retry_after_s == OPEN_MIN.total_seconds()


def test_a_success_resets_the_failure_count() -> None:
    circuit = Circuit(Clock())
    for _ in range(FAILURES_MAX - 1):
        circuit.failed("no answer")
    circuit.succeeded()
    circuit.failed("no answer")
    assert circuit.state == "closed"


def test_a_half_open_circuit_admits_one_trial_request() -> None:
    circuit, clock = _opened()
    clock.time += OPEN_MIN
    assert _state(circuit) == "half-open"
    circuit.enter()
    with pytest.raises(Unreachable):
        circuit.enter()
    circuit.succeeded()
    circuit.enter()
    assert _state(circuit) == "closed"


def test_an_abandoned_trial_admits_another() -> None:
    circuit, clock = _opened()
    clock.time += OPEN_MIN
    circuit.enter()
    circuit.abandoned()
    circuit.enter()


def test_each_failed_trial_doubles_the_delay_up_to_a_limit() -> None:
    circuit, clock = _opened()
    waits = []
    for _ in range(6):
        before = clock.time
        while circuit.state == "open":
            clock.time += timedelta(seconds=1)
        waits.append(clock.time - before)
        circuit.enter()
        circuit.failed("no answer")
    assert waits == [min(OPEN_MAX, OPEN_MIN * 2**n) for n in range(6)]


def test_a_long_outage_raises_retry_after_to_stop_automatic_retries() -> None:
    """Erlang's HTTP client comes again by itself, for ever, when it is told less than 100 s."""
    circuit, clock = _opened()
    assert circuit.retry_after_s(5) == 5
    clock.time += RETRY_WINDOW + timedelta(seconds=1)
    assert circuit.retry_after_s(5) == NO_AUTO_RETRY_S > 99
    assert circuit.retry_after_s(600) == 600
    circuit.succeeded()
    circuit.failed("no answer")
    assert circuit.retry_after_s(0.2) == 1


def test_the_retry_after_of_the_upstream_is_capped() -> None:
    clock = Clock()
    circuit = Circuit(clock)
    circuit.open("too many requests", 10**6)
    clock.time += HOLD_MAX - timedelta(seconds=1)
    assert _state(circuit) == "open"
    clock.time += timedelta(seconds=1)
    assert _state(circuit) == "half-open"
