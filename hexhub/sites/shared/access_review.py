"""Builds access reviews off the event loop, for the CLI and the administration pages."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from cluster import View
from hexhub.derived import table_scans
from hexhub.domain.lifecycle import access_review
from hexhub.http.call import Call

T = TypeVar("T")


async def of_user(call: Call, username: str) -> dict[str, Any]:
    """Everything that a user can reach or has granted. Raises NotFound."""
    return await _read(call, lambda view: access_review.of_user(view, username, call.now))


async def concerns(call: Call) -> list[access_review.Concern]:
    """Return the keys and other grants that their creator is no longer permitted to create."""
    return await _read(call, lambda view: access_review.concerns(view, call.now))


async def _read(call: Call, report: Callable[[View], T]) -> T:
    return await table_scans.read_in_thread(call.hub.store, report)
