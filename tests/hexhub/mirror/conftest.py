"""The extended tier repeats the mirror's in-process tests with a tiny in-memory limit.

Their files are tiny too, and would otherwise never take the path of a large one.
"""

import inspect

import pytest

from hexhub.storage import spool

TINY = 64
NOT_REPEATED = {"release", "long", "in_memory"}


def pytest_generate_tests(metafunc):
    marks = {each.name for each in metafunc.definition.iter_markers()}
    if inspect.iscoroutinefunction(metafunc.function) and marks.isdisjoint(NOT_REPEATED):
        usual = pytest.param(None, id=pytest.HIDDEN_PARAM)
        tiny = pytest.param(TINY, id="spooled", marks=pytest.mark.extended)
        metafunc.parametrize("in_memory_max", [usual, tiny], indirect=True)


@pytest.fixture(autouse=True)
def in_memory_max(request, monkeypatch):
    if limit := getattr(request, "param", None):
        monkeypatch.setattr(spool, "IN_MEMORY_MAX", limit)
