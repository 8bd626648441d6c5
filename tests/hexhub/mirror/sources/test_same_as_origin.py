"""While an origin is reachable, Git gives the same results with and without the hub's settings."""

import asyncio

import pytest

from hexhub.mirror.sources import git_fetch
from tests.support.origins import IDENTITY


class Developer:
    """A clone of one repository, with the Git settings for a lock file that names it."""

    def __init__(self, world, name):
        self.world, self.name = world, name
        self.url = f"{world.origin.url}/acme/{name}.git"
        self.origin = world.origin.repository(f"acme/{name}")
        self.origin.git("config", "receive.denyCurrentBranch", "updateInstead")
        self.first = self.origin.commit({"file": b"first"}, tag="v1")

    async def clone(self, *, with_hub):
        if with_hub:
            lock = f'%{{"lib": {{:git, "{self.url}", "{self.first}", []}}}}'
            settings = await self.world.hub.nobody.put("/sources/-/gitconfig", data=lock.encode())
            (self.world.folder / ".gitconfig").write_bytes(settings.body)
        await self.world.git("clone", self.url, self.name)
        assert ("/sources/" in await self.git("remote", "get-url", "origin")) == with_hub

    async def git(self, *arguments):
        return await self.world.git("-C", self.name, *IDENTITY, *arguments)


async def pull_after_a_push(developer):
    (developer.world.folder / developer.name / "file").write_text("mine")
    await developer.git("commit", "--all", "--message=Mine")
    await developer.git("fetch")
    await developer.git("config", "remote.origin.pushurl", str(developer.origin.folder))
    await developer.git("push")
    await developer.git("pull", "--rebase")


async def pull_a_new_commit(developer):
    developer.origin.commit({"file": b"theirs"})
    await developer.git("pull")


async def fetch_a_moved_tag(developer):
    developer.origin.commit({"file": b"moved"}, tag="v1")
    await developer.git("fetch", "--force", "--tags")
    await developer.git("checkout", "v1")


async def fetch_a_new_commit_by_id(developer):
    commit = developer.origin.commit({"file": b"by ID"})
    await developer.git("fetch", "--depth=1", "origin", commit)
    await developer.git("checkout", commit)


async def fetch_a_force_pushed_branch(developer):
    developer.origin.commit({"file": b"amended"}, "--amend")
    await developer.git("fetch")
    await developer.git("checkout", "origin/trunk")


@pytest.mark.parametrize(
    "scenario",
    [
        pull_after_a_push,
        pull_a_new_commit,
        fetch_a_moved_tag,
        fetch_a_new_commit_by_id,
        fetch_a_force_pushed_branch,
    ],
)
async def test_git_checks_out_the_same_file(world, scenario):
    results = []
    for name in ("direct", "mirrored"):
        developer = Developer(world, name)
        await developer.clone(with_hub=name == "mirrored")
        await scenario(developer)
        results.append(await developer.git("show", "HEAD:file"))
    assert results[0] == results[1] != "first"


async def test_a_listing_does_not_reuse_one_that_began_before_a_push(world, monkeypatch):
    origin, url = world.origin.repository("acme/lib"), world.url("acme/lib")
    origin.commit({"file": b"first"})
    await world.git("ls-remote", url)
    downloads, list_refs = world.hub.hub.sources.repositories.downloads, git_fetch.list_refs
    listed, joined, start = asyncio.Event(), asyncio.Event(), downloads.start

    async def delayed(*arguments):
        listing = await list_refs(*arguments)
        listed.set()
        await joined.wait()
        return listing

    monkeypatch.setattr(git_fetch, "list_refs", delayed)
    earlier = asyncio.create_task(world.git("ls-remote", url))
    await listed.wait()
    pushed = origin.commit({"file": b"pushed"})
    monkeypatch.setattr(downloads, "start", lambda *arguments: joined.set() or start(*arguments))
    assert (await world.git("ls-remote", url, "HEAD"))[:40] == pushed
    await earlier


async def test_lfs_requests_go_to_the_origin_of_an_allowed_source(world):
    def batch(owner):
        return f"/sources/{world.origin.host}/{owner}/lib.git/info/lfs/objects/batch"

    responses = [
        await world.hub.nobody.post(batch("acme"), {}),
        await world.get("acme/lib.git/info/lfs/locks?path=a%20b"),
    ]
    lfs = f"{world.origin.url}/acme/lib.git/info/lfs"
    assert [(each.status, each.headers["Location"]) for each in responses] == [
        (307, f"{lfs}/objects/batch"),
        (307, f"{lfs}/locks?path=a%20b"),
    ]
    assert (await world.hub.nobody.post(batch("other"), {})).status == 403
