"""The objects of removed releases are erased."""

from __future__ import annotations

import asyncio
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import msgspec
import pytest

from cluster import Change
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from hexhub.errors import CannotStart, NotFound
from hexhub.schema import OperationLock, Release, Removed
from hexhub.services.garbage_collection.removed_objects import Eraser
from tests.hexhub.hubs import Person, TestHub
from tests.support.clock import ManualClock
from tests.support.packages import tarball

TARBALL = tarball("acorn", "1.0.0", {"src/a.erl": b"-module(a).\n"})


async def published(hub: TestHub, mara: Person, repository: str | None = None) -> bytes:
    """The checksum of a tarball that was published."""
    assert (await mara.publish(TARBALL, repository=repository)).status == 201
    with hub.hub.store.view() as view:
        release = view.get(Release, repository or "hexpm", "acorn", "1.0.0")
    assert release is not None
    return release.outer_checksum


async def remove(hub: TestHub) -> None:
    await hub.hub.store.transact(
        removals.remove_package, OPERATOR, "hexpm", "acorn", "malware", hub.hub.now()
    )


async def test_a_removed_tarball_is_erased(hub: TestHub, mara: Person) -> None:
    checksum = await published(hub, mara)
    eraser = Eraser(hub.hub.store, hub.hub.storage, clock=hub.clock)
    assert await eraser.erase_removed() == 0

    await remove(hub)

    assert await eraser.erase_removed() == 1
    with pytest.raises(NotFound):
        await hub.hub.storage.open(checksum)
    assert await eraser.erase_removed() == 0


async def test_restart_erases_only_the_removals_that_it_missed(
    hub: TestHub, mara: Person, tmp_path: Path
) -> None:
    def restarted(cluster: str = "one") -> Eraser:
        path = tmp_path / "derived" / "erased"
        return Eraser(
            hub.hub.store, hub.hub.storage, path=path, cluster_id=lambda: cluster, clock=hub.clock
        )

    await published(hub, mara)
    assert (await mara.publish(tarball("acorn", "1.1.0", {"a": b"a"}))).status == 201
    release = ("hexpm", "acorn", "1.1.0", "leak", hub.hub.now())
    await hub.hub.store.transact(removals.remove_release, OPERATOR, *release)
    assert await restarted().erase_removed() == 1
    assert await restarted().erase_removed() == 0
    await remove(hub)
    assert await restarted().erase_removed() == 1
    assert await restarted("restored").erase_removed() == 2
    saved = tmp_path / "derived" / "erased"
    saved.write_bytes(saved.read_bytes().replace(b"restored", b"\xff" * 8))
    assert await restarted("restored").erase_removed() == 2


async def test_object_that_was_still_referenced_is_erased_after_a_restart(
    hub: TestHub, mara: Person, tmp_path: Path
) -> None:
    await hub.organization("forest", mara)
    await published(hub, mara)
    await published(hub, mara, "forest")
    await remove(hub)
    store, storage, path = hub.hub.store, hub.hub.storage, tmp_path / "erased"
    assert await Eraser(store, storage, path=path, clock=hub.clock).erase_removed() == 0
    assert (await mara.delete("/api/repos/forest/packages/acorn/releases/1.0.0")).status == 204
    assert await Eraser(store, storage, path=path, clock=hub.clock).erase_removed() == 1


async def test_an_object_with_another_reference_is_not_erased(hub: TestHub, mara: Person) -> None:
    await hub.organization("forest", mara)
    checksum = await published(hub, mara)
    assert await published(hub, mara, "forest") == checksum

    await remove(hub)

    assert await Eraser(hub.hub.store, hub.hub.storage, clock=hub.clock).erase_removed() == 0
    assert (await mara.get("/repos/forest/tarballs/acorn-1.0.0.tar")).status == 200


async def test_one_failed_erasure_does_not_block_the_others(hub: TestHub, mara: Person) -> None:
    refused = await published(hub, mara)
    assert (await mara.publish(tarball("acorn", "1.1.0", {"a": b"a"}))).status == 201
    await remove(hub)
    erased = []

    class Storage:
        async def erase(self, wanted: bytes) -> None:
            if wanted == refused:
                raise CannotStart("the bucket keeps older versions")
            erased.append(wanted)

    eraser = Eraser(hub.hub.store, Storage(), clock=hub.clock)  # type: ignore[arg-type]
    for _ in range(2):
        with pytest.raises(CannotStart):
            await eraser.erase_removed()
    assert len(erased) == 1


async def test_a_removal_wakes_the_eraser_task(hub: TestHub, mara: Person) -> None:
    checksum = await published(hub, mara)
    erased = asyncio.Event()
    erase = hub.hub.storage.erase

    class Storage:
        async def erase(self, wanted: bytes) -> None:
            await erase(wanted)
            erased.set()

    eraser = Eraser(hub.hub.store, Storage(), clock=hub.clock)  # type: ignore[arg-type]
    async with hub.hub.tasks.running([eraser.task()]):
        await remove(hub)
        async with asyncio.timeout(120):
            await erased.wait()
    with pytest.raises(NotFound):
        await hub.hub.storage.open(checksum)


async def test_a_lagging_member_catches_up_before_it_erases(hub, mara, monkeypatch):
    await published(hub, mara)
    store = hub.hub.store
    with store.view() as view:
        (release,) = view.scan(Release)
    await remove(hub)
    monkeypatch.setattr(store, "barrier", lambda: store.transact(lambda tx: tx.put(release)))
    assert await Eraser(store, hub.hub.storage, clock=hub.clock).erase_removed() == 0


async def test_the_unpacked_copy_is_erased_too(hub, mara):
    checksum, unpacked = await published(hub, mara), AsyncMock()
    await remove(hub)
    await Eraser(hub.hub.store, hub.hub.storage, unpacked, clock=hub.clock).erase_removed()
    unpacked.erase.assert_awaited_once_with(checksum)


async def test_a_position_from_before_a_rollback_is_ignored(hub, mara, tmp_path):
    await published(hub, mara)
    await remove(hub)
    path = tmp_path / "erased"
    path.write_bytes(msgspec.msgpack.encode({"index": hub.hub.store.applied + 1000}))
    assert (
        await Eraser(hub.hub.store, hub.hub.storage, path=path, clock=hub.clock).erase_removed()
        == 1
    )


def test_removals_moves_and_snapshots_wake_the_task():
    for keys, wakes in (
        (None, True),
        ([(Removed, ())], True),
        ([(OperationLock, ())], True),
        ([(Release, ())], False),
    ):
        listeners = []
        task = Eraser(Mock(subscribe=listeners.append), Mock(), clock=ManualClock()).task()
        listeners[0](Change(1, keys))
        assert task.wake.is_set() == wakes


async def test_a_later_removal_updates_the_saved_position(hub, mara, tmp_path):
    store, storage, path = hub.hub.store, hub.hub.storage, tmp_path / "erased"
    eraser = Eraser(store, storage, path=path, clock=hub.clock)
    await eraser.erase_removed()
    assert path.exists()
    await published(hub, mara)
    await remove(hub)
    assert await eraser.erase_removed() == 1
    assert await Eraser(store, storage, path=path, clock=hub.clock).erase_removed() == 0
