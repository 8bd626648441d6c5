"""Operator routes for the mirror cache: list, read, verify and evict."""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterable, AsyncIterator
from dataclasses import asdict
from typing import cast

import msgspec
from aiohttp.web import Response, StreamResponse

from hexhub.actions.hub_config import upstreams
from hexhub.actions.projects import projects_json
from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import viewers
from hexhub.domain.core.typed_names import split_package
from hexhub.errors import (
    BadUpstreamResponse,
    HubError,
    Invalid,
    NotFound,
    StateConflict,
)
from hexhub.http import blobs
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.mirror.complete.imported_mirror import TransferStatus
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.operator_tasks import trust_report
from hexhub.schema import PUBLIC, CachedFile
from hexhub.sites.operator.framework.paging import items_needed, list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_pipeline
from hexhub.sites.operator.framework.specs import JSON, Query, Scope, Spec
from hexhub.sites.shared.accounts import request_notices
from hexhub.storage.disk.disk_reserve import caching_on_request

routes = Routes(operator_pipeline)

CACHED_FILE = """{path: str, size: int, sha256: str, etag: str|null, upstream: str,
    fetched_at: time, removed_at: time|null, checked_at: time, used_at: time, tls_only: bool,
    unrequested: bool}"""

COMPLETE_STATUS = """{state: str, summary: str, reason: str|null, needs_action: bool,
    is_degraded: bool, complete_at: time|null, files: int, stored: int, pending: int, failed: int,
    excluded: int, bytes: int, remaining_bytes: int|null, remaining_seconds: int|null,
    lacking_bytes: int, is_stopped: bool, uncopied_files: int|null,
    uncopied_by_member: {'*': int|null}}"""

TRANSFER_STATUS = """{created_at: time|null, summary: str|null, missing: [str], is_comparing: bool,
    files: int, gaps: int, unconfirmed: int, excluded: int, command: str|null}"""

FILE_RESULT = "{path: str, status: str, reason: str}"
UPSTREAM = {"upstream": str | None}
"""The query parameter that selects a named upstream."""


def require_mirror(call: Call, upstream: str | None = None) -> Mirror:
    """Return the mirror that `upstream` names, or the public one. Raises Invalid, NotFound."""
    if (name := upstream or call.query.get("upstream") or PUBLIC) != PUBLIC:
        return upstreams.require(call.hub, name).mirror
    if call.hub.mirror is None:
        raise Invalid({"upstream": "the mirror is disabled: UPSTREAM_ENABLED is false"})
    return call.hub.mirror


def _select_package(call: Call, package: str | None) -> tuple[Mirror, str | None]:
    """Accept `UPSTREAM/NAME` instead of the parameter `upstream`."""
    upstream, name = split_package(package or "", call.query.get("upstream"), "package")
    return require_mirror(call, upstream), package and name


def serialize_file(mirror: Mirror, row: CachedFile) -> dict[str, object]:
    """Return a cached file in the shape of `CACHED_FILE`."""
    return {
        "path": row.path,
        "size": row.size,
        "sha256": row.checksum.hex(),
        "etag": row.etag,
        "upstream": row.upstream,
        "fetched_at": row.fetched_at,
        "removed_at": row.removed_at,
        "checked_at": mirror.cache.freshness.validated_at(row),
        "used_at": mirror.cached.last_used(row),
        "tls_only": False,
        "unrequested": mirror.cached.is_unrequested(row.path),
    }


def _result(path: str, status: str, why: str = "") -> dict[str, object]:
    return {"path": path, "status": status, "reason": why}


# A node replicates new cache entries in batches, so commands that read or change them stay on it.
@routes.get("/mirror/kept", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns=[CACHED_FILE], query=UPSTREAM, paginated=True)
async def list_cached(
    call: Call, *, package: Query[str | None], after: Query[str | None], unrequested: Query[bool]
) -> object:
    """Every cached file, or those of one package. `unrequested` adds those that were read ahead."""
    mirror, package = _select_package(call, package)
    if package:
        await request_notices.suggest_in_header(
            call, viewers.UNRESTRICTED, mirror.upstream.name, package
        )
    rows: list[CachedFile] = []
    if package is not None:
        rows = [
            row
            for row in mirror.cached.of_package(package)
            if row.path > (after or "") and (unrequested or mirror.cached.is_requested(row.path))
        ]
    else:
        batches = mirror.cached.batches(after or "", unrequested=unrequested)
        if (needed := items_needed(call)) is None:
            return Response(body=_encode_list(mirror, batches), content_type=JSON)
        async for batch in batches:
            rows += batch
            if len(rows) >= needed:
                break
    page = list_page(call, rows, key=lambda row: row.path)
    return await time_slices.gather(serialize_file(mirror, cast("CachedFile", row)) for row in page)


async def _encode_list(
    mirror: Mirror, batches: AsyncIterable[list[CachedFile]]
) -> AsyncIterator[bytes]:
    """Stream one JSON array, because that of a complete mirror has about 100 MB."""
    yield b"["
    separator = b""
    async for rows in batches:
        if rows:
            yield separator + b",".join(
                msgspec.json.encode(serialize_file(mirror, row)) for row in rows
            )
            separator = b","
    yield b"]"


@routes.get("/mirror/bytes", allow=WRITE)
@Spec(scope=Scope.NODE_STATE, query=UPSTREAM, produces="application/octet-stream")
async def read(call: Call, *, path: Query[str]) -> StreamResponse:
    """The bytes of a cached file."""
    with caching_on_request():
        await require_mirror(call).require_stored(_find_cached(call, path))
        row = _find_cached(call, path)
        try:
            await _verify_signature(require_mirror(call), row)
        except BadUpstreamResponse:
            row = await _refetch_signed(call, row.path)
    return await blobs.serve(
        call.request, call.hub.storage, call.hub.files.small_blobs, row.checksum, {}
    )


async def _verify_signature(mirror: Mirror, row: CachedFile) -> None:
    """Verify a cached file again: the upstream's key may have changed."""
    if row.removed_at is None:  # no entry can verify such a tarball again, and no import reads it
        mirror.trust.require(row)
    if row.path in ("names", "versions") or row.path.startswith("packages/"):
        await mirror.verified.payload(row)


async def _refetch_signed(call: Call, path: str) -> CachedFile:
    mirror = require_mirror(call)
    try:
        await mirror.repair(path)
        row = _find_cached(call, path)
        await _verify_signature(mirror, row)
    except HubError as error:
        raise StateConflict(
            f"{path} is not signed by the upstream's current key, and downloading it again failed "
            f"({error}): check the upstream, or evict the file"
        ) from None
    return row


def _find_cached(call: Call, path: str) -> CachedFile:
    row = require_mirror(call).cached.get(path)
    if row is None:
        raise NotFound(f"{path} is not cached")
    return row


@routes.post("/mirror/verify", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    idempotent=True,
    returns=FILE_RESULT,
    query=UPSTREAM,
    may_be_empty=("upstream",),
)
async def verify(call: Call, *, path: str) -> object:
    """Check the hash of one cached file, and the signature of a registry resource."""
    mirror = require_mirror(call)
    await mirror.cached.wait_until_stored(path)
    row = _find_cached(call, path)
    try:
        blob = await call.hub.storage.open(row.checksum)
        digest = hashlib.sha256()
        async for piece in blob.chunks(0, blob.size):
            digest.update(piece)
        if digest.digest() != row.checksum:
            return _result(row.path, "damaged", "checksum mismatch")
        await _verify_signature(mirror, row)
    except NotFound:
        return _result(row.path, "damaged", "its file is missing")
    except HubError as error:
        return _result(row.path, "damaged", str(error))
    return _result(row.path, "good")


@routes.post("/mirror/evict", allow=WRITE)
@Spec(
    scope=Scope.NODE_STATE,
    returns=[CACHED_FILE],
    query=UPSTREAM,
    audit=True,
    may_be_empty=("package",),
)
async def evict(
    call: Call,
    *,
    path: str | None,
    package: str | None,
    quota: int | None,
    removed: bool | None,
    dry_run: bool,
) -> object:
    """Evict a path, a package or the files over a quota. `dry_run` only lists them.

    `removed` selects only the releases that the upstream removed, of one package or of all.
    """
    mirror, package = _select_package(call, package)
    if not dry_run:
        await mirror.eviction.commit()  # or a repeat would find no files, and look complete
    prefetched: list[str] = []
    if removed:
        if path is not None or quota is not None:
            raise Invalid({"removed": "cannot be combined with a path or a quota"})
        if package is not None and not mirror.cached.of_package(package):
            raise NotFound(f"{package} has no cached files")
        await mirror.totals.read()  # it finds them after a start
        rows = mirror.cached.removed(package)
        prefetched = mirror.prefetched.among(row.path for row in rows)
    elif path is not None:
        prefetched = mirror.prefetched.among([path])
        is_evicted = mirror.cached.get(path) is None and (
            prefetched or mirror.eviction.has_facts(path)
        )
        rows = [] if is_evicted else [_find_cached(call, path)]
    elif package is not None:
        rows = mirror.cached.of_package(package)
        prefetched = await mirror.prefetched.paths(package)
        if not rows and not prefetched:
            raise NotFound(f"{package} has no cached files")
    elif quota is not None and quota >= 0:
        rows = await mirror.eviction.files_to_evict(quota)
    else:
        raise Invalid({"path": "specify a path, a package or a quota"})
    value = await time_slices.gather(serialize_file(mirror, row) for row in rows)
    if not dry_run:
        if path is not None:
            await mirror.eviction.evict_path(path)
        else:
            await mirror.eviction.evict_in_batches(rows, for_quota=package is None and not removed)
        await mirror.eviction.commit()
        await mirror.prefetched.unmark(prefetched)
    return value


@routes.get("/mirror/evicted", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns="[{upstream: str, path: str}]", paginated=True)
async def list_evicted(hub: Hub) -> object:
    """List the prefetched files of all upstreams that are no longer cached."""
    return [
        {"upstream": mirror.upstream.name, "path": path}
        for mirror in hub.upstreams.mirrors()
        for path in await mirror.prefetched.missing()
    ]


@routes.get("/mirror/trust", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="""[{upstream: str, url: str, fingerprint: str, verify: str, root_keys: [str],
    key_lists_expire_at: time|null, failing_files: int, unconfirmed_files: int,
    findings: [{level: str, message: str, next_step: str}]}]""",
)
async def list_trust(hub: Hub) -> object:
    """Report how this node verifies each upstream, and any signature failure."""
    return [asdict(await trust_report.build(mirror)) for mirror in hub.upstreams.mirrors()]


@routes.get("/mirror/rejected", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="[{upstream: str, path: str, reason: str, since: time, accepted_at: time|null, "
    "signature_failure: bool}]",
)
async def list_rejected(hub: Hub) -> object:
    """List the signed files of all upstreams that this node has rejected for ten minutes or more."""
    return [
        {
            "upstream": mirror.upstream.name,
            "path": each.path,
            "reason": each.reason,
            "since": each.first_at,
            "accepted_at": each.accepted_at,
            "signature_failure": each.is_signature_failure,
        }
        for mirror in hub.upstreams.mirrors()
        for each in mirror.cache.rejections.lasting()
    ]


@routes.get("/mirror/suspension", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="""{since: time|null, reason: str|null,
    lagging: [{package: str, path: str, since: time, reason: str, retry_at: time|null}]}""",
)
async def show_suspension(hub: Hub) -> object:
    """Report whether read-ahead has been suspended on this node for a day or more.

    `lagging` has the packages in use that this node has failed to update for 15 minutes or more.
    """
    found = hub.mirror and hub.mirror.statistics()
    since, reason = (found and found.lasting_suspension) or (None, None)
    lagging = list(map(asdict, found.lagging)) if found else []
    return {"since": since, "reason": reason, "lagging": lagging}


@routes.get("/mirror/stats", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="""{cached: {'*': {files: int, bytes: int}}, quota: int|null,
    stored: {'*': {files: int, bytes: int, used_bytes: int}},
    read_ahead: {enabled: bool, suspended: str|null, files: int, bytes: int, used_bytes: int},
    removed_upstream: int, responses: {'*': int}, refused: {'*': int},
    upstream: {url: str, offline: bool, paused: bool,
    key_unknown: bool, circuit: str, last_error: str|null,
    requests: {'*': int}, in_flight: int, transparent_until: time|null},
    last_transfer: str|null,
    projects~: {total: int, not_ready: int}, transfer: """
    + TRANSFER_STATUS
    + ", complete: "
    + COMPLETE_STATUS
    + "}",
    query=UPSTREAM,
)
async def stats(call: Call) -> object:
    """Return the cache size, request counts, upstream status and the projects' outage readiness."""
    found = await statistics(require_mirror(call))
    counts = await table_scans.read_in_thread(call.hub.store, projects_json.count_unready)
    return found | {"projects": counts}


async def statistics(mirror: Mirror) -> dict[str, object]:
    """Summarize the cache contents and the mirror's counters."""
    totals = await mirror.totals.read()
    kinds = {folder.removesuffix("/"): each for folder, each in sorted(totals.by_folder.items())}
    kept = {
        kind: {"files": each.requested_files, "bytes": each.requested_bytes}
        for kind, each in kinds.items()
        if each.requested_files
    }
    circuit, current = mirror.upstream.circuit, mirror.statistics()
    transfer = await mirror.imported.current() if mirror.is_public else TransferStatus()
    return {
        "cached": kept,
        "stored": {
            kind: {"files": each.files, "bytes": each.size, "used_bytes": each.used_size}
            for kind, each in kinds.items()
        },
        "quota": mirror.quota.limit,
        "read_ahead": {
            "enabled": current.has_read_ahead,
            "suspended": current.suspension,
            **totals.overall.read_ahead,
        },
        "removed_upstream": totals.overall.removed,
        "responses": {"hit": 0, "miss": 0, **current.answers},
        "complete": current.complete.as_json(),
        "last_transfer": transfer.summary,
        "transfer": transfer.as_json(),
        "refused": dict(mirror.active_rules.refused),
        "upstream": {
            "url": mirror.upstream.settings.urls["repo"],
            "offline": mirror.upstream.settings.offline,
            "paused": mirror.upstream.settings.paused,
            "key_unknown": mirror.upstream.settings.key_unknown,
            "circuit": circuit.state,
            "last_error": circuit.last_error or mirror.releases.last_error,
            "requests": dict(mirror.upstream.results),
            "in_flight": current.under_way,
            "transparent_until": await mirror.transparent_until(),
        },
    }
