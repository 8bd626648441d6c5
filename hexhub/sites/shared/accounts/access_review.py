"""Builds access reviews off the event loop, for the CLI and the administration pages."""

from __future__ import annotations

from typing import Any

from hexhub.derived import table_scans
from hexhub.domain.lifecycle import access_review
from hexhub.http.call import Call


async def of_user(call: Call, username: str) -> dict[str, Any]:
    """Everything that a user can reach or has granted. Raises NotFound."""
    return await table_scans.read_in_thread(
        call.hub.store, access_review.of_user, username, call.now
    )
