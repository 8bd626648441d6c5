"""The Git settings that the hub generates for a lock file."""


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
