"""A user who is deprovisioned through one node is rejected by the others."""

from __future__ import annotations

import json

import pytest
from aiohttp import ClientSession, CookieJar

from tests.support import members
from tests.support.real_provider import RealProvider, installed, sign_in_there

pytestmark = pytest.mark.subject("cluster", "application")

SCIM = "application/scim+json"
USER = "urn:ietf:params:scim:schemas:core:2.0:User"
PATCH = "urn:ietf:params:scim:api:messages:2.0:PatchOp"


async def test_a_deprovisioned_user_is_rejected_by_every_node_immediately(
    tmp_path_factory, tmp_path
):
    acme = RealProvider(installed(tmp_path_factory), tmp_path)
    nodes = members.start(
        tmp_path_factory.mktemp("nodes"), 3, **acme.settings(), PASSWORD_SIGN_IN="false"
    )
    try:
        nodes.wait_until_healthy()
        one, two, three = nodes
        callback = f"{one.url}/login/sso/callback"
        with acme.serve(callback):
            async with ClientSession(cookie_jar=CookieJar(unsafe=True)) as session:
                async with session.get(f"{one.url}/login/sso", allow_redirects=False) as begun:
                    there = begun.headers["Location"]
                back = await sign_in_there(session, there, "mara", callback)
                async with session.get(back) as page:
                    assert (page.status, "mara" in await page.text()) == (200, True)

                async def signed_in():
                    async with session.get(f"{one.url}/dashboard", allow_redirects=False) as page:
                        return page.status == 200

                key = one.create_key("mara", "api")
                token = json.loads(one.command("sso", "scim-token", "--json"))["token"]

                def scim_request(method, path, value):
                    headers = {"Authorization": f"Bearer {token}", "Content-Type": SCIM}
                    body = json.dumps(value).encode()
                    return two.request(method, f"/scim/v2{path}", body=body, headers=headers)

                def switch(on):
                    operation = {"op": "replace", "value": {"active": on}}
                    value = {"schemas": [PATCH], "Operations": [operation]}
                    assert scim_request("PATCH", f"/Users/{id}", value).status == 204

                created = scim_request(
                    "POST", "/Users", {"schemas": [USER], "userName": "m", "externalId": "mara"}
                )
                assert created.status == 201, created.body
                id = created.json()["id"]
                assert three.request("GET", "/api/users/me", key=key).status == 200
                assert await signed_in()
                switch(False)
                assert three.request("GET", "/api/users/me", key=key).status == 401
                assert not await signed_in()
                switch(True)
                assert three.request("GET", "/api/users/me", key=key).status == 200
    finally:
        codes = nodes.stop()
    assert codes == [0, 0, 0]
