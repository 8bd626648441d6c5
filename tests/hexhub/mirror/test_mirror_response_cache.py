"""Caching and invalidation of mirror responses."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import upstream_names
from tests.hexhub.mirror.reservations import reserve_name as reserve
from tests.hexhub.mirrors import Pair, mirroring
from tests.hexhub.packages import package
from tests.hexhub.services.repositories.mirror_rules import rule

PATHS = [
    "/packages/pine",
    "/repo/packages/pine",
    "/tarballs/pine-1.0.0.tar",
    "/repo/tarballs/pine-1.0.0.tar",
]


@pytest.fixture
async def cached(tmp_path: Path, upstream_keys: tuple[Path, Path]) -> AsyncIterator[Pair]:
    """A mirror that has answered for `pine` a few times."""
    async with mirroring(tmp_path, upstream_keys, use_cache=True) as pair:
        await pair.publish("pine", "1.0.0")
        for _ in range(3):
            for path in [*PATHS, "/names", "/repo/names"]:
                assert (await pair.get(path)).status == 200
        yield pair


async def test_cached_mirror_responses_are_identical_and_count_as_hits(cached: Pair) -> None:
    mirror = cached.hub.hub.mirror
    assert mirror is not None
    for path in PATHS:
        first, second = await cached.get(path), await cached.get(path)
        assert first.body == second.body
        assert first.headers["X-Cache"] == second.headers["X-Cache"] == "HIT"
    before = mirror.cache.answers["hit"]
    for path in PATHS:
        await cached.get(path)
    assert mirror.cache.answers["hit"] >= before + len(PATHS)


@pytest.mark.extended
@pytest.mark.parametrize("path", PATHS[1:])
async def test_a_new_rule_invalidates_cached_responses(cached: Pair, path: str) -> None:
    await rule(cached, "deny", "pine")
    assert (await cached.get(path)).status == 403


@pytest.mark.extended
@pytest.mark.parametrize("path", PATHS)
async def test_a_name_reservation_invalidates_cached_responses(cached: Pair, path: str) -> None:
    await reserve(cached, "pin*")
    assert (await cached.get(path)).status == 404


@pytest.mark.extended
@pytest.mark.parametrize("path", PATHS)
async def test_a_private_namesake_invalidates_cached_responses(cached: Pair, path: str) -> None:
    await cached.hub.organization("acme", cached.mara)
    hub = cached.hub.hub

    await hub.store.transact(upstream_names.allow, OPERATOR, "acme", "pine", "own", hub.now())
    assert (await cached.mara.publish(package("pine"), repository="acme")).status == 201
    assert (await cached.get(path)).status == 404
