"""Fills a hub with the example as if it had been used for a year, and runs it behind TLS."""

from __future__ import annotations

import asyncio
import json
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from pathlib import Path

from cryptography.hazmat.primitives import serialization

from hexhub.clock import utc_now
from hexhub.domain.catalog import daily_usage, downloads
from hexhub.schema import DailyUsage
from tests.end_to_end.browser.content import ex_doc
from tests.hexhub import hubs
from tests.hexhub.http import certificates
from tests.screenshots.example import MIRRORED, PUBLISHED, Example
from tests.support.locks import mix_lock
from tests.support.node import PASSWORD, RunningNode
from tests.support.packages import docs_archive
from tests.support.receiver import receiver

HOST, HEXPM = "hub.example.com", "repo.hex.pm"
"""Names of the node and its upstream; both are on this machine."""
COUNTED_DAYS = 120
POLICY = {
    "description": "What our shops may use",
    "visibility": "private",
    "repositories": [
        {"repository": "hexpm", "cooldown": "7d", "advisory_min_severity": "high"},
    ],
}
ADVISORY = {
    "id": "GHSA-tide-0000-0001",
    "modified": "2026-11-02T10:00:00Z",
    "published": "2026-11-02T10:00:00Z",
    "summary": "Full queues drop the message that was acknowledged",
    "severity": [{"type": "CVSS_V3", "score": "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:H/A:N"}],
    "affected": [
        {
            "package": {"ecosystem": "Hex", "name": "tide"},
            "ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": "0.5.0"}]}],
        }
    ],
}


async def _history(hub: hubs.TestHub) -> None:
    """Create the users, and publish their packages in chronological order."""
    hub.clock.ahead = -timedelta(days=400)
    people = {
        "mara": await hub.user("mara", password=PASSWORD, admin=True),
        "tomas": await hub.user("tomas", password=PASSWORD),
    }
    await hub.organization("acme", people["mara"], tomas="write")
    came = sorted(
        ((age, each, version) for each in PUBLISHED for version, age in each.releases),
        key=lambda one: -one[0],
    )
    for age, package, version in came:
        hub.clock.ahead = -timedelta(days=age)
        owner = people[package.owner]
        response = await owner.publish(package.tarball(version), repository=package.organization)
        assert response.status == 201, response.body
        if package.documented:
            place = f"/repos/{package.organization}" if package.organization else ""
            archive = docs_archive(ex_doc(package.name, version))
            path = f"/api{place}/packages/{package.name}/releases/{version}/docs"
            assert (await owner.post(path, data=archive)).status == 201
    hub.clock.ahead = timedelta()
    for package in PUBLISHED:
        await hub.hub.store.transact(downloads.add, _downloads(package))
    await hub.hub.counters.flush()
    for ago in range(daily_usage.DAYS):
        await hub.hub.store.transact(lambda tx, row: tx.put(row), _usage(ago))


def _usage(ago: int) -> DailyUsage:
    day = (utc_now() - timedelta(days=ago)).date()
    varying = day.toordinal() * 7 % 5
    builds = (15 if day.weekday() > 4 else 90 - ago) + 4 * varying
    return DailyUsage(
        day=day.isoformat(),
        totals={
            daily_usage.CACHE: builds * 41,
            daily_usage.UPSTREAM: builds * (1 + varying),
            daily_usage.HOSTED: builds * 7,
            daily_usage.SAVED_BYTES: builds * 3_400_000,
            daily_usage.PUBLISHES: builds * varying // 60,
            "denied": builds // 12 * (varying > 2),
        },
        packages={each.name: builds * (9 - at) // 9 for at, each in enumerate(MIRRORED)},
        storage={daily_usage.CACHE: 330_000 - ago * 6000, daily_usage.HOSTED: 250_000 - ago * 1000},
    )


def _downloads(package: Example) -> dict[tuple[str, str, str, str], int]:
    """Downloads peak on working days, grow slowly, and count for the newest release of their day."""
    found = {}
    for ago in range(COUNTED_DAYS):
        day = (utc_now() - timedelta(days=ago)).date()
        there = [version for version, age in package.releases if age > ago]
        if there and package.downloads:
            usual = package.downloads * (1.2 - ago / COUNTED_DAYS / 2)
            count = usual * (0.2 if day.weekday() > 4 else 0.9 + day.toordinal() * 7 % 5 / 20)
            where = (package.organization or "hexpm", package.name, there[-1], day.isoformat())
            found[where] = int(count) + 1
    return found


@asynccontextmanager
async def upstream(folder: Path, clones: Path) -> AsyncIterator[str]:
    """Start a hub that stands in for hex.pm, and return its URL."""
    async with hubs.running(folder) as hub:
        author = await hub.user("author")
        came = sorted(
            (at, tarball) for each in MIRRORED for _, at, tarball in each.releases(clones)
        )
        for at, tarball in came:
            hub.clock.ahead = timedelta(seconds=at - utc_now().timestamp())
            response = await author.publish(tarball)
            assert response.status in (200, 201), response.body
        hub.clock.ahead = timedelta()
        yield hub.url


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while part := await reader.read(1 << 16):
            writer.write(part)
            await writer.drain()
    writer.close()


@asynccontextmanager
async def _leading_to(
    port: int, *, context: ssl.SSLContext | None = None, asked: bool = False
) -> AsyncIterator[int]:
    """Forward a port to another: as a TLS terminator, or after a client's CONNECT with `asked`."""

    async def take(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if asked:
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        there, back = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(_copy(reader, back), _copy(there, writer))

    async with await asyncio.start_server(take, "127.0.0.1", 0, ssl=context) as server:
        yield server.sockets[0].getsockname()[1]


def _certificate(folder: Path, host: str) -> ssl.SSLContext:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(*certificates.write(folder, host, host))
    return context


@asynccontextmanager
async def filled(folder: Path, clones: Path) -> AsyncIterator[tuple[RunningNode, int]]:
    """The node, and the port at which it is https://hub.example.com."""
    (folder / "upstream").mkdir()
    async with (
        upstream(folder / "upstream", clones) as source,
        _leading_to(int(source.rpartition(":")[2]), context=_certificate(folder, HEXPM)) as tls,
        _leading_to(tls, asked=True) as proxy,
        receiver() as chat,
    ):
        async with hubs.running(folder, dependency_check="off") as hub:
            await _history(hub)
        node = await asyncio.to_thread(_start, folder, source, proxy)
        try:
            await asyncio.to_thread(_use, node, chat.url, folder)
            async with _leading_to(node.port, context=_certificate(folder, HOST)) as port:
                yield node, port
        finally:
            await asyncio.to_thread(node.stop)


def _start(folder: Path, source: str, proxy: int) -> RunningNode:
    key = serialization.load_pem_private_key(hubs.SIGNING_KEY.read_bytes(), None).public_key()
    pem = folder / "upstream.pem"
    pem.write_bytes(
        key.public_bytes(
            serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        )
    )
    return RunningNode(
        folder,
        {
            "HEXHUB_URL": f"https://{HOST}",
            "BEHIND_PROXY": "127.0.0.1",
            "HEXHUB_BACKUP_DIR": str(folder / "backups"),
            "HEXHUB_BACKUP_PASSPHRASE": PASSWORD,
            # The machine's own CA certificates could cause a finding.
            "SSL_CERT_FILE": str(folder / f"{HEXPM}.pem"),
            "SSL_CERT_DIR": str(folder),
            "HEXHUB_README_PICTURES": "false",
            "UPSTREAM_ENABLED": "true",
            "HTTPS_PROXY": f"http://127.0.0.1:{proxy}",
            "HEXHUB_UPSTREAM_CA_FILE": str(folder / f"{HEXPM}.pem"),
            "UPSTREAM_API_URL": source + "/api",
            "UPSTREAM_BUILDS_URL": source,
            "UPSTREAM_PUBLIC_KEY_FILE": str(pem),
            "RATE_LIMITS": "false",
        },
    )


def _use(node: RunningNode, chat: str, folder: Path) -> None:
    """Simulate a day's activity: fetches, lock file uploads, rules and an approval request."""
    mara = node.create_key("mara", "api", "repositories", name="laptop")
    tomas = node.create_key("tomas", "api", name="laptop")
    node.command("key", "create", "ci", "--org", "acme", "--permission", "repository:acme")
    for path in (
        "packages/plug",
        "packages/mime",
        "packages/telemetry",
        "packages/plug_crypto",
        "tarballs/mime-2.0.7.tar",
        "tarballs/telemetry-1.4.1.tar",
        "tarballs/plug_crypto-2.1.1.tar",
        "tarballs/plug-1.18.2.tar",
        "tarballs/plug-1.19.2.tar",
    ):
        assert node.request("GET", f"/repo/{path}", key=mara).status == 200, path
    for file, value, command in (
        ("policy.json", POLICY, ("policy", "put", "acme", "strict")),
        ("advisory.json", ADVISORY, ("advisory", "import")),
    ):
        (folder / file).write_text(json.dumps(value))
        node.command(*command, str(folder / file))
    releases = {"plug": "1.19.2", "mime": "2.0.7", "acme/acme_ui": "2.0.1"}
    for project, more in (("shop", {"tide": "0.4.0"}), ("warehouse", {})):
        path = f"/api/orgs/acme/projects/{project}/lock?ref=main"
        sent = node.request("PUT", path, key=mara, body=mix_lock(releases | more))
        assert sent.status in (200, 201), sent.body
    node.command("org", "publishing", "acme", "--approvals", "1")
    ledger = next(each for each in PUBLISHED if each.name == "ledger")
    waits = Example(
        "ledger",
        ledger.description,
        (*ledger.releases, ("1.3.0", 0)),
        {**ledger.needs, "tide": "~> 0.5"},
        "acme",
    )
    response = node.publish(waits.tarball("1.3.0"), tomas, "acme")
    assert response.status in (200, 201, 202), response.body
    for words in (
        "user admin tomas",
        "rules cooldown 7d",
        "rules advisory high",
        "rules deny left_pad",
        "rules license deny AGPL-*",
        "retention set acme --keep 20 --keep-days 90",
        "quota set acme --bytes 10G",
        "package reserve acme_*",
        "publisher add acme/acme_ui --claim repository=acme/acme_ui --workflow publish.yml",
        f"hook add {chat} --event release.*",
    ):
        node.command(*words.split())
    node.operator("GET", "/findings?renew=true")
