"""mix sends its body after each `100 Continue`, so a proxy must deliver exactly one."""

import pytest

from tests.end_to_end.journey import steps
from tests.end_to_end.journey.deployment import SYSTEM_PROXIES


@pytest.mark.matrix
@pytest.mark.timeout(600)
@pytest.mark.parametrize("hub", SYSTEM_PROXIES, indirect=True)
def test_each_of_twenty_publishes_sends_its_body_once(hub, admin):
    steps.assert_releases_are_uploaded_once(hub, admin, 20)


@pytest.mark.parametrize("hub", SYSTEM_PROXIES, indirect=True)
def test_each_of_two_publishes_sends_its_body_once(hub, admin):
    steps.assert_releases_are_uploaded_once(hub, admin, 2)
