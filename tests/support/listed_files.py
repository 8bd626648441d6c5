"""Downloads every file that a repository lists, and verifies its signature or checksum."""

import asyncio
import random
import time
from dataclasses import dataclass, field
from hashlib import sha256

import uvloop
from aiohttp import ClientSession

from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import envelope, registry as wire

CONNECTIONS = 16
PAYLOAD_MAX = 1 << 26


@dataclass
class Report:
    """`files` and `cpu_s` cover the entries and tarballs, and not the list."""

    files: int = 0
    faults: list[str] = field(default_factory=list)
    cpu_s: float = 0.0


def check(url, public_key, *, sample=None):
    """Check all packages, or a `sample` of that many. Raises Malformed for a wrong signature."""
    return uvloop.run(_check(url, signing_key.load_public_key(public_key.encode()), sample))


async def _check(url, key, sample):
    report = Report()

    async def download(path):
        async with session.get(f"{url}/{path}", allow_redirects=False) as response:
            body = await response.read()
        if response.status != 200:
            report.faults.append(f"{path}: status {response.status}")
            return None
        return body

    async def read_signed(path, decode):
        body = await download(path)
        return body and decode(envelope.unseal(body, key, size_max=PAYLOAD_MAX))

    async def check_package(listed):
        report.files += 1 + len(listed.versions)
        if not (package := await read_signed(f"packages/{listed.name}", wire.decode_package)):
            return
        checksums = {each.version: each.outer_checksum for each in package.releases}
        for version in listed.versions:
            body = await download(path := f"tarballs/{listed.name}-{version}.tar")
            if body is not None and sha256(body).digest() != checksums.get(version):
                report.faults.append(f"{path}: the entry has another checksum, or none")

    async def work():
        for listed in queue:
            await check_package(listed)

    async with ClientSession(auto_decompress=False) as session:
        if versions := await read_signed("versions", wire.decode_versions):
            count = min(sample or len(versions.packages), len(versions.packages))
            queue = iter(random.Random(0).sample(versions.packages, count))
            del versions  # the garbage collector would traverse it during the measurement
            began = time.process_time()
            await asyncio.gather(*(work() for _ in range(CONNECTIONS)))
            report.cpu_s = time.process_time() - began
    return report
