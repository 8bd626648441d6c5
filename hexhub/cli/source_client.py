"""Client for importing from another Hex server: its signed registry, tarballs and API.

Responses are limited in size, and transient failures are retried. Names, versions, checksums and
retirements are verified with the repository's public key. Owners and documentation are unsigned.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, urlsplit

import aiohttp
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from yarl import URL

from hexhub import __version__, trust_store
from hexhub.config.values import http_url
from hexhub.errors import Malformed
from hexhub.formats import envelope, registry, signing_key
from hexhub.formats.registry_values import RegistryPackage

TRIES = 4
WAIT_S = 1.0
WAIT_MAX_S = 30.0
CONNECT_S, SILENCE_S = 15.0, 60.0
RESOURCE_SIZE_MAX = 64 << 20
FILE_SIZE_MAX = 64 << 20
JSON_SIZE_MAX = 16 << 20
PEM_SIZE_MAX = 64 << 10
ABSENT = (403, 404, 410)
RETRY_STATUSES = (408, 429, 500, 502, 503, 504)


class SourceUnavailable(Exception):
    """The source server is unreachable or returned an unexpected response."""


@dataclass(frozen=True, slots=True)
class SourceLocation:
    """The location of a source repository. Its registry must be signed for `repository`.

    URLs have no trailing slash. `key` is the value of the Authorization header.
    """

    registry_url: str
    api_url: str
    repository: str
    organization: str | None
    key: str | None

    @property
    def tree(self) -> str:
        """The base URL of the registry."""
        return _below(self.registry_url, self.organization)

    @property
    def api(self) -> str:
        """The base URL of packages in the API."""
        return _below(self.api_url, self.organization)


def _below(url: str, organization: str | None) -> str:
    return f"{url}/repos/{_quoted(organization)}" if organization else url


def _quoted(text: str | None) -> str:
    return quote(text or "", safe="")


def validate_url(url: str, *, key: bool) -> str:
    """Normalize a URL. Raises ValueError if it is invalid or would expose the API key."""
    url = http_url(url)
    parts = urlsplit(url)
    local = parts.hostname in ("localhost", "127.0.0.1", "::1")
    if key and parts.scheme != "https" and not local:
        raise ValueError("must be https: the key would be sent unencrypted")
    return url


class SourceClient:
    """Reads a source repository. Raises SourceUnavailable, or Malformed for invalid data."""

    def __init__(self, session: aiohttp.ClientSession, place: SourceLocation) -> None:
        self._session = session
        self.place = place
        self.key: RSAPublicKey | None = None

    async def trust(self, pem: bytes | None, fingerprint: str | None) -> str:
        """Use this public key, or the one that the server offers. Returns its fingerprint.

        Raises Malformed if the key is invalid or its fingerprint does not match.
        """
        if pem is None:
            pem = await self._get(f"{self.place.registry_url}/public_key", PEM_SIZE_MAX)
        if pem is None:
            raise SourceUnavailable(
                "the server has no /public_key: specify the key with --public-key"
            )
        self.key = signing_key.load_public_key(pem)
        seen = signing_key.fingerprint(self.key)
        if fingerprint is not None and seen != fingerprint:
            raise Malformed(f"the public key is {seen}, not {fingerprint}")
        return seen

    async def names(self) -> list[str]:
        """Every package of the repository, verified with its key."""
        payload = await self._signed("names")
        if payload is None:
            raise SourceUnavailable("there is no such repository, or the key may not read it")
        names = registry.decode_names(payload)
        self._same(names.repository)
        return [entry.name for entry in names.packages]

    async def package(self, name: str) -> RegistryPackage | None:
        """The registry's entry of a package; None when there is no such package."""
        payload = await self._signed(f"packages/{_quoted(name)}")
        if payload is None:
            return None
        package = registry.decode_package(payload)
        self._same(package.repository)
        if package.name != name:
            raise Malformed(f"the registry returned a different package: {package.name}")
        return package

    async def tarball(self, name: str, version: str) -> bytes | None:
        """The tarball of a release, not verified yet."""
        path = f"tarballs/{_quoted(name)}-{_quoted(version)}.tar"
        return await self._get(f"{self.place.tree}/{path}", FILE_SIZE_MAX)

    async def docs(self, name: str, version: str) -> bytes | None:
        """The documentation of a release; None when there is none."""
        path = f"docs/{_quoted(name)}-{_quoted(version)}.tar.gz"
        return await self._get(f"{self.place.tree}/{path}", FILE_SIZE_MAX)

    async def owners(self, name: str) -> list[tuple[str, str]] | None:
        """Return each owner's username and level, or None if they are not available."""
        body = await self._get(
            f"{self.place.api}/packages/{_quoted(name)}/owners", JSON_SIZE_MAX, refused=(401,)
        )
        if body is None:
            return None
        try:
            rows = json.loads(body)
        except (ValueError, RecursionError):
            return None
        if not isinstance(rows, list):
            return None
        return [
            (str(row["username"]), str(row.get("level") or "full"))
            for row in rows
            if isinstance(row, dict) and row.get("username")
        ]

    def _same(self, repository: str) -> None:
        if repository != self.place.repository:
            raise Malformed(
                f"the registry is signed for {repository!r}, not {self.place.repository!r}"
            )

    async def _signed(self, path: str) -> bytes | None:
        assert self.key is not None
        body = await self._get(f"{self.place.tree}/{path}", RESOURCE_SIZE_MAX)
        if body is None:
            return None
        return await asyncio.to_thread(envelope.unseal, body, self.key, size_max=RESOURCE_SIZE_MAX)

    async def _get(self, url: str, size_max: int, refused: tuple[int, ...] = ()) -> bytes | None:
        """Return the response body, or None if not found. Retries transient failures."""
        headers = {"Accept": "application/json"} if size_max == JSON_SIZE_MAX else {}
        if self.place.key is not None:
            headers["Authorization"] = self.place.key
        reason = ""
        for attempt in range(TRIES):
            if attempt:
                await asyncio.sleep(min(WAIT_S * 2 ** (attempt - 1), WAIT_MAX_S))
            try:
                async with self._session.get(URL(url, encoded=True), headers=headers) as answer:
                    if answer.status == 200:
                        return await _read_limited(answer, size_max)
                    if answer.status in (*ABSENT, *refused):
                        return None
                    reason = f"HTTP {answer.status} for {urlsplit(url).path}"
                    if answer.status not in RETRY_STATUSES:
                        break
            except (aiohttp.ClientError, TimeoutError, OSError) as error:
                reason = str(error) or type(error).__name__
        raise SourceUnavailable(f"the request to {urlsplit(url).netloc} failed: {reason}")


async def _read_limited(answer: aiohttp.ClientResponse, size_max: int) -> bytes:
    body = bytearray()
    async for piece in answer.content.iter_chunked(1 << 16):
        body += piece
        if len(body) > size_max:
            raise Malformed(f"{answer.url.path} is more than {size_max} bytes")
    return bytes(body)


@asynccontextmanager
async def connect_source(
    place: SourceLocation, ca_file: Path | None
) -> AsyncIterator[SourceClient]:
    """Open a client for the source, honoring the proxy environment variables."""
    context = trust_store.client_context(ca_file)
    timeout = aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_S, sock_read=SILENCE_S)
    async with aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(limit=8, ssl=context),
        timeout=timeout,
        trust_env=True,
        # Registry resources are gzip files, which envelope.unseal decompresses.
        auto_decompress=False,
        headers={"User-Agent": f"HexHub/{__version__} (import)"},
    ) as session:
        yield SourceClient(session, place)
