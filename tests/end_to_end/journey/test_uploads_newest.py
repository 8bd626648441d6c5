"""`test_uploads.py` with the newest proxies. A separate file runs on another worker."""

import pytest

from tests.end_to_end.journey import steps
from tests.end_to_end.journey.deployment import NEWEST_PROXIES


@pytest.mark.matrix
@pytest.mark.timeout(600)
@pytest.mark.parametrize("hub", NEWEST_PROXIES, indirect=True)
def test_each_of_twenty_publishes_sends_its_body_once(hub, admin):
    steps.assert_releases_are_uploaded_once(hub, admin, 20)
