"""The server's HTTP client: proxies, TLS, redirects, credentials, SSRF protection and size limits.

It requests uncompressed bodies and never decodes one, stores no cookies, and ignores `.netrc`.

A URL from an operator may be private. A URL from a user must be public, and the check applies to
the IP address that is connected to, because DNS may change between a check and the connection.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any

from aiohttp import (
    ClientHttpProxyError,
    ClientResponse,
    ClientSession,
    ClientTimeout,
    DummyCookieJar,
    TCPConnector,
)
from aiohttp.abc import AbstractResolver, ResolveResult
from aiohttp.client_proto import ResponseHandler
from aiohttp.resolver import ThreadedResolver
from cachetools import LRUCache
from yarl import URL

from hexhub.formats.network import retry_after
from hexhub.runtime.outbound import trust_store
from hexhub.runtime.outbound.proxies import proxy_for

CONNECT_S = 3.0
REDIRECTS = frozenset({301, 302, 303, 307, 308})
ORIGINS_MAX = 256


class NotAllowed(Exception):
    """The URL's scheme, port or IP address is not allowed."""


class NotPublic(OSError):
    """A host name has no allowed IP address. aiohttp wraps this error in a `ClientError`."""


class TooLarge(Exception):
    """The response exceeds the size limit."""


class TooManyRedirects(Exception):
    """The server sent more redirects than the request allows."""


EMBEDDING = tuple(
    ipaddress.IPv6Network(each)
    for each in (
        "::/96",
        "::ffff:0:0/96",
        "64:ff9b::/96",
        "64:ff9b:1::/48",
        "2001::/32",
        "2002::/16",
    )
)
"""IPv6 ranges that embed an IPv4 address."""
METADATA_V6 = ipaddress.IPv6Network("fd00:ec2::/32")
"""The instance metadata service of AWS, whose IPv6 address is not link-local."""


class FilteringResolver(AbstractResolver):
    """DNS resolver that returns only allowed IP addresses."""

    def __init__(self, allowed: Callable[[str], bool]) -> None:
        self._allowed = allowed
        self._resolver = ThreadedResolver()

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_UNSPEC
    ) -> list[ResolveResult]:
        """Resolve a host to its allowed addresses. Raises NotPublic if there are none."""
        found = await self._resolver.resolve(host, port, family)
        public = [each for each in found if self._allowed(each["host"])]
        if not public:
            raise NotPublic(f"{host} does not resolve to a public address")
        return public

    async def close(self) -> None:
        await self._resolver.close()


def is_public(address: str) -> bool:
    """Whether an IP address is global unicast and does not embed an IPv4 address."""
    try:
        found = ipaddress.ip_address(address.partition("%")[0])
    except ValueError:
        return False
    if isinstance(found, ipaddress.IPv6Address) and any(found in each for each in EMBEDDING):
        return False
    return found.is_global and not found.is_multicast


def is_not_link_local(address: str) -> bool:
    """Whether an IP address is one that an administrator may configure: no metadata service."""
    try:
        found = ipaddress.ip_address(address.partition("%")[0])
    except ValueError:
        return False
    if isinstance(found, ipaddress.IPv6Address):
        if found in METADATA_V6:
            return False
        if found != ipaddress.IPv6Address("::1") and any(found in each for each in EMBEDDING):
            found = found.sixtofour or ipaddress.IPv4Address(found.packed[-4:])
    return not (found.is_link_local or found.is_multicast or found.is_unspecified)


def redirect_target(url: URL, location: str) -> URL:
    """Resolve a `Location`. A signed URL's path and query must not be encoded again."""
    target = url.join(URL(location))
    if not all("!" <= each <= "~" for each in location):
        return target
    exact = url.join(URL(location, encoded=True))
    return URL.build(
        scheme=target.scheme,
        authority=target.raw_authority,
        path=exact.raw_path,
        query_string=exact.raw_query_string,
        encoded=True,
    )


def is_ip_literal(host: str) -> bool:
    """Whether a host is an IP address in any notation, such as `127.1`."""
    return ":" in host or host.rpartition(".")[2][:1] in tuple("0123456789")


class _DrainingHandler(ResponseHandler):
    """Parses the chunks that aiohttp holds back for a slow reader, before it handles a close.

    TLS reports a close even while reading is paused, and aiohttp would discard those chunks.
    """

    _is_draining = False

    def pause_reading(self) -> None:
        if not self._is_draining:
            super().pause_reading()

    def connection_lost(self, exc: BaseException | None) -> None:
        self._is_draining = True
        if self._reading_paused:
            self.resume_reading()
        super().connection_lost(exc)


class Client:
    """HTTP client with a total timeout per request.

    `at_once` limits the connections; 0 is unlimited.
    `allowed` and `ports` restrict destination IP addresses and ports; None allows all.
    A proxy resolves the name again, possibly to a private address. With `proxy_https_only`, only
    HTTPS requests use it, since a private server has no certificate for the user's host name.
    """

    def __init__(
        self,
        *,
        user_agent: str,
        time_s: float,
        at_once: int = 4,
        ca_file: Path | None = None,
        allowed: Callable[[str], bool] | None = None,
        ports: tuple[int, ...] | None = None,
        proxy_https_only: bool = False,
        select_proxy: Callable[[str], str | None] = proxy_for,
    ) -> None:
        self._user_agent = user_agent
        self._time_s = time_s
        self._at_once = at_once
        self._ca_file = ca_file
        self._allowed = allowed
        self._ports = ports
        self._proxy_https_only = proxy_https_only
        self._select_proxy = select_proxy
        self._tls: ssl.SSLContext | None = None
        self._loading_tls = asyncio.Lock()
        self._proxies: LRUCache[tuple[str, str], str | None] = LRUCache(ORIGINS_MAX)
        self._sessions: dict[bool, ClientSession] = {}

    @contextlib.asynccontextmanager
    async def open(
        self,
        method: str,
        url: URL | str,
        *,
        redirects: int = 0,
        headers: Mapping[str, str] | None = None,
        on_redirect: Callable[[URL], None] = lambda target: None,
        **options: Any,
    ) -> AsyncIterator[ClientResponse]:
        """Yield the response, body unread. Raises NotAllowed, ClientError, OSError, ValueError.

        By default, a redirect is returned like any other response. With `redirects`, that many are
        followed, and a further one raises TooManyRedirects. Each target is checked and proxied like
        the first URL. `Authorization` is not sent once a redirect has left the origin.
        """
        url, headers = URL(url), headers or {}
        for _ in range(redirects + 1):
            session, proxy = await self._route(url)
            with _hiding_proxy_credentials():
                response = await session.request(
                    method,
                    url,
                    headers=headers,
                    allow_redirects=False,
                    proxy=proxy,
                    ssl=self._tls or True,
                    **options,
                )
            async with response:
                location = response.headers.get("Location")
                if not redirects or response.status not in REDIRECTS or location is None:
                    yield response
                    return
            target = redirect_target(url, location)
            if (target.scheme, target.host, target.port) != (url.scheme, url.host, url.port):
                headers = {k: v for k, v in headers.items() if k.lower() != "authorization"}
            on_redirect(target)
            url = target
        raise TooManyRedirects

    async def _route(self, url: URL) -> tuple[ClientSession, str | None]:
        """Check a URL, and return the session and the proxy for it."""
        self._check(url)
        proxy = None if self._proxy_https_only and url.scheme != "https" else self._proxy(url)
        if proxy is not None:
            _check_proxy_url(proxy)
            await self._check_resolved(url)
        if self._tls is None and (url.scheme == "https" or proxy is not None):
            async with self._loading_tls:
                if self._tls is None:
                    self._tls = await asyncio.to_thread(trust_store.client_context, self._ca_file)
        return self._session(proxied=proxy is not None), proxy

    def _proxy(self, url: URL) -> str | None:
        """Memoized, because a lookup scans the whole environment twice."""
        origin = (url.scheme, url.raw_authority)
        if origin not in self._proxies:
            self._proxies[origin] = self._select_proxy(str(url))
        return self._proxies[origin]

    async def get(self, url: URL | str, size_max: int, **options: Any) -> tuple[int, bytes]:
        """Return the status and body. Raises TooLarge and the errors of `open`."""
        async with self.open("GET", url, **options) as response:
            return response.status, await read(response, size_max)

    def _check(self, url: URL) -> None:
        host = (url.host or "").strip("[]")
        fine = url.scheme in ("http", "https") and bool(host)
        fine = fine and (self._ports is None or url.port in self._ports)
        # IP literals bypass the resolver, so check them here.
        if self._allowed and is_ip_literal(host):
            fine = fine and self._allowed(host)
        if not fine:
            raise NotAllowed(f"requests to {url.host} are not allowed")

    async def _check_resolved(self, url: URL) -> None:
        """Reject a name with a private address. Unresolvable names are left to the proxy."""
        if self._allowed is None:
            return
        resolver = ThreadedResolver()
        with contextlib.suppress(socket.gaierror):
            found = await resolver.resolve(url.host or "", url.port or 0, socket.AF_UNSPEC)
            if not all(self._allowed(each["host"]) for each in found):
                raise NotAllowed(f"{url.host} resolves to a non-public address")

    def _session(self, *, proxied: bool) -> ClientSession:
        """Return the direct or the proxied session. The proxy itself may have a private address."""
        if proxied not in self._sessions:
            guarded = self._allowed is not None and not proxied
            resolver = FilteringResolver(self._allowed) if self._allowed and guarded else None
            connector = TCPConnector(limit=self._at_once, resolver=resolver)
            loop = asyncio.get_running_loop()
            connector._factory = partial(_DrainingHandler, loop=loop)  # type: ignore[assignment]
            self._sessions[proxied] = ClientSession(
                connector=connector,
                cookie_jar=DummyCookieJar(),
                auto_decompress=False,
                timeout=ClientTimeout(total=self._time_s, sock_connect=CONNECT_S),
                headers={"User-Agent": self._user_agent, "Accept-Encoding": "identity"},
            )
        return self._sessions[proxied]

    async def close(self) -> None:
        """Close the outbound HTTP connections."""
        for session in self._sessions.values():
            await session.close()


def _check_proxy_url(proxy: str) -> None:
    """Raise ValueError without quoting the URL, as aiohttp would. It may contain a password."""
    with contextlib.suppress(ValueError):
        if URL(proxy).host:
            return
    raise ValueError("the proxy's URL is invalid; check HTTPS_PROXY, HTTP_PROXY and ALL_PROXY")


@contextlib.contextmanager
def _hiding_proxy_credentials() -> Iterator[None]:
    """Remove the password from a proxy's refusal, whose text reaches logs and clients."""
    try:
        yield
    except ClientHttpProxyError as error:
        info = error.request_info
        headers = info.headers.copy()
        headers.clear()
        info = info._replace(headers=type(info.headers)(headers), real_url=info.real_url.origin())
        raise ClientHttpProxyError(info, (), status=error.status, message=error.message) from None


def retry_after_s(response: ClientResponse, now: datetime) -> float | None:
    """Parse the Retry-After header, given in seconds or as a date; None if it is invalid."""
    return retry_after.parse(response.headers.get("Retry-After", ""), now)


async def read(response: ClientResponse, size_max: int) -> bytes:
    """Read the body. Raises TooLarge as soon as it exceeds `size_max`."""
    body = bytearray()
    async for piece in response.content.iter_chunked(64 * 1024):
        body += piece
        if len(body) > size_max:
            raise TooLarge(f"more than {size_max} bytes")
    return bytes(body)
