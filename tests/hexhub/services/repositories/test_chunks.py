"""Chunked `names` and `versions` depend only on the current packages."""

from __future__ import annotations

import zlib
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from types import TracebackType
from typing import Any

import pytest
from hypothesis import given, settings, strategies as st

from hexhub.derived.release_lists import ReleaseList
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import envelope, registry as wire
from hexhub.schema import PUBLIC, Advisory, Package, Release
from hexhub.services.repositories import chunks as module
from hexhub.services.repositories.chunks import Chunks
from tests.hexhub.hubs import SIGNING_KEY
from tests.hexhub.registry import SIZE_MAX

KEY = signing_key.load_private_key(SIGNING_KEY.read_bytes())
MOMENT = datetime(2026, 1, 1, tzinfo=UTC)
NAMES = [f"p{number}" for number in range(24)]

steps = st.lists(
    st.lists(st.tuples(st.sampled_from(NAMES), st.integers(0, 3)), max_size=6),
    max_size=5,
)


class Tables:
    """Packages with a number of releases each; 0: there is none. A store, its view and lists."""

    def __init__(self) -> None:
        self.releases: dict[str, int] = {}

    def view(self) -> Tables:
        return self

    def __enter__(self) -> Tables:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None: ...

    def get(self, record: object, repository: str, name: str) -> Package | None:
        count = self.releases.get(name)
        moment = MOMENT + timedelta(hours=count or 0)
        return (
            Package(repository=repository, name=name, created_at=MOMENT, updated_at=moment)
            if count
            else None
        )

    def get_in_slice(self, view: Tables, repository: str, name: str) -> ReleaseList:
        return ReleaseList(self.scan(Release, repository, name)[::-1])

    def find(self, record: type[Advisory], *args: str) -> list[Any]:
        return []

    def scan(self, record: type, repository: str, *prefix: str, after: Any = None) -> list[Any]:
        if record is Package:
            found = [self.get(Package, repository, name) for name in sorted(self.releases)]
            return [each for each in found if each and (not after or each.name > after[1])]
        return [
            Release(
                repository=repository,
                package=prefix[0],
                version=f"1.0.{number}",
                inner_checksum=bytes(32),
                outer_checksum=bytes(32),
                size=1,
                app="a",
                build_tools=("mix",),
                created_at=MOMENT,
                updated_at=MOMENT,
            )
            for number in range(self.releases[prefix[0]])
        ]


@pytest.fixture(autouse=True)
def short_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "RUN", 4)


def body(chunks: Chunks, path: str) -> bytes:
    return chunks.seal(path, chunks.runs(path), KEY)


@settings(deadline=None, max_examples=25)  # each signs some bodies
@given(steps=steps)
async def test_registry_lists_are_complete_and_independent_of_their_history(
    steps: list[list[tuple[str, int]]],
) -> None:
    tables = Tables()
    chunks = Chunks(tables, tables, PUBLIC)  # type: ignore[arg-type]
    for step in steps:
        for name, count in step:
            tables.releases[name] = count
            chunks.packages.invalidate((PUBLIC, name))
        await chunks.refresh()
        fresh = Chunks(tables, tables, PUBLIC)  # type: ignore[arg-type]
        await fresh.refresh()
        here = {name: count for name, count in tables.releases.items() if count}
        decode: dict[str, Callable[[bytes], Any]] = {
            "names": wire.decode_names,
            "versions": wire.decode_versions,
        }
        for path, read in decode.items():
            archive_bytes = body(chunks, path)
            assert archive_bytes == body(fresh, path)
            payload = wire.unseal(archive_bytes, KEY.public_key(), size_max=SIZE_MAX)
            entries = chunks.entries(path)
            assert payload == wire.join((entries[name] for name in sorted(here)), PUBLIC)
            found = read(payload)
            assert [each.name for each in found.packages] == sorted(here)
            if path == "versions":
                assert {each.name: len(each.versions) for each in found.packages} == here


async def test_a_publish_recompresses_only_the_affected_chunks(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    tables = Tables()
    tables.releases = {f"p{number:04d}": 3 for number in range(200)}
    monkeypatch.setattr(module, "RUN", 8)
    monkeypatch.setattr(envelope, "WINDOW", 64)
    chunks = Chunks(tables, tables, PUBLIC)  # type: ignore[arg-type]
    await chunks.refresh()
    body(chunks, "versions")
    sizes: list[int] = []
    real = wire.deflate_part

    def deflated(part: bytes, before: bytes) -> bytes:
        sizes.append(len(part))
        return real(part, before)

    monkeypatch.setattr(wire, "deflate_part", deflated)
    tables.releases["p0100"] = 4
    chunks.packages.invalidate((PUBLIC, "p0100"))
    await chunks.refresh()
    assert chunks.seal("versions", chunks.runs("versions"), KEY)
    whole = sum(len(joined) for _, joined in chunks.runs("versions"))
    assert 0 < sum(sizes) < whole / 2


@settings(deadline=None, max_examples=40)
@given(data=st.binary(max_size=3000), cuts=st.lists(st.integers(0, 3000), max_size=6))
def test_separately_compressed_parts_unseal_to_the_whole_payload(
    data: bytes, cuts: list[int]
) -> None:
    edges = [0, *sorted(min(cut, len(data)) for cut in cuts), len(data)]
    parts = [data[start:stop] for start, stop in pairwise(edges)]
    compressed = [
        (part, wire.deflate_part(part, b"".join(parts[:at]))) for at, part in enumerate(parts)
    ]
    sealed = wire.seal_parts(compressed, b"tail", KEY)
    assert wire.unseal(sealed, KEY.public_key(), size_max=10_000) == data + b"tail"
    plain = wire.seal(data + b"tail", KEY)
    assert zlib.decompress(sealed, 31) == zlib.decompress(plain, 31)
