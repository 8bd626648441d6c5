"""Tokens, keys and CI jobs never exceed their source, and inherit its accountable users."""

from __future__ import annotations

from functools import partial

import msgspec
import pytest

from hexhub.domain.accounts import permissions, sessions, suspension
from hexhub.domain.auth import job_keys, keys, principals
from hexhub.domain.lifecycle import access_review, package_moves
from hexhub.domain.trusted_publishing import issuers
from hexhub.errors import Forbidden, Unauthenticated
from hexhub.schema import Key, Publisher, Token, publisher_migration
from tests.hexhub.grants import authorize_device, bearer, code, exchange, second_factor
from tests.hexhub.hubs import Person
from tests.hexhub.packages import package
from tests.hexhub.sites.api.ci_jobs import PUBLISHERS, TOKEN, ci, operate
from tests.hexhub.sites.api.trusted_publishers import add_publisher

pytestmark = pytest.mark.extended

__all__ = ["ci"]
TARBALL = "/repos/acme/tarballs/core-1.0.0.tar"


async def rewrite(hub, table, *prefix, **fields):
    """Give rows the values that an earlier release stored."""

    def change(tx):
        for row in list(tx.scan(table, *prefix)):
            tx.put(msgspec.structs.replace(row, **fields))

    await hub.hub.store.transact(change)


def principal(hub, person):
    with hub.hub.store.view() as view:
        rows = job_keys.rows_of_secret(view, hub.hub.secret_hash(person.authorization)[:32])
        return principals.of_key(view, rows, hub.hub.now())


@pytest.fixture
async def published(mara, ci):
    assert (await mara.publish(package("core"), repository="acme")).status == 201
    assert (await mara.publish(package("acorn"))).status == 201
    assert (await mara.put("/api/repos/acme/packages/core/owners/mara", {})).status == 204


async def test_listings_hide_private_names_from_narrow_credentials(hub, mara, ci, published):
    await add_publisher(mara, "hexpm/acorn", "community/acorn")
    job = await ci.key(repository="community/acorn")
    for path in ("/api/users/me", "/api/users/mara", "/api/packages"):
        assert b"acme" in (await mara.get(path)).body
        listed = await job.get(path)
        assert (listed.status, b"acme" in listed.body) == (200, False)
    for permission in ("mcp", "project:acme/shop"):
        key = await hub.key("mara", permission)
        assert list((await key.get("/api/users/mara")).value["owned_packages"]) == ["acorn"]


async def test_a_package_key_cannot_grant_fetch_access(hub, ci, published):
    public = await hub.key("mara", "package:acorn")
    await add_publisher(public, "hexpm/acorn", status=403, repositories=["acme"])
    await add_publisher(await hub.key("mara", "package:acme/core"), "acme/core", "other/core")
    job = await ci.key(repository="other/core")
    assert (await job.get(TARBALL)).status == 404
    assert (await job.publish(package("core", "1.1.0"), repository="acme")).status == 201


async def test_an_existing_publisher_loses_what_its_key_could_not_grant(hub, ci, published):
    await add_publisher(await hub.key("mara", "package:acorn"), "hexpm/acorn", "other/acorn")
    await rewrite(hub, Publisher, "hexpm", fetches=("acme",))
    await hub.hub.store.transact(publisher_migration.store_authority)
    job = await ci.key(repository="other/acorn")
    assert (await job.get(TARBALL)).status == 404
    assert (await job.publish(package("acorn", "1.1.0"))).status == 201
    with hub.hub.store.view() as view:
        (concern,) = access_review.concerns(view, hub.hub.now())
    assert concern.reason.startswith("cannot fetch from acme")


@pytest.mark.parametrize("hub_admin", [False, True])
async def test_fetching_from_another_organization_ends_with_the_creators_membership(
    hub, mara, ci, published, hub_admin
):
    vera = await hub.user("vera", admin=hub_admin)
    await mara.post("/api/orgs/acme/members", {"name": "vera", "role": "read"})
    await hub.organization("abc", vera)
    await add_publisher(vera, "abc/tool", "abc/tool", repositories=["acme"])
    job = await ci.key(repository="abc/tool")
    credentials = [job, bearer(hub, "job", await exchange(hub, job, "repositories"))] * 2
    assert [(await each.get(TARBALL)).status for each in credentials] == [200] * 4
    await mara.delete("/api/orgs/acme/members/vera")
    assert [(await each.get(TARBALL)).status for each in credentials] == [404] * 4
    assert (await job.publish(package("tool"), repository="abc")).status == 201


async def test_a_job_publishes_a_public_package_of_an_organization(hub, mara, ci, published):
    await mara.put("/api/packages/acorn/owners/acme", {"transfer": True})
    await add_publisher(mara, "hexpm/acorn", "acme/acorn")
    job = await ci.key(repository="acme/acorn")
    assert (await job.publish(package("acorn", "1.1.0"))).status == 201
    assert (await job.get("/api/repos/acme/packages")).status == 404
    await rewrite(hub, Publisher, "hexpm", acts_for="user:mara")
    await hub.hub.store.transact(publisher_migration.store_authority)
    job = await ci.key(repository="acme/acorn", jti="2")
    assert (await job.publish(package("acorn", "1.2.0"))).status == 201


async def test_another_organizations_publisher_cannot_affect_a_job(hub, mara, ci, published):
    vera = await hub.user("vera")
    await hub.organization("abc", vera)
    foreign = await add_publisher(vera, "abc/tool", "shared/source")
    await add_publisher(mara, "acme/core", "shared/source")
    await add_publisher(mara, "hexpm/acorn", "shared/source")
    job = await ci.key(repository="shared/source")
    token = bearer(hub, "job", await exchange(hub, job, "repositories"))
    assert (await job.publish(package("core", "1.1.0"), repository="acme")).status == 201
    assert (await job.publish(package("acorn", "1.1.0"))).value["publisher"]["username"] == "mara"
    assert principal(hub, job).acting_on("acme", "core").accountable == ("mara",)
    for page in ("keys", "audit-logs"):
        seen = (await vera.get(f"/api/orgs/abc/{page}")).body
        assert (b"abc/tool" in seen, b"acme" in seen, b"acorn" in seen) == (True, False, False)
    only = await hub.nobody.post(
        TOKEN, {"jwt": ci.token(repository="shared/source", jti="2"), "repository": "acme"}
    )
    assert only.value["packages"] == ["acme/core"]

    assert (await vera.delete(foreign)).status == 204
    assert (await job.publish(package("tool"), repository="abc")).status == 401
    assert (await job.publish(package("core", "1.2.0"), repository="acme")).status == 201
    assert (await token.get(TARBALL)).status == 200
    assert (await job.delete(TOKEN)).status == 204
    assert principal(hub, job) is None
    assert (await token.get(TARBALL)).status == 404


async def test_removing_a_publisher_withdraws_only_its_own_permissions(hub, mara, ci):
    lock = "/api/orgs/acme/projects/shop/lock"
    stored = await hub.key("acme", "project:acme/shop", organization=True)
    publisher = await add_publisher(mara, "acme/project:shop")
    job = await ci.key()
    assert (await job.put(lock, data=b"%{}")).status == 200
    assert (await mara.delete(publisher)).status == 204
    assert (await job.put(lock, data=b"%{}")).status == 401
    assert (await job.publish(package("core"), repository="acme")).status == 201
    assert (await stored.put(lock, data=b"%{}")).status == 200
    assert (await stored.delete("/api/orgs/acme/projects/shop")).status == 401


async def test_removing_an_issuer_revokes_job_keys_of_both_releases(hub, mara, ci, published):
    jobs = [await ci.key()]
    await rewrite(hub, Key, publishers=())
    jobs.append(await ci.key(jti="2"))
    assert [(await job.get(TARBALL)).status for job in jobs] == [200, 200]
    await operate(hub, issuers.remove, "ci")
    assert [(await job.get(TARBALL)).status for job in jobs] == [404, 404]
    assert (await mara.get("/api/orgs/acme/keys")).value == []


async def test_the_creator_stays_accountable_through_every_derivation(hub, mara, ci):
    body = {"name": "k", "permissions": [{"domain": "api"}, {"domain": "organization"}]}
    first = Person(hub, None, (await mara.post("/api/orgs/acme/keys", body)).value["secret"])
    token = bearer(hub, "acme", await exchange(hub, first))
    second = Person(hub, None, (await token.post("/api/orgs/acme/keys", body)).value["secret"])
    await add_publisher(second, "acme/core", "other/core")
    job = await ci.key(repository="other/core")
    assert {principal(hub, each).accountable for each in (first, second, job)} == {("mara",)}
    with hub.hub.store.view() as view:
        (row,) = view.scan(Token)
        assert principals.of_token(view, row, hub.hub.now()).accountable == ("mara",)
    assert [row["created_by"] for row in (await mara.get(PUBLISHERS)).value] == ["user:mara"] * 2
    await rewrite(hub, Publisher, created_by="org:acme")
    assert principal(hub, job).accountable == ("mara",)


async def test_access_lost_during_an_upload_is_noticed_before_the_commit(hub, mara, ci, published):
    await add_publisher(mara, "hexpm/acorn")
    job = principal(hub, await ci.key()).acting_on("hexpm", "acorn")
    vera = principal(hub, await hub.user("vera"))

    async def commit(actor):
        await hub.hub.store.transact(
            permissions.require_owner, actor, "hexpm", "acorn", "maintainer"
        )

    await commit(job)
    await mara.put("/api/packages/acorn/owners/vera", {"level": "full", "transfer": True})
    with pytest.raises(Forbidden):
        await commit(job)
    await commit(vera)
    await operate(hub, suspension.suspend, "vera")
    with pytest.raises(Unauthenticated):
        await commit(vera)


async def test_a_narrowed_key_or_ended_session_cannot_finish_an_upload(hub, mara, published):
    key = principal(hub, await hub.key("mara", "api", "repositories"))
    await second_factor(hub, "mara")
    await authorize_device(hub, "mara", "api:write")
    with hub.hub.store.view() as view:
        client = principals.of_token(view, next(view.scan(Token)), hub.hub.now())
    commit = partial(hub.hub.store.transact, permissions.require_owner)

    for actor, change in (
        (key, (keys.withdraw, "user:mara", key.key.name, {"domain": "api"})),
        (client, (sessions.sign_out, "mara")),
    ):
        await commit(actor, "hexpm", "acorn", "maintainer")
        await operate(hub, *change)
        with pytest.raises(Unauthenticated):
            await commit(actor, "hexpm", "acorn", "maintainer")


async def grantable(credential, path, headers=None):
    """The permissions with which a credential can create a key."""
    granted = set()
    for text in (
        *("api", "api:read", "package:acme/core", "project:acme/shop"),
        *("repository:acme", "repositories", "docs:acme", "mcp"),
    ):
        domain, _, resource = text.partition(":")
        body = {"name": "k", "permissions": [{"domain": domain, "resource": resource}]}
        response = await credential.post(path, body, headers=headers)
        if response.status == 201:
            granted.add(text)
        else:
            assert (response.status, f"permission {text}," in response.value["message"]) == (
                403,
                True,
            )
    return granted


async def test_only_a_personal_api_key_grants_fetch_access_that_it_lacks(hub, mara, published):
    write = {"api", "api:read", "package:acme/core", "project:acme/shop"}
    fetch = {"repository:acme", "repositories", "docs:acme", "mcp"}
    otp = {"x-hex-otp": code(hub, await second_factor(hub, "mara"))}
    for credential, expected in (
        (await hub.key("mara", "api"), write | fetch),
        (
            bearer(hub, "mara", await authorize_device(hub, "mara", "api repositories")),
            write | fetch,
        ),
        (bearer(hub, "mara", await authorize_device(hub, "mara", "api")), write),
        (bearer(hub, "mara", await exchange(hub, mara, "api")), write),
    ):
        for path in ("/api/keys", "/api/orgs/acme/keys"):
            assert await grantable(credential, path, otp) == expected
    for held, expected in (("api:read", set()), ("api", write), ("repository:acme", fetch)):
        key = await hub.key("acme", "organization", held, organization=True)
        assert await grantable(key, "/api/orgs/acme/keys") == {"api:read", *expected}
        status = 201 if expected == fetch else 403
        await add_publisher(key, "acme/core", status=status, repositories=["acme"])


@pytest.mark.parametrize("member", [False, True])
async def test_a_moved_publisher_needs_a_creator_in_the_target(hub, mara, ci, published, member):
    vera = await hub.user("vera")
    await hub.organization("abc", vera)
    await vera.publish(package("tool"), repository="abc")
    await add_publisher(vera, "abc/tool", "abc/tool")
    if member:
        await mara.post("/api/orgs/acme/members", {"name": "vera", "role": "write"})
    await operate(hub, package_moves.move, "abc", "tool", "acme")
    assert (await ci.exchange(repository="abc/tool")).status == (200 if member else 403)
    assert (b"publisher.remove" in (await vera.get("/api/orgs/abc/audit-logs")).body) != member


async def test_rejoining_does_not_restore_a_project_key(hub, mara, ci):
    member, lock = {"name": "vera", "role": "write"}, "/api/orgs/acme/projects/shop/lock"
    await hub.user("vera")
    await mara.post("/api/orgs/acme/members", member)
    key = await hub.key("vera", "project:acme/shop")
    assert (await key.put(lock, data=b"%{}")).status == 200
    await mara.delete("/api/orgs/acme/members/vera")
    await mara.post("/api/orgs/acme/members", member)
    assert (await key.put(lock, data=b"%{}")).status == 401
