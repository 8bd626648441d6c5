"""An in-process hub on a free loopback port.

Tests act as its users: `mara = await hub.user("mara")`, `await mara.publish(...)`.
"""

from __future__ import annotations

import base64
import functools
import json as json_module
import re
import sys
import traceback
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from io import BytesIO
from pathlib import Path
from typing import Any

import msgspec
import structlog
from aiohttp import ClientResponse, ClientSession
from aiohttp.web import ServerRunner, SockSite
from argon2 import PasswordHasher

from cluster import Transaction
from hexhub import config
from hexhub.domain.accounts import organizations, users
from hexhub.domain.auth import keys
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core import settings
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.crypto import signing_key
from hexhub.formats.terms import erlang_external
from hexhub.http.listening import bind
from hexhub.http.readers.supervisor import Readers
from hexhub.hub import Hub
from hexhub.monitoring.metrics.page import Metrics
from hexhub.node import app, serving
from hexhub.node.reloading import SettingsReloader
from hexhub.schema import AuditRecord, Membership, User
from hexhub.schema.public_packages import ALLOW, PUBLIC_PACKAGES
from tests.hexhub.documented_events import undocumented
from tests.support.clock import ManualClock

SIGNING_KEY = Path(__file__).parents[1] / "golden/registry/private_key.pem"
SERVING_MODES = ("hot", "cold", "readers")
DRAIN_S = 20.0
ERLANG = "application/vnd.hex+erlang"
JSON = "application/json"
signing_key.load_private_key = functools.cache(signing_key.load_private_key)
"""All test hubs share one key. Validating it took half of each hub's startup time."""
AGENT = "hex_core/0.19.0 hex/2.5.0 (elixir/1.18.0) (OTP/27) (erts/15.0)"
ENTRY_AGENT = "hex_core/0.19.0 (OTP/27) (erts/15.0)"
"""mix receives 200 for a blocked package too, so a test of the status must not send its agent."""
REGISTRY_ENTRY = re.compile(r"(/repo)?(/repos/[^/]+)?/packages/[^/]+")


@dataclass(frozen=True)
class Response:
    """A response that was read to its end."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def value(self) -> Any:
        """The decoded body, by its content type; None when there is none."""
        if not self.body:
            return None
        if self.headers.get("Content-Type", "").startswith(ERLANG):
            return erlang_external.decode(self.body)

        return json_module.loads(self.body)

    @property
    def errors(self) -> Any:
        """The map of validation errors."""
        return self.value["errors"]


class Person:
    """A client of the hub. `authorization` is the header's value, or None if anonymous."""

    def __init__(self, hub: TestHub, name: str | None, authorization: str | None) -> None:
        self.hub = hub
        self.name = name
        self.authorization = authorization

    async def request(
        self,
        method: str,
        path: str,
        *,
        json: object = None,
        erlang: object = None,
        data: bytes | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Response:
        """Send a request. `json` or `erlang` is a body in that format, and `data` a raw one."""
        sent = {"User-Agent": ENTRY_AGENT if REGISTRY_ENTRY.fullmatch(path) else AGENT}
        if self.authorization is not None:
            sent["Authorization"] = self.authorization
        if erlang is not None:
            data, sent["Content-Type"], sent["Accept"] = (
                erlang_external.encode(erlang),
                ERLANG,
                ERLANG,
            )
        elif json is not None:
            data, sent["Content-Type"] = json_module.dumps(json).encode(), JSON
        elif data is not None:
            sent["Content-Type"] = "application/octet-stream"
        sent |= headers or {}
        async with self.hub.session.request(
            method,
            self.hub.url + path,
            data=BytesIO(data) if data is not None else None,
            headers=sent,
            allow_redirects=False,
            skip_auto_headers=("Accept", "Accept-Encoding", "User-Agent"),
        ) as response:
            return await _read(response)

    async def head(self, path: str, **headers: str) -> Response:
        """A HEAD; headers as for `get`."""
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        return await self.request("HEAD", path, headers=named)

    async def get(self, path: str, **headers: str) -> Response:
        """A GET; headers as keywords with underscores for dashes."""
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        return await self.request("GET", path, headers=named)

    async def post(self, path: str, json: object = None, **more: Any) -> Response:
        return await self.request("POST", path, json=json, **more)

    async def put(self, path: str, json: object = None, **more: Any) -> Response:
        return await self.request("PUT", path, json=json, **more)

    async def delete(self, path: str, **more: Any) -> Response:
        return await self.request("DELETE", path, **more)

    async def publish(
        self, tarball: bytes, *, repository: str | None = None, replace: bool | None = True
    ) -> Response:
        """Publish through the route that reads the package's name from the tarball.

        `replace=None` omits the parameter.
        """
        prefix = f"/repos/{repository}" if repository else ""
        query = "" if replace is None else f"?replace={str(replace).lower()}"
        return await self.post(f"/api{prefix}/publish{query}", data=tarball)


async def _read(response: ClientResponse) -> Response:
    return Response(response.status, response.headers.copy(), await response.read())


class TestHub:
    """A running hub."""

    __test__ = False
    minute = timedelta(minutes=1)

    def __init__(
        self,
        hub: Hub,
        session: ClientSession,
        url: str,
        clock: ManualClock,
        faults: list[str],
        folder: Path,
        readers: Readers | None = None,
    ) -> None:
        self.hub = hub
        self.readers = readers
        """The hub's reader processes, if any."""
        self.folder = folder
        """Where `data/` is."""
        self.session = session
        self.url = url
        self.clock = clock
        self.timings = clock.timings
        self.faults = faults
        """Tracebacks of errors that caused a 500 response or an aborted connection."""
        self.nobody = Person(self, None, None)

    async def run_until_idle(self) -> None:
        """Let the running background tasks handle every change so far, and all that is due."""
        self.hub.store.notify_subscribers()
        await self.hub.tasks.run_until_idle()

    async def advance(self, seconds: float) -> None:
        """Advance the clock, and run the background tasks that become due."""
        await self.run_until_idle()
        self.clock.advance(seconds)
        await self.run_until_idle()

    async def counted(self) -> None:
        """Collect the counters of the reader processes."""
        if self.readers is not None:
            await self.readers.collect()

    def undocumented(self) -> list[str]:
        """Return what docs/reference/events.md omits about this hub's audit events."""
        with self.hub.store.view() as view:
            found = {undocumented(row.action, row.params) for row in view.scan(AuditRecord)}
        return sorted(each for each in found if each)

    async def user(
        self,
        name: str,
        *,
        password: str | None = None,
        admin: bool = False,
        verified: bool = True,
        permissions: tuple[str, ...] = ("api", "repositories"),
        address: str | None = None,
        public: bool = True,
    ) -> Person:
        """Create a user and a key with these permissions (`DOMAIN[:RESOURCE]`).

        The email address defaults to NAME@example.org, and everyone can see it if `public`.
        """
        hashed = await self.hub.auth.passwords.hash(password) if password else None
        await self.hub.store.transact(
            users.create,
            OPERATOR,
            name,
            address or f"{name}@example.org",
            hashed,
            self.hub.now(),
            verified=verified,
            admin=admin,
        )
        if not public:
            await self.hub.store.transact(_hide_address, name)
        return await self.key(name, *permissions)

    async def key(
        self,
        name: str,
        *permissions: str,
        organization: bool = False,
        revoke_at: datetime | None = None,
    ) -> Person:
        """Return a user or organization that authenticates with a new key with these permissions."""
        secret = self.hub.new_secret()
        wanted = [
            dict(zip(("domain", "resource"), _split(text), strict=True)) for text in permissions
        ]
        await self.hub.store.transact(
            keys.create,
            OPERATOR,
            f"{'org' if organization else 'user'}:{name}",
            "test",
            wanted,
            revoke_at,
            self.hub.secret_hash(secret),
            self.hub.now(),
        )
        return Person(self, name, secret)

    def traces(self) -> list[str]:
        """List the stored objects and spooled uploads on disk."""
        data = self.folder / "data"
        found = [path for part in ("storage", "spool") for path in (data / part).rglob("*")]
        return sorted(str(path.relative_to(data)) for path in found if path.is_file())

    async def disable(self, name: str) -> None:
        """Disable an account as the operator."""
        await self.hub.store.transact(users.disable, OPERATOR, name, self.hub.now())

    def basic(self, name: str, password: str) -> Person:
        """Return a client that uses Basic authentication."""
        encoded = base64.b64encode(f"{name}:{password}".encode()).decode()
        return Person(self, name, f"Basic {encoded}")

    async def organization(self, name: str, admin: Person, **roles: str) -> None:
        """Create an organization. Add further members as `name=role`."""
        assert admin.name is not None
        await self.hub.store.transact(
            organizations.create, OPERATOR, name, admin.name, self.hub.now()
        )
        for username, role in roles.items():
            await self.hub.store.transact(
                lambda tx, member: tx.put(member),
                Membership(organization=name, username=username, role=role),
            )

    async def make_mutable(self, organization: str) -> None:
        """Let an organization replace and revert its releases at any time."""
        given = {"immutable_releases": False}
        await self.hub.store.transact(
            publishing_rules.change, OPERATOR, organization, "", given, self.hub.now()
        )


async def allow_public_packages(hub: Hub) -> None:
    """Store the choice without an audit record, unless the hub has one or cannot write."""
    with hub.store.view() as view:
        if settings.get(view, PUBLIC_PACKAGES) or not hub.state.is_active:
            return
    await hub.store.transact(settings.put_once, PUBLIC_PACKAGES, ALLOW.encode())


def _hide_address(tx: Transaction, name: str) -> None:
    user = tx.get(User, name)
    assert user is not None
    emails = tuple(msgspec.structs.replace(email, public=False) for email in user.emails)
    tx.put(msgspec.structs.replace(user, emails=emails))


def _split(text: str) -> tuple[str, str | None]:
    domain, _, resource = text.partition(":")
    return domain, resource or None


@asynccontextmanager
async def running(
    folder: Path,
    *,
    serving_mode: str = "hot",
    listen_on: int = 0,
    allow_public: bool = True,
    **settings: str,
) -> AsyncIterator[TestHub]:
    """Run a hub on a free port. `settings` has the names of the manual's settings, in lowercase.

    `serving_mode` is `hot`; `cold`, without the response cache; or `readers`, where only a reader
    process accepts connections, and serves the cached responses. `listen_on` is a fixed port.
    Unlike a real hub, it accepts new public packages, unless `allow_public` is false.
    """
    environ = {
        "DATA_DIR": str(folder / "data"),
        "DEPENDENCY_CHECK": "own",
        "UPSTREAM_ENABLED": "false",
        "SIGNING_KEY_FILE": str(SIGNING_KEY),  # generating one is slower than the startup
        "HEXHUB_LOG_LEVEL": "warning",
        "SECRET_SCAN": "off",  # it starts a process for each hub
        "WORKERS": "2" if serving_mode == "readers" else "1",
    } | {name.upper(): value for name, value in settings.items()}
    if environ["UPSTREAM_ENABLED"] == "true":
        environ.setdefault("HEXHUB_UPSTREAM_WAIT", "30000")  # a busy machine is not an outage
    loaded = config.load(environ, checkout=folder)
    clock, metrics = ManualClock(), Metrics()
    faults: list[str] = []
    log = quiet_log(faults)
    async with AsyncExitStack() as stack:
        hub = await stack.enter_async_context(app.open_hub(loaded, clock=clock))
        if allow_public:
            await allow_public_packages(hub)
        if serving_mode == "readers":  # elsewhere, cached responses must expire by the test clock
            clock.moved = hub.topics.invalidate_all
        # Production-strength password hashing would dominate the test run's time.
        hub.auth.passwords._hasher = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)
        server = app.public_site(loaded, hub, metrics, log, use_cache=serving_mode != "cold")
        runner = ServerRunner(server)
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        sock = stack.enter_context(bind("127.0.0.1", listen_on))
        listening = serving.Frontend(SettingsReloader(loaded), sock, metrics, log)
        readers = serving.create_readers(listening, hub, server)
        if readers is None:
            await SockSite(runner, sock.dup()).start()
        else:
            sock.listen()
            await readers.start()
            stack.push_async_callback(readers.drain, DRAIN_S)
        session = await stack.enter_async_context(ClientSession(auto_decompress=False))
        url = f"http://127.0.0.1:{sock.getsockname()[1]}"
        yield TestHub(hub, session, url, clock, faults, folder, readers)


def quiet_log(faults: list[str]) -> Any:
    """A logger that prints nothing, and records unexpected exceptions."""
    return structlog.wrap_logger(structlog.PrintLogger(), processors=[_error_recorder(faults)])


def _error_recorder(faults: list[str]) -> Any:
    """A processor that drops every event, and records unexpected exceptions."""

    def note(logger: Any, method: str, event: dict[str, Any]) -> Any:
        if method == "exception" or event.get("exc_info"):
            faults.append("".join(traceback.format_exception(*sys.exc_info())))
        raise structlog.DropEvent

    return note
