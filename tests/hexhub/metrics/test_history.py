"""Rates and sparklines for a node's last hour."""

from __future__ import annotations

import pytest

from hexhub.metrics.history import History, Sample, rates_between
from hexhub.sites.web.admin import sparklines


def test_rates_are_computed_between_two_samples() -> None:
    before = Sample(
        at=10, requests=100, errors=1, seconds=2.0, timed=100, mirror_requests=10, hits=5
    )
    after = Sample(
        at=40, requests=400, errors=4, seconds=5.0, timed=400, mirror_requests=20, hits=14
    )
    found = rates_between(before, after)
    assert (found.rate, found.errors) == (10, 6)
    assert found.latency_ms == pytest.approx(10)
    assert found.hits == pytest.approx(0.9)
    quiet = rates_between(
        after, Sample(at=70, requests=400, errors=4, seconds=5.0, timed=400, mirror_requests=20)
    )
    assert (quiet.rate, quiet.latency_ms, quiet.hits) == (0, None, None)


def test_sparklines_are_ordered_and_stay_within_their_bounds() -> None:
    history = History()
    for at in range(500):
        history.samples.append(Sample(at=at * 30.0, requests=at * at, timed=at, seconds=at / 100))
    now = Sample(at=500 * 30.0, requests=500 * 500, timed=500, seconds=5)
    found = sparklines.points(history, now)
    corners = [tuple(map(float, each.split(","))) for each in found["rate:line"].split()]
    assert corners[-1] == (sparklines.WIDTH, sparklines.MARGIN), "the most of the hour is now"
    assert all(0 <= x <= sparklines.WIDTH and 0 <= y <= sparklines.HEIGHT for x, y in corners)
    assert [x for x, _ in corners] == sorted(x for x, _ in corners)
    assert found["hits:line"] == "", "nobody asked for a file of the upstream"


def test_a_new_node_has_empty_sparklines() -> None:
    assert set(sparklines.points(History(), Sample(at=1.0)).values()) == {""}
