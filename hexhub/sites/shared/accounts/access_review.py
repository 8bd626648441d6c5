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


async def of_public_packages(call: Call) -> list[dict[str, object]]:
    """Return each organization's public packages, their rules and their non-member owners."""
    return await table_scans.read_in_thread(call.hub.store, access_review.of_public_packages)


async def concerns(call: Call) -> list[access_review.Concern]:
    """Return the keys and other grants that their creator is no longer permitted to create."""
    return await table_scans.read_in_thread(call.hub.store, access_review.concerns, call.now)
