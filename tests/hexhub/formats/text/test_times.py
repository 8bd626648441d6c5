"""Times are printed in UTC, with their zone."""

from datetime import datetime, timedelta, timezone

import pytest

from hexhub.formats.text.times import format_time


@pytest.mark.parametrize(
    "moment",
    [
        "2027-01-03T09:41:59.999999Z",
        "2027-01-03T04:41:00-05:00",
        "2027-01-03T09:41",
        datetime(2027, 1, 3, 11, 41, tzinfo=timezone(timedelta(hours=2))),
    ],
)
def test_a_time_is_printed_in_utc(moment):
    assert format_time(moment) == "2027-01-03 09:41 UTC"


def test_a_missing_time_is_empty():
    assert format_time(None) == ""
