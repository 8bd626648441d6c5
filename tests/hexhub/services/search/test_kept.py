"""Full-text search of cached upstream documentation."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import upstream_names
from hexhub.errors import Unavailable
from hexhub.runtime import task_runner
from hexhub.services.search import docs as docs_search
from tests.hexhub.mirrors import Pair
from tests.hexhub.services.search.searching import call_tool, find_hits
from tests.support.packages import docs_archive
from tests.support.polling import eventually


async def document(pair: Pair, name: str, version: str, text: str) -> None:
    """Publish a package with one page of documentation at the upstream."""
    await pair.publish(name, version)
    response = await pair.author.post(
        f"/api/packages/{name}/releases/{version}/docs",
        data=docs_archive({"index.html": f"<title>{name} {version}</title>{text}".encode()}),
    )
    assert response.status == 201, response.body


async def found(pair: Pair, text: str) -> list[tuple[str, str]]:
    """What the search finds once everything that is kept is known."""
    mirror = pair.hub.hub.mirror
    assert mirror is not None
    await eventually(lambda: mirror.cache.under_way == 0)
    await mirror.index.flush()
    return [(hit.package, hit.version) for hit in await find_hits(pair.hub, text)]


async def test_cached_upstream_docs_are_searchable(pair: Pair) -> None:
    await document(pair, "cache", "1.0.0", "kindling")
    await document(pair, "cache", "2.0.0-rc.1", "kindling")
    await document(pair, "cache", "1.10.0", "kindling and embers")
    await document(pair, "cache2", "1.0.0", "kindling")
    assert await found(pair, "kindling") == []
    for version in ("2.0.0-rc.1", "1.0.0"):
        assert (await pair.get(f"/docs/cache/{version}/")).status == 200
    assert await found(pair, "kindling") == [("cache", "1.0.0")]
    assert (await pair.get("/docs/cache-1.10.0.tar.gz")).status == 200
    assert await found(pair, "kindling") == [("cache", "1.10.0")]
    page = (await pair.get("/search?q=embers", Accept="text/html")).body.decode()
    assert 'href="/docs/cache/1.10.0/index.html"' in page
    assert (await pair.get("/docs/cache/1.10.0/index.html")).status == 200


async def test_evicted_docs_are_removed_from_search(pair: Pair) -> None:
    await document(pair, "cache", "1.0.0", "kindling")
    await pair.get("/docs/cache/1.0.0/")
    assert await found(pair, "kindling") == [("cache", "1.0.0")]
    mirror = pair.hub.hub.mirror
    assert mirror is not None
    mirror.index.drop("docs/cache-1.0.0.tar.gz")
    assert await found(pair, "kindling") == []


async def test_reserving_a_name_removes_its_upstream_docs_from_search(pair: Pair) -> None:
    await document(pair, "cache", "1.0.0", "kindling")
    await pair.get("/docs/cache/1.0.0/")
    assert await found(pair, "kindling") == [("cache", "1.0.0")]
    hub = pair.hub.hub
    await hub.store.transact(upstream_names.reserve, OPERATOR, "cach*", hub.now())
    assert await found(pair, "kindling") == []


async def test_a_full_index_skips_upstream_docs(
    pair: Pair, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(docs_search, "KEPT_ITEMS_MAX", 0)
    await document(pair, "cache", "1.0.0", "kindling")
    await pair.get("/docs/cache/1.0.0/")
    assert await found(pair, "kindling") == []


async def test_docs_are_indexed_after_a_storage_outage(pair):
    search = pair.hub.hub.search.docs
    await document(pair, "cache", "1.0.0", "kindling")
    with patch.object(search._unpacked, "get", side_effect=Unavailable("storage is down")):
        assert (await pair.get("/docs/cache-1.0.0.tar.gz")).status == 200
        assert await found(pair, "kindling") == []
        assert "may be incomplete" in await call_tool(pair.mara)
    await pair.hub.advance(task_runner.RETRY_S + 1)
    assert await found(pair, "kindling") == [("cache", "1.0.0")]
