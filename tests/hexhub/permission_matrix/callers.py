"""The callers of the matrix, on an in-process hub or real nodes.

Setup uses only the control socket and HTTP, so it is the same for both. The user `boss` owns the
public package `pub`, and the private package `sec` of the organization `acme`.
"""

from __future__ import annotations

import asyncio
import base64
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from aiohttp import ClientSession

from hexhub.runtime.local import control_socket
from tests.hexhub.grants import DEVICE, MIX
from tests.hexhub.hubs import TestHub
from tests.hexhub.packages import docs, package
from tests.ports import free_port
from tests.support.issuer import issuing
from tests.support.source_registry import PEM

PASSWORD = "correct horse battery"
ROLES = ("read", "write", "admin")
ALL = frozenset({"api", "repositories"})
PEOPLE = {"boss": "admin", "writer": "write", "reader": "read", "gone": "admin"}
"""Members of `acme`; `gone` is disabled later."""
OTHERS = ("stranger", "keeper", "operator")
"""`keeper` maintains `pub`, `operator` administers the hub; neither is a member."""
CSRF = re.compile(r'name="csrf" value="([^"]+)"')


@dataclass(frozen=True)
class Caller:
    """A caller and its credentials. `routes` derives its access from the other fields."""

    name: str
    headers: Mapping[str, str] = field(default_factory=dict)
    person: str | None = None
    organization: bool = False
    """A key of `acme`, or a token for one."""
    grants: frozenset[str] = frozenset()
    """The credential's permissions, as `domain` or `domain:resource`."""
    job: bool = False
    """A CI job: it has its grants and no role."""
    token: bool = False
    password: bool = False
    alive: bool = True
    csrf: str = ""
    """The CSRF token of a browser's forms."""

    @property
    def nobody(self) -> bool:
        return self.person is None and not self.organization and not self.job

    @property
    def browser(self) -> bool:
        return "Cookie" in self.headers

    def is_at_least(self, role: str) -> bool:
        """Whether this caller has a role in `acme`."""
        if self.organization:
            return role != "admin" or "organization" in self.grants
        has = PEOPLE.get(self.person or "")
        return has is not None and ROLES.index(has) >= ROLES.index(role)


@dataclass(frozen=True)
class Response:
    status: int
    location: str
    cookies: str
    body: bytes
    headers: str = field(repr=False)


class Site:
    """The hub under test. Requests rotate through its nodes, and commands use the first's socket."""

    def __init__(self, session: ClientSession, urls: Sequence[str], data_dir: Path) -> None:
        self._session, self._urls, self._data_dir = session, urls, data_dir
        self._asked = 0

    async def send_request(
        self,
        method: str,
        path: str,
        headers: Mapping[str, str],
        *,
        data: bytes | None = None,
        value: object = None,
    ) -> Response:
        """A request to the next node; `value` is sent as JSON."""
        sent = {"User-Agent": "matrix", "Accept": "application/json", **headers}
        if value is not None:
            data, sent["Content-Type"] = json.dumps(value).encode(), "application/json"
        elif data is not None:
            sent.setdefault("Content-Type", "application/octet-stream")
        self._asked += 1
        url = self._urls[self._asked % len(self._urls)]
        async with self._session.request(
            method, url + path, data=data, headers=sent, allow_redirects=False
        ) as response:
            # The administration pages' event streams never end.
            endless = response.headers.get("Content-Type", "").startswith("text/event-stream")
            body = b"" if endless else await response.read()
            if endless:
                response.close()
            cookies = "; ".join(f"{name}={each.value}" for name, each in response.cookies.items())
            return Response(
                response.status,
                response.headers.get("Location", ""),
                cookies,
                body,
                str(response.headers),
            )

    def stay_on_node(self) -> None:
        """Send the next request to the same node as the last one."""
        self._asked -= 1

    async def send(self, path: str, caller: Caller, fields: Mapping[str, str]) -> Response:
        """Submit a form as this caller's browser does."""
        headers = {**caller.headers, "Content-Type": "application/x-www-form-urlencoded"}
        data = urlencode({"csrf": caller.csrf, **fields}).encode()
        return await self.send_request("POST", path, headers, data=data)

    async def operator(self, method: str, path: str, **body: object) -> Any:
        """Send a request to the control socket, as an operator's command does."""
        status, value = await asyncio.to_thread(
            control_socket.request, self._data_dir, method, path, body
        )
        assert status < 300, (method, path, status, value)
        return value


class World:
    """The hub with every resource that the routes refer to."""

    def __init__(self, site: Site, hub: TestHub | None = None) -> None:
        self.site = site
        self.hub = hub
        """The hub, if it runs in this process."""
        self.callers: list[Caller] = []
        """Clients, by the `Authorization` that they send."""
        self.browsers: list[Caller] = []
        self._boss: Mapping[str, str] = {}

    async def key(self, owner: str, *permissions: str, name: str = "test", **more: object) -> str:
        """Create a key for a user or for the organization `acme`, and return its secret."""
        whose = {"org": owner} if owner == "acme" else {"user": owner}
        wanted = [
            {
                "domain": domain,
                "resource": resource or ("acme" if domain == "organization" else None),
            }
            for domain, _, resource in (each.partition(":") for each in permissions)
        ]
        created = await self.site.operator(
            "POST", "/keys", name=name, permissions=wanted, **whose, **more
        )
        return str(created["secret"])

    async def build(self) -> None:
        """Create the users, the organization and the packages, and then every caller."""
        operator = self.site.operator
        for name in (*PEOPLE, *OTHERS):
            await operator(
                "POST",
                "/users",
                name=name,
                email=f"{name}@example.org",
                password=PASSWORD,
                admin=name == "operator",
            )
        await operator("POST", "/orgs", name="acme", admin="boss")
        for name, role in PEOPLE.items():
            if name != "boss":
                await operator("POST", "/orgs/acme/members", name=name, role=role)
        self._boss = {"Authorization": await self.key("boss", *ALL, name="builder")}
        for version in ("1.0.0", "1.1.0"):
            await self.publish("pub", version)
            await self.publish("sec", version)
        level = await self.boss("PUT", "/api/packages/pub/owners/keeper", {"level": "maintainer"})
        assert level.status == 204
        owner = await self.boss("PUT", "/api/repos/acme/packages/sec/owners/boss", {})
        assert owner.status == 204
        await self.policy()
        await self.rule()
        vendor = {"url": f"http://127.0.0.1:{free_port()}", "public_key": PEM.decode()}
        await operator("POST", "/upstreams", name="vendor", org="acme", skip_test=True, **vendor)
        for owner in (*PEOPLE, *OTHERS, "acme"):
            await self.key(owner, "api:read", name="spare")
        await self._clients()
        await self._jobs()
        await self._browsers()
        await self._from_browser()

    async def boss(
        self, method: str, path: str, value: object = None, data: bytes | None = None
    ) -> Response:
        """Send a request as boss, to restore the test data."""
        return await self.site.send_request(method, path, self._boss, value=value, data=data)

    async def publish(self, name: str, version: str = "1.1.0") -> None:
        """Publish a release with its documentation, and replace it if it exists."""
        prefix = "/api/repos/acme" if name == "sec" else "/api"
        done = await self.boss(
            "POST", f"{prefix}/publish?replace=true", data=package(name, version)
        )
        assert done.status in (200, 201), done
        path = f"{prefix}/packages/{name}/releases/{version}/docs"
        assert (await self.boss("POST", path, data=docs())).status == 201

    async def rule(self) -> None:
        """Create the organization's rule `deny spare`."""
        assert (await self.boss("POST", "/api/orgs/acme/rules", {"pattern": "spare"})).status == 201

    async def policy(self) -> None:
        """Create the policy `strict`."""
        done = await self.boss("PUT", "/api/orgs/acme/policies/strict", {"visibility": "private"})
        assert done.status in (200, 201), done

    async def _clients(self) -> None:
        def add(name: str, secret: str, owner: str, *grants: str, **more: Any) -> Caller:
            whose = {"organization": True} if owner == "acme" else {"person": owner}
            bearer = "Bearer " if more.get("token") else ""
            caller = Caller(
                name,
                {"Authorization": bearer + secret},
                grants=frozenset(grants),
                **(whose | more),
            )
            self.callers.append(caller)
            return caller

        self.callers.append(Caller("nobody"))
        add("unknown key", "0" * 32, "boss", alive=False)
        for owner in ("boss", "writer", "reader", *OTHERS):
            add(f"key of {owner}", await self.key(owner, *ALL), owner, *ALL)
        for grant in ("hub", "admin", "admin:read"):
            add(f"operator's {grant}", await self.key("operator", grant), "operator", grant)
        for grants in (
            ("api:read",),
            ("repositories",),
            ("repository:acme",),
            ("docs:acme",),
            ("mcp",),
            ("project:acme/x",),
            ("package:pub",),
            ("package:acme/sec",),
            ("fetch:acme/sec",),
            ("releases", "repositories"),
        ):
            add(f"boss's {grants[0]}", await self.key("boss", *grants), "boss", *grants)
        for grants in (
            tuple(ALL),
            ("repository:acme",),
            ("organization",),
            ("organization", *ALL),
        ):
            name = f"acme's {'+'.join(sorted(grants))}"
            add(name, await self.key("acme", *grants), "acme", *grants)
        await self._tokens(add)
        credentials = base64.b64encode(f"boss:{PASSWORD}".encode()).decode()
        add("password", "", "boss", password=True)
        self.callers[-1] = replace(
            self.callers[-1], headers={"Authorization": f"Basic {credentials}"}
        )
        revoked = await self.key("boss", *ALL, name="revoked")
        await self.site.send_request("DELETE", "/api/keys/revoked", self._boss)
        add("revoked key", revoked, "boss", *ALL, alive=False)
        expired = await self.key("boss", *ALL, name="expired", expires_s=1)
        add("key of the disabled", await self.key("gone", *ALL), "gone", *ALL, alive=False)
        await asyncio.sleep(1.1)
        add("expired key", expired, "boss", *ALL, alive=False)

    async def _tokens(self, add: Any) -> None:
        """Tokens that were exchanged for keys. Each scope is a permission."""
        whole, public = await self.key("boss", *ALL), await self.key("boss", "package:pub")
        administering = await self.key("acme", "organization", *ALL)
        plain = await self.key("acme", *ALL)
        for owner, secret, scope in (
            ("boss", public, ""),
            ("boss", whole, "api:read"),
            ("boss", whole, "repositories"),
            ("boss", whole, "api repositories"),
            ("acme", plain, "api repositories"),
            ("acme", administering, "api"),
        ):
            grants = list(scope.split())
            if secret is administering:
                grants.append("organization")
            token = await self.exchange(secret, scope)
            add(f"{owner}'s token for '{' '.join(grants)}'", token, owner, *grants, token=True)
        token = await self.exchange(await self.key("acme", "fetch:acme/sec"), "repository:acme")
        add("token for named packages", token, "acme", "fetch:acme/sec", token=True)
        ended = await self.exchange(whole, "api repositories")
        await self.site.send_request(
            "POST", "/api/oauth/revoke", {}, value={"token": ended, "client_id": MIX}
        )
        add("revoked token", ended, "boss", *ALL, token=True, alive=False)

    async def _jobs(self) -> None:
        """CI jobs of publishers that boss added, and a token for the key of one."""
        ask, base = self.site.send_request, "/api/trusted-publishing"
        async with issuing() as issuer:
            await self.site.operator("POST", "/issuers", name="ci", url=issuer.url, kind="github")
            for repository, name, *grants in (
                ("hexpm", "pub", "publish:pub"),
                ("acme", "project:x", "project:acme/x", "repository:acme"),
                ("acme", "sec", "publish:acme/sec", "repository:acme"),
            ):
                claims = {"repository": f"source/{name.replace(':', '-')}"}
                path = f"/api/repos/{repository}/packages/{name}/publishers"
                await self.boss("POST", path, {"issuer": "ci", "claims": claims})
                audience = json.loads((await ask("GET", f"{base}/audience", {})).body)["audience"]
                self.site.stay_on_node()
                jwt = issuer.sign(audience, repository_id="1", repository_owner_id="2", **claims)
                response = await ask("POST", f"{base}/token", {}, value={"jwt": jwt})
                assert response.status == 200, response
                secret = json.loads(response.body)["token"]
                headers = {"Authorization": secret}
                self.callers.append(
                    Caller(f"job of {name}", headers, grants=frozenset(grants), job=True)
                )
        headers = {"Authorization": f"Bearer {await self.exchange(secret, 'repositories')}"}
        fetching = frozenset({"repository:acme"})
        self.callers.append(
            Caller("token of a job", headers, grants=fetching, job=True, token=True)
        )

    async def _from_browser(self) -> None:
        """A signed-in client, and the key of a feed link, which is valid in no header."""
        boss = next(each for each in self.browsers if each.name == "boss")
        page = await self.site.send("/follow/acme/sec", boss, {"kind": "feed"})
        headers = {"Authorization": re.findall(r"\?key=(\w+)", page.body.decode())[0]}
        self.callers.append(Caller("feed link", headers, person="boss", alive=False))

        async def oauth(step: str, **value: str) -> Any:
            value["client_id"] = MIX
            return json.loads(
                (await self.site.send_request("POST", f"/api/oauth/{step}", {}, value=value)).body
            )

        scopes = frozenset({"api:read", "repositories"})
        device = await oauth("device_authorization", scope=" ".join(scopes))
        consent = {"user_code": device["user_code"], "decision": "approve"}
        consent |= {f"scope:{scope}": "on" for scope in scopes}
        await self.site.send("/oauth/device/authorize", boss, consent)
        tokens = await oauth("token", grant_type=DEVICE, device_code=device["device_code"])
        headers = {"Authorization": f"Bearer {tokens['access_token']}"}
        self.callers.append(Caller("signed-in client", headers, "boss", grants=scopes, token=True))

    async def exchange(self, secret: str, scope: str) -> str:
        requested = {
            "grant_type": "client_credentials",
            "client_id": MIX,
            "client_secret": secret,
            "scope": scope,
        }
        response = await self.site.send_request("POST", "/api/oauth/token", {}, value=requested)
        assert response.status == 200, response
        return str(json.loads(response.body)["access_token"])

    async def _browsers(self) -> None:
        self.browsers.append(await self.with_form(Caller("nobody"), "/login"))
        for name in ("boss", "writer", "reader", "stranger", "keeper", "operator"):
            self.browsers.append(await self.sign_in(name))
        ended = await self.sign_in("reader")
        await self.site.send("/logout", ended, {})
        self.browsers.append(replace(ended, name="signed out", alive=False))
        disabled = await self.sign_in("gone")
        await self.site.operator("POST", "/users/gone/disable")
        self.browsers.append(replace(disabled, name="disabled", alive=False))

    async def sign_in(self, name: str) -> Caller:
        """A browser in which this user has just entered the password."""
        visitor = await self.with_form(Caller(name, person=name), "/login")
        entered = await self.site.send("/login", visitor, {"username": name, "password": PASSWORD})
        assert entered.status == 303, entered
        headers = {"Cookie": entered.cookies, "Accept": "text/html"}
        return await self.with_form(replace(visitor, headers=headers), "/dashboard")

    async def with_form(self, caller: Caller, path: str) -> Caller:
        """Return the caller with its CSRF token."""
        headers = {"Accept": "text/html", **caller.headers}
        if "Cookie" not in headers:
            headers["Cookie"] = (await self.site.send_request("GET", path, headers)).cookies
        page = await self.site.send_request("GET", path, headers)
        found = CSRF.search(page.body.decode())
        assert found is not None, page
        return replace(caller, headers=headers, csrf=found[1])
