"""Refuses a hub that is too old for this CLI, which would misread its responses."""

from __future__ import annotations

import re
from contextlib import AbstractContextManager

from hexhub import OLDEST_SUPPORTED, __version__
from hexhub.cli.common.failures import HubTooOld
from hexhub.cli.common.transport import Request, Response, Transport


def release_order(version: str) -> tuple[int, ...]:
    """Return the sort key of a HexHub version. An unknown one is the oldest."""
    return tuple(map(int, re.findall(r"\d+", version)[:3]))


class VersionCheck:
    """A transport that reads the node's version before its first request."""

    def __init__(self, inner: Transport) -> None:
        self._inner = inner
        self._is_checked = False

    def open(self, request: Request) -> AbstractContextManager[Response]:
        """Send the request. Raises HubTooOld without sending it if the node is too old."""
        if not self._is_checked:
            self._check()
        return self._inner.open(request)

    def _check(self) -> None:
        with self._inner.open(Request("GET", "/whoami")) as response:
            # A starting node or a refused key also fails the command's request, which reports it.
            if response.status not in (200, 404):
                return
            value = response.json() if response.status == 200 else None
        # The route is missing before 0.3.0.
        version = str(value.get("version", "")) if isinstance(value, dict) else ""
        if release_order(version) < release_order(OLDEST_SUPPORTED):
            raise HubTooOld(
                f"the node runs HexHub {version or 'of an unknown version'}, and this CLI ({__version__}) needs "
                f"{OLDEST_SUPPORTED} or later: upgrade the node, or use the CLI of its own version"
            )
        self._is_checked = True
