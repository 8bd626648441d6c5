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
    commits = {
        "0.1.0": releases.SECOND,
        "0.2.0": releases.THIRD,
        "0.3.0": releases.FOURTH,
        "0.4.0": releases.FIFTH,
    }
    return {
        version: releases.check_out(commit) / "k8s/chart" for version, commit in commits.items()
    }
