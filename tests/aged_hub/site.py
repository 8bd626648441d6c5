"""The aged hub as the steps use it. A request must succeed and write, unless declared otherwise."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import AsyncIterator, Awaitable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any, TypeVar
from urllib.parse import parse_qsl, urlsplit

from aiohttp import ClientSession, ClientTimeout, UnixConnector

from hexhub import schema as s
from hexhub.runtime.local import control_socket
from tests.aged_hub.nodes import PATIENCE_S, Node, eventually
from tests.hexhub.browser import Browser, Page
from tests.hexhub.cli import commands
from tests.hexhub.hubs import Person, Response, TestHub
from tests.hexhub.services.mail.servers import Mailbox
from tests.support import aged_hub as aged
from tests.support.issuer import TestIssuer
from tests.support.provider import TestProvider
from tests.support.receiver import Receiver

T = TypeVar("T")

CSRF = re.compile(r'name="csrf" value="([^"]+)"')
ORG = f"/orgs/{aged.LARGE_ORG}"
OLD = f"{aged.LARGE_ORG}/{aged.OLD_PACKAGE}"
NODE_OPERATIONS = ("/cluster/", "/config/", "/secret/", "/storage/migration/", "/tables/")
"""The leak test's single hub cannot complete all of these, so their refusals are checked here."""


@dataclass(frozen=True)
class Services:
    """The servers on loopback that the hub is configured to use."""

    sso: TestProvider
    ci: TestIssuer
    receiver: Receiver
    mailbox: Mailbox
    upstream: TestHub


def query_of(link: str) -> dict[str, str]:
    return dict(parse_qsl(urlsplit(link).query))


class Site:
    def __init__(
        self, node: Node, size: aged.Size, services: Services, session: ClientSession
    ) -> None:
        self.node, self.size, self.services, self.session = node, size, services, session
        self._tokens: dict[tuple[tuple[str, str], ...], str] = {}
        self._admin: Browser | None = None

    @property
    def hub(self) -> TestHub:
        node = self.node
        return TestHub(node.hub, self.session, node.url, node.clock, node.faults, node.folder)

    @property
    def newest(self) -> str:
        """The last version of the old package that the generator published."""
        return aged.version(self.size.releases - 1)

    def rows(self, table: type[T], *prefix: str) -> list[T]:
        with self.node.hub.store.view() as view:
            return list(view.scan(table, *prefix))

    def count(self, table: type, *prefix: str) -> int:
        with self.node.hub.store.view() as view:
            return view.count(table, *prefix)

    async def checked(self, request: Awaitable[T], *, writes: bool = True, status: int = 0) -> T:
        """Send one request. With `writes=False`, its route has no table to change."""
        ledger = self.node.ledger
        ledger.served.clear()
        result = await request
        response = result.answer if isinstance(result, Page) else result
        (served,) = ledger.served
        shown = f"{served.route}: {response.status} {response.headers.get('Location', '')}"
        shown += f" {_summary(response)}"
        assert response.status == status if status else response.status < 400, shown
        assert served.transactions or not writes, f"nothing was written by {shown}"
        ledger.covered.add(served.route)
        return result

    async def assert_refused(self, method: str, path: str, value: object, *keys: str) -> None:
        """Send a valid request anonymously, as an ordinary member, and with each of `keys`."""
        # A former member needs `init`, and serves no clients until then.
        statuses = (503,) if path.endswith("/cluster/init") else (401, 403)
        for key in (None, aged.secret_of(aged.BUSY), *keys):
            response = await Person(self.hub, None, key).request(method, path, json=value)
            shown = f"{method} {path}: {response.status} {_summary(response)}"
            assert response.status in statuses, shown
            assert response.value.keys() == {"status", "message"}, shown

    async def api(
        self,
        method: str,
        path: str,
        value: object = None,
        *,
        key: str | None = aged.secret_of(aged.ADMIN),
        headers: Mapping[str, str] | None = None,
        **expected: Any,
    ) -> Any:
        """Call the API, by default as the administrator. Bytes are sent as they are."""
        body = {"data": value} if isinstance(value, bytes) else {"json": value}
        request = Person(self.hub, None, key).request(
            method, f"/api{path}", headers=headers, **body
        )
        return (await self.checked(request, **expected)).value

    async def socket(self, method: str, path: str, value: object = None) -> Response:
        """Send an unchecked request to the control socket."""
        body = {"data": value} if isinstance(value, bytes) else {"json": value}
        with control_socket.short_path(self.node.folder / "data") as path_of_socket:
            connector, timeout = UnixConnector(path_of_socket), ClientTimeout(PATIENCE_S)
            async with (
                ClientSession(connector=connector, timeout=timeout) as session,
                session.request(method, f"http://node{path}", **body) as response,
            ):
                return Response(response.status, response.headers.copy(), await response.read())

    async def operator(self, method: str, path: str, value: object = None, **expected: Any) -> Any:
        if path.startswith(NODE_OPERATIONS):
            without_admin_permission = aged.secret_of(aged.ADMIN)
            await self.assert_refused(method, f"/api/admin{path}", value, without_admin_permission)
        response = await self.checked(self.socket(method, path, value), **expected)
        is_json = response.headers.get("Content-Type", "").startswith("application/json")
        return json.loads(response.body) if is_json else response.body

    async def command(self, *arguments: str) -> str:
        """Run a `hexhub` command that changes data, and return its output."""
        ledger, environ = self.node.ledger, {"DATA_DIR": self.node.settings["DATA_DIR"]}
        ledger.served.clear()
        output = await asyncio.to_thread(commands.run, *arguments, environ=environ)
        assert output.code == 0, (arguments, output)
        wrote = {served.route for served in ledger.served if served.transactions}
        assert wrote, f"nothing was written by {arguments}"
        ledger.covered |= wrote
        return output.out

    async def offline_command(self, name: str, *arguments: str) -> None:
        """Run a command that changes the stopped node's files without using a route."""
        output = await asyncio.to_thread(
            commands.run, *name.split(), *arguments, environ=self.node.settings
        )
        assert output.code == 0, (name, output)
        self.node.ledger.covered.add(f"command {name}")

    async def csrf(self, browser: Browser) -> str:
        if (token := self._tokens.get(tuple(browser.cookies.items()))) is None:
            found = CSRF.search((await browser.open("/dashboard/notifications")).text)
            assert found is not None
            token = self._tokens[tuple(browser.cookies.items())] = found[1]
        return token

    async def form(
        self,
        path: str,
        fields: Mapping[str, str] | None = None,
        *,
        by: Browser | None = None,
        **expected: Any,
    ) -> Page:
        """Submit a web form, by default as the administrator."""
        browser = by or await self.admin()
        sent = {"csrf": await self.csrf(browser), **(fields or {})}
        return await self.checked(browser.post(path, sent), **expected)

    async def sign_in(self, username: str) -> Browser:
        browser = Browser(self.hub)
        await self.form("/login", {"username": username, "password": aged.PASSWORD}, by=browser)
        return browser

    async def admin(self) -> Browser:
        """The administrator's browser, which must have authenticated recently."""
        now = self.node.clock.now()
        if self._admin is None or (now - self._signed_in).total_seconds() > 120:
            self._admin, self._signed_in = await self.sign_in(aged.ADMIN), now
        return self._admin

    async def add_user(self, name: str, role: str = "write") -> str:
        """Create a member of the large organization with a password. Returns a key's secret."""
        address = f"{name}@example.org"
        user = {"name": name, "email": address, "password": aged.PASSWORD}
        await self.operator("POST", "/users", user)
        await self.operator("POST", f"{ORG}/members", {"name": name, "role": role})
        return await aged.History(self.node.hub).add_credentials(name, keys=0, tokens=0)

    async def make_busy(self, username: str = aged.BUSY) -> tuple[str, str]:
        """Give a member as many keys and tokens as the busy account. Returns a key and a token."""
        history = aged.History(self.node.hub)
        key = await history.add_credentials(username, keys=self.size.keys, tokens=self.size.tokens)
        grant = {"grant_type": "client_credentials", "client_id": aged.HEX_CLIENT.client_id}
        grant |= {"client_secret": key, "scope": "api repositories"}
        token = (
            "Bearer " + (await self.api("POST", "/oauth/token", grant, key=None))["access_token"]
        )
        assert await self.can_fetch(key)
        assert await self.can_fetch(token)
        return key, token

    async def can_fetch(self, credential: str) -> bool:
        """Whether a credential can download from the large organization's repository."""
        path = f"/repos/{aged.LARGE_ORG}/tarballs/{aged.service(0)}-1.0.0.tar"
        return (await Person(self.hub, None, credential).get(path)).status == 200

    @asynccontextmanager
    async def revoking(self, username: str = aged.BUSY, *, keys: bool = True) -> AsyncIterator[str]:
        """The block must revoke the tokens of this busy account, and with `keys` its keys too."""
        key, token = await self.make_busy(username)
        yield key
        assert not await self.can_fetch(token), "a token still works"
        assert await self.can_fetch(key) != keys, (
            f"a key {'still works' if keys else 'was revoked'}"
        )

    async def emailed_link(self, address: str, path: str) -> str:
        """Wait for an email to this address with a link to `path`, and consume it."""
        mailbox, pattern = self.services.mailbox, re.compile(rf"{path}\?\S+")

        def find() -> list[tuple[int, str]]:
            to = (at for at, recipients in enumerate(mailbox.recipients) if address in recipients)
            return [(at, link) for at in to for link in pattern.findall(mailbox.part(at, "plain"))]

        await eventually(find, f"{address} receives a link to {path}")
        at, link = find()[-1]
        mailbox.recipients[at] = []
        return link

    async def finish_jobs(self) -> None:
        """Wait for the jobs and batched operations. None may fail."""
        await eventually(
            lambda: all(job.ended_at for job in self.rows(s.Job)), "the jobs have ended"
        )
        failed = [job for job in self.rows(s.Job) if job.state == "failed" or job.failed]
        assert not failed, failed


def _summary(response: Response) -> str:
    """The start of a body, or the error messages of a page."""
    text = response.body.decode(errors="replace")
    if response.headers.get("Content-Type", "").startswith("text/html"):
        return " ".join(re.findall(r'(?:role="alert"|class="[^"]*error[^"]*")[^>]*>([^<]+)', text))
    return text[:400]
