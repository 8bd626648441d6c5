"""Measure the longest event loop stall of requests whose responses grow with the data.

    python -m bench.steps [--packages 20000] [--releases 250000] [--only TEXT]

Results are CPU time of the event loop thread, so they are valid on a busy machine. The client
runs on another thread. Its user owns every package, 3,000 keys and 3,000 organizations, one of
which has 5,000 members.
"""

from __future__ import annotations

import argparse
import asyncio
import http.client
import tempfile
import time
from asyncio.events import Handle
from collections.abc import Iterator, Mapping
from itertools import islice
from pathlib import Path
from urllib.parse import urlsplit

from bench import load, tables
from cluster import Record
from hexhub.domain.core import audit
from hexhub.schema import (
    Key,
    KeyUse,
    Membership,
    Organization,
    Owner,
    Package,
    Permission,
    User,
)
from hexhub.tasks import audit_chain
from tests.hexhub import hubs
from tests.hexhub.browser import Browser

MANY, MEMBERS, RECORDS = 3_000, 5_000, 20_000
ROUNDS = 3
PASSWORD = "correct horse battery"


class Steps:
    """Records the longest step of this thread's event loop."""

    def __init__(self) -> None:
        self.longest = 0.0
        run = Handle._run

        def timed(handle: Handle) -> None:
            began = time.thread_time()
            run(handle)
            self.longest = max(self.longest, time.thread_time() - began)

        Handle._run = timed  # type: ignore[assignment, method-assign]


def rows(hub: hubs.TestHub) -> Iterator[Record]:
    """Generate the rows of one very active user and one large organization."""
    now = hub.hub.now()
    for number in range(MANY):
        lookup, name = f"{number:032x}", f"team{number}"
        key = Key(
            lookup=lookup,
            verifier=lookup,
            owner="user:mara",
            name=f"ci {number}",
            permissions=(Permission(domain="api", resource="write"),),
            created_at=now,
            updated_at=now,
        )
        yield key
        yield KeyUse(lookup=lookup, used_at=now, ip="192.0.2.1", user_agent=hubs.AGENT)
        yield Organization(name=name, created_at=now, updated_at=now)
        yield Membership(organization=name, username="mara", role="admin")
    for number in range(MEMBERS):
        yield User(username=f"member{number}", emails=(), created_at=now, updated_at=now)
        yield Membership(organization="team0", username=f"member{number}", role="read")
        yield Owner(
            repository="hexpm", package="with_owners", username=f"member{number}", level="full"
        )
    yield Package(repository="hexpm", name="with_owners", created_at=now, updated_at=now)


async def fill(hub: hubs.TestHub, packages: int, releases: int) -> hubs.Person:
    """Populate the hub and return the user who owns the data."""
    store = hub.hub.store
    await load.fill(hub.hub, packages, releases)
    mara = await hub.user("mara", password=PASSWORD, admin=True)
    with store.view() as view:
        names = [package.name for package in view.scan(Package, "hexpm")]
    owned = (Owner(repository="hexpm", package=name, username="mara") for name in names)
    for some in (owned, rows(hub)):
        while batch := list(islice(some, load.BATCH)):
            await load.put_all(store, batch)
    for start in range(0, RECORDS, load.BATCH):
        await store.transact(_record, start, hub.hub.now())
    await audit_chain.seal_waiting(store)
    return mara


def _record(tx: object, start: int, now: object) -> None:
    for number in range(start, start + load.BATCH):
        audit.record(tx, audit.OPERATOR, "notice.set", {"text": str(number), "level": "warn"}, now)  # type: ignore[arg-type]


def ask(url: str, path: str, headers: Mapping[str, str]) -> tuple[int, int]:
    """Send a request and return the response's status and size. Runs on a separate thread."""
    parts = urlsplit(url)
    connection = http.client.HTTPConnection(parts.hostname or "", parts.port, timeout=120)
    connection.request("GET", path, headers={"User-Agent": hubs.AGENT, **headers})
    answer = connection.getresponse()
    body = answer.read()
    connection.close()
    return answer.status, len(body)


API = (
    "/api/users/mara",
    "/api/users/me",
    "/api/keys",
    "/api/orgs",
    "/api/repos",
    "/api/orgs/team0/members",
    "/api/packages/with_owners/owners",
    "/api/packages/with_owners",
    "/api/packages?search=key",
    "/api/packages?sort=recent_downloads",
    "/api/packages?page=200",
    "/api/users/me/audit-logs",
    "/api/users/me/audit-logs?page=150",
)
PAGES = (
    "/",
    "/orgs",
    "/setup",
    "/orgs/team0",
    "/orgs/team0?show=members",
    "/orgs/team0?show=keys",
    "/orgs/team0?show=audit",
    "/users/mara",
    "/dashboard",
    "/dashboard/keys",
    "/dashboard/audit",
    "/dashboard/sessions",
    "/packages",
    "/packages?search=key",
    "/packages?sort=recent_downloads",
    "/packages/with_owners",
    "/packages/with_owners/manage",
    "/search.json?q=key",
    "/recent.json",
    "/sitemap.xml",
    "/admin",
    "/admin/accounts",
    "/admin/keys",
    "/admin/organizations",
    "/admin/packages",
    "/admin/audit",
    "/admin/usage",
    "/admin/mirror",
    "/admin/cluster",
    "/metrics",
    "/health",
)
PUBLIC = ("/repo/names", "/repo/versions", "/names", "/versions", "/robots.txt", "/feeds/new.xml")


async def measure(packages: int, releases: int, only: str, least: float) -> None:
    """Populate a hub and print the result for each request."""
    steps = Steps()
    with tempfile.TemporaryDirectory() as folder:
        async with hubs.running(Path(folder)) as hub:
            mara = await fill(hub, packages, releases)
            browser = Browser(hub)
            await browser.sign_in("mara", PASSWORD)
            cookies = "; ".join(f"{name}={value}" for name, value in browser.cookies.items())
            key = {"Authorization": mara.authorization or ""}
            page = {"Cookie": cookies, "Accept": "text/html"}
            asked = [(path, key) for path in API] + [(path, page) for path in PAGES]
            asked += [("/api/users/mara", key | {"Accept": hubs.ERLANG})]
            asked += [(path, {}) for path in PUBLIC]
            rows = []
            for path, headers in asked:
                if only not in path:
                    continue
                found = []
                for _ in range(ROUNDS):
                    await asyncio.sleep(0.2)
                    steps.longest = 0.0
                    status, size = await asyncio.to_thread(ask, hub.url, path, headers)
                    found.append(steps.longest * 1000)
                name = f"`{path}`" if status == 200 else f"`{path}` ({status})"
                if min(found[1:]) >= least:
                    rows.append((name, f"{found[0]:.0f}", f"{min(found[1:]):.0f}", size // 1000))
            tables.show(("answer", "first, longest step in ms", "then", "KB"), rows)


def main() -> None:
    """Read the arguments and measure."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--packages", type=int, default=20_000)
    parser.add_argument("--releases", type=int, default=250_000)
    parser.add_argument("--only", default="", help="answers whose path has this text")
    parser.add_argument(
        "--least", type=float, default=0.0, help="milliseconds that are worth a row"
    )
    given = parser.parse_args()
    asyncio.run(measure(given.packages, given.releases, given.only, given.least))


if __name__ == "__main__":
    main()
