"""A SCIM client that behaves like Okta or Entra ID."""

from __future__ import annotations

import json
from contextlib import asynccontextmanager

from msgspec.structs import replace

from hexhub.domain.accounts import users
from hexhub.domain.core import scim_token
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.core.settings import FIRST_RELEASE
from hexhub.schema import ScimMember, Setting, UserGroups
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.support import provider as providers

USER = "urn:ietf:params:scim:schemas:core:2.0:User"
GROUP = "urn:ietf:params:scim:schemas:core:2.0:Group"
PATCH = "urn:ietf:params:scim:api:messages:2.0:PatchOp"
PASSWORD = "a good long password"
TOKEN = "a token of the directory"


class Directory:
    def __init__(self, hub, acme):
        self.hub = hub
        self.acme = acme
        self.token = TOKEN

    async def send_request(self, method, path, value=None):
        """Send a request, with a body as application/scim+json, and return the response."""
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/scim+json"}
        data = None if value is None else json.dumps(value).encode()
        return await self.hub.nobody.request(method, f"/scim/v2{path}", data=data, headers=headers)

    async def add(self, name, external_id, **more):
        """Create a user, and return its ID."""
        value = {
            "schemas": [USER],
            "userName": f"{name}@acme.example",
            "externalId": external_id,
            "name": {"givenName": name.title(), "familyName": "Lee"},
            "emails": [{"primary": True, "value": f"{name}@acme.example", "type": "work"}],
            "active": True,
        }
        created = await self.send_request("POST", "/Users", value | more)
        assert created.status == 201, created.body
        return created.value["id"]

    async def change(self, path, *operations):
        """A PATCH of these operations."""
        value = {"schemas": [PATCH], "Operations": list(operations)}
        return await self.send_request("PATCH", path, value)

    async def group(self, name, *members, external_id=None):
        """Create a group, and return its ID."""
        value = {
            "schemas": [GROUP],
            "displayName": name,
            "members": [{"value": m} for m in members],
        }
        if external_id:
            value["externalId"] = external_id
        created = await self.send_request("POST", "/Groups", value)
        assert created.status == 201, created.body
        return created.value["id"]

    async def sign_in(self, name, subject, browser=None, query="", **claims):
        """Sign in at the provider. Returns the browser and the resulting page."""
        self.acme.person = {
            "sub": subject,
            "preferred_username": name,
            "email": f"{name}@acme.example",
        } | claims
        browser = browser or Browser(self.hub)
        page = await browser.get(f"/login/sso{query}")
        back = self.acme.visit(page.location).removeprefix(self.hub.hub.url)
        return browser, await browser.get(back)

    async def link(self, name, subject, **claims):
        """Sign in with a new password, and link the account. Returns the last page."""
        hub, browser = self.hub.hub, Browser(self.hub)
        hashed = await hub.auth.passwords.hash(PASSWORD)
        await hub.store.transact(users.set_password, OPERATOR, name, hashed, hub.now())
        await browser.sign_in(name, PASSWORD)
        _, page = await self.sign_in(name, subject, browser, **claims)
        if page.status != 303:
            return page
        return await browser.send("/login/sso/link", "/login/sso/link")

    async def forget_first_release(self):
        """Make this a hub that a release before 0.5.0 created."""
        await self.hub.hub.store.transact(lambda tx: tx.delete(tx.get(Setting, FIRST_RELEASE)))

    async def drop_new_fields(self):
        """Rewrite the rows as 0.5.0 does, which records no provider."""

        def rewrite(tx):
            for row in [*tx.scan(UserGroups), *tx.scan(ScimMember)]:
                tx.put(replace(row, issuer=None))

        await self.hub.hub.store.transact(rewrite)


@asynccontextmanager
async def running_directory(folder, **more):
    """A hub with a provider and a directory."""
    async with (
        providers.providing() as acme,
        hubs.running(folder, **providers.settings(acme), **more) as hub,
    ):
        acme.now = hub.clock.now
        await hub.hub.store.transact(
            scim_token.replace, OPERATOR, hub.hub.secret_hash(TOKEN), hub.hub.now()
        )
        yield Directory(hub, acme)
        assert not hub.faults, hub.faults[0]
        assert not hub.undocumented(), hub.undocumented()
