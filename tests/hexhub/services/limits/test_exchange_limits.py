"""Repository checks and token exchanges count against their owner, and failures against the address."""

import pytest

from hexhub.domain.auth.oauth_clients import JWT_BEARER
from hexhub.errors import Malformed
from hexhub.formats.configuration import rate_limits
from tests.hexhub import hubs
from tests.hexhub.grants import MIX
from tests.hexhub.hubs import Person
from tests.hexhub.sites.api.ci_jobs import ci as ci

NAT = {"X-Forwarded-For": "192.0.2.7"}
CHECK = "/api/auth?domain=repository&resource=acme"


@pytest.fixture
def limits():
    return "ip=3 organization=2"


@pytest.fixture
async def hub(tmp_path, limits):
    async with hubs.running(tmp_path, behind_proxy="127.0.0.1", rate_limits=limits) as running:
        running.clock.stop()  # no window ends
        yield running


@pytest.fixture
async def mara(hub):
    return await hub.user("mara")


@pytest.fixture
async def key(hub, ci):
    return await hub.key("acme", "repository:acme", organization=True)


async def check(client, path=CHECK):
    return (await client.request("GET", path, headers=NAT)).status


async def grant(hub, **fields):
    return (await hub.nobody.post("/api/oauth/token", fields, headers=NAT)).status


async def exchange(hub, secret):
    fields = {"client_id": MIX, "client_secret": secret, "scope": "repositories"}
    return await grant(hub, grant_type="client_credentials", **fields)


async def job_exchange(hub, token):
    return await grant(hub, grant_type=JWT_BEARER, assertion=token, scope="repository:acme")


@pytest.mark.release
@pytest.mark.parametrize("limits", ["true"])
async def test_400_jobs_share_a_key_and_an_address_with_the_default_limits(hub, key):
    for _ in range(400):
        assert (await check(key), await exchange(hub, key.authorization)) == (200, 200)
    other = await key.request("GET", "/api/auth?domain=api", headers=NAT)
    assert other.headers["X-RateLimit-Remaining"] == "499"


@pytest.mark.parametrize(
    ("limits", "allowed"), [("ip=3 organization=2", 8), ("exchange.organization=2", 2)]
)
async def test_valid_requests_have_their_own_limit(hub, key, allowed):
    for _ in range(allowed // 2):
        assert (await check(key), await exchange(hub, key.authorization)) == (200, 200)
    assert (await check(key), await exchange(hub, key.authorization)) == (429, 429)
    assert await check(hub.nobody, "/api/packages") == 200


async def test_failures_count_against_the_address_and_do_not_block_a_valid_key(hub, key):
    unknown = Person(hub, None, "0" * 32)
    assert await check(unknown) == 401
    assert await check(key, CHECK + "2") == 401
    assert await exchange(hub, unknown.authorization) == 401
    assert (await check(unknown), await exchange(hub, unknown.authorization)) == (429, 429)
    assert await check(hub.nobody, "/api/packages") == 429
    assert (await check(key), await exchange(hub, key.authorization)) == (200, 200)


async def test_workload_identity_is_limited_by_source_repository(hub, ci):
    for number in range(8):
        assert await check(hub.nobody, "/api/oidc/audience") == 200
        assert await job_exchange(hub, ci.token(jti=str(number))) == 200
    assert await job_exchange(hub, ci.token(jti="last")) == 429


async def test_refused_jobs_write_a_limited_number_of_audit_entries(hub, mara, ci):
    statuses = [await job_exchange(hub, ci.token(environment="other")) for _ in range(5)]
    assert statuses == [400, 400, 400, 429, 429]
    entries = (await mara.get("/api/orgs/acme/audit-logs")).value
    assert [each["action"] for each in entries].count("publisher.refuse") == 3


def test_the_exchange_group_has_no_address_limit():
    with pytest.raises(Malformed):
        rate_limits.parse("exchange.ip=5")


async def test_anonymous_reads_do_not_block_a_valid_job_token(hub, ci):
    assert [await check(hub.nobody, "/api/packages") for _ in range(4)][-1] == 429
    assert await job_exchange(hub, ci.token()) == 200


@pytest.mark.parametrize("limits", ["user=2"])
async def test_reads_do_not_use_up_the_limits_for_writing(hub, mara):
    for _ in range(3):
        refused = await mara.request("GET", "/api/packages", headers=NAT)
    seconds = int(refused.headers["X-RateLimit-Reset"]) - int(hub.clock.now().timestamp())
    assert (refused.status, refused.headers["Retry-After"]) == (429, str(seconds))
    for method, path in (("POST", "/api/publish"), ("DELETE", "/api/packages/a/releases/1.0.0")):
        statuses = [(await mara.request(method, path, headers=NAT)).status for _ in range(3)]
        assert [each == 429 for each in statuses] == [False, False, True]
