"""The disk space and processes that mirrored Git repositories use."""

import asyncio
import hashlib
import os
from contextlib import AsyncExitStack, aclosing

import pytest

from hexhub.mirror.sources import git_copies, git_program
from hexhub.mirror.sources.git_server import PACED_MAX, PACKS_MAX, GitRequest
from hexhub.schema import SourceRepository
from tests.support.polling import eventually

SIZE = 4 * git_program.PIECE


@pytest.fixture
async def fetch(world):
    """Start a fetch of a large commit, whose client has read only the first chunk."""
    commit = world.origin.repository("acme/lib").commit({"a": os.urandom(SIZE)})
    await world.git("ls-remote", world.url("acme/lib"))
    sources = world.hub.hub.sources
    with world.hub.hub.store.view() as view:
        (row,) = view.scan(SourceRepository)
    folder = await sources.repositories.open(row)

    async def start(agent="git"):
        lines = ["command=fetch\n", f"agent={agent}\n", None, f"want {commit}\n", "done\n"]
        body = "".join(f"{len(each) + 4:04x}{each}" if each else "0001" for each in lines)
        request = GitRequest({"Git-Protocol": "version=2"}, f"{body}0000".encode())
        chunks = sources.git_server.respond(row, folder, row.url, request)
        await stack.enter_async_context(aclosing(chunks))
        return await anext(chunks), chunks

    async with AsyncExitStack() as stack:
        yield start


async def finish(first, chunks):
    return first + b"".join([chunk async for chunk in chunks])


async def test_slow_clients_delay_no_other_fetch(fetch):
    async with asyncio.timeout(60):
        slow = [await fetch(f"git/{number}") for number in range(PACKS_MAX + 1)]
        assert len(await finish(*await fetch())) > SIZE
    assert len(await finish(*slow[0])) > SIZE


async def test_identical_fetches_share_one_process(fetch, monkeypatch):
    stream, started = git_program.stream, []

    def counted(*arguments, **options):
        started.append(arguments)
        return stream(*arguments, **options)

    monkeypatch.setattr(git_program, "stream", counted)
    leaving, slow = await fetch(), await fetch()
    await leaving[1].aclose()
    whole = await finish(*await fetch())
    assert (await finish(*slow), len(whole) > SIZE, len(started)) == (whole, True, 1)


async def test_a_full_volume_still_serves_fetches_and_ref_lists(world, fetch, monkeypatch):
    monkeypatch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 1 << 20)
    await world.hub.hub.files.spool.reserve.measure()
    slow = [await fetch(f"git/{number}") for number in range(PACKS_MAX)]
    server = world.hub.hub.sources.git_server
    await world.git("ls-remote", world.url("acme/lib"))
    async with asyncio.timeout(60):
        assert len(await finish(*await fetch())) > SIZE
    await eventually(lambda: server.paced._value == PACED_MAX - PACKS_MAX)
    await slow.pop()[1].aclose()
    assert (server.packs._value, server.paced._value) == (PACKS_MAX, PACED_MAX - PACKS_MAX + 1)
    response, pack = await finish(*slow[0]), b""
    while size := int(response[:4], 16):
        pack += response[5:size] if response[4] == 1 else b""
        response = response[size:]
    assert (len(pack) > SIZE, hashlib.sha1(pack[:-20]).digest()) == (True, pack[-20:])


async def test_an_idle_copy_is_evicted_from_a_full_volume_and_rebuilt(world, monkeypatch):
    commit = world.origin.repository("acme/lib").commit({"a": b"text"})
    await world.git("ls-remote", world.url("acme/lib"))
    (head,) = world.folder.glob("data/sources/*/HEAD")
    hub = world.hub.hub
    with monkeypatch.context() as patch:
        patch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 76 << 20)
        hub.clock.advance(git_copies.IN_USE_S + 1)
        await hub.files.spool.reserve.evict_if_full()  # no write needs the space yet
        await world.git("ls-remote", world.url("acme/lib"))
        patch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 70 << 20)
        await hub.files.spool.reserve.evict_if_full()
        hub.clock.advance(git_copies.IN_USE_S + 1)
        with hub.sources.repositories.copies.pinned(head.parent.name):
            await hub.files.spool.reserve.evict_if_full()
        assert head.exists()
        await hub.files.spool.reserve.evict_if_full()
        assert not head.exists()
    assert (await world.checkout("acme/lib", commit) / "a").read_text() == "text"
