"""Current clients are prompted to renew a rejected token. Earlier ones get the responses they expect."""

from datetime import timedelta

import pytest

from tests.hexhub.hubs import Person
from tests.hexhub.packages import package
from tests.hexhub.sites.api.key_exchange import exchange

CURRENT = "hex_core/0.21.1 hex/2.6.0 (elixir/1.20.4) (OTP/29) (erts/17.0)"
REBAR3 = ("hex_core/0.22.0 (rebar3/3.28.1) (httpc)", "hex_core/0.21.1 (httpc) (OTP/29)")
OLDER = (
    "Hex/2.0.6 (Elixir/1.18.0) (OTP/27)",
    "hex_core/0.19.0 hex/2.5.1 (elixir/1.19.5)",
    "hex_core/0.18.0 (rebar3/3.27.0) (httpc)",
    "hex_core/0.20.1 (rebar3/3.28.0) (httpc)",
)
PATHS = (
    "/repo/repos/acme/packages/oak",
    "/repo/repos/acme/packages/none",
    "/repos/acme/tarballs/oak-1.0.0.tar",
    "/repos/none/packages/oak",
)
CHALLENGE = 'Bearer realm="hex", error="invalid_token"'


@pytest.fixture
async def key(hub):
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    await mara.publish(package("oak"), repository="acme")
    return await hub.key("mara", "api", "repositories")


async def outcomes(client, agent, paths=PATHS):
    responses = [await client.request("GET", each, headers={"User-Agent": agent}) for each in paths]
    assert len({each.body for each in responses}) == 1
    return {(each.status, each.headers.get("WWW-Authenticate")) for each in responses}


@pytest.mark.parametrize("cause", ["expired", "revoked"])
async def test_only_a_current_client_is_challenged(hub, key, cause):
    token = (await exchange(hub, key.authorization)).value["access_token"]
    client = Person(hub, None, f"Bearer {token}")
    assert await outcomes(client, CURRENT, PATHS[:1]) == {(200, None)}
    if cause == "expired":
        hub.clock.ahead += timedelta(minutes=31)
    else:
        await key.delete("/api/keys")

    for agent in (CURRENT, *REBAR3):
        assert await outcomes(client, agent) == {(401, CHALLENGE)}
        assert await outcomes(client, agent, ["/api/users/me"]) == {(401, CHALLENGE)}
    for agent in OLDER:
        assert await outcomes(client, agent) == {(404, None)}
        assert await outcomes(client, agent, ["/api/users/me"]) == {(401, "Basic realm=hex")}


async def test_a_rejected_key_cannot_be_renewed(hub, key):
    await key.delete("/api/keys")
    assert await outcomes(key, CURRENT) == {(404, None)}


async def test_a_current_client_without_a_credential_is_forbidden(hub, key):
    assert await outcomes(hub.nobody, CURRENT) == {(403, None)}
    for agent in OLDER:
        assert await outcomes(hub.nobody, agent) == {(404, None)}
