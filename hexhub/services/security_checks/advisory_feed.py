"""Imports security advisories from a configured URL daily, on one voter."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

import aiohttp
import structlog

from hexhub import __version__
from hexhub.domain.catalog import advisories, advisory_statements
from hexhub.domain.core import audit
from hexhub.errors import Malformed, Unavailable
from hexhub.formats.advisories import osv
from hexhub.runtime.outbound import http_client
from hexhub.runtime.task_runner import Task, describe

if TYPE_CHECKING:
    from cluster import Node

FETCH_EVERY_S = 24 * 3600.0
RETRY_S = 300.0
FETCH_S = 300.0
SIZE_MAX = 64 * 1024 * 1024
PROBLEMS_LOGGED_MAX = 100
REDIRECTS_MAX = 5
OSV_OF_HEX = "https://storage.googleapis.com/osv-vulnerabilities/Hex/all.zip"
"""Where OSV publishes all advisories about Hex packages."""

FEED = audit.Origin(operator=True, user_agent="advisory feed")


class AdvisoryFeed:
    """Downloads and imports an OSV export. `ca_file` adds trusted certificate authorities."""

    def __init__(
        self,
        node: Node,
        url: str,
        now: Callable[[], datetime],
        ca_file: Path | None = None,
        hub_url: str = "",
    ) -> None:
        self._node = node
        self._url = url
        self._now = now
        self._ca_file = ca_file
        self._hub_url = hub_url

    def task(self) -> Task:
        """Return the task that fetches the advisory feed at startup and then daily."""
        return Task(
            "advisory_feed",
            self._refresh,
            FETCH_EVERY_S,
            initial_delay_s=0,
            leader_only=True,
            retry_s=RETRY_S,
        )

    async def _refresh(self) -> None:
        try:
            changed = await self.fetch()
        except aiohttp.ClientError as error:
            raise Unavailable(f"cannot download advisories: {describe(error)}") from None
        structlog.get_logger().info("advisories fetched", changed=changed)

    async def fetch(self) -> int:
        """Fetch now. Returns how many advisories are new or changed.

        Raises Malformed, ClientError.
        """
        data = await self._download()
        # An export has thousands of files, so parse it on a thread.
        problems: list[str] = []
        batches = await asyncio.to_thread(_read_batches, data, problems)
        for problem in problems[:PROBLEMS_LOGGED_MAX]:
            structlog.get_logger().warning(
                "advisory not fully imported", problem=problem, total=len(problems)
            )
        changed = 0
        for batch in batches:
            changed += len(
                await self._node.store.transact(
                    advisories.put,
                    FEED,
                    batch,
                    self._now(),
                    self._hub_url,
                    advisory_statements.FEED,
                )
            )
        return changed

    async def _download(self) -> bytes:
        client = http_client.Client(
            user_agent=f"HexHub/{__version__} (advisories)", time_s=FETCH_S, ca_file=self._ca_file
        )
        try:
            async with client.open("GET", self._url, redirects=REDIRECTS_MAX) as response:
                response.raise_for_status()
                return await http_client.read(response, SIZE_MAX)
        except http_client.TooManyRedirects:
            raise Malformed("the advisory feed sent too many redirects") from None
        except http_client.TooLarge:
            raise Malformed(f"the advisory export is larger than {SIZE_MAX} bytes") from None
        except aiohttp.ClientError:
            raise
        except (http_client.NotAllowed, ValueError) as error:
            raise Malformed(f"invalid advisory feed URL or redirect: {error}") from None
        finally:
            await client.close()


def _read_batches(data: bytes, problems: list[str]) -> Sequence[list[osv.Vulnerability]]:
    batches = [[entry for _, entry in batch] for batch in osv.read_export(data, problems)]
    entries = [entry for batch in batches for entry in batch]
    if entries and not any(entry.affected or entry.withdrawn_at for entry in entries):
        raise Malformed(
            f"none of {len(entries)} advisories names a Hex package. The URL may point to an index; "
            f"use OSV's full export, {OSV_OF_HEX}"
        )
    return batches
