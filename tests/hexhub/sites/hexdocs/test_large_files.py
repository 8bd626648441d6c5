"""A large file of an archive is streamed, so that a slow client holds no copy of it."""

import random

import pytest

from hexhub.http.blobs import Streamed
from hexhub.sites.shared.content.packed_files import CHUNK_SIZE, IN_MEMORY_MAX
from tests.support.packages import docs_archive, tarball

NOISE = random.Random(1).randbytes(2 * IN_MEMORY_MAX)
FILES = {"noise.bin": NOISE, "hex.txt": NOISE.hex().encode(), "zeros.js": b"0" * (4 << 20)}


@pytest.fixture
def written(monkeypatch):
    sizes, write = [], Streamed.write
    monkeypatch.setattr(
        Streamed, "write", lambda self, data: sizes.append(len(data)) or write(self, data)
    )
    return sizes


@pytest.mark.parametrize("base", ["/docs/core/1.0.0", "/packages/core/1.0.0/raw"])
async def test_large_files_are_sent_in_chunks(hub, mara, written, base):
    await mara.publish(tarball("core", "1.0.0", FILES))
    archive = docs_archive(FILES | {"index.html": b"<p>core</p>"})
    await mara.post("/api/packages/core/releases/1.0.0/docs", data=archive)
    for name, content in FILES.items():
        written.clear()
        response = await hub.nobody.get(f"{base}/{name}", **{"Accept-Encoding": "identity"})
        assert (response.body == content, sum(written)) == (True, len(content))
        assert max(written) <= CHUNK_SIZE


async def test_a_large_page_is_streamed_with_its_shims(hub, mara, written):
    page = b"<!doctype html><p>" + FILES["hex.txt"]
    await mara.publish(tarball("core", "1.0.0", {"a": b""}))
    archive = docs_archive({"index.html": page})
    await mara.post("/api/packages/core/releases/1.0.0/docs", data=archive)
    body = (await hub.nobody.get("/docs/core/1.0.0/", **{"Accept-Encoding": "identity"})).body
    assert (body.startswith(b"<!doctype html><script"), body.endswith(page)) == (True, True)
    assert sum(written) == len(body)
