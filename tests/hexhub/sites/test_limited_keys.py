"""Keys for named packages and publish-only keys. The permission matrix checks every route."""

import pytest

from hexhub.domain.accounts import organizations
from hexhub.domain.auth import keys
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import package_moves
from hexhub.errors import Invalid
from hexhub.formats.configuration.key_presets import parse_permission
from tests.hexhub import hubs
from tests.hexhub.cli.commands import operated
from tests.hexhub.grants import MIX
from tests.hexhub.packages import Requirement, docs, package
from tests.support.packages import docs_archive

READS = (
    "/repos/acme/packages/{}",
    "/repo/repos/acme/tarballs/{}-1.0.0.tar",
    "/repos/acme/docs/{}-1.0.0.tar.gz",
    "/repos/acme/docs/{}/1.0.0/index.html",
    "/api/repos/acme/packages/{}",
    "/api/repos/acme/packages/{}/releases/1.0.0/download",
    "/git/acme/{}.git/info/refs?service=git-upload-pack",
)


@pytest.fixture
async def boss(tmp_path):
    async with hubs.running(tmp_path, use_cache=True) as hub:
        boss = await hub.user("boss")
        await hub.user("mara")
        await hub.organization("acme", boss, mara="write")
        for name in ("core", "core_x"):
            await publish(boss, name)
        yield boss


async def publish(client, name, *needs):
    needed = {each: Requirement("~> 1.0", repository="acme") for each in needs}
    response = await client.publish(package(name, requirements=needed), repository="acme")
    assert response.status == 201, response.body
    path = f"/api/repos/acme/packages/{name}/releases/1.0.0/docs"
    assert (await client.post(path, data=docs())).status == 201


async def operate(hub, function, *arguments):
    return await hub.hub.store.transact(function, OPERATOR, *arguments, hub.hub.now())


async def create(client, *permissions):
    body = {"name": "new", "permissions": [parse_permission(each) for each in permissions]}
    return await client.post("/api/keys", body)


async def exchange(key, scope):
    body = {"grant_type": "client_credentials", "client_id": MIX, "scope": scope}
    body["client_secret"] = key.authorization
    response = await key.hub.nobody.post("/api/oauth/token", body)
    return hubs.Person(key.hub, key.name, f"Bearer {response.value['access_token']}")


async def fetches(client, name):
    return (await client.get(f"/repos/acme/tarballs/{name}-1.0.0.tar")).status == 200


@pytest.mark.extended
@pytest.mark.parametrize("scope", [None, "repository:acme", "repositories"])
@pytest.mark.parametrize("owner", ["mara", "acme"])
async def test_another_package_looks_missing_even_if_it_is_cached(boss, owner, scope):
    key = await boss.hub.key(owner, "fetch:acme/core", organization=owner == "acme")
    client = await exchange(key, scope) if scope else key
    for path in READS * 2:
        assert (await boss.get(path.format("core_x"))).status == 200, path
        assert (await client.get(path.format("core"))).status == 200, path
        hidden, missing = [await client.get(path.format(name)) for name in ("core_x", "core_y")]
        assert hidden.status == missing.status == (302 if path.endswith(".html") else 404)
        assert hidden.body.replace(b"core_x", b"core_y") == missing.body
    assert (await client.get("/api/auth?domain=repository&resource=acme")).status in (200, 204)


@pytest.mark.extended
@pytest.mark.parametrize("page", ["index.html", "index.md", "guide.md"])
async def test_a_link_in_the_docs_does_not_reveal_another_package(boss, page):
    url = "https://hexdocs.pm/core_x/A.html"
    files = {"index.html": f'<main><a href="{url}">A</a></main>', "guide.md": f"[A]({url})"}
    archive = docs_archive({name: text.encode() for name, text in files.items()})
    await boss.post("/api/repos/acme/packages/core/releases/1.0.0/docs", data=archive)
    narrow = await boss.hub.key("mara", "fetch:acme/core")
    token = await exchange(narrow, "repository:acme")
    wide = await boss.hub.key("mara", "fetch:acme/core", "fetch:acme/core_x")
    for client in (narrow, boss, wide, token, narrow, boss):
        text = (await client.get(f"/repos/acme/docs/core/1.0.0/{page}")).body.decode()
        assert (url if client in (narrow, token) else "/repos/acme/docs/core_x/A.html") in text


@pytest.mark.extended
@pytest.mark.parametrize("wider", ["api:read", "repository:acme", "docs:acme", "mcp", "releases"])
async def test_named_packages_exclude_every_other_permission(boss, wider):
    assert (await create(boss, "fetch:acme/core", wider)).status == 422
    for first, second in (("fetch:acme/core", wider), (wider, "fetch:acme/core")):
        name = (await create(boss, first)).value["name"]
        with pytest.raises(Invalid):
            await operate(boss.hub, keys.grant, "user:boss", name, parse_permission(second))


async def test_only_a_readable_private_package_can_be_named(boss):
    for resource in ("core", "hexpm/core", "acme/", "acme/none", "acme/core/x", "a/" + "x" * 900):
        assert (await create(boss, f"fetch:{resource}")).status == 422, resource
    assert (await create(await boss.hub.user("stranger"), "fetch:acme/core")).status == 422


async def test_missing_dependencies_are_listed_but_not_granted(boss):
    assert (await (await boss.hub.user("stranger")).publish(package("core"))).status == 201
    await publish(boss, "web", "core", "core_x")
    await publish(boss, "shop", "web")
    created = (await create(boss, "fetch:acme/shop", "fetch:acme/core_x")).value
    direct, indirect = created["warnings"]
    assert ("fetch:acme/web" in direct, "rebar3" in direct) == (True, False)
    assert "rebar3 would install the public package core" in indirect
    assert not await fetches(hubs.Person(boss.hub, "boss", created["secret"]), "web")


async def test_missing_dependencies_follow_the_required_version(boss):
    await publish(boss, "web", "core")
    assert (await boss.publish(package("web", "2.0.0"), repository="acme")).status == 201
    await publish(boss, "shop", "web")
    assert "warnings" not in (await create(boss, "fetch:acme/web")).value
    (warning,) = (await create(boss, "fetch:acme/web", "fetch:acme/shop")).value["warnings"]
    assert "acme/core, a dependency of acme/web" in warning


async def test_changing_a_key_lists_its_missing_dependencies(tmp_path):
    async with operated(tmp_path) as node:
        boss = await node.hub.user("boss")
        await node.hub.organization("acme", boss)
        for names in (["sdk"], ["core"], ["web", "core"]):
            await publish(boss, *names)
        await node.hub.key("boss", "fetch:acme/sdk")
        grant = ("key", "grant", "test-2", "--user", "boss")
        assert "cannot fetch acme/core" in (await node(*grant, "fetch:acme/web")).err
        assert (await node(*grant, "fetch:acme/core")).err == ""
        assert "cannot fetch acme/core" in (await node(*grant, "fetch:acme/core", "--remove")).err


async def test_a_grant_stays_with_its_name_and_ends_with_the_membership(boss):
    hub = boss.hub
    await hub.organization("other", boss, mara="write")
    key = await hub.key("mara", "fetch:acme/core")
    token = await exchange(key, "repository:acme")
    await operate(hub, package_moves.move, "acme", "core", "other")
    assert (await key.get("/repos/other/packages/core")).status == 404
    await operate(hub, package_moves.move, "other", "core", "acme")
    assert await fetches(key, "core")

    await operate(hub, organizations.remove_member, "acme", "mara")
    added = await boss.post("/api/orgs/acme/members", {"name": "mara", "role": "write"})
    assert (added.status, await fetches(key, "core"), await fetches(token, "core")) == (200, 0, 0)


@pytest.mark.parametrize("owner", ["mara", "acme"])
async def test_a_publish_only_key_creates_and_retires_a_package(boss, owner):
    key = await boss.hub.key(owner, "releases", "repository:acme", organization=owner == "acme")
    await publish(key, "new", "core")
    path = "/api/repos/acme/packages/new"
    assert (await key.post(f"{path}/retire", {"reason": "other", "message": "old"})).status == 204
    assert (await key.get(f"{path}/releases/1.0.0")).value["retirement"]["reason"] == "other"
    assert (await key.delete(f"{path}/releases/1.0.0")).status == 401
