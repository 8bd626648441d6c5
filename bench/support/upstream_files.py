"""Builds packages of equal size and lists of hex.pm's size, for `generated_upstream.serving_files`."""

from __future__ import annotations

import hashlib
import random
from collections.abc import Collection, Sequence
from datetime import UTC, datetime, timedelta
from zlib import crc32

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

from hexhub.formats.packages import tarball
from hexhub.formats.repository import envelope, registry as wire
from scripts.signing_chain import SigningChain
from tests.support import packages

LISTED = 25_000
VERSION = "1.0.0"
"""The newest version of each package, and the only one with a tarball."""
OLDER = tuple(f"0.{minor}.0" for minor in range(9))
PUBLISHED = datetime(2024, 1, 1, tzinfo=UTC)
TARBALL_SIZE = 20_000


def seal(path: str, payload: bytes, rsa_key: RSAPrivateKey | None) -> bytes:
    """Sign with the mock's key chain. Clients before Hex 2.8, and hubs before 0.13.0, need a key."""
    return SigningChain().seal(path, payload, envelope.sign(payload, rsa_key) if rsa_key else None)


def build(
    names: Sequence[str], with_advisory: Collection[str], key: RSAPrivateKey | None = None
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
        files[f"/packages/{name}"] = seal("/packages/", wire.encode_package(package), key)
    entries = [
        wire.VersionsEntry(name, (*OLDER, VERSION), with_advisories=(0,) * (name in with_advisory))
        for name in names
    ]
    return files | build_lists(entries, key)


def build_lists(
    listed: Sequence[wire.VersionsEntry], key: RSAPrivateKey | None, others: int = LISTED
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
    files["/names"] = seal("/names", wire.encode_names("hexpm", dated), key)
    files["/versions"] = seal("/versions", wire.encode_versions("hexpm", entries), key)
    return files
