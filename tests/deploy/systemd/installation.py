"""The image and machines for the systemd tests."""

import pytest

from tests.deploy.systemd import machines as virtual
from tests.end_to_end.support.expansion_page import private
from tests.end_to_end.support.production_install import NO_UPSTREAM, installation

PRODUCTION = NO_UPSTREAM + private("".join(installation()))


@pytest.fixture(scope="module")
def image():
    with virtual.image() as root:
        yield root


@pytest.fixture
def machines(image, shared):
    with virtual.three_machines(image, shared) as booted:
        yield booted
