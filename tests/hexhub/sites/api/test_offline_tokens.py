"""API keys are exchanged for repository tokens on a node that has no leader."""

from contextlib import contextmanager
from datetime import timedelta
from unittest.mock import patch

import pytest

from cluster import NoLeader, OutcomeUnknown
from hexhub.domain.accounts import organizations, sessions, suspension, users
from hexhub.domain.auth import keys
from hexhub.domain.core.audit import OPERATOR
from tests.hexhub.grants import MIX
from tests.hexhub.hubs import Person
from tests.hexhub.packages import package
from tests.hexhub.sites.api.key_exchange import exchange

TARBALL = "/repos/acme/tarballs/inner-1.0.0.tar"


@contextmanager
def disconnected(hub, *, stale_reads=True):
    node = hub.hub.node
    with (
        patch.object(node, "lease_valid", return_value=False),
        patch.object(node, "allows_stale_reads", return_value=stale_reads),
        patch.object(node.store, "barrier", side_effect=NoLeader("no leader")),
        patch.object(node.store, "transact", side_effect=NoLeader("no leader")),
    ):
        yield


@pytest.fixture
async def secret(hub, mara):
    await hub.organization("acme", mara)
    assert (await mara.publish(package("inner"), repository="acme")).status == 201
    permissions = [{"domain": "api"}, {"domain": "repositories"}]
    return (await mara.post("/api/keys", {"name": "ci", "permissions": permissions})).value[
        "secret"
    ]


@pytest.mark.parametrize("revoked", ["key", "token"])
async def test_token_fetches_until_it_is_revoked(hub, mara, secret, revoked):
    with disconnected(hub):
        token = (await exchange(hub, secret)).value["access_token"]
        client = Person(hub, None, f"Bearer {token}")
        assert (await client.get(TARBALL)).status == 200
    assert (await client.get(TARBALL)).status == 200
    assert (await client.publish(package("other"), repository="acme")).status == 401
    if revoked == "key":
        await mara.delete("/api/keys/ci")
    else:
        await hub.nobody.post("/api/oauth/revoke", {"token": token, "client_id": MIX})
    assert (await client.get(TARBALL)).status == 404


async def test_other_exchanges_are_refused(hub, mara, secret):
    with disconnected(hub):
        assert (await exchange(hub, secret, "api")).status == 503
        assert (await exchange(hub, "0" * 32)).status == 503
        assert (await exchange(hub, secret, "repository:other")).status == 400
    with disconnected(hub, stale_reads=False):
        assert (await exchange(hub, secret)).status == 503
    await mara.delete("/api/keys/ci")
    with disconnected(hub):
        assert (await exchange(hub, secret)).status == 401


ACME = {"domain": "repository", "resource": "acme"}
SUSPEND, REMOVE = (suspension.suspend, "bob"), (organizations.remove_member, "acme", "bob")
REVOCATIONS = {
    "permission removed": [(keys.withdraw, "user:bob", "ci", ACME)],
    "signed out": [(sessions.sign_out, "bob")],
    "password changed": [(users.set_password, "bob", "new hash")],
    "suspended": [SUSPEND],
    "suspended and resumed": [SUSPEND, (suspension.resume, "bob")],
    "member removed": [REMOVE],
    "member added again": [REMOVE, (organizations.add_member, "acme", "bob", "read")],
}


async def offline_client(hub, secret, scope="repositories"):
    with disconnected(hub):
        token = (await exchange(hub, secret, scope)).value["access_token"]
    return Person(hub, None, f"Bearer {token}")


@pytest.mark.extended
@pytest.mark.parametrize("steps", REVOCATIONS.values(), ids=REVOCATIONS)
async def test_token_loses_access_like_a_stored_one(hub, secret, steps):
    bob, store = await hub.user("bob"), hub.hub.store
    await store.transact(organizations.add_member, OPERATOR, "acme", "bob", "read", hub.hub.now())
    key = await bob.post("/api/keys", {"name": "ci", "permissions": [{"domain": "api"}, ACME]})
    client = await offline_client(hub, key.value["secret"])
    for _ in range(3):  # enters the response cache
        assert (await client.get(TARBALL)).status == 200
    with patch.object(store, "wait_for_revocation") as waited:
        for work, *arguments in steps:
            await store.transact(work, OPERATOR, *arguments, hub.hub.now())
    assert (await client.get(TARBALL)).status == 404
    waited.assert_called()


async def test_token_is_limited_to_its_scope_and_lifetime(hub, mara, secret):
    await hub.organization("other", mara)
    await hub.hub.store.transact(sessions.sign_out, OPERATOR, "mara", hub.hub.now())
    client = await offline_client(hub, secret, "repository:acme")
    assert (await client.get(TARBALL)).status == 200
    assert (await client.get("/repos/other/names")).status == 404
    assert (await client.post("/api/keys", {"name": "derived"})).status == 401
    hub.clock.ahead = timedelta(minutes=31)
    assert (await client.get(TARBALL)).status == 404


async def test_an_organization_key_is_exchanged(hub, mara, secret):
    key = await mara.post("/api/orgs/acme/keys", {"name": "ci", "permissions": [ACME]})
    client = await offline_client(hub, key.value["secret"])
    assert (await client.get(TARBALL)).status == 200


@contextmanager
def partitioned_during(hub, operation, error):
    """The node detects its partition while a request waits for this operation of the store."""
    node = hub.hub.node
    with (
        patch.object(node, "lease_valid", return_value=False),
        patch.object(node.store, operation, side_effect=error("no leader")) as failing,
        patch.object(node, "allows_stale_reads", lambda: failing.called),
    ):
        yield


@pytest.mark.extended
@pytest.mark.parametrize(
    "failure", [("barrier", NoLeader), ("transact", NoLeader), ("transact", OutcomeUnknown)]
)
async def test_requests_succeed_when_a_partition_begins(hub, secret, failure):
    with partitioned_during(hub, *failure):
        token = (await exchange(hub, secret)).value["access_token"]
    with partitioned_during(hub, *failure):
        assert (await Person(hub, None, f"Bearer {token}").get(TARBALL)).status == 200
    with partitioned_during(hub, *failure):
        assert (await exchange(hub, secret, "api")).status == 503


async def test_other_requests_fail_when_a_partition_begins(hub, mara):
    for request in (mara.get, mara.delete):
        with partitioned_during(hub, "barrier", NoLeader):
            assert (await request("/api/keys")).status == 503


async def test_only_the_repository_check_uses_stale_permissions(hub, secret):
    client, check = Person(hub, None, secret), "/api/auth?domain=repository&resource=acme"
    with disconnected(hub):
        assert (await client.get(check)).status == 200
        assert (await client.get("/api/auth?domain=api")).status == 503
        assert (await Person(hub, None, "0" * 32).get(check)).status == 503
    with disconnected(hub, stale_reads=False):
        assert (await client.get(check)).status == 503
