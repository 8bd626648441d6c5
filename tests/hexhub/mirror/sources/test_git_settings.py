"""The Git settings that the hub generates for a lock file."""

import pytest

from tests.hexhub.mirror.sources.world import with_source

pytestmark = pytest.mark.extended


async def test_repository_uses_its_origin_until_the_hub_has_the_locked_commit(world):
    origin, url = world.origin.repository("acme/lib"), f"{world.origin.url}/acme/lib.git"
    lock = world.folder / "mix.lock"

    async def settings(commit):
        lock.write_text(f'%{{"lib": {{:git, "{url}", "{commit}", [depth: 1]}}}}')
        response = await world.hub.nobody.put("/sources/-/gitconfig", data=lock.read_bytes())
        return response.body.decode()

    rule = f"\tinsteadOf = {url}\n"
    for content in (b"first", b"pushed since"):
        assert rule in await settings(origin.commit({"a": content}))
    proposed = origin.commit({"a": b"proposed"})
    origin.git("update-ref", "refs/pull/1/head", proposed)
    origin.git("reset", "--hard", "HEAD~")
    text = await settings(proposed)
    assert rule not in text
    assert "hexhub mirror add --lock" in text
    await world.run("mirror", "add", "--lock", str(lock))
    assert rule in await settings(proposed)


async def configure(world, *entries):
    lines = (
        f'"d{n}": {{:git, "{url}", "{commit}", []}}' for n, (url, commit) in enumerate(entries)
    )
    lock = f"%{{{', '.join(lines)}}}".encode()
    response = await world.hub.nobody.put("/sources/-/gitconfig", data=lock)
    assert response.status == 200, response.body
    (world.folder / ".gitconfig").write_bytes(response.body)


@pytest.mark.parametrize(
    "spelling",
    [
        "http://{}/acme/lib",
        "http://{}/acme/lib.git/",
        "https://{}/acme/lib.git",
        "http://git@{}/acme/lib.git",
        "http://{}//acme/lib.git",
    ],
)
async def test_rules_match_the_spelling_in_the_lock_file(world, spelling):
    commit = world.origin.repository("acme/lib").commit({"a": b""})
    url = spelling.format(world.origin.host)
    await configure(world, (url, commit))
    world.origin.statuses["/"] = 404
    assert (await world.git("ls-remote", url, "HEAD"))[:40] == commit


async def test_a_prefix_does_not_capture_a_repository_that_is_not_mirrored(world):
    url = f"{world.origin.url}/acme"
    commit = world.origin.repository("acme/lib").commit({"a": b""})
    await configure(world, *((f"{url}/{name}", commit) for name in ("lib", "lib_pro", "own")))
    own_rule = ("-c", f"url.ssh://forge.example/.insteadOf={url}/")
    found = [
        await world.git(*own_rule, "ls-remote", "--get-url", f"{url}/{name}")
        for name in ("lib", "lib_pro", "own")
    ]
    assert found == [world.url("acme/lib"), f"{url}/lib_pro", "ssh://forge.example/own"]


async def test_only_allowed_repositories_count_toward_the_limit(world):
    await configure(world, *((f"{world.origin.url}/other/{n}", "1" * 40) for n in range(60)))
    assert "hexhub mirror source add" in (world.folder / ".gitconfig").read_text()


@pytest.mark.parametrize(("credentials", "suffix"), [("token", ""), ("user:secret", ".git")])
async def test_no_rule_holds_a_password_or_drops_credentials(world, credentials, suffix):
    commit = world.origin.repository("acme/lib").commit({"a": b""})
    url = f"http://{credentials}@{world.origin.host}/acme/lib"
    await configure(world, (url + suffix, commit), (f"{url}-pro.git", commit))
    assert await world.git("ls-remote", "--get-url", f"{url}-pro.git") == f"{url}-pro.git"
    settings = (world.folder / ".gitconfig").read_text()
    assert (f"{credentials}@" in settings, "remove the credentials" in settings) == (False, True)


async def test_generated_files_name_a_host_only_if_the_operator_listed_it(tmp_path):
    listed = "https://replica.test, http://10.1.0.1:4000/"
    async with with_source(tmp_path, hexhub_alternate_urls=listed) as world:
        for host, expected in {
            "Replica.test:443": "https://replica.test",
            "10.1.0.1:4000": "http://10.1.0.1:4000",
            "10.1.0.1": world.hub.url,
            "replica.test.example.org": world.hub.url,
        }.items():
            for path, text in {
                "/sources/-/gitconfig": f'[url "{expected}/sources/',
                "/sources/-/install.exs": f'@hub "{expected}"',
                "/hexhub-setup": f'-define(HUB, "{expected}")',
            }.items():
                assert text in (await world.hub.nobody.get(path, host=host)).body.decode()
