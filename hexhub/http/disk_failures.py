"""Turns a disk error into a 503, if a load balancer may repeat the request on another member.

The lower layers raise the OSError itself. It names the path for logs and task statuses, and no
handler of HubError can mistake it for a missing object or an upstream outage.
"""

from __future__ import annotations

from contextvars import ContextVar
from dataclasses import dataclass

from hexhub.storage.disk import disk_errors


@dataclass(slots=True)
class _Request:
    """Mutable, because a request's tasks receive only copies of its context."""

    may_have_written: bool = False


_request: ContextVar[_Request] = ContextVar("request_writes")


def begin_request() -> None:
    """Forget the writes of the connection's previous request."""
    _request.set(_Request())


def record_write() -> None:
    """Record that the current request, if there is one, may have changed something."""
    if request := _request.get(None):
        request.may_have_written = True


def translate(method: str, error: Exception) -> Exception:
    """Return the error to send to the client."""
    if not (isinstance(error, OSError) and disk_errors.is_disk_error(error)):
        return error
    is_repeatable = method in ("GET", "HEAD") or not _request.get().may_have_written
    return disk_errors.to_unavailable(error) if is_repeatable else error
