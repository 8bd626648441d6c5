"""The growth benchmark's limits and row selection."""

import pytest

from bench.scale import growth
from bench.scale.growth_rows import CONSTANT, LINEAR, Row
from bench.support.meter import Cost


@pytest.mark.parametrize(
    ("limit", "large", "problems"),
    [
        (CONSTANT, Cost(2, 0.1), []),
        (CONSTANT, Cost(2.1, 0), ["ratio exceeded"]),
        (LINEAR, Cost(12, 0.101), ["stall exceeded"]),
        (LINEAR, Cost(13, 1), ["ratio exceeded", "stall exceeded"]),
        (LINEAR, "413", ["fails: 413"]),
    ],
)
def test_growth_above_a_limit_is_reported(limit, large, problems):
    assert growth.problems(Row("subject", "name", limit, print), Cost(1, 0), large) == problems


def test_titles_are_unique_and_select_rows():
    titles = [row.title for row in growth.select([])]
    assert len(set(titles)) == len(titles)
    assert [row.name for row in growth.select(["retire ALL"])] == ["Retire all"]


def test_rounds_combine_to_the_median_time_and_longest_stall():
    assert growth.combine([Cost(1, 3), Cost(9, 1), Cost(2, 2)]) == Cost(2, 3)
    assert growth.combine([Cost(1, 3), "413"]) == "413"
