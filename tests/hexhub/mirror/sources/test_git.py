"""Git repositories from allowed sources, with the real git program on both sides."""

import asyncio
import os
import random
import shutil

import pytest

from hexhub.formats.network import outbound_url
from hexhub.http.blobs import Streamed
from hexhub.mirror.sources import git_fetch, repositories
from hexhub.schema import SourceRepository
from tests.hexhub.mirror.sources.world import with_hub
from tests.hexhub.storage.object_io import inaccessible


def stored(world):
    with world.hub.hub.store.view() as view:
        (row,) = view.scan(SourceRepository)
    return row


async def transfer(world, inside, name):
    await world.run("mirror", "export", str(world.folder / name))
    await inside.run("mirror", "import", str(world.folder / name))


@pytest.mark.extended
async def test_served_commits_survive_force_push_consolidation_and_deletion(world, monkeypatch):
    monkeypatch.setattr(repositories, "PACKS_MAX", 2)
    origin, commits = world.origin.repository("acme/lib"), []
    origin.commit({"README": b"first"})
    for number in range(3):
        commits.append(origin.commit({"a": b"%d" % number}, *["--amend"][:number], tag="v1"))
        world.wait()
        assert (await world.git("ls-remote", world.url("acme/lib.git"), "HEAD"))[:40] == commits[-1]
    assert len(stored(world).packs) == 1
    shutil.rmtree(origin.folder)
    shutil.rmtree(world.folder / "data/sources")
    world.hub.hub.registry.settings_override.quota = 1
    await world.hub.hub.sources.task().step()
    world.wait()
    assert (await world.checkout("acme/lib", commits[0]) / "a").read_text() == "0"
    shallow = await world.checkout("acme/lib.git", commits[1], "--depth=1", "origin", commits[1])
    assert (shallow / "a").read_text() == "1"
    await world.git("-c", "protocol.version=0", "clone", world.url("acme/lib"), "clone")
    assert await world.git("-C", "clone", "branch", "--show-current") == "trunk"
    world.origin.repository("acme/other").commit({"a": b""})
    assert "QUOTA" in await world.git("ls-remote", world.url("acme/other"), check=False)
    await world.run("mirror", "source", "evict", f"{world.origin.url}/acme/lib.git", "--yes")
    assert await world.run("mirror", "source", "list", "--cached") == []


async def test_settings_leave_pushes_and_private_repositories_alone(world):
    origin = world.origin
    commit = origin.repository("acme/lib").commit({"a": b""})
    entries = (
        f'"{each}": {{:git, "{origin.url}/{each}", "{commit}", []}}'
        for each in ("acme/lib", "acme/private", "other/lib")
    )
    lock = f"%{{{', '.join(entries)}}}".encode()
    settings = await world.hub.nobody.put("/sources/-/gitconfig", data=lock)
    assert b"hexhub mirror source add" in settings.body
    (world.folder / ".gitconfig").write_bytes(settings.body)
    await world.git("init", "project")
    for name, path in (("public", "acme/lib.git"), ("private", "acme/private.git")):
        await world.git("-C", "project", "remote", "add", name, f"{origin.url}/{path}")
    remotes = (await world.git("-C", "project", "remote", "--verbose")).split()[1::3]
    private, public = f"{origin.url}/acme/private.git", f"{origin.url}/acme/lib.git"
    assert remotes == [private, private, world.url("acme/lib.git"), public]
    # Without `.git`, the rule is also a prefix of this name.
    sibling = await world.get("acme/lib-private.git/info/refs?service=git-upload-pack")
    assert sibling.headers["Location"].startswith(f"{origin.url}/acme/lib-private.git/info/refs")
    assert (await world.get("other/lib.git/info/refs?service=git-upload-pack")).status == 403


@pytest.mark.extended
async def test_prefetch_fetches_a_commit_that_no_branch_reaches(world):
    origin = world.origin.repository("acme/lib")
    origin.commit({"a": b"base"})
    proposed = origin.commit({"a": b"proposed"})
    origin.git("update-ref", "refs/pull/1/head", proposed)
    origin.git("reset", "--hard", "HEAD~")
    body = {"url": f"{world.origin.url}/acme/lib.git", "commit": proposed}
    admin = await world.hub.user("root", admin=True, permissions=("admin",))
    for status in ("fetched", "had"):
        assert (await admin.post("/api/admin/sources/fetch", body)).value[0]["status"] == status
    absent = await admin.post("/api/admin/sources/fetch", body | {"commit": "1" * 40})
    assert absent.value[0]["status"] == "failed"
    assert (await world.checkout("acme/lib.git", proposed) / "a").read_text() == "proposed"


@pytest.mark.extended
async def test_imports_in_reverse_order_retain_every_commit_and_the_later_refs(world):
    origin, commits = world.origin.repository("acme/lib"), []
    world.origin.files["/acme/lib/releases/tool"] = b"tool"
    await world.get("acme/lib/releases/tool")
    for number in range(2):
        commits.append(origin.commit({"a": b"%d" % number}, *["--amend"][:number]))
        world.wait()
        await world.git("ls-remote", world.url("acme/lib.git"))
        await world.run("mirror", "export", str(world.folder / f"{number}.tar"))
        await world.run("mirror", "source", "evict", f"{world.origin.url}/acme/lib", "--yes")
    async with with_hub(world.folder / "inside", world.origin, offline="true") as inside:
        refused = await inside.node("mirror", "import", str(world.folder / "0.tar"))
        assert (refused.code, "mirror source add" in refused.out) == (1, True)
        await inside.run("mirror", "source", "add", f"{world.origin.url}/acme")
        before = world.origin.requests.total()
        for number in (1, 0):
            await inside.run("mirror", "import", str(world.folder / f"{number}.tar"))
        assert (await inside.run("mirror", "import", str(world.folder / "0.tar")))["had"] == 2
        assert (await inside.git("ls-remote", inside.url("acme/lib"), "HEAD"))[:40] == commits[1]
        assert (await inside.checkout("acme/lib", commits[0]) / "a").read_text() == "0"
        assert (await inside.get("acme/lib/releases/tool")).body == b"tool"
        assert world.origin.requests.total() == before


async def test_large_repository_is_stored_shallow_and_works_with_depth(world, monkeypatch):
    monkeypatch.setattr(repositories, "HISTORY_MAX", 50_000)
    origin = world.origin.repository("acme/ui")
    origin.commit({"a": random.Random(1).randbytes(100_000)})
    first = origin.commit({"a": b"1"}, tag="v1")
    fetch = ("--tags", "--depth=1", "origin")
    assert (await world.checkout("acme/ui.git", "v1", *fetch, "v1") / "a").read_text() == "1"
    origin.commit({"a": b"skipped"})
    origin.commit({"a": b"2"}, tag="v1")
    world.wait()
    assert (await world.checkout("acme/ui.git", "v1", *fetch, "v1") / "a").read_text() == "2"
    assert stored(world).size < 50_000
    async with with_hub(world.folder / "inside", world.origin, offline="true") as inside:
        await inside.run("mirror", "source", "add", f"{world.origin.url}/acme")
        await transfer(world, inside, "mirror.tar")
        assert (await inside.checkout("acme/ui.git", first, *fetch, first) / "a").read_text() == "1"


async def test_renamed_repository_is_followed_and_a_lost_pack_is_repaired_from_the_copy(world):
    commit = world.origin.repository("acme/new").commit({"a": b"1"})
    world.origin.redirects["/acme/old.git/info/refs"] = (
        "/acme/new.git/info/refs?service=git-upload-pack"
    )
    await world.checkout("acme/old.git", commit)
    (pack,) = (world.folder / "data/storage").rglob(stored(world).packs[0].hex())
    pack.unlink()
    await world.node("storage", "verify", "--repair")
    assert pack.exists()


async def test_missing_git_program_is_explained(world, monkeypatch):
    world.origin.repository("acme/cached").commit({"a": b""})
    await world.git("ls-remote", world.url("acme/cached"))
    monkeypatch.setenv("PATH", "")
    for name in ("new", "cached"):
        response = await world.get(f"acme/{name}.git/info/refs?service=git-upload-pack")
        assert (response.status, b"git program is not installed" in response.body) == (503, True)


async def test_client_that_disconnects_releases_its_git_process(world, monkeypatch):
    world.origin.repository("acme/lib").commit({"a": b""})
    clients = world.hub.hub.sources.git_server.listings = asyncio.Semaphore(1)
    responses = []  # referenced, because the garbage collector may not run for a long time

    async def write(response, chunk):
        responses.append(response)
        raise ConnectionResetError

    monkeypatch.setattr(Streamed, "write", write)
    await world.git("ls-remote", world.url("acme/lib"), check=False)
    assert (len(responses), clients.locked()) == (1, False)


async def test_member_that_loses_a_race_for_the_same_refs_writes_nothing(world, monkeypatch):
    world.origin.repository("acme/lib").commit({"a": b""})
    mirror = world.hub.hub.sources.repositories
    url = outbound_url.parse(f"{world.origin.url}/acme/lib")
    fetch_history, winners = git_fetch.fetch_history, []

    async def overtaken(*arguments, **options):
        monkeypatch.setattr(git_fetch, "fetch_history", fetch_history)
        if not winners:
            winners.append(await mirror._refresh(url, None))
        await fetch_history(*arguments, **options)

    monkeypatch.setattr(git_fetch, "fetch_history", overtaken)
    assert [await mirror.refresh(url)] == winners


@pytest.mark.extended
async def test_commit_of_a_nested_tag_survives_the_deletion_of_the_tag(world):
    origin = world.origin.repository("acme/lib")
    origin.commit({"a": b"base"})
    commit = origin.commit({"a": b"tagged"}, tag="v1")
    origin.git("tag", "--force", "--message=Again", "v1", "v1")
    origin.git("tag", "key", "HEAD:a")
    origin.git("reset", "--hard", "HEAD~")
    await world.git("ls-remote", world.url("acme/lib"))
    origin.git("tag", "--delete", "v1")
    world.wait()
    assert (await world.checkout("acme/lib", commit) / "a").read_text() == "tagged"


async def test_prefetch_reads_a_lock_file_from_a_pipe(world):
    commit = world.origin.repository("acme/lib").commit({"a": b""})
    reader, writer = os.pipe()
    with os.fdopen(writer, "w") as pipe:
        pipe.write(f'%{{"lib": {{:git, "{world.origin.url}/acme/lib", "{commit}", []}}}}')
    with os.fdopen(reader):
        assert (await world.run("mirror", "add", "--lock", f"/dev/fd/{reader}"))["fetched"] == 1


async def test_prefetch_works_without_the_public_mirror(world):
    commit = world.origin.repository("acme/lib").commit({"a": b""})
    lock = world.folder / "mix.lock"
    lock.write_text(f'%{{"lib": {{:git, "{world.origin.url}/acme/lib.git", "{commit}", []}}}}')
    assert (await world.run("mirror", "add", "--lock", str(lock)))["fetched"] == 1


async def test_prefetch_works_while_caching_is_paused(world, monkeypatch):
    monkeypatch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 100 << 20)
    commit = world.origin.repository("acme/lib").commit({"a": b""})
    lock = world.folder / "mix.lock"
    lock.write_text(f'%{{"lib": {{:git, "{world.origin.url}/acme/lib.git", "{commit}", []}}}}')
    assert (await world.run("mirror", "add", "--lock", str(lock)))["fetched"] == 1


async def test_deleted_copy_is_not_served_until_it_is_rebuilt(world):
    commit = world.origin.repository("acme/lib").commit({"a": b""})
    await world.git("ls-remote", world.url("acme/lib"))
    shutil.rmtree(world.folder / "data/sources")
    (pack,) = (world.folder / "data/storage").rglob(stored(world).packs[0].hex())
    hidden = pack.rename(world.folder / "pack")
    for _ in range(2):
        assert (await world.get("acme/lib/info/refs?service=git-upload-pack")).status == 503
    hidden.rename(pack)
    world.wait()
    assert (await world.git("ls-remote", world.url("acme/lib"), "HEAD"))[:40] == commit


async def test_an_unreadable_copy_is_unavailable(world):
    world.origin.repository("acme/lib").commit({"a": b""})
    path = "acme/lib.git/info/refs?service=git-upload-pack"
    assert (await world.get(path)).status == 200
    [pack] = (world.folder / "data/sources").rglob("*.pack")
    with inaccessible(pack):
        assert (await world.get(path)).status == 503
    assert str(pack) in world.hub.faults.pop()
    assert (await world.get(path)).status == 200
