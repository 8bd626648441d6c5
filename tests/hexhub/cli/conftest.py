"""Repeats every test that runs commands against a hub over the administration API."""

import inspect

import pytest

from tests.hexhub.cli import commands
from tests.hexhub.sites.operator.conftest import validate_admin_responses  # noqa: F401


def pytest_generate_tests(metafunc):
    fixtures = [getattr(metafunc.module, name, None) for name in metafunc.fixturenames]
    functions = [inspect.unwrap(each) for each in (metafunc.function, *fixtures)]
    if any("operated" in each.__code__.co_names for each in filter(inspect.isfunction, functions)):
        transports = ["socket"]
        if not metafunc.definition.get_closest_marker("socket_only"):
            transports.append(pytest.param("http", marks=pytest.mark.release))
        metafunc.parametrize("transport", transports, indirect=True, scope="module")


@pytest.fixture(scope="module", autouse=True)
def transport(request):
    """The transport of `operated`. A module-scoped hub fixture must depend on this fixture."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(commands, "TRANSPORT", getattr(request, "param", "socket"))
        yield commands.TRANSPORT
