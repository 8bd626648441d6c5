"""Client for importing from another Hex server: its signed registry, tarballs and API.

Responses are limited in size, and transient failures are retried. Names, versions, checksums and
retirements are verified with the repository's public key. Owners and documentation are unsigned.
"""

from __future__ import annotations

import asyncio
import base64
import json
import netrc
import os
import sys
import time
import zlib
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TypeVar
from urllib.parse import quote, urlsplit

import aiohttp
import click
import msgspec
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from yarl import URL

from hexhub.cli.common.http_client import create_client, requested_delay_s
from hexhub.cli.common.progress import Progress
from hexhub.cli.imports.source import (
    FILE_SIZE_MAX,
    OwnersHidden,
    SourceUnavailable as SourceUnavailable,
    Unverifiable,
)
from hexhub.clock import SYSTEM_CLOCK
from hexhub.config.values import http_url
from hexhub.errors import BadUpstreamResponse, Malformed, SignatureFailure, Unreachable
from hexhub.formats.crypto import signing_key
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.formats.packages.inflate import inflate
from hexhub.formats.repository import envelope, registry
from hexhub.formats.repository.key_chain import ChainError, Check, VerifiedFile
from hexhub.formats.repository.registry_values import RegistryPackage, Versions
from hexhub.mirror.client import refusal_messages, response_info
from hexhub.mirror.client.organization_key import (
    HEXPM_API,
    HEXPM_REPOSITORY,
    ExchangeFailed,
    OrganizationKey,
)
from hexhub.mirror.client.response_info import ResponseInfo
from hexhub.mirror.signatures import verification
from hexhub.mirror.signatures.root_keys import ConfiguredKeys
from hexhub.mirror.signatures.trust import (
    Trust,
)
from hexhub.runtime.outbound import http_client

TRIES = 4
WAIT_S = 1.0
WAIT_MAX_S = 30.0
SILENT_WAIT_MAX_S = 5.0
PATIENCE_S = 2 * 3600.0
"""The longest that one request of an import waits for a rate limit."""
REDIRECTS = 10
TIMEOUT = aiohttp.ClientTimeout(total=None, sock_connect=15.0, sock_read=60.0)
"""A large download may take any time, as long as it progresses."""
PROBE_TIMEOUT = aiohttp.ClientTimeout(total=15.0)
HUB_HEADERS = (response_info.HUB_HEADER, response_info.RELAY_HEADER)
RESOURCE_SIZE_MAX = 64 << 20
JSON_SIZE_MAX = 16 << 20
PEM_SIZE_MAX = 64 << 10
ABSENT = (403, 404, 410)
RETRY_STATUSES = (408, 429, 500, 502, 503, 504)
GZIP_MAGIC = b"\x1f\x8b"
PAGES_MAX = 1000
ORGANIZATION_ADVICE = "to import private packages, specify --organization NAME and --key-file FILE"
MIRROR_ADVICE = (
    ". Check the public key. A HexHub with a mirror serves its upstream's registry at this URL: "
    f"{ORGANIZATION_ADVICE}; for public ones, use URL/repo and --package NAME"
)

T = TypeVar("T")
OnResponse = Callable[[ResponseInfo], None]


class ApiRelease(msgspec.Struct, frozen=True):
    """A release in the source's API."""

    version: str
    has_docs: bool | None = None


class ApiPackage(msgspec.Struct, frozen=True):
    """A package in the source's API."""

    name: str
    releases: tuple[ApiRelease, ...]


@dataclass(frozen=True, slots=True)
class SourceLocation:
    """The location of a source repository. Its registry must be signed for `repository`.

    Without `repository`, the first signed resource determines the name.
    URLs have no trailing slash. `key` is the value of the Authorization header.
    """

    registry_url: str
    api_url: str
    repository: str | None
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


def _netrc_logins() -> dict[str, str]:
    """Return an Authorization header value for each host in `.netrc`, as mix would send it."""
    try:
        hosts = netrc.netrc(os.environ.get("NETRC") or Path.home() / ".netrc").hosts
    except (OSError, RuntimeError, ValueError, netrc.NetrcParseError):
        return {}
    return {
        host: "Basic " + base64.b64encode(f"{login or account}:{password}".encode()).decode()
        for host, (login, account, password) in hosts.items()
    }


class SourceClient:
    """Reads a source repository. Raises SourceUnavailable, or Malformed for invalid data."""

    def __init__(
        self, client: http_client.Client, place: SourceLocation, patience_s: float
    ) -> None:
        self._client = client
        self._patience_s = patience_s
        self._refusal = ""
        self._has_hub_header = False
        self._announced_until = 0.0
        self._logins = {} if place.key else _netrc_logins()
        api = HEXPM_API if place.registry_url == HEXPM_REPOSITORY else place.api_url
        self._organization_key = (
            OrganizationKey(
                api, place.organization, place.key, SYSTEM_CLOCK, may_lack_exchange=api != HEXPM_API
            )
            if place.organization and place.key
            else None
        )
        self._without_docs: dict[str, set[str]] = {}
        self.repository = place.repository
        self.place = place
        self.key: RSAPublicKey | None = None
        self._trust: Trust | None = None

    async def trust(
        self, pem: bytes | None, fingerprint: str | None, keys: ConfiguredKeys | None = None
    ) -> str:
        """Use this public key, or the one that the server offers. Returns its fingerprint.

        The key of hex.pm, or that of `keys`, selects the root keys instead.
        Raises Malformed if the key is invalid or its fingerprint does not match.
        """
        if pem is None and fingerprint == signing_key.fingerprint(verification.hexpm_key()):
            pem = signing_key.public_key_pem(verification.hexpm_key())  # hex.pm may withdraw it
        if pem is None:
            pem = await self._get(f"{self.place.registry_url}/public_key", PEM_SIZE_MAX)
        if pem is None:
            raise SourceUnavailable(
                "the server has no /public_key: specify the key with --public-key"
            )
        self.key = signing_key.load_public_key(pem)
        keys = keys or ConfiguredKeys(verification.hexpm_key())
        self.use_trust(Trust(self.key, roots=keys.roots_of(self.key)))
        seen = signing_key.fingerprint(self.key)
        if fingerprint is not None and seen != fingerprint:
            raise Malformed(f"the public key is {seen}, not {fingerprint}")
        return seen

    def use_trust(self, trust: Trust) -> None:
        """Verify the registry with these keys. Its key lists stay in memory."""
        self._trust = trust
        trust.connect(self._fetch_key_list, SYSTEM_CLOCK)

    async def names(self) -> list[str]:
        """Every package of the repository, verified with its key."""
        payload = await self._signed("names")
        if payload is None:
            reason = f" (the source reports: {self._refusal})" if self._refusal else ""
            reason += "" if self.place.key else ". For a private one, specify --key-file FILE"
            raise SourceUnavailable(
                f"there is no such repository, or the key may not read it{reason}"
            )
        names = registry.decode_names(payload)
        self._same(names.repository)
        return [entry.name for entry in names.packages]

    async def versions(self) -> Versions | None:
        """The index of all releases; None if the server has none."""
        payload = await self._signed("versions")
        if payload is None:
            return None
        index = registry.decode_versions(payload)
        self._same(index.repository)
        return index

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
        """The documentation of a release; None when there is none. Raises Unverifiable."""
        url = f"{self.place.tree}/docs/{_quoted(name)}-{_quoted(version)}.tar.gz"
        status, body = await self._fetch(url, FILE_SIZE_MAX, gzipped=True)
        if status in (404, 410):
            return None
        # A bucket returns 403 for a missing file too, so only the API can tell.
        if status == 403 and version in await self._versions_without_docs(name):
            return None
        if status != 200:
            raise Unverifiable(f"the source returned {status}: check the key, or use --no-docs")
        return body

    async def _versions_without_docs(self, name: str) -> set[str]:
        if name not in self._without_docs:
            self._without_docs[name] = set()
            with suppress(Unverifiable, SourceUnavailable):
                package = await self._api(f"packages/{_quoted(name)}", ApiPackage)
                lacking = {each.version for each in package.releases if each.has_docs is False}
                self._without_docs[name] = lacking
        return self._without_docs[name]

    async def api_releases(self) -> dict[str, tuple[ApiRelease, ...]]:
        """Return the releases by package that the API lists. Raises Unverifiable."""
        found: dict[str, tuple[ApiRelease, ...]] = {}
        for page in range(1, PAGES_MAX + 1):
            rows = await self._api(f"packages?page={page}", list[ApiPackage])
            if all(row.name in found for row in rows):
                return found
            found |= {row.name: row.releases for row in rows}
        raise Unverifiable(f"the source's API lists more than {PAGES_MAX} pages")

    async def _api(self, path: str, shape: type[T]) -> T:
        url = f"{self.place.api}/{path}"
        status, body = await self._fetch(url, JSON_SIZE_MAX, accept="application/json")
        if status != 200:
            raise Unverifiable(f"the source's API returned {status}")
        try:
            return msgspec.json.decode(body, type=shape)
        except DECODE_ERRORS:
            raise Unverifiable("the source's API returned an unexpected response") from None

    async def owners(self, name: str) -> dict[str, str]:
        """Return each owner's level. Raises Unverifiable."""
        url = f"{self.place.api}/packages/{_quoted(name)}/owners"
        status, body = await self._fetch(url, JSON_SIZE_MAX, accept="application/json")
        if status != 200:
            advice = "check --api and --key-file, or use --no-owners"
            raise OwnersHidden(f"the source's API returned {status}: {advice}")
        with suppress(ValueError, RecursionError, TypeError, KeyError):
            if isinstance(rows := json.loads(body), list):
                return {
                    str(row["username"]).lower(): str(row.get("level") or "full") for row in rows
                }
        raise Unverifiable("the response is not a list of owners: check --api, or use --no-owners")

    async def has_organization(self, name: str) -> bool:
        """Whether the API returns this organization, which requires a member's key."""
        url = f"{self.place.api_url}/orgs/{_quoted(name)}"
        status, body = await self._fetch(url, JSON_SIZE_MAX, accept="application/json")
        with suppress(ValueError, RecursionError, TypeError, KeyError):
            return status == 200 and bool(json.loads(body)["name"] == name)
        return False

    async def needs_credentials(self, name: str) -> bool:
        """Whether an anonymous request for a package's entry is refused."""
        if not (self.place.key or self._logins):
            return False
        url = f"{self.place.tree}/packages/{_quoted(name)}"
        status, body = await self._fetch(url, RESOURCE_SIZE_MAX, gzipped=True, anonymous=True)
        return status != 200 or not body.startswith(GZIP_MAGIC)  # a sign-in page has status 200

    async def has_repository(self, name: str) -> bool:
        """Whether the server has a readable organization of this name."""
        url = f"{_below(self.place.registry_url, name)}/names"
        with suppress(SourceUnavailable, Malformed):
            status, body = await self._fetch(url, RESOURCE_SIZE_MAX, gzipped=True)
            return status == 200 and body.startswith(GZIP_MAGIC)
        return False

    async def is_hexhub(self) -> bool:
        """Whether the server is a HexHub. Before 0.6.0, only its cluster status shows that."""
        if not self._has_hub_header:
            with suppress(
                aiohttp.ClientError, OSError, http_client.NotAllowed, http_client.TooLarge
            ):
                url = f"{self.place.api_url}/cluster/status"
                _, body = await self._client.get(url, JSON_SIZE_MAX, timeout=PROBE_TIMEOUT)
                return b'"quorum"' in body
        return self._has_hub_header

    def _same(self, repository: str) -> None:
        self.repository = self.repository or repository
        if repository != self.repository:
            raise Malformed(f"the registry is signed for {repository!r}, not {self.repository!r}")

    async def _signed(self, path: str) -> bytes | None:
        try:
            found = await self.verified(path)
        except SignatureFailure as error:
            advice = (
                f" ({error.cause}): {error.next_step}" if error.cause else ". Check the public key"
            )
            if self.place.organization is None and await self.is_hexhub():
                advice = MIRROR_ADVICE
            raise Malformed(f"registry resource: bad signature{advice}") from None
        except BadUpstreamResponse as error:
            raise Malformed(str(error)) from None
        except Unreachable as error:
            raise SourceUnavailable(str(error)) from None
        return found.payload if found else None

    async def verified(self, path: str) -> VerifiedFile | None:
        """Return a registry file; None if there is none. Also raises the errors of `Trust.admit`."""
        assert self._trust is not None
        url, infos = f"{self.place.tree}/{path}", list[ResponseInfo]()
        body = await self._get(url, RESOURCE_SIZE_MAX, gzipped=True, on_response=infos.append)
        if body is None:
            return None
        return await self._trust.admit(path, lambda: body, len(body), infos[-1].freshness)

    async def _fetch_key_list(self, path: str) -> bytes:
        """The lists are at the server's root, which an organization's key is not for."""
        url, is_anonymous = f"{self.place.registry_url}/{path}", bool(self.place.organization)
        try:
            status, body = await self._fetch(
                url, PEM_SIZE_MAX * 2, gzipped=True, anonymous=is_anonymous
            )
        except SourceUnavailable as error:
            raise Unreachable(str(error)) from None
        except Malformed as error:
            raise ChainError(Check.UNTRUSTED_KEY_LIST, f"{path}: {error}") from None
        if status != 200:
            problem = f"the upstream returned status {status} for {path}"
            raise ChainError(Check.KEY_LIST_UNAVAILABLE, problem)
        return body

    async def _get(
        self,
        url: str,
        size_max: int,
        *,
        gzipped: bool = False,
        on_response: OnResponse | None = None,
    ) -> bytes | None:
        """Return the response body, or None if not found."""
        status, body = await self._fetch(url, size_max, gzipped=gzipped, on_response=on_response)
        if status != 200 and status not in ABSENT:
            raise _unavailable(url, f"HTTP {status} for {urlsplit(url).path}")
        return body if status == 200 else None

    async def _fetch(
        self,
        url: str,
        size_max: int,
        *,
        gzipped: bool = False,
        accept: str = "*/*",
        anonymous: bool = False,
        on_response: OnResponse | None = None,
    ) -> tuple[int, bytes]:
        """Return the final status and body. Retries transient failures and awaits rate limits."""
        credential = self.place.key or self._logins.get(urlsplit(url).hostname or "")
        headers = {"Accept": accept} | (
            {"Authorization": credential} if credential and not anonymous else {}
        )
        # The API keeps accepting the key, and a token for the repository cannot read it.
        is_repository = url.startswith(f"{self.place.tree}/") and not anonymous
        key = self._organization_key if is_repository else None
        send = partial(key.open, self._client) if key else self._client.open
        failures, attempts, waited_s = 0, 0, 0.0
        while True:
            delay_s: float | None = None
            limited = False
            try:
                async with send(
                    "GET",
                    URL(url, encoded=True),
                    headers=headers,
                    redirects=REDIRECTS,
                    timeout=TIMEOUT,
                ) as response:
                    status = response.status
                    self._has_hub_header |= any(each in response.headers for each in HUB_HEADERS)
                    if on_response is not None:
                        on_response(response_info.describe(response.headers))
                    if status == 200:
                        return status, await _read_body(response, size_max, gzipped=gzipped)
                    if status not in RETRY_STATUSES:
                        sent = response.request_info.headers.get("Authorization", credential)
                        self._refusal = refusal_messages.extract(status, response.headers, sent)
                        return status, b""
                    reason = f"HTTP {status} for {urlsplit(url).path}"
                    limited, delay_s = status == 429, requested_delay_s(status, response.headers)
            except ExchangeFailed as error:
                reason, limited, delay_s = str(error), error.is_rate_limited, error.after_s
            except aiohttp.ClientConnectorCertificateError as error:
                problem = getattr(error.certificate_error, "verify_message", error)
                advice = "for a private certificate authority, specify its CA file"
                raise _unavailable(url, f"invalid certificate ({problem}): {advice}") from None
            except (http_client.NotAllowed, http_client.TooManyRedirects, ValueError):
                raise _unavailable(url, "invalid redirect or proxy URL") from None
            except (aiohttp.ClientError, TimeoutError, OSError) as error:
                reason = str(error) or type(error).__name__
            backoff_s = min(WAIT_S * 2 ** min(attempts, 10), WAIT_MAX_S)
            delay_s = max(delay_s, WAIT_S) if delay_s is not None else backoff_s
            attempts, failures, waited_s = (
                attempts + 1,
                failures + (not limited),
                waited_s + delay_s,
            )
            if failures == TRIES or waited_s > self._patience_s:
                raise _unavailable(url, reason)
            if limited or delay_s > SILENT_WAIT_MAX_S:
                self._announce(url, "rate limited by" if limited else "no response from", delay_s)
            await asyncio.sleep(delay_s)

    def _announce(self, url: str, cause: str, delay_s: float) -> None:
        """Print one line for each wait, however many requests share it."""
        if time.monotonic() >= self._announced_until:
            self._announced_until = time.monotonic() + delay_s
            done = f" ({Progress.reached})" if Progress.reached else ""
            host = urlsplit(url).netloc
            erase_bar = "\r\x1b[K" if sys.stderr.isatty() else ""
            click.echo(f"{erase_bar}{cause} {host}; retrying in {delay_s:.0f} s{done}", err=True)


def _unavailable(url: str, reason: str) -> SourceUnavailable:
    return SourceUnavailable(f"the request to {urlsplit(url).netloc} failed: {reason}")


async def _read_body(response: aiohttp.ClientResponse, size_max: int, *, gzipped: bool) -> bytes:
    """Read a body, which a proxy may have compressed unasked. `gzipped`: the file itself is."""
    try:
        body = await http_client.read(response, size_max)
        if response.headers.get("Content-Encoding", "").lower() not in ("gzip", "x-gzip"):
            return body
        # Some servers label a gzip file as an encoding of its content.
        if gzipped and zlib.decompressobj(envelope.GZIP).decompress(body, 2) != GZIP_MAGIC:
            return body
        too_big = f"more than {size_max} bytes"
        return b"".join(inflate([body], size_max=size_max, too_big=too_big, allow_trailing=True))
    except http_client.TooLarge:
        raise Malformed(f"{response.url.path} is more than {size_max} bytes") from None
    except (zlib.error, Malformed) as error:
        raise Malformed(f"{response.url.path} has an invalid gzip encoding: {error}") from None


@asynccontextmanager
async def connect_source(
    place: SourceLocation, ca_file: Path | None, *, patient: bool = False
) -> AsyncIterator[SourceClient]:
    """Open a client for the source. A `patient` one waits for long rate limits. Raises Failed."""
    client = create_client("import", time_s=PATIENCE_S, ca_file=ca_file)
    try:
        yield SourceClient(client, place, PATIENCE_S if patient else WAIT_MAX_S)
    finally:
        await client.close()
