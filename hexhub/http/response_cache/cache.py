"""Stores complete responses, and the grants that let credentials read the private ones.

An entry is valid while the change counters in its stamp are unchanged and its deadline has not
passed. Responses and grants are separate, so all keys that may read a repository share one copy of
each response.

Reader processes use this module too. It must not import aiohttp or the tables.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from typing import TypeAlias

import msgspec

from hexhub.derived.change_counters import ChangeCounters, Stamp
from hexhub.formats.repository.download_events import DownloadedRelease, Downloader
from hexhub.http.response_cache.socket_io import Body as Body

BYTES_MAX = 64 * 1024 * 1024
OVERHEAD = 2048
"""Approximate memory of a cached response besides its body and key."""
TRIAL_SHARE = 4
"""Responses on trial can displace the others only from a quarter of the cache."""
GRANTS_MAX = 20_000
IDENTITY_SCOPE = "identity"
"""The scope of a public download with a credential. Its grant only names the sender for the download
history, so an invalid credential gets one too, and it needs no lease."""


class Grant(msgspec.Struct, frozen=True, array_like=True):
    """A passed permission check: one credential may read the responses of one scope."""

    scope: str
    stamp: Stamp
    until: float
    actor: str | None
    credential: bytes = b""
    downloader: Downloader | None = None
    log_fields: str = ""
    """The result of `request_log.credential_fields`."""


class CachedResponse(msgspec.Struct, frozen=True, array_like=True):
    """A response without its body, in the form that is sent to reader processes."""

    request: bytes
    """Method and target."""
    variant: bytes
    stamp: Stamp
    until: float | None
    """Unix seconds."""
    before_id: bytes
    after_id: bytes
    """The head around the request ID, with the placeholders DATE and AGE."""
    etag: bytes
    route: str
    method: str
    status: int
    scope: str = ""
    """The scope for which the caller needs a grant; empty if none is needed."""
    actor: str | None = None
    """The user whose credential is part of the target."""
    limited: bool = False
    """Whether rate limits apply, so that only exempt clients are served from the cache."""
    counted: tuple[str, ...] = ()
    """The counter that each hit increments."""
    validated_at: float | None = None
    """The time from which `Age` counts."""
    path: str = ""
    """The file of `size` bytes that holds the body; empty if the body is in memory."""
    size: int = 0
    renewed_by: int | None = None
    """A slot with a time. If it is after `validated_at`, both that and `until` move forward."""
    deadline: float = math.inf
    """Like `until`, but never renewed."""
    download: DownloadedRelease | None = None
    """The release that each hit adds to the download history."""


EntryKey: TypeAlias = tuple[bytes, bytes]
"""Request and variant."""

DATE, AGE = b"\r\nDate: \0", b"\r\nAge: \0"


class CacheEntry:
    """A cached response with its body, and values that its hits reuse."""

    __slots__ = ("after_id", "before_id", "body", "log_fields", "refresh_at", "response", "times")

    def __init__(self, response: CachedResponse, body: Body) -> None:
        self.response = response
        self.body = body
        self.before_id = self.after_id = b""
        self.refresh_at = -math.inf
        """When `Date` and `Age` must be rendered again, or the entry expires."""
        self.log_fields = ""
        self.times: list[float] = []

    @property
    def was_hit(self) -> bool:
        """Whether it was served since it was added, or since `forget_hits`."""
        return self.refresh_at != -math.inf

    def forget_hits(self) -> None:
        """The next hit must refresh the entry, so the hit path needs no flag of its own."""
        self.refresh_at = -math.inf

    @property
    def cost(self) -> int:
        """The approximate memory use of this entry in bytes."""
        return len(self.body) + len(self.response.request) + len(self.response.variant) + OVERHEAD


class ResponseCache:
    """Responses by request and variant, grants by credential and scope.

    A new response is on trial until its turn for eviction, so that files with a single request
    displace only each other. A response that had a hit since its last turn gets another.
    """

    def __init__(self, counters: ChangeCounters, bytes_max: int = BYTES_MAX) -> None:
        self.counters = counters
        self.entries: dict[EntryKey, CacheEntry] = {}
        self._on_trial: OrderedDict[EntryKey, CacheEntry] = OrderedDict()
        self._proven: OrderedDict[EntryKey, CacheEntry] = OrderedDict()
        self.grants: OrderedDict[tuple[bytes, str], Grant] = OrderedDict()
        self._bytes_max = bytes_max
        self._bytes = self._trial_bytes = 0

    def add(self, response: CachedResponse, body: Body, grant: Grant | None) -> bool:
        """Store a response and the grant of its caller. Returns False if it is stale or too large."""
        entry = CacheEntry(response, body)
        cost = entry.cost
        if not self.counters.is_current(response.stamp) or cost > self._bytes_max // 8:
            return False
        self.remove(response)
        while self._bytes + cost > self._bytes_max:
            self._give_turn()
        key = response.request, response.variant
        self.entries[key] = self._on_trial[key] = entry
        self._bytes += cost
        self._trial_bytes += cost
        if grant is not None:
            self.grants[grant.credential, grant.scope] = grant
            if len(self.grants) > GRANTS_MAX:
                self.grants.popitem(last=False)
        return True

    def remove(self, response: CachedResponse) -> None:
        """Evict a response from the cache, if it is present."""
        key = response.request, response.variant
        if (entry := self.entries.pop(key, None)) is not None:
            self._bytes -= entry.cost
            self._dequeue(key)

    def _give_turn(self) -> None:
        """Evict the next response, unless it had a hit."""
        is_trial_full = self._trial_bytes > self._bytes_max // TRIAL_SHARE
        key, entry = next(iter((self._on_trial if is_trial_full else self._proven).items()))
        if entry.was_hit:
            entry.forget_hits()
            self._dequeue(key)
            self._proven[key] = entry
        else:
            self.remove(entry.response)

    def _dequeue(self, key: EntryKey) -> None:
        if self._proven.pop(key, None) is None:
            self._trial_bytes -= self._on_trial.pop(key).cost


def etag_matches(tags: str, etag: str) -> bool:
    """Whether an `If-None-Match` value matches this ETag."""
    return tags in (etag, "*") or any(
        tag.strip().removeprefix("W/").strip('"') == etag.strip('"') for tag in tags.split(",")
    )
