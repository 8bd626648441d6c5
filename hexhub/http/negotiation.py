"""Content negotiation and encoding for JSON and Erlang terms."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime

import msgspec
from aiohttp.web import BaseRequest

from hexhub.errors import Unacceptable
from hexhub.formats.terms import erlang_external

JSON, ERLANG = "json", "erlang"

CONTENT_TYPES = {
    JSON: "application/json; charset=utf-8",
    ERLANG: "application/vnd.hex+erlang; charset=utf-8",
}

_FORMATS = {
    "application/json": JSON,
    "application/vnd.hex+json": JSON,
    "application/vnd.hex+erlang": ERLANG,
    "application/*": JSON,
    "*/*": JSON,
}

FEW = 30
"""`encode_chunks` does not split nested lists and maps of up to this many items."""


def choose_format(accept: str | None, override: object = None) -> str:
    """The format for a request: `_format` first, then the Accept header. Raises Unacceptable."""
    if override is not None:
        if isinstance(override, str) and override in CONTENT_TYPES:
            return override
        raise Unacceptable
    if accept is None or not accept.strip():
        return JSON
    best, best_q = None, 0.0
    for entry in accept.split(","):
        media, q = _entry(entry)
        if media not in _FORMATS:
            continue
        if q >= 1:
            return _FORMATS[media]
        if q > best_q:
            best, best_q = _FORMATS[media], q
    if best is None:
        raise Unacceptable
    return best


def _entry(text: str) -> tuple[str, float]:
    media, *parameters = text.split(";")
    for parameter in parameters:
        name, _, value = parameter.strip().partition("=")
        if name.strip().lower() == "q":
            try:
                return media.strip().lower(), float(value)
            except ValueError:
                return media.strip().lower(), 0.0
    return media.strip().lower(), 1.0


def error_format(request: BaseRequest) -> str:
    """The format of an error before negotiation, or when negotiation failed."""
    try:
        return choose_format(request.headers.get("Accept"), request.query.get("_format"))
    except Unacceptable:
        return JSON


def accepts(request: BaseRequest, *media: str) -> bool:
    """Whether the Accept header names one of these media types."""
    header = request.headers.get("Accept", "").lower()
    return any(name in header for name in media)


def encode(value: object, format: str) -> bytes:
    """Encode dicts, lists, strings, numbers, None and aware datetimes."""
    plain = _plain(value, format)
    return erlang_external.encode(plain) if format == ERLANG else msgspec.json.encode(plain)


def encode_chunks(value: object, format: str) -> Iterator[bytes]:
    """Yield the output of `encode` in small chunks, so the caller can yield to the event loop."""
    if format == ERLANG:
        yield bytes((erlang_external.VERSION,))
    yield from _chunks(value, format, outermost=True)


def _chunks(value: object, format: str, *, outermost: bool = False) -> Iterator[bytes]:
    if not isinstance(value, Mapping | list | tuple) or not (outermost or len(value) > FEW):
        yield _encode_nested(value, format)
        return
    between, colon = (b"", b"") if format == ERLANG else (b",", b":")
    if format == ERLANG:
        before, behind = erlang_external.container_framing(value)
    else:
        before, behind = (b"{", b"}") if isinstance(value, Mapping) else (b"[", b"]")
    yield before
    for number, item in enumerate(value):
        if number:
            yield between
        if isinstance(value, Mapping):
            yield _encode_nested(item, format) + colon
            yield from _chunks(value[item], format)
        else:
            yield from _chunks(item, format)
    yield behind


def _encode_nested(value: object, format: str) -> bytes:
    """Encode a nested value, which has no Erlang version byte."""
    return encode(value, format)[1:] if format == ERLANG else encode(value, format)


def join(parts: Sequence[bytes], format: str) -> bytes:
    """Join values that are encoded already into a list, as `encode` would have written it."""
    return erlang_external.join(parts) if format == ERLANG else b"[" + b",".join(parts) + b"]"


def _plain(value: object, format: str) -> object:
    match value:
        case str() | int() | None:  # most values; the check for a Mapping is slow
            return value
        case datetime():
            moment = value.astimezone(UTC)
            pattern = "%Y-%m-%dT%H:%M:%SZ" if format == ERLANG else "%Y-%m-%dT%H:%M:%S.%fZ"
            return moment.strftime(pattern)
        case Mapping():
            return {key: _plain(item, format) for key, item in value.items()}
        case list() | tuple():
            return [_plain(item, format) for item in value]
    return value
