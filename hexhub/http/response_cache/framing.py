"""Tracks HTTP message boundaries in the bytes that a connection passes to aiohttp.

The cache may serve a request only at a boundary: elsewhere the same bytes are part of a body or a
header. The tracker accepts only unambiguous framing. After anything else it never reports a
boundary again, and aiohttp alone handles the connection.
"""

from __future__ import annotations

import re

HEAD_SIZE_MAX = 64 * 1024

_HEAD = re.compile(
    rb"(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) [!-~]+ HTTP/1\.1(?:\r\n[!-9;-~]+:[^\r\n]*)*"
)
_FRAMING_HEADERS = re.compile(
    rb"\n(content-length|transfer-encoding|upgrade|connection|proxy-connection):([^\r]*)"
)
_CHUNK_SIZE = re.compile(rb"[0-9a-fA-F]{1,15}")
_IN_HEAD, _IN_CHUNK_SIZE, _AFTER_CHUNK, _AFTER_LAST_CHUNK, _LOST = range(5)


class Framing:
    """The position in one connection's stream of requests."""

    __slots__ = ("_partial", "_skip", "_state", "requests")

    def __init__(self) -> None:
        self.requests = 0
        """Request heads seen, for comparison with aiohttp's count."""
        self._state = _IN_HEAD
        self._partial = b""
        self._skip = 0

    @property
    def at_boundary(self) -> bool:
        """Whether the next byte starts a request."""
        return self._state == _IN_HEAD and not self._partial and not self._skip

    def feed(self, data: bytes) -> None:
        """Advance over received bytes."""
        searched = max(0, len(self._partial) - 3)
        data, self._partial = self._partial + data, b""
        at = self._skip
        while at < len(data) and self._state != _LOST:
            terminator = b"\r\n\r\n" if self._state == _IN_HEAD else b"\r\n"
            end = data.find(terminator, max(at, searched), at + HEAD_SIZE_MAX)
            if end >= 0:
                self._state, skip = self._advance(data[at:end])
                at = end + len(terminator) + skip
            elif len(data) - at >= HEAD_SIZE_MAX:
                self._state = _LOST
            else:
                self._partial, at = data[at:], len(data)
        self._skip = max(0, at - len(data))

    def _advance(self, part: bytes) -> tuple[int, int]:
        """The state after a head or a line, and the number of body bytes that follow it."""
        if self._state == _IN_HEAD:
            self.requests += 1
            return _after_head(part)
        if self._state == _IN_CHUNK_SIZE:
            if _CHUNK_SIZE.fullmatch(part) is None:
                return _LOST, 0
            size = int(part, 16)
            return (_AFTER_CHUNK if size else _AFTER_LAST_CHUNK), size
        if part:  # a trailer, or a chunk longer than its size
            return _LOST, 0
        return (_IN_CHUNK_SIZE if self._state == _AFTER_CHUNK else _IN_HEAD), 0


def _after_head(head: bytes) -> tuple[int, int]:
    request = _HEAD.fullmatch(head)
    if request is None:
        return _LOST, 0
    headers = [(name, value.strip(b" ")) for name, value in _FRAMING_HEADERS.findall(head.lower())]
    match [header for header in headers if header != (b"connection", b"keep-alive")]:
        case [] | [(b"content-length", b"0")]:
            return _IN_HEAD, 0
        case _ if request[1] == b"HEAD":  # parsers disagree on whether it can have a body
            return _LOST, 0
        case [(b"content-length", length)] if length.isdigit() and len(length) < 19:
            return _IN_HEAD, int(length)
        case [(b"transfer-encoding", b"chunked")]:
            return _IN_CHUNK_SIZE, 0
    return _LOST, 0
