"""Selects between the coordinator of a cluster and that of a single node, which never delegates."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime
from typing import TypeAlias

from hexhub.mirror.cache.fetch_coordinator import FetchCoordinator, PeerHandlers, ValidatedFile


class SingleNode:
    """See `FetchCoordinator` for the meaning of each member."""

    name = ""
    has_upstream_access = True
    substitutes: frozenset[str] = frozenset()

    def serve(self, handlers: PeerHandlers) -> None:
        """No member sends a request."""

    def report_busy_link(self, is_awaited: bool) -> None:
        """No member shares the link."""

    def report_rate_limit(self) -> None:
        """No member shares the limit."""

    async def fetch(
        self,
        path: str,
        newer_than: datetime | None,
        *,
        stores_body: bool = False,
        skip: Collection[str] = (),
    ) -> ValidatedFile | None:
        """Every file is fetched directly."""
        return None

    async def delegate_read_ahead(self, member: str, step: bytes) -> bytes:
        """No member performs a step."""
        return b""

    async def cached_copy(self, member: str, path: str) -> ValidatedFile | None:
        """No member has a copy."""
        return None

    def other_voters(self, path: str) -> list[str]:
        """There is no other voter."""
        return []

    def peer_for(self, path: str, skip: Collection[str] = ()) -> str | None:
        """This node is responsible for every path."""
        return None

    def suspect_upstream(self) -> None:
        """No member could take over."""

    def is_refresher(self) -> bool:
        """This node runs the tasks that a cluster needs once."""
        return True

    async def close(self) -> None:
        """There is no stream."""


Coordinator: TypeAlias = FetchCoordinator | SingleNode
