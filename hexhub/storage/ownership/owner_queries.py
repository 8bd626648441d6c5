"""Lets a restored hub find out whether the owner of a location is still running.

The restored hub writes a query marker, and the owner deletes it at its next ownership check. This
needs no network route between the hubs and no synchronized clocks. A heartbeat would cost a write
every few seconds, and would look current for a while after a real disaster.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from hexhub.errors import HubError
from hexhub.storage.ownership.fence import FENCE, Destination

PREFIX = "query-"


class OwnerQuery:
    """One node's query at one location."""

    def __init__(self, cluster: str, node: str) -> None:
        self._name = f"{PREFIX}{cluster}-{node}"
        self._is_sent = False
        self._token: bytes | None = None

    async def poll(self, destination: Destination) -> bool:
        """Send the query once, and return whether the owner has been active since.

        A new fencing token also counts: the location may be read-only for this hub.
        """
        before, self._token = self._token, await destination.read_marker(FENCE)
        has_new_token = None not in (before, self._token) and before != self._token
        if has_new_token or (self._is_sent and await destination.read_marker(self._name) is None):
            self._is_sent = False
            await respond(destination, [self._name])
            return True
        if not self._is_sent:
            with suppress(HubError, OSError):
                await destination.write_marker(self._name, b"{}")
                self._is_sent = True
        return False


async def respond(destination: Destination, names: Iterable[str]) -> None:
    """Delete the queries among these markers. A failure must not disturb the ownership check."""
    for name in names:
        if name.startswith(PREFIX):
            with suppress(HubError, OSError):
                await destination.delete_marker(name)
