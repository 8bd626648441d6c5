"""HTTP connections to a hub: TLS, proxies, retries, and errors of the network or a balancer."""

from __future__ import annotations

import ssl
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import count
from urllib.parse import unquote, urlsplit

import urllib3
from urllib3.exceptions import ConnectTimeoutError, HTTPError, ProxyError

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import ConnectionFailed, Failed, NotConnected
from hexhub.cli.common.http_client import (
    RATE_LIMIT_RETRIES,
    RATE_LIMIT_WAIT_MAX_S,
    announce_retry,
    certificate_failure,
    requested_delay_s,
    select_proxy,
    tls_context,
)
from hexhub.cli.common.transfers import Upload
from hexhub.cli.common.transport import CHUNK_SIZE, EXIT_CODES, USER_AGENT, Request, Response
from hexhub.cli.common.urls import require_encryption

CONNECT_TIMEOUT_S = 10.0
RETRY_DELAYS_S = (0.2, 1.0)
POOL_SIZE = 16
READ_METHODS = ("GET", "HEAD")
HEADERS = {"User-Agent": USER_AGENT, "Accept": "application/json"}


class Connection:
    """A thread-safe connection pool for one hub. It never follows a redirect."""

    def __init__(self, url: str, *, ca_file: str | None, allow_http: bool) -> None:
        require_encryption(url, allow_http=allow_http)
        self.url, self.ca_file, self.allow_http = url, ca_file, allow_http
        self._pool = _create_pool(url, ca_file)

    def close(self) -> None:
        """Close the idle connections."""
        self._pool.connection_from_url(self.url).close()

    @contextmanager
    def open(self, request: Request) -> Iterator[Response]:
        """Send a request for a path below the hub's URL. Raises Failed unless the hub responds.

        A read is retried after a connection failure. A write is repeated only after a rate limit
        response, which proves that it was not executed.
        """
        for attempt in count():
            may_retry = attempt < len(RETRY_DELAYS_S) and is_replayable(request)
            with ExitStack() as stack:
                try:
                    response = stack.enter_context(self._send(request))
                except ConnectionFailed:
                    if not may_retry or request.method not in READ_METHODS:
                        raise
                    time.sleep(RETRY_DELAYS_S[attempt])
                    continue
                if response.status != 429:
                    yield response
                    return
                may_wait = attempt < RATE_LIMIT_RETRIES and is_replayable(request)
                self._wait_for_rate_limit(response, may_wait)

    def _wait_for_rate_limit(self, response: Response, may_retry: bool) -> None:
        delay_s = requested_delay_s(429, response.headers)
        if not may_retry or delay_s is None or delay_s > RATE_LIMIT_WAIT_MAX_S:
            reason = response.failure() if is_json(response) else "too many requests"
            when = f"in {delay_s} s" if delay_s else "later"
            raise Failed(f"{self.url} returned 429 ({reason}): retry {when}", ExitCode.UNAVAILABLE)
        announce_retry(self.url, delay_s)
        time.sleep(delay_s)

    @contextmanager
    def _send(self, request: Request) -> Iterator[Response]:
        if {".", ".."} & set(request.path.split("/")):
            # URL normalization would turn a name such as ".." into a request for another route.
            raise Failed("not found", ExitCode.NOT_FOUND)
        payload, headers = request.encode()
        timeout = urllib3.Timeout(
            # urllib3 applies the connect timeout to sending the body as well.
            connect=CONNECT_TIMEOUT_S if request.content is None else request.timeout_s,
            read=request.timeout_s,
        )
        with self._network_errors(request):
            raw = self._pool.urlopen(
                request.method,
                self.url + request.target,
                body=payload,
                headers=HEADERS | headers,
                timeout=timeout,
                redirect=False,
                retries=False,
                preload_content=False,
            )
        try:
            received = {name.lower(): value for name, value in raw.headers.itermerged()}
            response = Response(raw.status, received, self._read(request, raw))
            self._reject_foreign_response(request, response)
            yield response
        finally:
            raw.close()  # a fully read response has already returned its connection to the pool
            raw.release_conn()

    def _read(self, request: Request, raw: urllib3.BaseHTTPResponse) -> Iterator[bytes]:
        with self._network_errors(request):
            while chunk := raw.read1(CHUNK_SIZE, decode_content=False):
                yield chunk

    def _reject_foreign_response(self, request: Request, response: Response) -> None:
        """Raise Failed for a redirect, or for a page from a proxy or an unrelated server."""
        status = response.status
        if 300 <= status < 400 and status != 304:
            location = response.headers.get("location", "another URL").partition("?")[0]
            raise Failed(
                f"{self.url} redirects to {location}, and credentials never follow a redirect: "
                "specify the hub's final URL",
                ExitCode.UNAVAILABLE,
            )
        if is_json(response) or status == 429:
            return
        if status in (502, 503, 504):
            raise ConnectionFailed(
                f"{self.url} is unavailable: its load balancer or proxy returned {status}"
                + _outcome_warning(request)
            )
        if status == 413:
            raise Failed(f"{self.url} returned 413: raise the request size limit of its proxy")
        if status >= 400 or response.headers.get("content-type", "").startswith("text/html"):
            raise Failed(
                f"{self.url} returned {status} with a response that is not from the HexHub API: "
                "check the URL and any proxy in front of the hub",
                EXIT_CODES[status] if status in (401, 403) else ExitCode.UNAVAILABLE,
            )

    @contextmanager
    def _network_errors(self, request: Request) -> Iterator[None]:
        try:
            yield
        except HTTPError as error:
            cause = _root_cause(error)
            if isinstance(cause, ssl.SSLCertVerificationError):
                raise certificate_failure(self.url, cause) from None
            reason = getattr(cause, "strerror", None) or str(cause) or type(cause).__name__
            if isinstance(error, ProxyError):
                text = f"cannot reach {self.url} through the proxy ({reason})"
            elif isinstance(error, ConnectTimeoutError):  # includes refusals and DNS failures
                text = f"cannot reach {self.url} ({reason})"
            else:
                text = f"the connection to {self.url} failed ({reason}){_outcome_warning(request)}"
                raise ConnectionFailed(text) from None
            raise NotConnected(text) from None


def is_replayable(request: Request) -> bool:
    """Whether the request's body can be sent a second time."""
    return request.content is None or isinstance(request.content, bytes | Upload)


def is_json(response: Response) -> bool:
    """Whether the response declares a JSON body."""
    return "json" in response.headers.get("content-type", "")


def _outcome_warning(request: Request) -> str:
    if request.method in READ_METHODS:
        return ""
    return "; the request may have been executed, so check before you repeat the command"


def _root_cause(error: BaseException) -> BaseException:
    """Unwrap urllib3's exceptions, whose messages describe its own objects."""
    while isinstance(error, HTTPError):
        nested = [each for each in (error.__cause__, *error.args) if isinstance(each, Exception)]
        if not nested:
            break
        error = nested[0]
    return error


def _create_pool(url: str, ca_file: str | None) -> urllib3.PoolManager:
    parts = urlsplit(url)
    proxy = select_proxy(url)
    tls = tls_context(ca_file) if parts.scheme == "https" or proxy else None
    if not proxy:
        return urllib3.PoolManager(maxsize=POOL_SIZE, ssl_context=tls)
    try:
        parsed = urllib3.util.parse_url(proxy)
        headers = urllib3.make_headers(proxy_basic_auth=parsed.auth and unquote(parsed.auth))
        return urllib3.ProxyManager(
            parsed.url,
            proxy_headers=headers,
            maxsize=POOL_SIZE,
            ssl_context=tls,
            proxy_ssl_context=tls,
        )
    except (HTTPError, ValueError):
        variable = f"{parts.scheme.upper()}_PROXY"
        raise Failed(
            f"unsupported proxy: set {variable} to an HTTP or HTTPS URL", ExitCode.USAGE
        ) from None
