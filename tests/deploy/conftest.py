"""Fixtures for tests against a real Kubernetes API server."""

import pytest

from tests.deploy import control_plane
from tests.upgrade import releases


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with control_plane.running(tmp_path_factory.mktemp("kubernetes")) as plane:
        yield plane


@pytest.fixture
def namespace(plane):
    return control_plane.Namespace(plane)


@pytest.fixture(scope="session")
def released_charts():
    """The chart of each release, by version. The first release had none."""
    return {
        releases.VERSIONS[commit]: releases.check_out(commit) / "k8s/chart"
        for commit in releases.ALL[1:]
    }
