"""Parses request bodies and streams uploads to disk."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import partial
from typing import TypeVar
from urllib.parse import parse_qsl

import msgspec
from aiohttp.http_exceptions import HttpProcessingError
from aiohttp.web import BaseRequest, RequestKey, RequestPayloadError

from hexhub.errors import (
    BadRequest,
    Invalid,
    LengthRequired,
    Malformed,
    TimedOut,
    TooLarge,
    Unavailable,
)
from hexhub.formats.network import multipart
from hexhub.formats.terms import erlang_external
from hexhub.formats.text import bounded_json
from hexhub.http.call import Call
from hexhub.storage import Spooled

T = TypeVar("T")

PARSED_SIZE_MAX = 8_000_000
JSON_VALUES_MAX = 100_000
INLINE_SIZE_MAX = 16 * 1024
"""Larger bodies are decoded off the event loop."""
FORM_SIZE_MAX = 1_000_000
UPLOAD_SIZE_MORE = 4 * 1024 * 1024
"""Bytes read past the limit: many clients see no response until they have sent the whole body."""
STALL_S = 10.0
PROXY_CONTINUE_S = 4.0
"""How long a body may take to begin without this node's `100 Continue`. Traefik waits a second."""
REFUSAL_DELAY_S = 0.5
BODY_S = 600.0
"""Timeout for a whole body, so that a trickling client cannot hold an upload slot."""
FORM_FIELDS_MAX = 1000
HELD_FREE = 64 * 1024
HELD_MAX = 192 * 1024 * 1024
"""Memory limit for all bodies being received, excluding the first HELD_FREE bytes of each.

Bodies are read before their sender is authenticated.
"""
INVALID_FORM = (
    "The request body is not valid form data. Upload packages and documentation with "
    "Content-Type: application/octet-stream."
)
"""curl labels `--data-binary` as a form unless a content type is given."""
FILE_FORMS = re.compile(r"/orgs/[^/]+/projects")
"""The pages whose form uploads a file."""
CONTINUED = RequestKey("continued", bool)

_decoder = ThreadPoolExecutor(1, thread_name_prefix="body-decoder")


def kind(request: BaseRequest) -> str | None:
    """Return the request body's format: `json`, `erlang`, `form`, `multipart`, or else None."""
    media = request.headers.get("Content-Type", "").partition(";")[0].strip().lower()
    if ignores_content_type(request):
        return None
    if media == "application/vnd.hex+erlang":
        return "erlang"
    if media == "application/json" or (
        media.startswith("application/") and media.endswith("+json")
    ):
        return "json"
    if media == "multipart/form-data" and FILE_FORMS.fullmatch(request.path):
        return "multipart"
    return "form" if media == "application/x-www-form-urlencoded" else None


def ignores_content_type(request: BaseRequest) -> bool:
    """Whether the path accepts a lock file or hub configuration with any content type.

    curl defaults to the form content type.
    """
    path = request.raw_path.partition("?")[0].rstrip("/")
    return path in ("/api/check", "/check", "/api/admin/configuration", "/sources/-/gitconfig") or (
        path.endswith("/lock") and path.split("/")[-3:-2] == ["projects"]
    )


async def read_file(call: Call, size_max: int) -> bytes:
    """Read an uploaded file into memory. Raises TooLarge, BadRequest, TimedOut."""
    return await _read(call.request, size_max)


async def parse(
    request: BaseRequest, json_values_max: int, *, strict: bool = False
) -> Mapping[str, object]:
    """The fields of a parsed body; empty for any other body, which is not read.

    `strict` rejects a value that is not an object. Raises BadRequest, TooLarge, TimedOut.
    """
    of = kind(request)
    if of is None or not request.body_exists or _is_scim(request):
        return {}
    if of == "form":
        try:
            return await _decoded(_form, await _read(request, FORM_SIZE_MAX))
        except (BadRequest, TooLarge) as error:
            raise (type(error)(INVALID_FORM) if _takes_archives(request) else error) from None
    data = await _read(request, PARSED_SIZE_MAX)
    if not data:
        return {}
    if of == "multipart":
        try:
            return multipart.parse(request.headers["Content-Type"], data)
        except Malformed as error:
            raise BadRequest(str(error)) from None
    value = await _decoded(partial(_decode, of, json_values_max), data)
    if strict and not isinstance(value, dict):
        raise BadRequest("The request body must be a JSON object.")
    return value if isinstance(value, dict) else {}


def _is_scim(request: BaseRequest) -> bool:
    """SCIM parses its own bodies, because it has its own error format."""
    return request.raw_path.lstrip("/").startswith("scim/")


async def read_raw(request: BaseRequest) -> bytes:
    """Read a body that `parse` skipped. Raises BadRequest, TooLarge, TimedOut."""
    if not request.body_exists:
        return b""
    return await _read(request, PARSED_SIZE_MAX)


def _takes_archives(request: BaseRequest) -> bool:
    path = request.raw_path.partition("?")[0].rstrip("/")
    return path.endswith(("/publish", "/releases", "/docs"))


async def _decoded(decode: Callable[[bytes], T], data: bytes) -> T:
    if len(data) <= INLINE_SIZE_MAX:
        return decode(data)
    return await decode_in_thread(decode, data)


async def decode_in_thread(decode: Callable[[bytes], T], data: bytes) -> T:
    """Decode a body off the event loop, one at a time. Raises Unavailable."""
    with held.body() as grown:  # queued bodies count toward the memory limit
        grown(len(data))
        return await asyncio.wrap_future(_decoder.submit(decode, data))


def _decode(of: str, json_values_max: int, data: bytes) -> object:
    try:
        if of == "erlang":
            return erlang_external.decode(data)
        return bounded_json.decode(data, json_values_max)
    except (Malformed, msgspec.DecodeError, RecursionError, ValueError):
        raise BadRequest("Bad request") from None


def _form(data: bytes) -> dict[str, object]:
    try:
        pairs = parse_qsl(
            data.decode(), keep_blank_values=True, errors="strict", max_num_fields=FORM_FIELDS_MAX
        )
    except ValueError:
        raise BadRequest("Bad request") from None
    return dict(pairs)


class MemoryBudget:
    """Memory used by bodies that are being received."""

    def __init__(self) -> None:
        self.bytes = 0

    @contextmanager
    def body(self) -> Iterator[Callable[[int], None]]:
        """Yield a callback that records a body's size so far.

        The callback raises Unavailable when all bodies together exceed the limit.
        """
        mine = 0

        def grown(size: int) -> None:
            nonlocal mine
            more = max(0, size - HELD_FREE) - mine
            if more > 0 and self.bytes + more > HELD_MAX:
                raise Unavailable("too many concurrent large requests; try again later")
            mine += more
            self.bytes += more

        try:
            yield grown
        finally:
            self.bytes -= mine


held = MemoryBudget()


async def _read(request: BaseRequest, size_max: int) -> bytes:
    if (request.content_length or 0) > size_max:
        raise _too_large(size_max)
    data = bytearray()
    with held.body() as grown:
        async for chunk in stream(request):
            data += chunk
            if len(data) > size_max:
                raise _too_large(size_max)
            grown(len(data))
        return bytes(data)


def _too_large(size_max: int) -> TooLarge:
    return TooLarge(f"Payload too large: the limit is {size_max:,} bytes")


async def stream(request: BaseRequest) -> AsyncIterator[bytes]:
    """Yield the body of an authorized request. Raises BadRequest, TimedOut."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + BODY_S
    try:
        if expects_continue(request) and (first := await _request_body(request)):
            yield first
        while True:
            # The timeout must not span the `yield`, where it would cancel the caller's work.
            async with asyncio.timeout_at(min(deadline, loop.time() + STALL_S)):
                chunk = await request.content.readany()
            if not chunk:
                return
            yield chunk
    except TimeoutError:
        raise TimedOut from None
    except (HttpProcessingError, RequestPayloadError):
        raise BadRequest("Bad request") from None


def expects_continue(request: BaseRequest) -> bool:
    """Whether the client waits for `100 Continue` before it sends its body."""
    return request.headers.get("Expect") == "100-continue"


async def _request_body(request: BaseRequest) -> bytes:
    """Send `100 Continue`, or return the first chunk of a body that arrives without it.

    mix and rebar3 send their whole body after each such response.
    """
    request[CONTINUED] = True
    if _proxy_may_continue(request):
        with suppress(TimeoutError):
            async with asyncio.timeout(PROXY_CONTINUE_S):
                return await request.content.readany()
    if request.transport is not None:
        request.transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")
    return b""


def _proxy_may_continue(request: BaseRequest) -> bool:
    """Whether a proxy may send its own `100 Continue`, and still forward this node's.

    Caddy and Traefik do. Their HTTP library adds `Accept-Encoding`, which mix and rebar3 omit, so
    uploads through HAProxy are not delayed. A wrong guess costs only that delay.
    """
    return "X-Forwarded-For" in request.headers and "Accept-Encoding" in request.headers


async def delay_early_refusal(request: BaseRequest) -> None:
    """Wait briefly until a proxied body begins, which shows that the client is past `100 Continue`.

    nginx sends that response itself and removes `Expect`. mix and rebar3 discard a refusal that
    they receive in the same read.
    """
    is_pending = request.body_exists and not request.content.total_bytes
    if is_pending and "X-Forwarded-For" in request.headers and not expects_continue(request):
        with suppress(OSError, HttpProcessingError, RequestPayloadError):
            async with asyncio.timeout(REFUSAL_DELAY_S):
                await request.content.readany()


def is_withheld(request: BaseRequest) -> bool:
    """Whether the client holds its body back because it got no `100 Continue`."""
    return expects_continue(request) and request.body_exists and CONTINUED not in request


@asynccontextmanager
async def spool_upload(call: Call) -> AsyncIterator[Spooled]:
    """Spool and hash an upload, in memory or on disk.

    Authorize the caller first, because this waits for a slot, and sends `100 Continue`.
    An oversized body is a
    validation error rather than a 413, which rebar3_hex prints as success.
    """
    request, size_max = call.request, call.hub.package_size
    too_big = Invalid(
        {"tar": f"too big: at most {size_max / 1024**2:g} MB (HEXHUB_PACKAGE_SIZE of the hub)"}
    )
    if expects_continue(request):
        if request.content_length is None:
            raise LengthRequired
        if request.content_length > size_max:
            raise too_big
    elif (request.content_length or 0) > size_max + UPLOAD_SIZE_MORE:
        raise too_big
    try:
        async with call.hub.files.spool.take(
            stream(request),
            size_max + UPLOAD_SIZE_MORE,
            in_memory=True,
            sender=call.actor.name or call.ip,
            expected_size=request.content_length or 0,
        ) as spooled:
            if spooled.size > size_max:
                raise too_big
            yield spooled
    except TooLarge:
        raise too_big from None
