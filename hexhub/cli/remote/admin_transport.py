"""The transport for operator routes under a hub's `/api/admin`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace

from hexhub import OLDEST_SUPPORTED
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import AccessDenied, Failed
from hexhub.cli.common.transport import Request, Response
from hexhub.cli.remote.hub_client import HubClient

PREFIX = "/api/admin"
PAGE_SIZE = 10_000


@dataclass(frozen=True)
class AdminTransport:
    """Connects to the administration API of a hub."""

    client: HubClient

    @contextmanager
    def open(self, request: Request) -> Iterator[Response]:
        """Send the request. Raises Failed unless it reaches the administration API."""
        if request.method == "GET" and "?" not in request.path:
            request = replace(request, query={"per_page": str(PAGE_SIZE), **(request.query or {})})
        with self.client.open(replace(request, path=PREFIX + request.path)) as response:
            require_admin_api(self.client.url, response)
            if response.status == 403 and request.method != "GET" and not self._may_write():
                raise AccessDenied(str(response.failure()))
            yield response

    def _may_write(self) -> bool:
        """Distinguish a caller without access from a rule that forbids one request."""
        with self.client.open(Request("GET", f"{PREFIX}/whoami")) as response:
            return response.status == 200 and response.json()["permission"] == "admin"


def require_admin_api(url: str, response: Response) -> None:
    """Raise Failed for a 404 that means a missing API, so it is not taken for a missing object."""
    if response.status == 404 and "x-hexhub-admin-api" not in response.headers:
        raise Failed(
            f"{url} has no administration API: check the URL, and that the hub is HexHub "
            f"{OLDEST_SUPPORTED} or later",
            ExitCode.UNAVAILABLE,
        )
