"""The API serves archives without a redirect, so `curl -O` works."""

from __future__ import annotations

from datetime import timedelta

import pytest

from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import docs, package

FORMS = (
    "/api/packages/acorn",
    "/api/repos/hexpm/packages/acorn",
    "/api/repos/forest/packages/acorn",
)


@pytest.fixture
async def acorn(hub: TestHub, mara: Person) -> Person:
    """Who published `acorn` with docs, and one of this name in `forest`."""
    await hub.organization("forest", mara)
    for prefix, repository in (("/api", None), ("/api/repos/forest", "forest")):
        assert (await mara.publish(package("acorn"), repository=repository)).status == 201
        path = f"{prefix}/packages/acorn/releases/1.0.0/docs"
        assert (await mara.post(path, data=docs())).status == 201
    return mara


@pytest.mark.extended
@pytest.mark.parametrize("path", FORMS)
async def test_downloads_return_the_archive_without_a_redirect(acorn: Person, path: str) -> None:
    tarball = await acorn.get(f"{path}/releases/1.0.0/download")
    archive = await acorn.get(f"{path}/releases/1.0.0/docs/download")

    assert (tarball.status, tarball.body) == (200, package("acorn"))
    assert tarball.headers["Content-Disposition"] == 'attachment; filename="acorn-1.0.0.tar"'
    assert (archive.status, archive.body) == (200, docs())


async def test_a_download_is_counted_each_time(hub: TestHub, acorn: Person) -> None:
    for _ in range(3):
        await hub.nobody.get("/api/packages/acorn/releases/1.0.0/download")
    await hub.hub.counters.flush()
    hub.clock.ahead += timedelta(days=1)
    assert (await acorn.get("/api/packages/acorn/releases/1.0.0")).value["downloads"] == 3


async def test_a_missing_or_inaccessible_download_is_404(hub: TestHub, acorn: Person) -> None:
    for path in (
        "/api/packages/acorn/releases/2.0.0",
        "/api/repos/forest/packages/acorn/releases/1.0.0",
    ):
        for kind in ("download", "docs/download"):
            response = await hub.nobody.get(f"{path}/{kind}")
            assert (response.status, response.value["status"]) == (404, 404)
