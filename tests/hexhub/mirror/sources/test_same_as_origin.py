"""While an origin is reachable, Git gives the same results with and without the hub's settings."""

import asyncio
import os
import re
import subprocess

import pytest

from hexhub.mirror.sources import git_fetch, git_relay
from tests.hexhub.mirror.sources.world import with_source
from tests.support.origins import IDENTITY

pytestmark = pytest.mark.extended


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


def propose(developer):
    """Return a commit that only a pull request's ref reaches."""
    commit = developer.origin.commit({"file": b"proposed"})
    developer.origin.git("update-ref", "refs/pull/7/head", commit)
    developer.origin.git("reset", "--hard", "HEAD~")
    return commit


async def fetch_a_pull_request(developer):
    propose(developer)
    await developer.git("fetch", "origin", "pull/7/head")
    await developer.git("checkout", "FETCH_HEAD")


async def fetch_a_commit_that_no_branch_reaches(developer, *options):
    commit = propose(developer)
    await developer.git("fetch", *options, "origin", commit)
    await developer.git("checkout", commit)


async def fetch_such_a_commit_with_a_depth(developer):
    await fetch_a_commit_that_no_branch_reaches(developer, "--depth=1")


async def fetch_such_a_commit_with_a_compressed_request(developer):
    for number in range(40):  # Git compresses a request with this many commits
        await developer.git("commit", "--allow-empty", f"--message={number}")
    await fetch_a_commit_that_no_branch_reaches(developer)


async def fetch_such_a_commit_after_a_rename(developer):
    redirects, name = developer.world.origin.redirects, developer.name
    renamed = developer.origin.folder.rename(developer.origin.folder.with_name(f"new-{name}"))
    developer.origin.folder = renamed
    redirects[f"/acme/{name}.git/info/refs"] = f"/acme/new-{name}/info/refs?service=git-upload-pack"
    await fetch_a_commit_that_no_branch_reaches(developer)


@pytest.mark.parametrize(
    "scenario",
    [
        pull_after_a_push,
        pull_a_new_commit,
        fetch_a_moved_tag,
        fetch_a_new_commit_by_id,
        fetch_a_force_pushed_branch,
        fetch_a_pull_request,
        fetch_a_commit_that_no_branch_reaches,
        fetch_such_a_commit_with_a_depth,
        fetch_such_a_commit_with_a_compressed_request,
        fetch_such_a_commit_after_a_rename,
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


async def test_a_relayed_commit_is_not_stored_and_fails_without_its_origin(world):
    developer = Developer(world, "lib")
    await developer.clone(with_hub=True)
    commit = propose(developer)
    await developer.git("fetch", "origin", commit)
    world.origin.statuses["/"] = 404
    await world.git("clone", developer.url, "second")
    assert "not our ref" in await world.git("-C", "second", "fetch", "origin", commit, check=False)


async def test_stored_refs_are_listed_if_the_origin_hangs_on_pull_requests(world, monkeypatch):
    async def hanging(*_):
        await asyncio.Event().wait()
        yield b""

    developer = Developer(world, "lib")
    await developer.clone(with_hub=True)
    monkeypatch.setattr(git_relay, "forward", hanging)
    world.hub.clock.timings.git_relay_wait_s = 0
    await developer.git("fetch", "origin", "+refs/pull/*/head:refs/remotes/pr/*", "trunk:fetched")
    assert await developer.git("rev-parse", "fetched") == developer.first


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


async def test_lfs_requests_for_a_similar_name_go_to_the_origin(world):
    world.origin.repository("other/lib").commit({"a": b""})
    await world.run("mirror", "source", "add", f"{world.origin.url}/other/lib")
    await world.git("ls-remote", world.url("other/lib"))
    response = await world.get("other/lib-pro.git/info/lfs/locks")
    assert response.headers["Location"] == f"{world.origin.url}/other/lib-pro.git/info/lfs/locks"


async def test_a_closed_hub_relays_without_the_credentials_of_its_client(tmp_path):
    async with with_source(tmp_path, anonymous_read="false") as world:
        developer, mara = Developer(world, "lib"), await world.hub.user("mara")
        commit, path = propose(developer), f"/sources/{world.origin.host}/acme/lib.git"
        assert (await mara.get(f"{path}/info/refs?service=git-upload-pack")).status == 200
        want = f"0032want {commit}\n00000009done\n".encode()
        assert (await world.hub.nobody.post(f"{path}/git-upload-pack", data=want)).status == 401
        request = {
            "data": want,
            "headers": {"Content-Type": "application/x-git-upload-pack-request"},
        }
        assert b"PACK" in (await mara.post(f"{path}/git-upload-pack", **request)).body
        assert not any("Authorization" in each for each in world.origin.headers)


@pytest.mark.parametrize("status", [401, 403, 404, 500])
async def test_git_and_doctor_warn_while_the_origin_refuses_a_repository(world, status):
    developer = Developer(world, "lib")
    await developer.clone(with_hub=True)
    commit = await developer.git("rev-parse", "HEAD")
    lock = f'%{{"lib": {{:git, "{developer.url}", "{commit}", []}}}}'.encode()

    async def warnings():
        command = ["git", "ls-remote", developer.url, "HEAD"]
        variables = {"HOME": str(world.folder), "PATH": os.environ["PATH"]}
        listed = await asyncio.to_thread(
            subprocess.run, command, env=variables, capture_output=True, text=True, check=True
        )
        assert commit in listed.stdout
        settings = await world.hub.nobody.put("/sources/-/gitconfig", data=lock)
        outputs = (listed.stderr, settings.body.decode(), (await world.node("doctor")).out)
        return [bool(re.search(r"private.or.deleted", each)) for each in outputs]

    world.origin.statuses["/acme/lib"] = status
    assert await warnings() == [status != 500] * 3

    world.origin.statuses.clear()
    world.wait()
    assert await warnings() == [False] * 3


async def test_an_evicted_repository_that_became_private_is_fetched_from_its_origin(world):
    developer = Developer(world, "lib")
    await developer.clone(with_hub=True)
    (world.folder / ".netrc").write_text("machine 127.0.0.1 login mara password secret")
    world.origin.private = ("/acme/lib",)
    commit = developer.origin.commit({"file": b"private"})
    await world.git("clone", developer.url, "build")  # a forge reports a deletion in the same way
    await world.run("mirror", "source", "evict", developer.url)
    await developer.git("pull")
    assert await developer.git("rev-parse", "HEAD") == commit
