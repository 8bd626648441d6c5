"""Adds a handler's response to the cache, under the terms that the handler declared."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, TypeAlias

import msgspec
from aiohttp.web import BaseRequest, Response, StreamResponse

from hexhub.http.blobs import StreamedPart
from hexhub.http.response_cache.cache import AGE, DATE, CachedResponse, Grant
from hexhub.http.response_cache.lookup import CacheLookup
from hexhub.http.response_cache.request_matcher import HEAD_SIZE_MAX, PROFILE_START, match_request
from hexhub.http.response_cache.terms import CacheTerms

if TYPE_CHECKING:
    from hexhub.http.call import Call

OnCached: TypeAlias = Callable[[CachedResponse, bytes, Grant | None], None]


def admit(
    lookup: CacheLookup,
    call: Call,
    response: StreamResponse,
    counted: tuple[str, ...],
    on_cached: OnCached | None,
) -> str:
    """Cache a response that was sent, if possible. Returns why the request was not a hit."""
    request, terms = call.request, call.cache_terms
    if request.method not in ("GET", "HEAD"):
        return "method"
    if terms is None or call.message or call.headers:
        return "uncacheable"
    if request.version != (1, 1) or "Connection" in response.headers:
        return "no_keepalive"
    # The hit path's own pattern derives the key, so the two cannot disagree.
    head = _request_head(request)
    match = match_request(head) if len(head) <= HEAD_SIZE_MAX else None
    if match is None:
        return "header"
    values = match.groups()
    profile = lookup.profile(values[PROFILE_START:])
    grant = None
    if profile.credential and (call.download or not call.ignores_credential):
        if call.cache_grant is None:
            return "uncacheable"
        grant = msgspec.structs.replace(call.cache_grant, credential=profile.credential)
    content = _content(terms, request, response)
    if content is None:
        return "uncacheable"
    body, path, size = content
    before_id, after_id = _response_head(response, terms)
    # An exemption expires without a write, which would have invalidated the response.
    expiry = call.hub.registry.filtered.rules.next_expiry(call.now)
    cached = CachedResponse(
        request=values[0],
        variant=profile.conditional_variant if response.status == 304 else profile.variant,
        stamp=terms.stamp,
        until=terms.until,
        before_id=before_id,
        after_id=after_id,
        etag=response.headers.get("ETag", "").encode(),
        route=call.route.pattern,
        method=request.method,
        status=response.status,
        scope=grant.scope if grant else "",
        actor=terms.actor,
        limited=call.rate_limited,
        counted=counted,
        validated_at=terms.validated_at,
        renewed_by=terms.renewed_by,
        deadline=min(terms.deadline, expiry.timestamp()) if expiry else terms.deadline,
        path=path,
        size=size,
        download=call.download,
    )
    # Changes applied meanwhile must move their counters first: a memo may have missed them.
    call.hub.store.notify_subscribers()
    if lookup.cache.add(cached, body, grant) and on_cached is not None:
        on_cached(cached, body, grant)
    traceparent = values[PROFILE_START - 1]
    if traceparent and lookup.is_traced(traceparent):
        return "traced"
    return "miss" if getattr(request.protocol, "cache_consulted", False) else "framing"


def _request_head(request: BaseRequest) -> bytes:
    line = f"{request.method} {request.raw_path} HTTP/1.1".encode("utf-8", "surrogateescape")
    return b"\r\n".join((line, *map(b": ".join, request.raw_headers), b"\r\n"))


def _content(
    terms: CacheTerms, request: BaseRequest, response: StreamResponse
) -> tuple[bytes, str, int] | None:
    """The body, or the path and size of its file; None if the response cannot be cached."""
    if response.status == 304 or (response.status == 200 and request.method == "HEAD"):
        return b"", "", 0
    if response.status != 200:
        return None
    if isinstance(response, Response):
        return (response.body, "", 0) if isinstance(response.body, bytes) else None
    if isinstance(response, StreamedPart) and terms.files:
        return b"", str(response.path), len(response.part)
    return None


def _response_head(response: StreamResponse, terms: CacheTerms) -> tuple[bytes, bytes]:
    """The head before and after the request ID, with placeholders for the values that change."""
    headers = response.headers
    lines = "\r\n".join(map(": ".join, headers.items()))
    head = f"HTTP/1.1 {response.status} {response.reason}\r\n{lines}\r\n\r\n".encode()
    # Split at the name: the client chooses the ID, which may equal another header's value.
    before, name, rest = head.partition(b"\r\nX-Request-Id: ")
    after = rest[rest.index(b"\r") :].replace(b"\r\nDate: " + headers["Date"].encode(), DATE)
    before = before.replace(b"\r\nX-Cache: MISS", b"\r\nX-Cache: HIT")  # for later requests
    if terms.validated_at is not None:
        before = before.replace(b"\r\nAge: " + headers["Age"].encode(), AGE)
    return before + name, after
