"""Fixtures for modules whose tests share one hub: `from tests.hexhub.shared_hub import hub as hub`.

Such tests need `pytest.mark.asyncio(loop_scope="module")`.
"""

from __future__ import annotations

from itertools import count

import pytest

from tests.hexhub.hubs import Person, TestHub

numbers = count(1)


@pytest.fixture(scope="module")
def hub(module_hub: TestHub) -> TestHub:
    """One hub for all tests of the module."""
    return module_hub


@pytest.fixture(scope="module")
def mara(module_mara: Person) -> Person:
    """A user with a key for the API and all repositories."""
    return module_mara


@pytest.fixture
def name() -> str:
    """A unique name."""
    return f"name_{next(numbers)}"
