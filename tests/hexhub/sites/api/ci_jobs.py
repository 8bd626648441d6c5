"""A CI job with a loopback issuer and a trusted publisher."""

from __future__ import annotations

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.trusted_publishing import issuers
from tests.hexhub.hubs import Person
from tests.support.issuer import issuing

SOURCES = {
    "repository": "acme/core",
    "repository_id": "74",
    "repository_owner_id": "65",
    "sha": "3f2c1a9e5b",
    "ref": "refs/tags/v1.0.0",
    "workflow_ref": "acme/core/.github/workflows/publish.yml@refs/tags/v1.0.0",
    "run_id": "1827",
    "event_name": "push",
    "environment": "release",
}
PUBLISHERS = "/api/repos/acme/packages/core/publishers"
TOKEN = "/api/trusted-publishing/token"


@pytest.fixture
async def ci(hub, mara):
    """A registered issuer, and an organization whose package trusts that issuer's job."""
    async with issuing() as issuer:
        await hub.organization("acme", mara)
        await operate(hub, issuers.add, "ci", issuer.url, "github")
        response = await mara.post(
            PUBLISHERS,
            {
                "issuer": "ci",
                "claims": {"repository": "acme/core"},
                "workflow": "publish.yml",
                "environment": "release",
            },
        )
        assert response.status == 201, response.body
        yield Job(hub, issuer)


async def operate(hub, change, *arguments):
    return await hub.hub.store.revoke(change, OPERATOR, *arguments, hub.hub.now())


class Job:
    """A CI job, whose only credential is its OIDC token."""

    def __init__(self, hub, issuer):
        self.hub = hub
        self.issuer = issuer

    def token(self, audience=None, **claims):
        now = self.hub.clock.now().timestamp()
        return self.issuer.sign(audience or self.hub.hub.url, now=now, **(SOURCES | claims))

    async def exchange(self, token=None, **claims):
        return await self.hub.nobody.post(TOKEN, {"jwt": token or self.token(**claims)})

    async def key(self, **claims):
        response = await self.exchange(**claims)
        assert response.status == 200, response.body
        return Person(self.hub, None, response.value["token"])
