"""The hit path: from the bytes of a request to the bytes that its handler would have sent.

Nearly every request of a busy node runs through `find` and `record`. They are therefore flat, and
call out only for work that is memoized.
"""

from __future__ import annotations

import os
import time
from bisect import bisect_left
from collections.abc import Callable, Hashable
from functools import lru_cache
from time import monotonic
from typing import TYPE_CHECKING, Any, TypeAlias
from wsgiref.handlers import format_date_time

from hexhub.derived.change_counters import NETWORKS
from hexhub.http.response_cache import request_matcher
from hexhub.http.response_cache.cache import (
    AGE,
    DATE,
    IDENTITY_SCOPE,
    CacheEntry,
    Grant,
    ResponseCache,
    etag_matches,
)
from hexhub.http.response_cache.request_matcher import (
    HEAD_SIZE_MAX,
    PROFILE_START,
    REQUEST_ID_LENGTHS,
    Profile,
    match_request,
)
from hexhub.monitoring.metrics.request_stats import BOUNDS, RequestStats

if TYPE_CHECKING:
    from hexhub.http.request_log import RequestLog
    from hexhub.http.response_cache.address_rules import AddressFilter

MEMO_MAX = 4096
MEMO_KEY_MAX = 2048
"""Longer header values are not memoized, which bounds the memory of the memos."""
RELEARN_AFTER = 2048
"""Requests with other headers after which the layout changes. This bounds the time spent compiling."""
DOWNLOADS = (b"GET /repo", b"GET /packages/", b"GET /tarballs/", b"GET /upstreams/")

Hit: TypeAlias = tuple[CacheEntry, bytes, Grant | None, bytes, str, float]
"""Entry, response head, grant, request ID, client IP address, start time."""

_request_ids: list[bytes] = []


def new_request_id() -> bytes:
    """16 random bytes in hex. One system call provides many."""
    if not _request_ids:
        _request_ids.extend(os.urandom(16 * 256).hex(" ", 16).encode().split())
    return _request_ids.pop()


class CacheLookup:
    """Finds the cached response to a request, then counts and logs it like any other."""

    def __init__(
        self,
        cache: ResponseCache,
        address_filter: Callable[[], AddressFilter | None],
        tallies: RequestStats,
        count: Callable[[tuple[str, ...]], None],
        log: RequestLog | None,
        docs_host: str | None,
        *,
        lease_valid: Callable[[], bool],
        is_tracing: Callable[[], bool],
        now: Callable[[], float] = time.time,
    ) -> None:
        """`address_filter` returns None while the rules are unknown. `count` counts a download."""
        self.closing = False
        self.hits = 0
        self.cache = cache
        self.log = log
        self._get_entry = cache.entries.get
        self._counters = cache.counters.words
        self._address_filter = address_filter
        self._tallies = tallies
        self._count = count
        self._docs_host = docs_host.lower().encode() if docs_host else None
        self._lease_valid = lease_valid
        self._is_tracing = is_tracing
        self._now = now
        self._layout, self._layout_groups = request_matcher.layout_of(b"GET / HTTP/1.1\r\n\r\n")
        self._other_layouts = 0
        self._profiles: dict[tuple[bytes | None, ...], Profile] = {}
        self._clients: dict[tuple[int, str, bytes | None], tuple[str, bool]] = {}

    def find(self, data: bytes, peer: str) -> Hit | None:
        """The cached response, if `data` is exactly one request and its sender may read it."""
        began = monotonic()
        if self.closing or len(data) > HEAD_SIZE_MAX:
            return None
        values: tuple[Any, ...]
        if match := self._layout.fullmatch(data):
            values = match.group(*self._layout_groups)
        elif match := match_request(data):
            values = match.groups()
            self._other_layouts += 1
            if self._other_layouts % RELEARN_AFTER == 0:
                self._layout, self._layout_groups = request_matcher.layout_of(data)
        else:
            return None
        request, forwarded, request_id, tags, traceparent = values[:PROFILE_START]
        if traceparent and self.is_traced(traceparent):
            return None
        values = values[PROFILE_START:]
        profile = self._profiles.get(values) or self.profile(values)
        if tags:
            entry = self._find_conditional(request, profile, tags.strip())
        else:
            entry = self._get_entry((request, profile.variant))
        if entry is None:
            return None

        response, counters, now = entry.response, self._counters, self._now()
        for place, number in response.stamp:
            if counters[place] != number:
                self.cache.remove(response)
                return None
        # The lower bound notices a clock that was set back.
        if not 0.0 < entry.refresh_at - now <= 1.0 and not self._refresh(entry, now):
            return None

        grant = None
        if response.scope:
            grant = self.cache.grants.get((profile.credential, response.scope))
            if grant is None or grant.until <= now:
                return None
            if response.scope != IDENTITY_SCOPE and not self._lease_valid():
                return None
            for place, number in grant.stamp:
                if counters[place] != number:
                    return None
        elif response.actor and not self._lease_valid():
            return None

        key = (counters[NETWORKS], peer, forwarded)
        client = self._clients.get(key) or self._client(key)
        if client is None or (response.limited and not client[1]):
            return None

        if not request_id or len(request_id := request_id.strip()) not in REQUEST_ID_LENGTHS:
            request_id = _request_ids.pop() if _request_ids else new_request_id()
        head = request_id.join((entry.before_id, entry.after_id))
        return entry, head, grant, request_id, client[0], began

    def missing(self, data: bytes) -> Hashable | None:
        """After `find` failed for a repository request, identify the missing response or grant."""
        is_download = data.startswith(DOWNLOADS) and b"text/html" not in data
        if self.closing or not is_download or len(data) > HEAD_SIZE_MAX:
            return None
        if (match := match_request(data)) is None:
            return None
        values = match.groups()
        request, tags, profile = values[0], values[3], self.profile(values[PROFILE_START:])
        if tags:
            entry = self._find_conditional(request, profile, tags.strip())
        else:
            entry = self._get_entry((request, profile.variant))
        if entry is None:
            return request, profile.variant, tags
        grant = (profile.credential, entry.response.scope)
        return grant if entry.response.scope and grant not in self.cache.grants else None

    def record(self, hit: Hit) -> None:
        """Count and log a response that was sent."""
        entry, _, grant, request_id, ip, began = hit
        ended = monotonic()
        seconds = ended - began
        response, times = entry.response, entry.times
        self.hits += 1
        times[0 if seconds <= BOUNDS[0] else bisect_left(BOUNDS, seconds)] += 1.0
        times[-1] += seconds
        if response.counted:
            self._count(response.counted)
        if grant is None:
            actor, key = response.actor, ""
        else:
            actor, key = grant.actor, grant.log_fields
            if response.download and grant.downloader:
                self._tallies.add_download(grant.downloader, response.download, ip)
        if entry.log_fields and self.log is not None:
            self.log.add((request_id.decode(), entry.log_fields, seconds, actor, ip, key, ended))

    def is_traced(self, traceparent: bytes) -> bool:
        """Whether the request needs a span, which only its handler can record."""
        return self._is_tracing() and request_matcher.is_sampled(traceparent)

    def profile(self, values: tuple[bytes | None, ...]) -> Profile:
        """Return the memoized cache variant and credential for a request's header values."""
        profile = self._profiles.get(values)
        if profile is None:
            profile = request_matcher.profile(values, self._docs_host)
            _memoize(self._profiles, values, profile, sum(map(len, filter(None, values))))
        return profile

    def _find_conditional(self, request: bytes, profile: Profile, tags: bytes) -> CacheEntry | None:
        """The 304 if the client's copy is current, otherwise the full response."""
        entry = self._get_entry((request, profile.conditional_variant))
        if entry is not None and (tags == entry.response.etag or _matches(tags, entry)):
            return entry
        entry = self._get_entry((request, profile.variant))
        return None if entry is None or _matches(tags, entry) else entry

    def _refresh(self, entry: CacheEntry, now: float) -> bool:
        """Prepare an entry for the current second. Returns False if it has expired."""
        response = entry.response
        entry.refresh_at = now // 1.0 + 1.0
        until, validated_at = response.until, response.validated_at
        if response.renewed_by is not None and until is not None and validated_at is not None:
            later = max(0.0, self._counters[response.renewed_by] / 1000 - validated_at)
            until, validated_at = until + later, validated_at + later
        until = response.deadline if until is None else min(until, response.deadline)
        if until < entry.refresh_at:
            if until <= now:
                self.cache.remove(response)
                return False
            entry.refresh_at = until
        entry.after_id = response.after_id.replace(DATE, _date_header(int(time.time())))
        entry.before_id = response.before_id
        if validated_at is not None:
            age = b"\r\nAge: %d" % max(0.0, now - validated_at)
            entry.before_id = response.before_id.replace(AGE, age)
        if not entry.times:  # the first hit; a change of the log level invalidates every entry
            entry.times = self._tallies.times(response.route, response.method, response.status)
            if self.log is not None and self.log.enabled:
                target = response.request.partition(b" ")[2].decode()
                entry.log_fields = self.log.fields(
                    response.method, response.route, target, response.status
                )
        return True

    def _client(self, key: tuple[int, str, bytes | None]) -> tuple[str, bool] | None:
        """The client's IP address and whether it is exempt from rate limits; None if blocked."""
        _, peer, forwarded = key
        rules = self._address_filter()
        if rules is None:
            return None
        ip = rules.client(peer, (forwarded or b"").strip().decode())
        if not rules.admits(ip, limited=False):
            return None
        client = (ip, rules.admits(ip, limited=True))
        _memoize(self._clients, key, client, len(forwarded or b""))
        return client


def _memoize(memo: dict[Any, Any], key: object, value: object, key_size: int) -> None:
    if key_size <= MEMO_KEY_MAX:
        if len(memo) >= MEMO_MAX:
            memo.clear()
        memo[key] = value


def _matches(tags: bytes, entry: CacheEntry) -> bool:
    return bool(tags) and etag_matches(tags.decode(), entry.response.etag.decode())


@lru_cache(1)
def _date_header(second: int) -> bytes:
    return b"\r\nDate: " + format_date_time(second).encode()
