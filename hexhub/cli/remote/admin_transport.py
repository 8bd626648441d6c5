"""The transport for operator routes under a hub's `/api/admin`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace

from hexhub.cli.remote.hub_client import HubClient
from hexhub.cli.transport import Request, Response

PREFIX = "/api/admin"


@dataclass(frozen=True)
class AdminTransport:
    """Connects to the administration API of a hub."""

    client: HubClient

    @contextmanager
    def open(self, request: Request) -> Iterator[Response]:
        """Send the request. Raises Failed unless it reaches the administration API."""
        with self.client.open(replace(request, path=PREFIX + request.path)) as response:
            yield response
