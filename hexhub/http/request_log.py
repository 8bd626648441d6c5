"""The access log. Requests are queued as tuples and formatted in batches, without structlog."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable
from json.encoder import encode_basestring_ascii as quote
from typing import TYPE_CHECKING, TypeAlias

from hexhub.runtime.telemetry import tracing
from hexhub.runtime.telemetry.line_buffer import LineBuffer

if TYPE_CHECKING:
    import structlog

INFO = 20
PATH_MAX = 512

Record: TypeAlias = tuple[str, str, float, str | None, str, str, float]
"""Request ID, `RequestLog.fields`, seconds, actor, IP address, optional fields, monotonic end time."""

_DOCS_TOKEN = re.compile(r"/(?:~|%7[Ee])[^/]+")
# Table lookups cost a fraction of formatting a number.
_MILLISECONDS = [f"{number / 100:.2f}" for number in range(101)]
_THREE_DIGITS = [f"{number:03}" for number in range(1000)]


def credential_fields(key: str | None, credential: str | None) -> str:
    """The JSON members with the name of a request's API key and its credential's identity."""
    named = "" if key is None else f', "key": {quote(key)}'
    return named if credential is None else f'{named}, "credential": {quote(credential)}'


class RequestLog:
    """Writes one line per request, with the logger's level and format."""

    def __init__(self, log: structlog.typing.FilteringBoundLogger | LineBuffer) -> None:
        """Reader processes pass a LineBuffer, so that they need not import structlog."""
        self._log = None if isinstance(log, LineBuffer) else log.bind()
        self.add: Callable[[Record], None] = self._add_through_logger
        lines = getattr(self._log, "lines", log)
        if isinstance(lines, LineBuffer):
            lines.render = _render
            self.add = lines.add

    @property
    def enabled(self) -> bool:
        """Whether the current log level includes requests."""
        return self._log is None or self._log.is_enabled_for(INFO)

    @staticmethod
    def fields(method: str, route: str, target: str, status: int) -> str:
        """The JSON members that are the same for every hit of a cached response."""
        # The query and the token in a private documentation URL can be secrets.
        path = _DOCS_TOKEN.sub("/~", target.partition("?")[0][:PATH_MAX])
        return (
            f'"method": {quote(method)}, "route": {quote(route)}, "path": {quote(path)}, '
            f'"status": {status}'
        )

    def record(
        self,
        request_id: str,
        method: str,
        route: str,
        target: str,
        status: int,
        seconds: float,
        actor: str | None,
        ip: str,
        key: str | None = None,
        rejected_key: str | None = None,
        credential: str | None = None,
        refusal: str | None = None,
    ) -> None:
        """Log a request that a handler served. A successful health check has the debug level."""
        if status == 200 and route.startswith("/health"):
            if self._log is not None:
                timing = {"duration_ms": round(seconds * 1000, 2), "actor": actor, "ip": ip}
                named = {"method": method, "route": route, "path": route, "status": status}
                self._log.debug("request", request_id=request_id, **named, **timing)
        elif self.enabled:
            trace_id = tracing.trace_id()
            trace = f', "trace_id": {quote(trace_id)}' if trace_id else ""
            fields = self.fields(method, route, target, status)
            rejected = f', "rejected_key": {quote(rejected_key)}' if rejected_key else ""
            refused = f', "refusal": {quote(refusal)}' if refusal else ""
            optional = credential_fields(key, credential) + rejected + refused + trace
            self.add((request_id, fields, seconds, actor, ip, optional, time.monotonic()))

    def _add_through_logger(self, record: Record) -> None:
        request_id, fields, seconds, actor, ip, optional, _ = record
        assert self._log is not None
        self._log.info(
            "request",
            request_id=request_id,
            **json.loads(f"{{{fields}{optional}}}"),
            duration_ms=round(seconds * 1000, 2),
            actor=actor,
            ip=ip,
        )


def _render(items: list[Record | str]) -> str:
    """Format queued requests as structlog would. Strings are other log lines, and pass through."""
    lines = []
    offset = time.time() - time.monotonic()
    second, date = -1.0, ""
    for item in items:
        if isinstance(item, str):
            lines.append(item)
            continue
        request_id, fields, seconds, actor, ip, optional, ended = item
        ended += offset
        if not 0.0 <= ended - second < 1.0:
            second = ended // 1.0
            date = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(second))
        micros = int((ended - second) * 1e6)
        took = _MILLISECONDS[int(seconds * 1e5 + 0.5)] if seconds < 1e-3 else f"{seconds * 1e3:.2f}"
        lines.append(
            f'{{"request_id": {quote(request_id)}, {fields}, "duration_ms": {took}, '
            f'"actor": {"null" if actor is None else quote(actor)}, "ip": {quote(ip)}, '
            f'"event": "request"{optional}, "level": "info", '
            f'"ts": "{date}.{_THREE_DIGITS[micros // 1000]}{_THREE_DIGITS[micros % 1000]}Z"}}\n'
        )
    return "".join(lines)
