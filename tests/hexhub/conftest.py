"""Fixtures of the application's tests."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from hexhub.domain.publishing import admission
from tests.hexhub import hubs, mirrors
from tests.hexhub.governed import GovernedPackage
from tests.hexhub.hubs import SERVING_MODES, Person, TestHub
from tests.hexhub.mirrors import Pair

ALL_MODES_MODULES = frozenset(
    {
        "http.test_connections",
        "http.test_headers",
        "http.test_negotiation",
        "http.test_routing",
        "http.test_sendfile",
        "http.test_uploads",
        "sites.api.test_access",
        "sites.api.test_docs",
        "sites.api.test_keys",
        "sites.api.test_releases",
        "sites.api.test_retirement",
        "sites.test_repo",
        "test_bad_input",
    }
)
"""Modules whose tests the long run repeats without the cache, and with readers."""


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Parametrize the tests of these modules with every serving mode."""
    module = metafunc.module.__name__.removeprefix("tests.hexhub.")
    if module in ALL_MODES_MODULES and "serving_mode" in metafunc.fixturenames:
        # A monkeypatch does not affect a reader process.
        others = SERVING_MODES[1:2] if "monkeypatch" in metafunc.fixturenames else SERVING_MODES[1:]
        modes = ["hot", *(pytest.param(name, marks=pytest.mark.long) for name in others)]
        metafunc.parametrize("serving_mode", modes, indirect=True, scope="module")


@pytest.fixture(scope="module")
def serving_mode(request: pytest.FixtureRequest) -> str:
    """How the test's hub serves requests. See `hubs.running`."""
    return str(getattr(request, "param", "hot"))


@pytest.fixture
async def hub(tmp_path: Path, serving_mode: str) -> AsyncIterator[TestHub]:
    """An empty hub."""
    async with hubs.running(tmp_path, serving_mode=serving_mode) as running:
        yield running
        assert not running.faults, running.faults[0]
        assert not running.undocumented(), running.undocumented()


@pytest.fixture
async def new_hub(tmp_path: Path) -> AsyncIterator[TestHub]:
    """An empty hub that refuses new public packages, as a real one does."""
    async with hubs.running(tmp_path, allow_public=False) as running:
        yield running
        assert not running.faults, running.faults[0]


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    """A user with a key for the API and all repositories."""
    return await hub.user("mara")


@pytest.fixture
def core(request: pytest.FixtureRequest) -> GovernedPackage:
    """A package of acme. It is private unless a mark of `governed.py` selects otherwise."""
    return GovernedPackage(getattr(request, "param", "acme"))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def module_hub(
    tmp_path_factory: pytest.TempPathFactory, serving_mode: str
) -> AsyncIterator[TestHub]:
    """A hub for all tests of a module; those need `pytest.mark.asyncio(loop_scope="module")`."""
    async with hubs.running(tmp_path_factory.mktemp("hub"), serving_mode=serving_mode) as running:
        yield running
        assert not running.faults, running.faults[0]
        assert not running.undocumented(), running.undocumented()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def module_mara(module_hub: TestHub) -> Person:
    """A user of the module's hub with a key for the API and all repositories."""
    return await module_hub.user("mara")


@pytest.fixture(scope="session")
def upstream_keys(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Path]:
    """Files of an upstream's private and public key."""
    return mirrors.make_keys(tmp_path_factory.mktemp("upstream_key"))


@pytest.fixture
async def pair(tmp_path: Path, upstream_keys: tuple[Path, Path]) -> AsyncIterator[Pair]:
    """A mirror with an empty cache, and its upstream with no packages."""
    async with mirrors.mirroring(tmp_path, upstream_keys) as running:
        yield running
        assert not running.hub.faults, running.hub.faults[0]


@pytest.fixture
def without_client_limits(monkeypatch):
    """Publish releases that only an import or an earlier HexHub release can store."""
    checks = tuple(
        each for each in admission.CHECKS if each[0] is not admission._check_client_limits
    )
    monkeypatch.setattr(admission, "CHECKS", checks)
