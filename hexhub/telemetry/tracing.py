"""The request that the current work belongs to, also across
nodes, and its spans if they are recorded.

The request id is inherited by the tasks of a request and sent along to other members (`carried`),
which continue with it (`adopted`). Without a recorder a span costs one comparison.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from typing import Any, Protocol

CARRIED_MAX = 512
"""Longest value, in characters, that is accepted from another member."""
REQUEST_ID_HEADER, TRACE_HEADER = "x-request-id", "traceparent"
SERVER, CLIENT, INTERNAL = "server", "client", "internal"

_request_id: ContextVar[str] = ContextVar("request_id", default="")
_NO_SPAN = nullcontext()
_ID_OF_A_PROGRAM = re.compile(r"[0-9a-fA-F-]{20,64}")


class Recorder(Protocol):
    """What records spans."""

    def span(
        self, name: str, kind: str, carried: Mapping[str, str], attributes: Mapping[str, str | int]
    ) -> AbstractContextManager[object]:
        """A span for a block; `carried` may name its parent."""
        ...

    def note(self, name: str, attributes: Mapping[str, str | int]) -> None:
        """Rename the current span, and add attributes."""
        ...

    def carried(self) -> dict[str, str]:
        """The headers that name the current span to others."""
        ...

    def trace_id(self) -> str:
        """The current trace id; empty without one."""
        ...


class _Recording:
    by: Recorder | None = None


def record_with(recorder: Recorder | None) -> None:
    """Set the recorder of this process, or remove it."""
    _Recording.by = recorder


def is_recording() -> bool:
    return _Recording.by is not None


def request_id() -> str:
    """The id of the request that this work belongs to; empty for work of the node itself."""
    return _request_id.get()


def trace_id() -> str:
    """The current trace id; empty when nothing is recorded."""
    return "" if _Recording.by is None else _Recording.by.trace_id()


def carried() -> dict[str, str]:
    """What to send along to another member that does a part of the work."""
    found = {} if _Recording.by is None else _Recording.by.carried()
    if given := _request_id.get():
        found[REQUEST_ID_HEADER] = given
    return found


def carried_outside() -> dict[str, str]:
    """As `carried`, for other servers: an id that a client chose is left out."""
    found = carried()
    if _ID_OF_A_PROGRAM.fullmatch(found.get(REQUEST_ID_HEADER, "")) is None:
        found.pop(REQUEST_ID_HEADER, None)
    return found


def span(
    name: str, kind: str = INTERNAL, attributes: Mapping[str, str | int] | None = None
) -> AbstractContextManager[object]:
    """A span for a part of the work."""
    if _Recording.by is None:
        return _NO_SPAN
    return _Recording.by.span(name, kind, {}, attributes or {})


def note(name: str, attributes: Mapping[str, str | int]) -> None:
    """Rename the current span, and add attributes."""
    if _Recording.by is not None:
        _Recording.by.note(name, attributes)


class request:
    """Sets the request ID and opens the request's span. A generator would cost three times as much."""

    __slots__ = ("_id", "_span", "_token")

    def __init__(self, id: str, headers: Mapping[str, str]) -> None:
        self._id = id
        self._span: AbstractContextManager[object] | None = None
        if _Recording.by is not None:
            given = headers.get(TRACE_HEADER)
            parent = {} if given is None else {TRACE_HEADER: given}
            self._span = _Recording.by.span("request", SERVER, parent, {})

    def __enter__(self) -> None:
        self._token = _request_id.set(self._id)
        if self._span is not None:
            self._span.__enter__()

    def __exit__(self, *error: Any) -> None:
        _request_id.reset(self._token)
        if self._span is not None:
            self._span.__exit__(*error)


@contextmanager
def adopted(given: Mapping[str, str], name: str) -> Iterator[None]:
    """Work for another member that sent along what it `carried`, for a block."""
    known = {key: text for key, text in given.items() if len(text) <= CARRIED_MAX}
    token = _request_id.set(known.get(REQUEST_ID_HEADER, ""))
    try:
        if _Recording.by is None:
            yield
        else:
            with _Recording.by.span(name, SERVER, known, {}):
                yield
    finally:
        _request_id.reset(token)
