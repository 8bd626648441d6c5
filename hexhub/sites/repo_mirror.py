"""Serves mirrored repository files with their cache headers."""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from aiohttp.web import Response, StreamResponse

from hexhub.derived import invalidation
from hexhub.derived.change_counters import UPSTREAM_LISTS, Stamp
from hexhub.errors import NotFound
from hexhub.formats.repository import resource_path
from hexhub.http import blobs, client_workarounds, download_history, responses
from hexhub.http.call import Call
from hexhub.http.conditional import is_fresh
from hexhub.http.response_cache import hit_counts
from hexhub.http.response_cache.terms import CacheTerms
from hexhub.mirror.cache.freshness import headers_path
from hexhub.mirror.cache.policies import CacheResult
from hexhub.mirror.client.response_info import FAILURE_HEADER, HUB_HEADER, RELAY_HEADER
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.registry.list_poller import CURRENT_FOR
from hexhub.schema import PUBLIC
from hexhub.services.repositories import SignedResource
from hexhub.services.repositories.merged import MergedFile
from hexhub.storage.backends import layers_of

OCTETS = "application/octet-stream"
REVALIDATE = "max-age=0, must-revalidate"
FOR_A_MINUTE = "max-age=60"
FOR_TEN_MINUTES = "max-age=600"
"""For tarballs: a shared cache must not outlast a first rule or a removal for long."""
FOR_AN_HOUR = "max-age=3600"
SHORT_TTL_S = 1.0
"""Lifetime of a cached response that is stale, or depends on many files, as lists do."""


def cache_headers(mirror: Mirror, copy: CacheResult, scope: str, age: str) -> dict[str, str]:
    """Return the cache status and freshness headers of a mirrored file."""
    stale = copy.state == "stale"
    fields = {
        "Content-Type": OCTETS,
        "Cache-Control": f"{scope}, {REVALIDATE if stale else age}",
        "Age": str(int(copy.age.total_seconds())),
        "X-Cache": copy.state.upper(),
    }
    if stale:
        fields["Warning"] = (
            '111 - "Revalidation Failed"' if copy.failed else '110 - "Response is Stale"'
        )
    may_fail = stale or copy.row.signature_failed_at or copy.row.failure_reported_at
    if may_fail and mirror.signature_failures.prevents_check(copy.row.path):
        fields[FAILURE_HEADER] = "1"
    return fields


def _etag_suffix(headers: dict[str, str]) -> str:
    """After a 304, nginx serves its stored headers, which would hide a failure's start or end."""
    return "-outdated" if FAILURE_HEADER in headers else ""


async def serve_transparent(call: Call, mirror: Mirror, path: str, scope: str) -> StreamResponse:
    """`names`, `versions` or `packages/NAME` as the upstream signed it."""
    mirror.transparent_use.record(is_mix=client_workarounds.is_hex(call.user_agent))
    paths = (path, headers_path(path), resource_path.SIGNING_KEYS)
    stamp = partial(_stamp, call, mirror, _name(path), *paths)
    with _reading_ahead(call, mirror, path):
        response = await _serve(
            call, mirror, lambda: mirror.relayed(path), scope, FOR_A_MINUTE, stamp
        )
    response.headers[RELAY_HEADER] = "1"
    return response


@contextmanager
def _reading_ahead(call: Call, mirror: Mirror, path: str) -> Iterator[None]:
    """Start a walk after the first successful request for a registry entry."""
    is_first = path.startswith("packages/") and not mirror.cached.is_requested(path)
    yield
    if is_first and not call.hub.state.is_copy:  # a copy stores no objects
        # rebar3 downloads one tarball at a time. mix is parallel, and would only see more waste.
        is_serial = client_workarounds.is_rebar3(call.user_agent)
        mirror.read_ahead.follow(_name(path), with_tarballs=is_serial)


async def key_list(call: Call, mirror: Mirror, path: str) -> StreamResponse:
    """Serve a key list. No shared cache may store it, because the API has the same paths."""
    body = await mirror.relay.key_list(path)
    headers = {"Content-Type": OCTETS, "Cache-Control": f"private, {REVALIDATE}"}
    return Response(body=body, headers=headers)


async def serve_merged(call: Call, mirror: Mirror, path: str, scope: str) -> StreamResponse:
    """Serve a registry resource that this hub has merged, filtered and signed."""
    registry = call.hub.registry
    merged = registry.merged if mirror.is_public else registry.resigned.of(mirror)
    assert merged is not None
    topic = path.removeprefix("packages/") if "/" in path else ""

    def stamp() -> Stamp:
        others = mirror.verdicts.dependencies(topic, of_package=True)
        return _stamp(call, mirror, topic, path, *others)

    found: MergedFile

    async def find_package() -> CacheResult:
        nonlocal found
        found = await merged.package(_name(path))
        assert found.copy is not None
        return found.copy

    if path in ("names", "versions"):
        before, found = stamp(), await merged.list(path)
        if (copy := found.copy) is not None:
            _record_response(call, mirror, copy, before)
    else:
        with _reading_ahead(call, mirror, path):
            copy = await _find_cacheable(call, mirror, find_package, stamp)
        call.blocked_releases = found.blocked
    fields = {"Content-Type": OCTETS, "Cache-Control": f"{scope}, {REVALIDATE}"}
    if copy is not None:
        fields = cache_headers(mirror, copy, scope, FOR_A_MINUTE)
    return serve_signed(call, found.signed, fields)


async def serve_named(call: Call, mirror: Mirror, path: str) -> StreamResponse:
    """Serve a named upstream's file, with its own signature or, below `/repo`, with the hub's."""
    if path in resource_path.KEY_LISTS:
        return await key_list(call, mirror, path)
    if path.startswith("tarballs/"):
        return await tarball(call, mirror, path, "private")
    if path.startswith("docs/"):
        return await docs_archive(call, mirror, path, "private")
    serve = serve_merged if call.route.pattern.startswith("/repo/") else serve_transparent
    return await serve(call, mirror, path, "private")


def serve_signed(call: Call, resource: SignedResource, headers: dict[str, str]) -> StreamResponse:
    """Serve a registry resource that this hub has signed, or a 304."""
    etag = f'{resource.etag[:-1]}{_etag_suffix(headers)}"'
    headers = headers | {"ETag": etag, HUB_HEADER: "1"}
    if is_fresh(call.request, etag):
        return Response(status=304, headers=headers)
    return Response(body=resource.body, headers=headers)


async def tarball(call: Call, mirror: Mirror, path: str, scope: str) -> StreamResponse:
    """A tarball of the upstream, byte for byte."""
    wanted = _archive(path)
    call.was_read_ahead = mirror.cached.is_unrequested(path)
    # With rules, downstream caches must revalidate so that a new rule takes effect.
    age = REVALIDATE if mirror.rules.rules else FOR_TEN_MINUTES
    response = await _serve(
        call,
        mirror,
        lambda: mirror.tarball(wanted.name, wanted.version),
        scope,
        age,
        lambda: _stamp(call, mirror, wanted.name, path, *mirror.verdicts.dependencies(wanted.name)),
    )
    download_history.record_tarball(
        call, response, mirror.upstream.name, wanted.name, wanted.version, mirrored=True
    )
    return response


async def docs_archive(call: Call, mirror: Mirror, path: str, scope: str) -> StreamResponse:
    """A docs archive of the upstream, byte for byte."""
    wanted = _archive(path)
    return await _serve(
        call, mirror, lambda: mirror.docs(wanted.name, wanted.version), scope, FOR_AN_HOUR
    )


async def install(call: Call, mirror: Mirror, file: str) -> StreamResponse:
    """Serve a mirrored Hex or rebar3 installer file from the upstream's `installs/`."""
    return await _serve(call, mirror, lambda: mirror.installers.get(file), "public", FOR_A_MINUTE)


async def build(call: Call, mirror: Mirror, file: str) -> StreamResponse:
    """Serve a mirrored Elixir or OTP build file from the upstream's `builds/`."""
    return await _serve(call, mirror, lambda: mirror.builds.get(file), "public", FOR_A_MINUTE)


async def _serve(
    call: Call,
    mirror: Mirror,
    find: Callable[[], Awaitable[CacheResult]],
    scope: str,
    age: str,
    stamp: Callable[[], Stamp] | None = None,
) -> StreamResponse:
    """Serve a mirrored file. With a `stamp`, the response may be cached."""
    if stamp is not None:
        find = partial(_find_cacheable, call, mirror, find, stamp)
    return (
        await mirror.cache.read(find, lambda copy: _serve_blob(call, mirror, copy, scope, age))
    )[1]


async def _find_cacheable(
    call: Call,
    mirror: Mirror,
    find: Callable[[], Awaitable[CacheResult]],
    stamp: Callable[[], Stamp],
) -> CacheResult:
    """Find a file, and declare the terms under which its response may be cached.

    A download invalidates the stamp that preceded it. The file is therefore found again, which also
    applies every change since, and gives a first response exactly the terms of a later one.
    """
    before, copy = stamp(), await find()
    is_miss = copy.state == "miss"
    # `find` would wait for the upstream again if storage refused the file, or its header is missing.
    has_expired = copy.deadline is not None and copy.deadline <= call.hub.now()
    if is_miss and not has_expired and mirror.cached.get(copy.row.path) is not None:
        before, copy = stamp(), await find()
    _record_response(call, mirror, copy, before)
    return replace(copy, state="miss") if is_miss and copy.state == "hit" else copy


def has_permanent_files(call: Call) -> bool:
    """Whether objects are local files that a cached response may refer to.

    After a replica evicts such a file, the request is handled as a cache miss.
    """
    return layers_of(call.hub.storage).directory is not None


def _stamp(call: Call, mirror: Mirror, package: str, *paths: str) -> Stamp:
    slots = {invalidation.file_slot(mirror.cached.key(path)) for path in paths}
    # Publishing `pine` here also withholds the upstream's `Pine`.
    return call.hub.topics.stamp((PUBLIC, package.lower()), *slots)


def _record_response(call: Call, mirror: Mirror, copy: CacheResult, stamp: Stamp) -> None:
    """Note the use of a mirrored file, and let the response cache serve it while it is fresh."""
    mirror.poller.note_use(copy.row.path)
    failures = mirror.signature_failures
    if copy.state == "stale" and failures.hides_changes(copy.row.path):
        # Otherwise, a client that needs a new release reports only an unknown version.
        text = f"{copy.row.path} is outdated, because {failures.error(copy.row.path)}"
        call.message = responses.quoted_message(text)
    if copy.state != "hit" and not copy.failed:
        return
    now = call.now.timestamp()
    fresh_for = CURRENT_FOR - copy.age if copy.listed else copy.fresh_for
    seconds = None if fresh_for is None else fresh_for.total_seconds()
    short = copy.failed or "/" not in copy.row.path
    if short:
        seconds = SHORT_TTL_S if seconds is None else min(seconds, SHORT_TTL_S)
    # The shared word holds the time of the public upstream's polls.
    renewed = copy.listed and not short and mirror.is_public
    call.cache_terms = CacheTerms(
        stamp=stamp,
        until=None if seconds is None else now + seconds,
        counted=hit_counts.mirrored_key(mirror.cached.key(copy.row.path), copy.state),
        files=has_permanent_files(call),
        validated_at=now - copy.age.total_seconds(),
        renewed_by=UPSTREAM_LISTS if renewed else None,
        deadline=copy.deadline.timestamp() if copy.deadline else math.inf,
    )


async def _serve_blob(
    call: Call, mirror: Mirror, copy: CacheResult, scope: str, age: str
) -> StreamResponse:
    hub, headers = call.hub, cache_headers(mirror, copy, scope, age)
    response = await blobs.serve(
        call.request,
        hub.storage,
        hub.files.small_blobs,
        copy.row.checksum,
        headers,
        etag_suffix=_etag_suffix(headers),
    )
    response.headers.extend(copy.headers)
    return response


def _name(path: str) -> str:
    resource = resource_path.parse(path)
    if resource is None:
        raise NotFound
    return resource.name


def _archive(path: str) -> resource_path.Resource:
    resource = resource_path.parse(path)
    if resource is None or not resource.version:
        raise NotFound
    return resource
