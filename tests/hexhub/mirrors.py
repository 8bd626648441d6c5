"""Two hubs: an upstream with its own signing key, and its mirror."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric import rsa

from hexhub.formats.crypto import signing_key
from tests.hexhub import faults, hubs
from tests.hexhub.faults import Faults
from tests.hexhub.hubs import Person, TestHub
from tests.support.packages import tarball
from tests.support.polling import eventually


@dataclass(frozen=True)
class Pair:
    """A mirror, its upstream, the fault proxy between them, and a publisher on each."""

    upstream: TestHub
    between: Faults
    hub: TestHub
    author: Person
    """The publisher on the upstream."""
    mara: Person
    """The publisher on the mirror."""
    key_file: Path

    async def publish(
        self, name: str, version: str, files: dict[str, bytes] | None = None
    ) -> bytes:
        """Publish to the upstream, and return the tarball."""
        body = tarball(name, version, files or {"README.md": f"{name} {version}".encode()})
        response = await self.author.publish(body)
        assert response.status in (200, 201), response.body
        return body

    async def cache_names(self) -> None:
        """Store the upstream's current names, which the first request for a package needs."""
        mirror = self.hub.hub.mirror
        await mirror.verified.entries("names", self.hub.hub.now())
        await eventually(
            lambda: not mirror.cache.under_way and not mirror.cache.storer.writer.pending
        )
        await mirror.index.flush()

    def shorten_wait(self) -> None:
        """Wait only a second for an upstream that the test makes unresponsive."""
        client = self.hub.hub.mirror.upstream
        client.adjust(replace(client.settings, wait_s=1))

    async def get(self, path: str, **headers: str) -> hubs.Response:
        """Send an anonymous request to the mirror."""
        return await self.hub.nobody.get(path, **headers)


@asynccontextmanager
async def mirroring(
    folder: Path, keys: tuple[Path, Path], *, use_cache: bool = False, **settings: str
) -> AsyncIterator[Pair]:
    """A mirror with these settings, and without pauses between its retries.

    The response cache is disabled unless `use_cache` is set.
    """
    async with (
        hubs.running(folder / "upstream", signing_key_file=str(keys[0])) as upstream,
        faults.fault_proxy(upstream.url) as between,
        hubs.running(
            folder / "hub",
            serving_mode="hot" if use_cache else "cold",
            **mirror_settings(between, keys) | settings,
        ) as hub,
    ):
        author = await upstream.user("author")
        mara = await hub.user("mara")
        yield Pair(upstream, between, hub, author, mara, keys[1])


def mirror_settings(between: Faults, keys: tuple[Path, Path]) -> dict[str, Any]:
    return {
        "upstream_enabled": "true",
        "upstream_url": between.url,
        "upstream_repo_url": between.url,
        "upstream_api_url": between.url + "/api",
        "upstream_builds_url": between.url,
        "upstream_public_key_file": str(keys[1]),
        "upstream_retry_delay": "1",
    }


def make_keys(folder: Path) -> tuple[Path, Path]:
    """Write a new private and public key to a folder, and return their paths."""
    key = rsa.generate_private_key(65537, 2048)
    private, public = folder / "private.pem", folder / "public.pem"
    private.write_bytes(signing_key.private_key_pem(key))
    public.write_bytes(signing_key.public_key_pem(key))
    return private, public
