"""A command test that uses the `transport` fixture runs over the socket and the admin API."""

import pytest

from tests.hexhub.sites.operator.conftest import validate_admin_responses  # noqa: F401


def pytest_generate_tests(metafunc):
    if "transport" in metafunc.fixturenames:
        transports = ["socket"]
        if not metafunc.definition.get_closest_marker("socket_only"):
            transports.append(pytest.param("http", marks=pytest.mark.release))
        metafunc.parametrize("transport", transports, indirect=True, scope="module")


@pytest.fixture(scope="module")
def transport(request):
    """The second argument of `operated`."""
    return request.param
