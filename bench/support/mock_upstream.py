"""A signed upstream of hex.pm's size with an adjustable delay, in a process of its own."""

from __future__ import annotations

import asyncio
import hashlib
import multiprocessing
import random
import time
import urllib.request
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from multiprocessing.sharedctypes import Synchronized
from zlib import crc32

import msgpack
from aiohttp import web
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

from bench.support import nodes
from hexhub.formats.packages import tarball
from hexhub.formats.repository import registry as wire
from tests.support import packages

LISTED = 25_000
VERSION = "1.0.0"
"""The newest version of each package, and the only one with a tarball."""
OLDER = tuple(f"0.{minor}.0" for minor in range(9))
PUBLISHED = datetime(2024, 1, 1, tzinfo=UTC)
TARBALL_SIZE = 20_000
FRESHNESS = "x-hex-freshness"
FRESHNESS_SIZE = 200
DISCONNECT = "/disconnect"
PUBLISH = "/publish"


@dataclass(frozen=True)
class MockUpstream:
    """A running upstream. `delay_s` and `requests` are shared with its process."""

    url: str
    delay_s: Synchronized[float]
    requests: Synchronized[int]

    def disconnect(self) -> None:
        """Close the idle connections, so that every client needs new handshakes."""
        urllib.request.urlopen(self.url + DISCONNECT, timeout=60).close()

    def publish(self, files: Mapping[str, bytes]) -> None:
        """Add or replace files."""
        urllib.request.urlopen(self.url + PUBLISH, msgpack.packb(files), timeout=60).close()


def build(
    names: Sequence[str], with_advisory: Collection[str], key: RSAPrivateKey
) -> dict[str, bytes]:
    """Return the upstream's files by path. The lists also name packages that have no files."""
    rng, files = random.Random(1), {}
    advisory = wire.Advisory("GHSA-0000", "A flaw", "https://example.org", "https://example.org")
    for name in names:
        content = packages.mix_project(name, VERSION)
        content["priv/data"] = rng.randbytes(TARBALL_SIZE)
        body = packages.tarball(name, VERSION, content)
        files[f"/tarballs/{name}-{VERSION}.tar"] = body
        flagged = name in with_advisory
        releases = [
            wire.RegistryRelease(
                version,
                rng.randbytes(32),
                rng.randbytes(32),
                advisory_indexes=(0,) if flagged and version == OLDER[0] else (),
                published_at=PUBLISHED,
            )
            for version in OLDER
        ]
        inner, outer = tarball.read_metadata(body).inner_checksum, hashlib.sha256(body).digest()
        releases.append(wire.RegistryRelease(VERSION, inner, outer, published_at=PUBLISHED))
        package = wire.RegistryPackage(name, "hexpm", tuple(releases), (advisory,) * flagged)
        files[f"/packages/{name}"] = wire.seal(wire.encode_package(package), key)
    entries = [
        wire.VersionsEntry(name, (*OLDER, VERSION), with_advisories=(0,) * (name in with_advisory))
        for name in names
    ]
    return files | build_lists(entries, key)


def build_lists(
    listed: Sequence[wire.VersionsEntry], key: RSAPrivateKey, others: int = LISTED
) -> dict[str, bytes]:
    """Return `/names` and `/versions` with these packages, and with others that have no files."""
    rng, files, entries = random.Random(1), {}, list(listed)
    for _ in range(others):
        versions = {f"{rng.randrange(2)}.{rng.randrange(9)}.{rng.randrange(5)}" for _ in range(11)}
        entries.append(wire.VersionsEntry(f"other_{rng.getrandbits(40):x}", (*sorted(versions),)))
    entries.sort(key=lambda entry: entry.name)
    dated = (
        wire.NamesEntry(
            entry.name, PUBLISHED + timedelta(seconds=crc32(entry.name.encode()) % 10**7)
        )
        for entry in entries
    )
    files["/names"] = wire.seal(wire.encode_names("hexpm", dated), key)
    files["/versions"] = wire.seal(wire.encode_versions("hexpm", entries), key)
    return files


def _freshness_header(path: str) -> str:
    """Mirrors do not decode the header, so the mock spends no CPU time on a signature."""
    return f"{time.monotonic()};{path};".ljust(FRESHNESS_SIZE, "A")


def is_issued_since(header: str, path: str, since: float) -> bool:
    """Whether the mock issued a freshness header for this path after a monotonic time."""
    issued, _, rest = header.partition(";")
    return rest.startswith(f"{path};") and float(issued) >= since


@contextmanager
def serving(
    files: Mapping[str, bytes], delay_s: float, *, freshness: bool = False, handshakes: bool = False
) -> Iterator[MockUpstream]:
    """Serve the files on loopback, with ETags, and optionally with freshness headers.

    With `handshakes`, a connection's first response takes two more delays, as for TCP and TLS.
    """
    fork, port = multiprocessing.get_context("fork"), nodes.free_port()
    upstream = MockUpstream(
        f"http://127.0.0.1:{port}", fork.Value("d", delay_s), fork.Value("i", 0)
    )
    process = fork.Process(
        target=_serve, args=(files, upstream, port, freshness, handshakes), daemon=True
    )
    process.start()
    try:
        yield upstream
    finally:
        process.kill()
        process.join()


def _etags(files: Mapping[str, bytes]) -> dict[str, str]:
    return {path: f'"{hashlib.sha256(body).hexdigest()[:32]}"' for path, body in files.items()}


def _serve(
    files: Mapping[str, bytes], upstream: MockUpstream, port: int, freshness: bool, handshakes: bool
) -> None:
    served, tags = dict(files), _etags(files)
    idle: set[asyncio.Transport | None] = set()

    async def respond(request: web.Request) -> web.Response:
        if request.path == DISCONNECT:
            for transport in filter(None, idle):
                transport.close()
            idle.clear()
            return web.Response()
        upstream.requests.value += 1
        round_trips = 3 if handshakes and request.transport not in idle else 1
        idle.discard(request.transport)
        await asyncio.sleep(round_trips * upstream.delay_s.value)
        idle.add(request.transport)
        if request.path not in served:
            return web.Response(status=404)
        headers = {"ETag": tags[request.path]}
        if freshness and request.path.startswith(("/packages/", "/names", "/versions")):
            headers[FRESHNESS] = _freshness_header(request.path)
        if request.headers.get("If-None-Match") == headers["ETag"]:
            return web.Response(status=304, headers=headers)
        return web.Response(body=served[request.path], headers=headers)

    async def publish(request: web.Request) -> web.Response:
        served.update(added := msgpack.unpackb(await request.read()))
        tags.update(_etags(added))
        return web.Response()

    application = web.Application(client_max_size=0)
    application.router.add_post(PUBLISH, publish)
    application.router.add_get("/{path:.*}", respond)
    web.run_app(application, host="127.0.0.1", port=port, print=None, backlog=1024, access_log=None)
