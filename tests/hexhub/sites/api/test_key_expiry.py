"""An expiring personal key cannot renew itself."""

from datetime import timedelta

import pytest

from tests.hexhub import grants
from tests.hexhub.hubs import Person

CLIENT_ID = "78ea6566-89fd-481e-a1d6-7d9d78eacca8"


@pytest.fixture
async def mara(hub):
    return await hub.user("mara", admin=True)


async def create(person, hours=None, path="/api/keys", permissions=("api",)):
    now = person.hub.hub.now()
    body = {"name": "new", "permissions": [{"domain": each} for each in permissions]}
    if hours:
        body["revoke_at"] = (now + timedelta(hours=hours)).isoformat()
    response = await person.post(path, body)
    assert response.status == 201, response.body
    return response.value


def holder(hub, key):
    return Person(hub, "mara", key["secret"])


async def test_a_new_personal_key_expires_with_its_creator_at_the_latest(hub, mara):
    first = await create(mara, 2)
    assert "warnings" not in first
    for hours in (None, 3):
        renewed = await create(holder(hub, first), hours)
        assert renewed["revoke_at"] == first["revoke_at"]
        assert "like the key that created it" in renewed["warnings"][0]
    shorter = await create(holder(hub, first), 1)
    assert shorter["revoke_at"] < first["revoke_at"]
    assert "warnings" not in shorter
    hub.clock.ahead += timedelta(hours=2, minutes=1)
    assert (await holder(hub, renewed).get("/api/keys")).status == 401


async def test_a_token_has_the_limit_of_its_key(hub, mara):
    first = await create(mara, 2)
    form = {"grant_type": "client_credentials", "client_secret": first["secret"], "scope": "api"}
    token = await hub.nobody.post("/api/oauth/token", form | {"client_id": CLIENT_ID})
    bearer = Person(hub, "mara", f"Bearer {token.value['access_token']}")
    code = grants.code(hub, await grants.second_factor(hub, "mara"))
    renewed = await bearer.request(
        "POST", "/api/keys", json={"name": "new"}, headers={"x-hex-otp": code}
    )
    assert renewed.value["revoke_at"] == first["revoke_at"]


async def test_an_organization_key_is_not_limited(hub, mara):
    await hub.organization("acme", mara)
    expiring = holder(hub, await create(mara, 2))
    assert (await create(expiring, path="/api/orgs/acme/keys"))["revoke_at"] is None
