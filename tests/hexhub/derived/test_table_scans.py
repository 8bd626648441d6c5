"""Batched table scans yield to other tasks, and miss no concurrent change."""

from __future__ import annotations

from collections.abc import AsyncIterator, Generator
from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest

from cluster import Change, Record, Store
from hexhub.derived import package_values, table_scans
from hexhub.derived.package_values import PerPackage
from hexhub.schema import PUBLIC, Key, Package, Release, User
from tests.hexhub.hubs import TestHub

MOMENT = datetime(2026, 1, 1, tzinfo=UTC)


@pytest.fixture(autouse=True)
def one_row_a_turn(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table_scans, "TIME_SLICE_S", 0.0)
    monkeypatch.setattr(table_scans, "PAUSE_S", 0)
    monkeypatch.setattr(package_values, "TIME_SLICE_S", 0.0)


def put(tx: Any, name: str, checksum: bytes = bytes(32), repository: str = PUBLIC) -> None:
    tx.put(Package(repository=repository, name=name, created_at=MOMENT, updated_at=MOMENT))
    tx.put(
        Release(
            repository=repository,
            package=name,
            version="1.0.0",
            inner_checksum=bytes(32),
            outer_checksum=checksum,
            size=1,
            app=name,
            build_tools=("mix",),
            created_at=MOMENT,
            updated_at=MOMENT,
        )
    )


def move(tx: Any, name: str, to: str) -> None:
    for record in (Package, Release):
        for row in list(tx.scan(record, PUBLIC, name)):
            tx.delete(row)
            tx.put(msgspec.structs.replace(row, **{_field(record): to}))


def _field(record: type) -> str:
    return "name" if record is Package else "package"


def remove(tx: Any, name: str) -> None:
    for record in (Package, Release):
        for row in list(tx.scan(record, PUBLIC, name)):
            tx.delete(row)


async def test_a_scan_yields_ordered_batches(hub: TestHub) -> None:
    for name in ("a", "b", "c"):
        await hub.hub.store.transact(put, name)
    found = [[row.name for row in rows] async for rows in table_scans.rows(hub.hub.store, Package)]
    assert found == [["a"], ["b"], ["c"]]


async def test_a_batched_scan_equals_a_single_scan(hub: TestHub) -> None:
    """Keys of one owner may have the same name, when all but one are revoked."""
    store = hub.hub.store
    mara = await hub.user("mara")
    await hub.user("maras")
    for _ in range(3):
        assert (await mara.post("/api/keys", {"name": "ci"})).status == 201
        await mara.delete("/api/keys/ci")
    keys = await table_scans.collect_rows(store, Key, "user:mara", index="owner")
    users = await table_scans.collect_rows(store, User)
    with store.view() as view:
        assert keys == list(view.find(Key, "owner", "user:mara"))
        assert users == list(view.scan(User))
    assert len(keys) == 4
    assert await table_scans.collect_rows(store, Key, "user:nobody", index="owner") == []


async def test_an_object_reference_that_moves_during_a_scan_is_found(
    hub: TestHub, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A package renamed from a row not yet read to one already read keeps its tarball."""
    store = hub.hub.store
    for number, name in enumerate(("b", "c", "d")):
        await store.transact(put, name, bytes([number]) * 32)
    rows = table_scans.rows
    moved: list[str] = []

    async def moving(store: Store, record: type[Record]) -> AsyncIterator[list[Record]]:
        async for found in rows(store, record):
            yield found
            if record is Release and not moved:
                moved.extend(row.package for row in found if isinstance(row, Release))
                await store.transact(move, "d", "a")

    monkeypatch.setattr(table_scans, "rows", moving)
    found = await table_scans.referenced_objects(store, settle_s=0)
    assert moved == ["b"]
    assert found >= {bytes([number]) * 32 for number in range(3)}


class _Stepped:
    """A coroutine that only ever gives way (`sleep(0)`), run one turn at a time."""

    def __init__(self, coroutine: Any) -> None:
        self._coroutine = coroutine

    def step(self) -> None:
        self._coroutine.send(None)

    def __await__(self) -> Generator[Any, Any, Any]:
        return (yield from self._coroutine.__await__())


async def test_derived_values_include_changes_during_a_refresh(hub: TestHub) -> None:
    store = hub.hub.store
    reported: dict[tuple[str, str], str] = {}

    def changed(key: tuple[str, str], before: str | None, after: str | None) -> None:
        assert reported.get(key) == before
        if after is None:
            del reported[key]
        else:
            reported[key] = after

    derived = PerPackage(store, lambda view, package: package.name.upper(), changed=changed)

    def note(change: Change) -> None:
        for record, key in change.keys or ():
            if record is Package:
                derived.invalidate((key[0], key[1]))

    store.subscribe(note)
    for name in ("b", "c", "d"):
        await store.transact(put, name)
    stepped = _Stepped(derived.refresh())
    stepped.step()
    assert list(derived.values) == [(PUBLIC, "b")]
    await store.transact(put, "a")
    await store.transact(remove, "b")
    await store.transact(remove, "d")
    await stepped
    assert derived.values == reported == {(PUBLIC, "a"): "A", (PUBLIC, "c"): "C"}


async def test_full_invalidation_reloads_values_and_drops_deleted_packages(
    hub: TestHub,
) -> None:
    store = hub.hub.store
    gone: list[tuple[str, str]] = []

    def changed(key: tuple[str, str], before: str | None, after: str | None) -> None:
        if after is None:
            gone.append(key)

    derived = PerPackage(
        store,
        lambda view, package: package.name,
        changed=changed,
    )
    await store.transact(put, "a")
    await store.transact(put, "b")
    await derived.refresh()
    await store.transact(remove, "a")
    assert len(derived.values) == 2
    derived.invalidate_all()
    await derived.refresh()
    assert list(derived.values) == [(PUBLIC, "b")]
    assert gone == [(PUBLIC, "a")]


async def test_a_package_that_cannot_be_read_is_retried(hub: TestHub) -> None:
    store = hub.hub.store
    broken = True

    def make(view: object, package: Package) -> str:
        if broken:
            raise RuntimeError
        return package.name

    derived = PerPackage(store, make, changed=lambda key, before, after: None)
    await store.transact(put, "a")
    with pytest.raises(RuntimeError):
        await derived.refresh()
    broken = False
    await derived.refresh()
    assert list(derived.values) == [(PUBLIC, "a")]
