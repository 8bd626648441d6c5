"""The types that describe how an upstream file is cached, and the result of a lookup."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal, TypeAlias

from hexhub.errors import (
    NotFound,
)
from hexhub.formats.network.time_budgets import ARCHIVE_WAIT_S
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.client.response_info import Headers
from hexhub.mirror.client.settings import Site
from hexhub.schema import CachedFile, EntrySummary, RetainedFlags

State: TypeAlias = Literal["hit", "miss", "stale", "revalidated"]
Verify: TypeAlias = Callable[[str, Fetched, CachedFile | None], Awaitable["Verified | None"]]
"""Verifies a fetched file, given the cached one. Raises BadUpstreamResponse.

It returns None for a file that does not depend on the upstream's key.
"""
Removed: TypeAlias = Callable[[CachedFile, NotFound], Awaitable[bool]]
"""Confirms that the upstream removed a missing file and, if so, evicts related files."""

COLD_WAIT_S = 12.0
"""Client timeout on a cache miss. Shorter than Hex's own timeout."""
PEER_MAX_AGE = timedelta(seconds=5)
"""By default, a copy that the responsible member validated this recently is not revalidated."""


@dataclass(frozen=True, slots=True)
class Verified:
    """The fields that a verification with the upstream's key adds to the new row."""

    retained: RetainedFlags | None = None
    summary: EntrySummary | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class CachePolicy:
    """How one kind of file is fetched and cached."""

    site: Site
    size_max: int
    verify: Verify
    fresh: timedelta | None = timedelta(seconds=60)
    """Freshness lifetime; None if the file never expires."""
    stale: timedelta = timedelta(seconds=60)
    """Stale-while-revalidate window after the freshness lifetime."""
    absent: timedelta = timedelta(seconds=30)
    """How long a 404 is cached."""
    accept: str | None = None
    wait_s: float = COLD_WAIT_S
    """Client timeout on a cache miss."""
    is_archive: bool = False
    """Whether the download may be slow, and is given time for as long as it advances."""
    ignores_quota: bool = False
    """For an archive that the quota does not count."""
    slow_wait_s: float = ARCHIVE_WAIT_S
    """How long one request waits for an archive that advances."""
    removed: Removed | None = None
    """If None, the file is still served after an upstream 404: lock files may refer to it."""
    early: bool = False
    """Whether small files are served from memory while they are being stored."""
    is_list: bool = False
    """Whether this is a signed list. Packages depend on it, so its revalidation is urgent."""
    is_urgent: bool = False
    """Whether a revalidation may use the connections that are reserved for uncached files."""
    is_signed: bool = False
    """Whether this is a registry file, which `Trust` admits before `verify` runs."""
    differs: Callable[[CachedFile, Fetched], Awaitable[bool]] | None = None
    """Whether a download with a bad signature has other content than the cached file."""
    is_read_ahead: bool = False
    """Whether no client has requested the file. A failure then has no effect on clients."""
    is_fill: bool = False
    """Whether the complete mirror fetches the file. It then also has `is_read_ahead`."""
    is_transfer: bool = False
    """Whether the file is imported from a complete mirror's export."""
    prepare: Callable[[str], Awaitable[object]] | None = None
    """Runs before this node downloads a path, and not if another member provides the file."""


@dataclass(frozen=True, slots=True)
class Confirmation:
    """A cached entry that the signed lists confirmed at `checked_at`."""

    row: CachedFile
    checked_at: datetime
    held_until: datetime | None = None
    """Set if the lists have new releases, whose tarballs are being stored first."""


@dataclass(frozen=True, slots=True)
class CacheResult:
    """A cached file for a response. `age` counts from when the upstream last confirmed it."""

    row: CachedFile
    state: State
    age: timedelta
    failed: bool = False
    """Whether revalidation failed."""
    fresh_for: timedelta | None = None
    """How much longer a hit stays fresh; None if it never expires."""
    listed: bool = False
    """Whether the signed lists confirmed the file. It then stays fresh as long as they do."""
    deadline: datetime | None = None
    """When the response's verdict or headers expire, even if the file is still fresh."""
    headers: Headers = ()
    """The upstream's headers for this exact content."""
