"""Hex's workload identity: a CI job exchanges its token for a key with one scope."""

import pytest

from hexhub.schema import NamedUpstream
from tests.hexhub.hubs import Person
from tests.hexhub.packages import docs, package
from tests.hexhub.sites.api.ci_jobs import ci as ci
from tests.hexhub.sites.api.workload_tokens import exchange
from tests.support.source_registry import PEM

REGISTRY = "/repos/acme/packages/oak"


@pytest.fixture(autouse=True)
async def second_publisher(hub, mara, ci):
    """The job may also publish `acme/extra`, and `acme/oak` exists."""
    publisher = {"issuer": "ci", "claims": {"repository": "acme/core"}}
    assert (await mara.post("/api/repos/acme/packages/extra/publishers", publisher)).status == 201
    assert (await mara.publish(package("oak"), repository="acme")).status == 201


async def job(hub, ci, scope):
    response = await exchange(hub, ci.token(jti=scope), scope)
    assert (response.status, response.value["expires_in"]) == (200, 1800)
    return Person(hub, None, f"Bearer {response.value['access_token']}")


async def add_upstream(hub, organization):
    row = NamedUpstream(
        name="oban",
        url="http://127.0.0.1",
        organization=organization,
        public_key=PEM.decode(),
        created_at=hub.clock.now(),
    )
    await hub.hub.store.transact(lambda tx: tx.put(row))


async def test_the_scope_of_an_upstream_grants_its_organization(hub, ci):
    await add_upstream(hub, "acme")
    assert (await (await job(hub, ci, "repository:oban")).get(REGISTRY)).status == 200


async def test_the_audience_is_the_hub_and_never_hexpm(hub, ci):
    assert (await hub.nobody.get("/api/oidc/audience")).value == {"audience": hub.hub.url}
    refused = await exchange(hub, ci.token("hexpm"), "repository:acme")
    assert (refused.status, refused.value["error"]) == (400, "invalid_grant")


@pytest.mark.parametrize("client_id", [None, "78ea6566-89fd-481e-a1d6-7d9d78eacca8"])
async def test_a_revoked_token_stops_working(hub, ci, client_id):
    client = await job(hub, ci, "package:acme/core")
    fields = {"token": client.authorization.removeprefix("Bearer "), "client_id": client_id}
    assert (await hub.nobody.post("/api/oauth/revoke", fields)).status == 200
    assert (await client.publish(package("core"), repository="acme")).status == 401


async def test_a_package_scope_publishes_only_that_package(hub, mara, ci):
    client = await job(hub, ci, "package:acme/core")
    release = "/api/repos/acme/packages/core/releases/1.0.0"
    assert (await client.publish(package("core"), repository="acme")).status == 201
    assert (await client.post(f"{release}/docs", data=docs())).status == 201
    assert (await mara.get(release)).value["provenance"]["repository"] == "acme/core"
    assert (await client.publish(package("extra"), repository="acme")).status == 401
    assert (await client.get(REGISTRY)).status == 404


async def test_a_repository_scope_only_fetches(hub, mara, ci):
    client = await job(hub, ci, "repository:acme")
    assert (await client.get(REGISTRY)).status == 200
    for name in ("core", "extra"):
        assert (await client.publish(package(name), repository="acme")).status == 401
    assert (await client.get("/api/repos/acme/packages/oak")).status == 401


async def test_a_public_package_is_published(hub, mara, ci):
    await mara.publish(package("elm"))
    publisher = {"issuer": "ci", "claims": {"repository": "acme/core"}}
    assert (await mara.post("/api/packages/elm/publishers", publisher)).status == 201
    client = await job(hub, ci, "package:hexpm/elm")
    assert (await client.publish(package("elm", "1.1.0"))).status == 201


async def test_a_refusal_does_not_reveal_which_names_exist(hub, mara, ci):
    await hub.organization("other", mara)
    await add_upstream(hub, "other")
    for scope, purpose in {
        "package:acme/oak": "publish acme/oak",
        "package:acme/none": "publish acme/none",
        "repository:other": "fetch from other",
        "repository:oban": "fetch from oban",
        "repository:none": "fetch from none",
    }.items():
        assert (await exchange(hub, ci.token(), scope)).value == {
            "error": "invalid_grant",
            "error_description": f"no publisher for acme/core to {purpose}",
        }


async def test_claims_and_replays_are_checked(hub, ci):
    for claims in ({"environment": "staging"}, {"event_name": "pull_request"}):
        assert (await exchange(hub, ci.token(**claims), "package:acme/core")).status == 400
    token = ci.token()
    assert (await exchange(hub, token, "package:acme/core")).status == 200
    assert (await exchange(hub, token, "repository:acme")).status == 400


async def test_exactly_one_scope_is_required(hub, ci):
    for scope in (None, "", 7, "api", "package:core", "repository:acme package:acme/core"):
        assert (await exchange(hub, ci.token(), scope)).value["error"] == "invalid_scope"
    assert (await exchange(hub, None, "repository:acme")).value["error"] == "invalid_request"
