"""API keys are exchanged for repository tokens on a node that has no leader."""

from contextlib import contextmanager
from unittest.mock import patch

import pytest

from cluster import NoLeader
from hexhub.domain.core import cluster_version
from tests.hexhub.grants import MIX
from tests.hexhub.hubs import Person
from tests.hexhub.packages import package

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


async def exchange(hub, secret, scope="repositories"):
    body = {"grant_type": "client_credentials", "client_id": MIX}
    return await hub.nobody.post(
        "/api/oauth/token", body | {"client_secret": secret, "scope": scope}
    )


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
        with patch.object(cluster_version, "all_members_run", return_value=False):
            assert (await exchange(hub, secret)).status == 503
    with disconnected(hub, stale_reads=False):
        assert (await exchange(hub, secret)).status == 503
    await mara.delete("/api/keys/ci")
    with disconnected(hub):
        assert (await exchange(hub, secret)).status == 401
