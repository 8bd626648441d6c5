"""Builds responses. Only this file turns errors into statuses."""

from __future__ import annotations

import asyncio
import hashlib
import re
import unicodedata
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from email.utils import format_datetime

from aiohttp.web import Response

from cluster import (
    ClusterError,
    Conflict,
    DiskFull,
    DiskReadOnly,
    KeyInvalid,
    NoLeader,
    NoQuorum,
    OutcomeUnknown,
    Overloaded,
    TooLarge,
)
from hexhub import errors
from hexhub.derived import time_slices
from hexhub.http import client_workarounds, negotiation, not_found_messages
from hexhub.http.call import Call
from hexhub.http.conditional import is_fresh
from hexhub.mirror.client.response_info import FAILURE_HEADER

VARY = "accept, accept-encoding"
NO_STORE = "max-age=0, private, must-revalidate"
RETRY_AFTER_S = 2
INLINE_HASH_SIZE_MAX = 256 * 1024
"""Longer bodies are hashed on a thread."""

_STATUSES: tuple[tuple[type[Exception], int, str | None], ...] = (
    (errors.BadRequest, 400, "Bad request"),
    (errors.Unauthenticated, 401, None),
    (errors.Forbidden, 403, None),
    (errors.NotFound, 404, errors.NO_PAGE),
    (errors.Unacceptable, 406, None),
    (errors.TimedOut, 408, "Request timeout"),
    (errors.StateConflict, 409, "Conflict"),
    (errors.LengthRequired, 411, None),
    (errors.Outdated, 412, None),
    (errors.TooLarge, 413, "Payload too large"),
    (errors.Invalid, 422, "Validation error(s)"),
    (errors.NodeRequired, 428, None),
    (errors.TooManyRequests, 429, "Too many requests"),
    (KeyInvalid, 404, "Page not found"),
    (errors.BadUpstreamResponse, 502, "Bad gateway"),
    (errors.NoResponse, 504, None),
    (errors.Unavailable, 503, "Service unavailable"),
    (Conflict, 503, "too many concurrent changes; try again"),
    (NoLeader, 503, "the cluster has no leader and nothing was changed; try again"),
    (NoQuorum, 503, "the cluster has no quorum and nothing was changed; try again"),
    (Overloaded, 503, "the server is overloaded and nothing was changed; try again"),
    (DiskFull, 503, "no space left on the server's disk; nothing was changed"),
    (DiskReadOnly, 503, "the disk is read-only; nothing was changed"),
    (OutcomeUnknown, 504, "the request timed out but may still be applied; check before retrying"),
    (ClusterError, 503, "the database is temporarily unavailable; try again"),
)


def status_of(error: Exception) -> tuple[int, str | None]:
    """Status and message of an error; 500 for an unexpected one."""
    if isinstance(error, TooLarge):
        return 413, describe_too_large(error)
    for kind, status, default in _STATUSES:
        if isinstance(error, kind):
            message = None if isinstance(error, (errors.Invalid, ClusterError)) else str(error)
            return status, message or default
    return 500, "Internal server error"


def describe(call: Call, error: Exception) -> tuple[int, str | None]:
    """Like `status_of`, with a next step that depends on the hub's URL."""
    status, message = status_of(error)
    if isinstance(error, errors.SsoRequired):
        message = error.describe(call.hub.url if call.hub.auth.sso.settings else None)
        call.message = quoted_message(message)  # for a client that omits the body
    return status, message


def describe_too_large(error: TooLarge) -> str:
    """The message for a transaction above the size limit, which is not an outage."""
    return (
        f"this change is too large for the database: {error}. Retrying will not help. "
        "Change fewer items at a time, or report this message to an administrator"
    )


def _with_client_message(call: Call, message: str | None) -> str | None:
    """Append the `x-hex-message` text to the message for clients that crash on that header."""
    if call.message is None or not client_workarounds.crashes_on_message(call.user_agent):
        return message
    advice = _unquoted(call.message)
    return message if advice in (message or "") else f"{message}\n{advice}"


def error_headers(call: Call, error: Exception) -> dict[str, str]:
    """The headers of an error response."""
    headers = {"Cache-Control": NO_STORE}
    if isinstance(error, errors.Unauthenticated):
        headers["WWW-Authenticate"] = error.challenge
    if isinstance(error, errors.SignatureFailure):
        headers[FAILURE_HEADER] = "1"
    if isinstance(error, errors.TooManyRequests):
        headers["Retry-After"] = str(error.retry_after_s)
    elif isinstance(error, errors.Unreachable):
        headers |= client_workarounds.retry_after_header(call.user_agent, error.retry_after_s)
    elif isinstance(error, errors.Unavailable | ClusterError) and not isinstance(
        error, KeyInvalid | TooLarge
    ):
        short = error.retry_after_s if isinstance(error, errors.Unavailable) else RETRY_AFTER_S
        seconds = call.hub.retry_after.seconds(type(error).__name__, short, call.now)
        headers |= client_workarounds.retry_after_header(call.user_agent, seconds)
    return headers


def error_object(
    call: Call, error: Exception, format: str, *, publishing: bool = False
) -> Response:
    """An error in the shape that Hex clients print: `status`, `message`, perhaps `errors`."""
    status, message = describe(call, error)
    if isinstance(error, errors.NotFound) and message == errors.NO_PAGE:
        message = not_found_messages.describe(call) or message
    value: dict[str, object] = {"status": status, "message": _with_client_message(call, message)}
    if isinstance(error, errors.Invalid | errors.BadParameter):
        value["errors"] = error.text if isinstance(error, errors.InvalidAsText) else error.errors
    misread = publishing and status in client_workarounds.READS_AS_SUCCESS
    if misread and client_workarounds.misreads_errors(call.user_agent):
        status = 500
    return Response(
        status=status,
        body=negotiation.encode(value, format),
        headers=error_headers(call, error)
        | {"Content-Type": negotiation.CONTENT_TYPES[format], "Vary": "accept-encoding"},
    )


def error_text(call: Call, error: Exception) -> Response:
    """An error as plain text, for repository paths and everything outside the API."""
    status, message = describe(call, error)
    if isinstance(error, errors.SignatureFailure):
        call.message = quoted_message(str(error))  # for a client that omits the body
    text = f"{_with_client_message(call, message)}\n"
    return Response(status=status, text=text, headers=error_headers(call, error))


def resource(
    call: Call,
    value: object,
    *,
    status: int = 200,
    cache: str = "private",
    conditional: bool = False,
    modified: datetime | None = None,
    location: str | None = None,
) -> Response:
    """A resource of the API in the negotiated format, or 304 when the client's copy is current."""
    if conditional:
        return encoded(call, encode(value, call.format, modified), cache=cache)
    body = negotiation.encode(value, call.format)
    return _resource(call, body, status=status, cache=cache, location=location)


async def large_resource(
    call: Call,
    value: object,
    *,
    status: int = 200,
    cache: str = "private",
    conditional: bool = False,
    modified: datetime | None = None,
) -> Response:
    """Like `resource`, but yields to the event loop while encoding a large value."""
    body = b"".join(await time_slices.gather(negotiation.encode_chunks(value, call.format)))
    if not conditional:
        return _resource(call, body, status=status, cache=cache)
    if len(body) < INLINE_HASH_SIZE_MAX:
        return encoded(call, _with_validators(body, modified), cache=cache)
    return encoded(call, await asyncio.to_thread(_with_validators, body, modified), cache=cache)


def _resource(
    call: Call, body: bytes, *, status: int = 200, cache: str, location: str | None = None
) -> Response:
    headers = {"Cache-Control": f"{cache}, max-age=60", "Vary": VARY}
    if location is not None:
        headers["Location"] = location
    headers["Content-Type"] = negotiation.CONTENT_TYPES[call.format]
    return Response(status=status, body=body, headers=headers)


@dataclass(frozen=True, slots=True)
class Encoded:
    """A resource encoded in one format, with its ETag and date."""

    body: bytes
    etag: str
    modified: datetime | None
    last_modified: str | None


def encode(value: object, format: str, modified: datetime | None) -> Encoded:
    """Serialize an API resource, and return it with its ETag and modification time."""
    return _with_validators(negotiation.encode(value, format), modified)


def _with_validators(body: bytes, modified: datetime | None) -> Encoded:
    last_modified = format_datetime(modified.astimezone(UTC), usegmt=True) if modified else None
    etag = f'"{hashlib.sha256(body).hexdigest()[:32]}"'
    return Encoded(body, etag, modified, last_modified)


def encoded_list(parts: Sequence[bytes], format: str) -> Encoded:
    """Join serialized resources into one list body, with an ETag but no modification time."""
    body = negotiation.join(parts, format)
    return Encoded(body, f'"{hashlib.sha256(body).hexdigest()[:32]}"', None, None)


def encoded(call: Call, value: Encoded, *, cache: str = "private") -> Response:
    """Build the response for a serialized resource, or a 304 if the client's copy is current."""
    headers = {"Cache-Control": f"{cache}, max-age=60", "Vary": VARY, "ETag": value.etag}
    if value.last_modified is not None:
        headers["Last-Modified"] = value.last_modified
    if is_fresh(call.request, value.etag, value.modified):
        headers["Cache-Control"] = NO_STORE
        return Response(status=304, headers=headers)
    headers["Content-Type"] = negotiation.CONTENT_TYPES[call.format]
    return Response(body=value.body, headers=headers)


def plain(call: Call, value: object, *, status: int = 200) -> Response:
    """Build an uncacheable response that contains `value` in the negotiated format."""
    return Response(
        status=status,
        body=negotiation.encode(value, call.format),
        headers={
            "Cache-Control": NO_STORE,
            "Vary": "accept-encoding",
            "Content-Type": negotiation.CONTENT_TYPES[call.format],
        },
    )


def empty(status: int = 204, *, headers: Mapping[str, str] | None = None) -> Response:
    """Return a response without a body or content type."""
    response = Response(status=status, headers={"Vary": VARY} | dict(headers or {}))
    response.headers.setdefault("Cache-Control", "private, max-age=60")
    response.headers.popall("Content-Type", None)
    return response


def quoted_message(text: str, level: str = "warn") -> str:
    """A value for `x-hex-message`, in the quotes that Hex looks for."""
    text = unicodedata.normalize("NFKD", text)  # an accented letter retains its base
    return '"' + re.sub(r'[^ -~]|["\\]', "", text) + f'";level={level}'


def prepend_message(call: Call, text: str) -> None:
    """Put a warning before the response's `x-hex-message`. Hex prints only one such header."""
    call.message = quoted_message(f"{text}. {_unquoted(call.message)}" if call.message else text)


def append_message(call: Call, text: str) -> None:
    """Put a warning after the response's `x-hex-message`."""
    call.message = quoted_message(f"{_unquoted(call.message)}. {text}" if call.message else text)


def _unquoted(message: str) -> str:
    return message.split('"')[1]
