"""Propagates request IDs and trace context within a node and between members.

A request's tasks inherit its ID. `context_headers` sends the context to another member, which calls
`continue_trace`. Without a recorder, a span costs one comparison.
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
    """A tracing backend."""

    def span(
        self, name: str, kind: str, carried: Mapping[str, str], attributes: Mapping[str, str | int]
    ) -> AbstractContextManager[object]:
        """Open a span. `carried` may contain the parent's trace context."""
        ...

    def update_span(self, name: str, attributes: Mapping[str, str | int]) -> None:
        """Rename the current span, and add attributes."""
        ...

    def context_headers(self) -> dict[str, str]:
        """Return the trace context headers of the current span."""
        ...

    def trace_id(self) -> str:
        """The current trace id; empty without one."""
        ...


class _Recording:
    by: Recorder | None = None


def set_recorder(recorder: Recorder | None) -> None:
    """Set the recorder of this process, or remove it."""
    _Recording.by = recorder


def is_recording() -> bool:
    """Whether this process records trace spans."""
    return _Recording.by is not None


def request_id() -> str:
    """Return the current request ID; empty in background work."""
    return _request_id.get()


def trace_id() -> str:
    """The current trace id; empty when nothing is recorded."""
    return "" if _Recording.by is None else _Recording.by.trace_id()


def context_headers() -> dict[str, str]:
    """Return the request ID and trace context to send to another member."""
    found = {} if _Recording.by is None else _Recording.by.context_headers()
    if given := _request_id.get():
        found[REQUEST_ID_HEADER] = given
    return found


def external_context_headers() -> dict[str, str]:
    """Return context headers for external servers, omitting free-form client request IDs."""
    found = context_headers()
    if _ID_OF_A_PROGRAM.fullmatch(found.get(REQUEST_ID_HEADER, "")) is None:
        found.pop(REQUEST_ID_HEADER, None)
    return found


def span(
    name: str, kind: str = INTERNAL, attributes: Mapping[str, str | int] | None = None
) -> AbstractContextManager[object]:
    """Open a child span, or do nothing if tracing is disabled."""
    if _Recording.by is None:
        return _NO_SPAN
    return _Recording.by.span(name, kind, {}, attributes or {})


def update_span(name: str, attributes: Mapping[str, str | int]) -> None:
    """Rename the current span, and add attributes."""
    if _Recording.by is not None:
        _Recording.by.update_span(name, attributes)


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
def continue_trace(given: Mapping[str, str], name: str) -> Iterator[None]:
    """Run a block under the request ID and trace context received from another member."""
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
