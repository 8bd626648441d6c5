"""Generates a hub with years of history, for the growth test and benchmark.

Rows are written by the domain's own functions, so their indexes and audit records are consistent.
Expired job keys and tokens are left in place, as on a hub that was just upgraded.
"""

from __future__ import annotations

import gzip
import hashlib
import uuid
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, TypeVar

from msgspec.structs import replace

from cluster import Transaction
from hexhub import schema as s
from hexhub.actions.hub_config.webhook_cipher import WebhookCipher
from hexhub.domain.accounts import organizations, sessions, two_factor, users
from hexhub.domain.auth import keys, oauth_clients, tokens
from hexhub.domain.catalog import advisories, downloads, public_packages
from hexhub.domain.core import audit, audit_params, events
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.projects import project_alerts, projects
from hexhub.domain.publishing import admission, approvals, candidates, docs, secret_scans
from hexhub.domain.sso import group_roles, scim
from hexhub.domain.trusted_publishing import issuers, publishers
from hexhub.domain.webhooks import webhooks
from hexhub.formats.advisories import osv
from hexhub.formats.crypto import sealed
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.formats.packages import tarball
from hexhub.http import otp
from hexhub.hub import Hub
from hexhub.runtime.task_runner import for_each
from hexhub.services.integrity import audit_chain
from hexhub.services.usage import download_totals
from tests.support import packages
from tests.support.locks import mix_lock

T = TypeVar("T")

ADMIN = "mara"
"""Administers the hub and both organizations."""
BUSY = "builder"
"""A CI account in the large organization, with many keys and tokens."""
PASSWORD = "correct horse battery"
LARGE_ORG, EMPTY_ORG = "acme", "zenith"
OLD_PACKAGE = "core"
"""Has many releases, each with docs. Every project locks its newest release."""
POPULAR_PACKAGE = "client"
"""Each of its releases was downloaded daily for a year."""
PUBLIC_PACKAGE = "probe"
CI_ISSUER = "ci"
EVERYONE = "everyone"
"""The name of the SCIM group of all members. It is not mapped to a role."""
CONTRACTORS = "contractors"
"""An SSO group whose users belong to the large organization only through its mapping."""
HEX_CLIENT = next(iter(oauth_clients.SEEDED.values()))
DEPENDENCIES = ("jason", "plug", "ecto", "telemetry", "decimal", "req", "mint", "mime")
DOCS_FILES = ("index.html", *(f"dist/{number}.js" for number in range(9)))
DOWNLOAD_DAYS = 365
HISTORY = timedelta(days=730)
_PLACEHOLDER = b"<p>the version of the release</p>"
_DOCS_TEMPLATE = gzip.decompress(packages.docs_archive(dict.fromkeys(DOCS_FILES, _PLACEHOLDER)))
_AGENT = "Hex/2.5.1 (Elixir/1.18.4) (OTP/27.3)"


@dataclass(frozen=True, kw_only=True)
class Size:
    """Row counts. `Size(tokens=4000)` ages one subject and leaves the others minimal."""

    releases: int = 1
    downloaded_releases: int = 1
    members: int = 0
    contractors: int = 0
    publishers: int = 1
    job_keys: int = 0
    keys: int = 0
    tokens: int = 0
    projects: int = 0
    advisories: int = 0
    undelivered_events: int = 0
    audit_records: int = 0
    """A minimum: the other rows have audit records too."""


SMALL = Size(
    releases=500,
    downloaded_releases=20,
    members=500,
    contractors=100,
    publishers=10,
    job_keys=2_000,
    keys=200,
    tokens=2_000,
    projects=100,
    advisories=500,
    undelivered_events=2_000,
    audit_records=20_000,
)
LARGE = Size(
    releases=5_000,
    downloaded_releases=200,
    members=5_000,
    contractors=100,
    publishers=100,
    job_keys=20_000,
    keys=2_000,
    tokens=4_000,
    projects=1_000,
    advisories=5_000,
    undelivered_events=20_000,
    audit_records=200_000,
)


def version(number: int) -> str:
    """The version of a package's release with this number, starting at 0."""
    return f"1.{number // 100}.{number % 100}"


def member(number: int) -> str:
    """A member's username, which is also the `externalId` in SCIM."""
    return f"member{number}"


def scim_id(name: str) -> str:
    return str(uuid.uuid5(uuid.NAMESPACE_URL, name))


def service(number: int) -> str:
    """The name of a package with a trusted publisher, and of a project."""
    return f"service_{number}"


def secret_of(username: str) -> str:
    """The secret of the key `main` of ADMIN or BUSY."""
    return hashlib.sha256(username.encode()).hexdigest()[:32]


def package(name: str, version: str) -> bytes:
    """A tarball with typical metadata."""
    needs = dict.fromkeys(DEPENDENCIES, packages.Requirement("~> 1.4", repository="hexpm"))
    files = {"mix.exs": f"# {name} {version}\n".encode()}
    return packages.tarball(name, version, files, requirements=needs, description=f"The {name}")


def docs_archive(version: str) -> bytes:
    """Documentation whose index page names the version."""
    # Building ten tar headers per release would be the slowest part of the generator.
    page = f"<p>{version}</p>".encode().ljust(len(_PLACEHOLDER))
    return gzip.compress(_DOCS_TEMPLATE.replace(_PLACEHOLDER, page), 1, mtime=0)


def lock_file(old_version: str) -> bytes:
    """A `mix.lock` with this version of the old package."""
    locked = dict.fromkeys(DEPENDENCIES, "1.4.0") | {f"{LARGE_ORG}/{OLD_PACKAGE}": old_version}
    return mix_lock(locked)


def advisory(id: str, name: str, fixed: str = "1.0.5") -> dict[str, Any]:
    """An OSV advisory for the versions of a package before `fixed`."""
    repository, _, name = name.rpartition("/")
    affected = {"ecosystem": "Hex", "name": name}
    if repository:
        affected["purl"] = f"pkg:hex/{repository}/{name}"
    versions = {"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": fixed}]}
    return {
        "id": id,
        "summary": f"Unbounded memory use when {name} parses a crafted request",
        "published": "2025-01-01T00:00:00Z",
        "modified": "2025-01-02T00:00:00Z",
        "references": [{"type": "ADVISORY", "url": f"https://advisories.example.org/{id}"}],
        "affected": [{"package": affected, "ranges": [versions]}],
    }


def job_claims(name: str, run: int) -> dict[str, str]:
    """The claims of a CI job that the trusted publisher of this package accepts."""
    source = f"{LARGE_ORG}/{name}"
    return {
        "repository": source,
        "repository_id": "2",
        "repository_owner_id": "1",
        "event_name": "push",
        "sha": "c0ffee00" * 5,
        "run_id": str(9_000_000_000 + run),
        "ref": "refs/heads/main",
        "actor": ADMIN,
        "workflow_ref": f"{source}/.github/workflows/publish.yml@refs/heads/main",
    }


async def generate(
    hub: Hub,
    size: Size,
    *,
    sso_issuer: str = "https://sso.example.org",
    ci_issuer: str = "https://ci.example.org",
    webhook_url: str | None = None,
) -> None:
    """Fill an empty hub. No URL is contacted. Undelivered events need `webhook_url`."""
    history = History(hub)
    await history.add_accounts(size, sso_issuer)
    await history.add_packages(size)
    await history.add_downloads(size.downloaded_releases)
    await history.add_ci_jobs(size, ci_issuer)
    await history.add_projects(size.projects, version(size.releases - 1))
    await history.add_advisories(size.advisories)
    await history.add_credentials(BUSY, keys=size.keys, tokens=size.tokens)
    await history.add_audit_records(size.audit_records)
    if webhook_url is not None:
        await history.add_webhook(webhook_url, size.undelivered_events)
    await history.delete_emails()
    await audit_chain.seal_waiting(hub.store)
    await download_totals.update(hub.store, hub.now().date())


class History:
    """Adds one kind of history at a time to an open hub."""

    def __init__(self, hub: Hub) -> None:
        self._hub, self._store = hub, hub.store
        self._now = hub.now()
        self._start = self._now - HISTORY

    async def _write(self, items: Sequence[T], one: Callable[[Transaction, T], object]) -> None:
        """Call `one` for each item, in transactions of a quarter of the limit."""

        def fill(tx: Transaction, done: int) -> int:
            while done < len(items) and tx.size < tx.SIZE_MAX // 4:
                one(tx, items[done])
                done += 1
            return done

        done = 0
        while done < len(items):
            done = await self._store.transact(fill, done)

    def _moment(self, number: int, count: int) -> datetime:
        """Spread `count` events over the history, up to yesterday."""
        day = timedelta(days=1)
        return self._start + day + (HISTORY - 2 * day) * (number + 1) / count

    def _origin(self, username: str) -> audit.Origin:
        with self._store.view() as view:
            return audit.Origin(Actor(user=users.find(view, username)), "10.0.0.7", _AGENT)

    async def _store_object(self, data: bytes) -> None:
        async def chunks() -> AsyncIterator[bytes]:
            yield data

        async with self._hub.files.spool.take(chunks(), len(data), in_memory=True) as spooled:
            await self._hub.storage.put(spooled)

    async def delete_emails(self) -> None:
        """Delete the notifications about the history, which were sent long ago."""
        with self._store.view() as view:
            rows = list(view.scan(s.Mail))
        await self._write(rows, Transaction.delete)

    async def add_accounts(self, size: Size, sso_issuer: str) -> None:
        """Create the organizations. A directory provisions the members through SCIM."""
        start, hashed = self._start, await self._hub.auth.passwords.hash(PASSWORD)

        def found(tx: Transaction) -> None:
            address = f"{ADMIN}@example.org"
            users.create(tx, OPERATOR, ADMIN, address, hashed, start, verified=True, admin=True)
            for name in (LARGE_ORG, EMPTY_ORG):
                organizations.create(tx, OPERATOR, name, ADMIN, start)
            group_roles.put(tx, OPERATOR, CONTRACTORS, LARGE_ORG, "read", start)
            times = {"version": 0, "created_at": start, "updated_at": start}
            scim.put_group(
                tx, s.ScimGroup(id=scim_id(EVERYONE), display_name=EVERYONE, **times), start
            )

        names = [BUSY, *map(member, range(size.members))]

        def provision(tx: Transaction, number: int) -> None:
            name, when = names[number], start + timedelta(minutes=number + 1)
            address = f"{name}@example.org"
            row = s.ScimUser(
                id=scim_id(name),
                user_name=address,
                external_id=name,
                attributes={"emails": [{"primary": True, "value": address}]},
                version=0,
                created_at=when,
                updated_at=when,
            )
            scim.put_user(tx, OPERATOR, sso_issuer, row, when)
            everyone = scim.find_group(tx, scim_id(EVERYONE))
            scim.change_members(tx, [row.id], sso_issuer, everyone, "add", when)
            organizations.add_member(tx, OPERATOR, LARGE_ORG, name, "write", when)

        def contract(tx: Transaction, number: int) -> None:
            name, when = f"contractor{number}", self._moment(number, size.contractors)
            users.create(tx, OPERATOR, name, f"{name}@example.org", None, when, verified=True)
            group_roles.apply(tx, name, [CONTRACTORS], "oidc", when)

        await self._store.transact(found)
        await self._write(range(len(names)), provision)
        await self._write(range(size.contractors), contract)
        await self._store.transact(users.set_password, OPERATOR, BUSY, hashed, start)
        await self.add_key(ADMIN, secret_of(ADMIN), "main")
        await self.add_key(BUSY, secret_of(BUSY), "main")

    async def add_key(self, username: str, secret: str, name: str) -> None:
        """Give a user a key for the API and all repositories."""
        await self._store.transact(
            keys.create,
            OPERATOR,
            f"user:{username}",
            name,
            [{"domain": "api"}, {"domain": "repositories"}],
            None,
            self._hub.secret_hash(secret),
            self._hub.now(),
        )

    async def add_credentials(self, username: str, *, keys: int, tokens: int) -> str:
        """Give a member active keys, and tokens for one more key. Returns that key's secret."""
        secret = self._hub.new_secret()
        await self.add_key(username, secret, f"pipeline-{secret[:8]}")
        await self.add_keys(f"user:{username}", keys)
        await self.add_tokens(secret, tokens)
        return secret

    async def add_keys(self, owner: str, count: int) -> None:
        """Give `user:NAME` or `org:NAME` active keys for the large organization's repository."""
        hub, now = self._hub, self._hub.now()
        fetch = (s.Permission(domain="repository", resource=LARGE_ORG),)
        origin = self._origin(owner.removeprefix("user:") if owner.startswith("user:") else ADMIN)
        hashes = [hub.secret_hash(hub.new_secret()) for _ in range(count)]
        if not hashes:
            return
        name = f"runner-{hashes[0][:12]}"
        first = await self._store.transact(
            keys.add, origin, owner, name, fetch, None, hashes[0], now
        )

        def copy(tx: Transaction, hashed: str) -> None:
            """A copy sends no email, which a running hub would deliver."""
            name = f"runner-{hashed[:12]}"
            tx.put(replace(first, lookup=hashed[:32], verifier=hashed[32:], name=name))

        await self._write(hashes[1:], copy)

    async def add_tokens(self, secret: str, count: int) -> None:
        """Exchange a key for tokens, as each run of Hex does."""
        hub, now = self._hub, self._hub.now()
        lookup, scope = hub.secret_hash(secret)[:32], (f"repository:{LARGE_ORG}",)
        if count:  # Signing takes most of an exchange's time, so the other rows are copies.
            first = await self._store.transact(
                tokens.exchange, hub.new_mint(), HEX_CLIENT, lookup, scope, now
            )
            ids = [hub.new_mint().access_id for _ in range(count - 1)]
            await self._write(ids, lambda tx, id: tx.put(replace(first.row, jti=id)))

    async def add_oauth_sessions(self, client_id: str, members: int) -> int:
        """Sign each member in with an OAuth client. Returns the number of sessions."""
        hub, now = self._hub, self._hub.now()
        mints = [hub.new_mint() for _ in range(members)]

        def sign_in(tx: Transaction, number: int) -> None:
            owner, mint = f"user:{member(number)}", mints[number]
            session = sessions.new_oauth_session(owner, mint.access_id, client_id, "", "", "", now)
            tx.put(session)
            client = oauth_clients.find(tx, client_id)
            tokens.issue(tx, mint, client, session, ("repositories",), now)

        await self._write(range(members), sign_in)
        return members

    async def add_second_factors(self, members: int) -> None:
        hub, now = self._hub, self._hub.now()

        def enroll(tx: Transaction, number: int) -> None:
            key, nonce = hub.keys.sealing_key, number.to_bytes(sealed.NONCE_SIZE)
            secret = sealed.wrap(key, otp.PURPOSE, b"A" * 32, nonce, tx.schema_number)
            two_factor.begin(tx, member(number), secret, now)
            two_factor.confirm(tx, OPERATOR, member(number), secret, (), now)

        await self._write(range(members), enroll)

    async def add_packages(self, size: Size) -> None:
        await self._store.transact(public_packages.put, OPERATOR, "allow", self._start)
        await self.add_releases(s.PUBLIC, PUBLIC_PACKAGE, 1)
        await self.add_releases(LARGE_ORG, OLD_PACKAGE, size.releases, with_docs=True)
        await self.add_releases(LARGE_ORG, POPULAR_PACKAGE, size.downloaded_releases, until=0.4)
        for number in range(size.publishers):
            await self.add_releases(LARGE_ORG, service(number), 1, until=number / 100_000)

    async def add_releases(
        self, repository: str, name: str, count: int, *, with_docs: bool = False, until: float = 1
    ) -> None:
        """Publish releases at even intervals, during the fraction `until` of the history."""
        origin, settings = self._origin(ADMIN), admission.Settings("off", "warn")
        tarballs = [package(name, version(number)) for number in range(count)]
        archives = [docs_archive(version(number)) for number in range(count * with_docs)]
        await for_each(tarballs + archives, self._store_object)

        def publish(tx: Transaction, number: int) -> None:
            when = self._start + (self._moment(number, count) - self._start) * until
            candidate = candidates.check(tarball.read(tarballs[number]), repository, new=False)
            scan = s.SecretScan(
                repository=repository,
                package=name,
                version=candidate.version,
                checksum=candidate.outer_checksum,
                scanned_at=when,
            )
            published = approvals.publish(
                *(tx, origin, repository, candidate, False, settings, when, admission.NO_UPSTREAM),
                search=secret_scans.RunningScan(scan),
            )
            if with_docs:
                checksum = hashlib.sha256(archives[number]).digest()
                docs.put(tx, origin, published.release, checksum, when + timedelta(seconds=1))

        await self._write(range(count), publish)

    async def add_downloads(self, releases: int) -> None:
        days = [(self._now - timedelta(days=day + 1)).date() for day in range(DOWNLOAD_DAYS)]

        def add(tx: Transaction, number: int) -> None:
            release = (LARGE_ORG, POPULAR_PACKAGE, version(number))
            downloads.add(tx, {(*release, day.isoformat()): 3 for day in days})

        await self._write(range(releases), add)

    async def add_ci_jobs(self, size: Size, url: str) -> None:
        """Add a trusted publisher to each service, and the expired keys of their jobs."""
        hub, start = self._hub, self._start
        issuer = await self._store.transact(issuers.add, OPERATOR, CI_ISSUER, url, "github", start)

        def trust(tx: Transaction, number: int) -> None:
            name, when = service(number), start + timedelta(hours=23, seconds=number)
            claims = {"repository": f"{LARGE_ORG}/{name}"}
            publishers.add(
                tx, OPERATOR, LARGE_ORG, name, CI_ISSUER, claims, "publish.yml", None, None, when
            )

        def run_job(tx: Transaction, number: int) -> None:
            when, hashed = self._moment(number, size.job_keys), hub.secret_hash(f"job {number}")
            claims = job_claims(service(number % size.publishers), number)
            spent = s.SpentToken(id=hashed, expires_at=when + timedelta(minutes=6))
            origin = audit.Origin(ip="10.0.0.8", user_agent=_AGENT)
            granted = publishers.exchange(tx, origin, issuer, claims, spent, hashed, when)
            assert isinstance(granted, publishers.Granted), granted
            tx.delete(spent)  # every release deletes these within hours

        await self._write(range(size.publishers), trust)
        await self._write(range(size.job_keys), run_job)

    async def add_projects(self, count: int, old_version: str) -> None:
        origin, data = self._origin(ADMIN), lock_file(old_version)
        locked = [LockedRelease(OLD_PACKAGE, old_version, f"hexpm:{LARGE_ORG}", None, ())]
        locked += [LockedRelease(name, "1.4.0", "hexpm", None, ()) for name in sorted(DEPENDENCIES)]

        def upload(tx: Transaction, number: int) -> None:
            when = self._now - timedelta(seconds=number + 1)
            lock = s.ProjectLock(
                organization=LARGE_ORG,
                project=service(number),
                ref="main",
                upload=f"{when:%Y%m%d%H%M%S%f}{number:08x}",
                file="mix.lock",
                checksum=hashlib.sha256(data).digest(),
                size=len(data),
                packages=len(locked),
                uploaded_by=origin.by,
                uploaded_at=when,
                changed_at=when,
                created_at=self._start,
            )
            projects.complete(tx, origin, lock, list(projects.rows(lock, locked, data)), when)
            project_alerts.record_findings(tx, lock, [], when)

        await self._write(range(count), upload)

    async def add_advisories(self, count: int) -> None:
        """Import advisories for packages that the hub does not use."""

        def put(tx: Transaction, first: int) -> None:
            numbers = range(first, min(first + 50, count))
            entries = [osv.read(advisory(f"OLD-{each}", f"library_{each}")) for each in numbers]
            advisories.put(tx, OPERATOR, entries, self._moment(first, count))

        await self._write(range(0, count, 50), put)

    def _key_records(self, moments: Iterator[datetime]) -> Callable[[Transaction], s.AuditRecord]:
        """Return a function that records the creation of a key, the most frequent action."""
        origin = self._origin(ADMIN)
        with self._store.view() as view:
            params = audit_params.key(keys.find(view, f"user:{ADMIN}", "main", self._hub.now()))
        return lambda tx: audit.record(
            tx, origin, "key.generate", params, next(moments), organization=LARGE_ORG
        )

    async def add_audit_records(self, total: int) -> None:
        """Fill the log up to `total` records."""
        with self._store.view() as view:
            count = total - view.count(s.AuditRecord)
        record = self._key_records(self._moment(number, count) for number in range(count))
        await self._write(range(count), lambda tx, _: record(tx))

    async def add_webhook(self, url: str, undelivered: int) -> None:
        cipher = WebhookCipher(self._hub)
        secrets = (cipher.seal(url.encode()), cipher.seal(cipher.make()))
        hook = await self._store.transact(
            webhooks.add, OPERATOR, LARGE_ORG, url, "json", ["*"], secrets, self._start
        )
        await self.add_backlog(hook, undelivered)

    async def add_backlog(self, hook: s.Hook, undelivered: int) -> None:
        """The webhook's receiver has been down for days. The next retries are tomorrow."""
        now = self._now
        record = self._key_records(now - timedelta(seconds=10 * n + 1) for n in range(undelivered))
        due = events.format_timestamp(now + timedelta(days=1))

        def fail(tx: Transaction, _: int) -> None:
            queued = events.delivery(hook, record(tx))
            tx.put(replace(queued, due=due, attempts=8, tried_at=now, status=503))

        await self._write(range(undelivered), fail)
