"""The periodic check of a node's tables."""

from unittest.mock import AsyncMock

import pytest

from cluster import ClusterError
from cluster.maintenance.integrity import Comparison
from cluster.storage import file_check
from cluster.storage.environment import CheckInterrupted
from hexhub.services.integrity import table_integrity


@pytest.fixture
def enlarge_map(hub, monkeypatch):
    """Enlarge the memory map during the next checks, as a starting backup can."""

    def during(checks):
        remaining, check = iter(range(checks)), file_check.check

        def interrupted(path, **options):
            if next(remaining, None) is not None:
                hub.hub.node.integrity._state._env._grow()
            return check(path, **options)

        monkeypatch.setattr(file_check, "check", interrupted)

    return during


async def test_an_interrupted_check_is_repeated(hub, enlarge_map):
    enlarge_map(1)
    await table_integrity.check(hub.hub.node)
    assert hub.hub.node.settings.name in hub.hub.node.integrity.comparison.digests


async def test_a_check_that_never_completes_fails(hub, enlarge_map):
    enlarge_map(table_integrity.ATTEMPTS)
    with pytest.raises(ClusterError, match="were not checked: the check was interrupted"):
        await table_integrity.check(hub.hub.node)


@pytest.mark.parametrize(
    ("reason", "comparisons"), [(str(CheckInterrupted()), 2), ("unreachable", 1)]
)
async def test_only_an_interruption_of_another_member_repeats_the_check(
    hub, monkeypatch, reason, comparisons
):
    compare = AsyncMock(return_value=Comparison(1, {}, {"other": reason}, ()))
    monkeypatch.setattr(hub.hub.node.integrity, "compare", compare)
    await table_integrity.check(hub.hub.node)
    assert compare.await_count == comparisons
