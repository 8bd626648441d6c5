"""Every writer of the data directory leaves the reserve free."""

import importlib
import os
import random
import re
from operator import attrgetter
from pathlib import Path
from unittest.mock import patch

import pytest

import hexhub
from cluster.files import used_bytes
from cluster.lock import hold_lock
from hexhub.errors import StorageFull
from hexhub.storage.disk import data_directory, disk_reserve
from hexhub.storage.disk.data_directory import RESERVE, WRITERS
from hexhub.storage.disk.disk_reserve import HEADROOM, Purpose
from hexhub.storage.spool import one_chunk
from hexhub.storage.unpacked import Pack
from tests.support.packages import docs_archive, tarball

MIB = 1 << 20


@pytest.fixture
def leave_free(hub, monkeypatch):
    """Set the free space, which then follows the size of the data directory."""

    def leave(size):
        total = size + used_bytes(hub.folder / "data")

        def free(_=None):
            return total - used_bytes(hub.folder / "data")

        monkeypatch.setattr(disk_reserve, "free_bytes", free)
        monkeypatch.setattr("cluster.settings.free_bytes", free)
        hub.clock.advance(disk_reserve.MEASUREMENT_S)
        return free

    return leave


def release(name, size=2 * MIB):
    return tarball(name, "1.0.0", {"priv/native.so": os.urandom(size)})


async def open_files(hub, name):
    page = await hub.nobody.get(f"/packages/{name}/1.0.0/files", Accept="text/html")
    assert (page.status, b"native.so" in page.body) == (200, True)


def test_every_writer_has_a_rule():
    source, written = Path(hexhub.__file__).parent, set()
    for file in source.rglob("*.py"):
        for name in re.findall(r"""data_dir"?\]? / ("[^"]+"|[\w.]+)""", file.read_text()):
            if name.startswith('"'):
                written.add(name.strip('"'))
            elif name.rpartition(".")[2].isupper() and not name.endswith("PREFIX"):
                module = ".".join(file.relative_to(source.parent).with_suffix("").parts)
                written.add(attrgetter(name)(importlib.import_module(module)))
    assert written == WRITERS.keys()


async def test_a_crawl_leaves_room_for_publishing(hub, mara, leave_free):
    names = [f"native{number}" for number in range(5)]
    for name in names:
        await mara.publish(release(name))
    free = leave_free(RESERVE + HEADROOM + 5 * MIB)
    for name in names:
        await open_files(hub, name)
        assert free() >= RESERVE + HEADROOM
    assert (await mara.publish(release("next"))).status == 201


async def test_pages_open_without_free_space(hub, mara, leave_free):
    await mara.publish(release("native"))
    leave_free(MIB)
    await open_files(hub, "native")
    assert not list(hub.folder.glob("data/unpacked/*/*"))


async def test_an_archive_that_exceeds_its_share_is_unpacked_once(hub, mara, leave_free):
    await mara.publish(release("native", 4 * MIB))
    leave_free(RESERVE + HEADROOM + 6 * MIB)
    with patch.object(Pack, "build", wraps=Pack.build) as build:
        for _ in range(3):
            await open_files(hub, "native")
    assert build.call_count == 1


async def test_a_publish_evicts_unpacked_archives(hub, mara, leave_free):
    await mara.publish(release("native", 4 * MIB))
    await open_files(hub, "native")
    leave_free(RESERVE + MIB)
    assert (await mara.publish(release("next"))).status == 201
    assert not list(hub.folder.glob("data/unpacked/*/*"))
    await open_files(hub, "native")


async def test_a_paused_mirror_evicts_nothing_in_vain(hub, mara, leave_free):
    await mara.publish(release("native"))
    await open_files(hub, "native")
    leave_free(RESERVE + 2 * HEADROOM)
    with pytest.raises(StorageFull):
        await hub.hub.files.spool.reserve.admit(1, Purpose.CACHE)
    assert list(hub.folder.glob("data/unpacked/*/*"))


async def test_a_body_in_progress_leaves_the_reserve(hub, leave_free):
    free = leave_free(RESERVE + MIB)
    with pytest.raises(StorageFull):
        async with hub.hub.files.spool.take(one_chunk(bytes(2 * MIB)), 2 * MIB):
            pass
    assert free() > RESERVE


async def test_the_search_index_is_evicted_and_rebuilt(hub, mara, leave_free):
    search, draw = hub.hub.search.docs, random.Random(1)
    pages = {
        f"{number}.html": f"<h1>Page</h1><p>{draw.randbytes(4000).hex(' ', 4)}</p>".encode()
        for number in range(80)
    }
    await mara.publish(tarball("ecto", "1.0.0", {"mix.exs": b""}))
    await mara.post(
        "/api/packages/ecto/releases/1.0.0/docs", data=docs_archive({"index.html": b"", **pages})
    )
    await search.wait_until_indexed()
    assert used_bytes(hub.folder / "data/search") > MIB
    leave_free(RESERVE)
    await hub.hub.files.spool.reserve.evict_if_full()
    await search.wait_until_indexed()
    assert (used_bytes(hub.folder / "data/search") < MIB, search.indexed) == (True, {})
    leave_free(1 << 30)
    await hub.hub.tasks.run_once(search.task())
    assert (await search.find("page", [("hexpm", "ecto")])).hits


def test_startup_frees_only_as_much_as_necessary(tmp_path, monkeypatch):
    for name in ("unpacked", "search", "storage", "cluster", "notes"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "file").write_bytes(b"x")
    monkeypatch.setattr(
        data_directory, "free_bytes", lambda _: 0 if (tmp_path / "unpacked").exists() else 1 << 30
    )
    with hold_lock(tmp_path / "cluster"):  # a running node
        data_directory.free_at_startup(tmp_path, tmp_path / "storage")
    assert (tmp_path / "unpacked").exists()
    data_directory.free_at_startup(tmp_path, tmp_path / "storage")
    assert list(data_directory.measure(tmp_path)) == ["cluster", "notes", "search", "storage"]
    monkeypatch.setattr(data_directory, "free_bytes", lambda _: 0)
    data_directory.free_at_startup(tmp_path, tmp_path / "search/objects")
    assert (tmp_path / "search").exists()
    data_directory.free_at_startup(tmp_path, tmp_path / "storage")
    assert list(data_directory.measure(tmp_path)) == ["cluster", "notes", "storage"]
