"""A hub with a user of every role and a row behind every form. Its tables can be rolled back.

It runs in a thread of this process, because Playwright occupies the main thread's event loop.
"""

from __future__ import annotations

import asyncio
import re
import threading
from collections.abc import AsyncIterator, Coroutine, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path
from typing import Any, TypeVar
from unittest.mock import patch
from urllib.parse import urlencode

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub import schema as s
from hexhub.domain.accounts import emails, users
from hexhub.domain.core import mail_queue
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import identities, managed_accounts
from hexhub.formats.network import outbound_url
from hexhub.http.dispatch import Dispatcher
from hexhub.schema.base import schema
from tests.hexhub import grants, hubs, mirrors
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.services.mail.servers import mail_server
from tests.ports import free_ports
from tests.support import aged_hub, provider
from tests.support.issuer import issuing
from tests.support.locks import mix_lock
from tests.support.node import PASSWORD
from tests.support.packages import Requirement, docs_archive, tarball
from tests.support.polling import eventually
from tests.support.receiver import receiver
from tests.support.source_registry import PEM

T = TypeVar("T")

ROLES = {
    "anonymous": "is not signed in",
    "outsider": "has no organization, and an unverified email address",
    "reader": "has the read role, and two-factor authentication with a linked SSO account",
    "writer": "has the write role",
    "orgadmin": "administers the organization",
    "owner": "is a full owner of a public and a private package, with the read role",
    "maintainer": "maintains the same packages, with the read role",
    "hubadmin": "administers the hub, without being a member of the organization",
    "federated": "has the read role, and signs in only through SSO",
}
"""The users, by name."""
MIRRORED = "jason"
LOCK = mix_lock({"acme/ledger": "1.0.0", "lantern": "1.0.0", MIRRORED: "1.4.0"})
PACKAGES = {"lantern": "hexpm", "ledger": "acme"}

Tables = dict[tuple[str, bytes], Any]


@dataclass
class RolesHub:
    """Call its coroutines through `run`."""

    hub: TestHub
    sso: provider.TestProvider
    receiver_url: str
    issuer_url: str
    loop: asyncio.AbstractEventLoop
    reached: set[str] = field(default_factory=set)
    """The routes that have served a request, as `METHOD PATTERN`."""
    otp_secrets: dict[str, str] = field(default_factory=dict)
    people: dict[str, Person] = field(default_factory=dict)
    client_id: str = ""

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self.loop).result()

    def rows(self, table: type[T]) -> list[T]:
        with self.hub.hub.store.view() as view:
            return list(view.scan(table))

    async def snapshot(self) -> Tables:
        with self.hub.hub.store.view() as view:
            return _read_tables(view)

    async def roll_back(self, saved: Tables) -> None:
        """Undo every change since the snapshot, after the jobs that were started have ended."""
        await self._finish_jobs()

        def undo(tx: Transaction, current: Tables) -> None:
            for key in current.keys() - saved.keys():
                tx.delete(current[key])
            for key, row in saved.items():
                if current.get(key) != row:
                    tx.put(row)

        current = await self.snapshot()
        if any(isinstance(saved[key], s.CachedFile) for key in saved.keys() - current.keys()):
            await self._cache_release()  # an eviction also deletes the file
            current = await self.snapshot()
        if current != saved:
            await self.hub.hub.store.transact(undo, current)

    async def _finish_jobs(self) -> None:
        node = self.hub.hub.node.settings.name
        await eventually(lambda: all(job.ended_at for job in self.rows(s.Job) if job.node == node))

    async def _cache_release(self) -> None:
        for path in ("names", f"packages/{MIRRORED}", f"tarballs/{MIRRORED}-1.4.0.tar"):
            assert (await self.hub.nobody.get(f"/repo/{path}")).status == 200
        await eventually(lambda: any(".tar" in row.path for row in self.rows(s.CachedFile)))

    async def api(self, user: str, method: str, path: str, value: object = None) -> Any:
        body = {"data": value} if isinstance(value, bytes) else {"json": value}
        response = await self.people[user].request(method, f"/api{path}", **body)
        assert response.status < 300, (method, path, response.status, response.body)
        return response.value

    async def operator(self, method: str, path: str, value: object = None) -> Any:
        return await self.api("operator", method, f"/admin{path}", value)

    async def links_for(self, role: str) -> list[str]:
        """Create the links that emails and command line clients send to a user of this role."""
        hub, name = self.hub.hub, "outsider" if role == "anonymous" else role
        domain = "example.org" if role == "federated" else "sso.example"
        self.sso.person = {"sub": name, "preferred_username": name, "email": f"{name}@{domain}"}
        password, confirm, verify = (hub.new_token() for _ in range(3))
        now, store = hub.now(), hub.store
        for token, purpose in ((password, "password"), (confirm, users.CONFIRM)):
            until = now + timedelta(days=1)
            await store.transact(
                users.add_link, OPERATOR, hub.secret_hash(token), purpose, name, until, now
            )
        address, digest = f"{name}@unverified.example", hub.secret_hash(verify)
        await store.transact(emails.send_verification, OPERATOR, name, address, digest, "", now)
        invited = {"email": f"invited.{role}@example.org", "role": "write"}
        await self.operator("POST", "/orgs/acme/invitations", invited)
        mail = next(row for row in self.rows(s.Mail) if row.to == invited["email"])
        template = next(iter(mail_queue.OPTIONAL))
        unsubscribe = mail_queue.unsubscribe_token(hub.keys.hashing_key, name, template)
        authorization = {
            "client_id": self.client_id,
            "redirect_uri": f"{self.hub.url}/orgs",
            "scope": "api:read",
            "code_challenge": "c" * 43,
            "code_challenge_method": "S256",
        }
        return [
            f"/password/new?key={password}",
            f"/login/confirm/link?key={confirm}",
            f"/email/verify?key={verify}",
            mail.values["link"],
            f"/mails/off?{urlencode({'to': name, 'mail': template, 'key': unsubscribe})}",
            f"/oauth/authorize?{urlencode(authorization)}",
            (await grants.device(self.hub, "api:read"))["verification_uri_complete"],
        ]

    async def enable_two_factor(self, name: str) -> None:
        self.otp_secrets[name] = await grants.second_factor(self.hub, name)

    async def add_accounts(self) -> None:
        hub, store, now = self.hub, self.hub.hub.store, self.hub.hub.now()
        self.people["operator"] = await hub.user("operator", admin=True, permissions=("admin",))
        for name in (*list(ROLES)[1:], "deputy", "colleague", "disabled", "suspended"):
            self.people[name] = await hub.user(
                name,
                password=None if name == "federated" else PASSWORD,
                admin=name == "hubadmin",
                verified=name != "outsider",
            )
        await hub.disable("disabled")
        for name in list(ROLES)[1:]:
            for domain, verified in (("verified", True), ("unverified", False)):
                address = f"{name}@{domain}.example"
                await store.transact(emails.add, OPERATOR, name, address, now, verified=verified)
            await grants.exchange(hub, self.people[name])
        await grants.authorize_device(hub, "writer")
        for name in ("reader", "federated"):
            await store.transact(identities.link, OPERATOR, name, self.sso.url, name, name, now)
        # A change of the reported address would cancel the links that `links_for` creates.
        claim = ("federated", "federated@example.org", now)
        await store.transact(managed_accounts.record_sso_address, OPERATOR, *claim, verified=False)
        await self.enable_two_factor("colleague")
        members = dict.fromkeys(("reader", "owner", "maintainer", "federated", "colleague"), "read")
        await hub.organization(
            "acme", self.people["orgadmin"], **members, writer="write", deputy="admin"
        )
        await self.operator("POST", "/orgs/acme/members", {"name": "suspended", "role": "read"})
        await self.operator("POST", "/users/suspended/suspend")
        await hub.key("acme", "repository:acme", organization=True)
        client = {"name": "Build server", "redirect_uris": [f"{hub.url}/orgs"]}
        client |= {"scopes": ["api:read"]}
        self.client_id = (await self.operator("POST", "/clients", client))["client_id"]

    async def add_packages(self) -> None:
        await self._cache_release()
        await self.operator(
            "POST", "/issuers", {"name": "ci", "url": self.issuer_url, "kind": "github"}
        )
        for name, repository in PACKAGES.items():
            prefix = "" if repository == "hexpm" else f"/repos/{repository}"
            path = f"{prefix}/packages/{name}"
            needs = {"lantern": Requirement("~> 1.0")} if prefix else {}
            for version in ("0.9.0-rc.1", "0.9.0-rc.2", "1.0.0", "1.1.0"):
                files = {"README.md": b"# Title", "CHANGELOG.md": f"# {version}".encode()}
                files["lib/main.ex"] = f"# {version}".encode()
                body = tarball(name, version, files, requirements=needs)
                await self.api("deputy", "POST", f"{prefix}/publish", body)
            docs = docs_archive({"index.html": b"<p>Docs</p>"})
            await self.api("deputy", "POST", f"{path}/releases/1.1.0/docs", docs)
            for who, level in (("owner", "full"), ("maintainer", "maintainer")):
                await self.api("deputy", "PUT", f"{path}/owners/{who}", {"level": level})
            retirement = {"reason": "deprecated", "message": "Use 1.1"}
            await self.api("deputy", "POST", f"{path}/releases/1.0.0/retire", retirement)
            publisher = {"issuer": "ci", "claims": {"repository": f"acme/{name}"}}
            await self.api("deputy", "POST", f"{path}/publishers", publisher)
        await self.hub.hub.store.transact(_age_prereleases)
        policy = {"keep": 1, "keep_days": 30, "only": "prerelease"}
        await self.operator("PUT", "/retention/acme", policy)
        await self.operator("POST", "/retention/acme/run")
        await self._finish_jobs()
        await self.operator("PATCH", "/repos/acme/packages/ledger/publishing", {"approvals": 1})
        await self.api("deputy", "POST", "/repos/acme/publish", tarball("ledger", "1.2.0", files))

    async def add_settings(self) -> None:
        await self.operator("PUT", "/orgs/acme/policies/strict", {"visibility": "private"})
        await self.api("deputy", "PUT", "/orgs/acme/projects/shop/lock", LOCK)
        found = [
            aged_hub.advisory(f"EX-{n}", name) for n, name in enumerate(("acme/ledger", "lantern"))
        ]
        await self.operator("POST", "/advisories", {"advisories": found})
        terms = {"reason": "Not reachable", "expires_on": self.next_month()}
        await self.api("deputy", "PUT", "/orgs/acme/projects/shop/accepted-advisories/EX-1", terms)
        for query in ("", "?org=acme"):
            await self.operator("POST", f"/hooks{query}", {"url": self.receiver_url})
        for hook in self.rows(s.Hook):
            await self.operator("POST", f"/hooks/{hook.id}/test")
        await self.operator("POST", "/rules", {"kind": "deny", "pattern": "left_pad"})
        await self.api(
            "deputy", "POST", "/orgs/acme/rules", {"pattern": "ledger", "requirement": "0.1.0"}
        )
        allowed = {"repository": "acme", "name": "ledger", "wins": "own"}
        await self.operator("POST", "/names/allowed", allowed)
        await self.operator("POST", "/names/reserved", {"pattern": "acme_*"})
        await self.operator("POST", "/orgs", {"name": "licensee", "admin": "operator"})
        await self.operator("POST", "/upstreams", {"name": "vendor", **self.vendor()})
        await self.operator("POST", "/sources", {"url": self.issuer_url})
        tool = outbound_url.parse(f"{self.issuer_url}/.well-known/openid-configuration")
        await self.hub.hub.sources.files.get(tool)
        await self.operator("PUT", "/notice", {"text": "Maintenance on Sunday", "level": "warn"})
        await self.operator("POST", "/sso/groups", {"group": "staff", "right": "acme:read"})
        browser = Browser(self.hub)
        await browser.sign_in("hubadmin", PASSWORD)
        await browser.send("/admin/backups", "/admin/backups/new")
        await self._finish_jobs()
        await self.hub.hub.store.transact(_add_unfinished_work, self.hub.hub.now())

    def vendor(self) -> dict[str, str]:
        """The settings of an upstream. Its URL is the webhook receiver's, which is no registry."""
        given = {"url": self.receiver_url, "org": "licensee", "public_key": PEM.decode()}
        return given | {"skip_test": "on"}

    def next_month(self) -> str:
        return (self.hub.hub.now() + timedelta(days=30)).date().isoformat()


def _read_tables(view: View) -> Tables:
    return {
        (table.name, table.key_of(row)): row for table in schema for row in view.scan(table.record)
    }


def _age_prereleases(tx: Transaction) -> None:
    for row in list(tx.scan(s.Release)):
        if "-" in row.version:
            long_ago = row.created_at - timedelta(days=365)
            tx.put(replace(row, created_at=long_ago, updated_at=long_ago))


def _add_unfinished_work(tx: Transaction, now: Any) -> None:
    """An incomplete secret scan, a failed email and deliveries, and a job on another node."""
    release = tx.get(s.Release, "acme", "ledger", "1.1.0")
    scanned = {"repository": "acme", "package": "ledger", "version": "1.1.0", "scanned_at": now}
    tx.put(s.SecretScan(**scanned, checksum=release.outer_checksum, why_not="timed out"))
    mails = list(tx.scan(s.Mail))
    for row in mails:
        tx.delete(row)
    tx.put(replace(mails[0], error="550 no such user", attempts=1, due=None))
    for row in list(tx.scan(s.Delivery)):
        tx.put(replace(row, attempts=1, tried_at=now, status=503, due=None))
    job = next(tx.scan(s.Job))
    running = {"state": "running", "ended_at": None, "seen_at": now + timedelta(days=1)}
    tx.put(
        replace(
            job, id=f"{job.id}0", node="another", kind="package.move", stoppable=True, **running
        )
    )


@asynccontextmanager
async def _serving(folder: Path) -> AsyncIterator[RolesHub]:
    keys, (port,) = mirrors.make_keys(folder), free_ports(1)
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        sso, issuer = await enter(provider.providing()), await enter(issuing())
        endpoint, mailbox = await enter(receiver()), await enter(mail_server())
        upstream = await enter(hubs.running(folder / "upstream", signing_key_file=str(keys[0])))
        author = await upstream.user("author")
        await author.publish(tarball(MIRRORED, "1.4.0", {"README.md": b"# Title"}))
        settings = provider.settings(sso) | mirrors.mirror_settings(upstream, keys)
        settings |= {
            "hexhub_url": f"http://127.0.0.1:{port}",
            "hexhub_backup_dir": str(folder / "backups"),
            "hexhub_hook_hosts": "127.0.0.1",
            "hexhub_readme_pictures": "false",
            "rate_limits": "false",
            "registration": "open",
            "smtp_url": f"smtp://127.0.0.1:{mailbox.port}",
        }
        hub = await enter(hubs.running(folder / "hub", listen_on=port, **settings))
        sso.now = hub.clock.now
        site = RolesHub(hub, sso, endpoint.url, issuer.url, asyncio.get_running_loop())
        await site.add_accounts()
        await site.add_packages()
        await site.add_settings()
        stack.enter_context(_recording_routes(site))
        yield site


@contextmanager
def _recording_routes(site: RolesHub) -> Iterator[None]:
    dispatch = Dispatcher._dispatch

    async def recorded(dispatcher, call):
        response = await dispatch(dispatcher, call)
        to_sign_in = re.match(r"/login(/confirm)?\?return=", response.headers.get("Location", ""))
        if call.hub is site.hub.hub and response.status < 400 and not to_sign_in:
            site.reached.add(f"{call.route.method} {call.route.pattern}")
        return response

    with patch.object(Dispatcher, "_dispatch", recorded):
        yield


@contextmanager
def running(folder: Path) -> Iterator[RolesHub]:
    loop, stack = asyncio.new_event_loop(), AsyncExitStack()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()

    def run(work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, loop).result()

    try:
        yield run(stack.enter_async_context(_serving(folder)))
    finally:
        try:
            run(stack.aclose())
            run(loop.shutdown_default_executor())
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            loop.close()
