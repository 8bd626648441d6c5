"""Operator routes for the mirror cache: prefetch, list, export, import, verify and evict."""

from __future__ import annotations

import hashlib
from collections import Counter
from datetime import datetime

from aiohttp.web import StreamResponse

from hexhub.errors import (
    BadUpstreamResponse,
    HubError,
    Invalid,
    Malformed,
    NotFound,
    RefusedByRule,
    StateConflict,
    TooLarge,
)
from hexhub.formats.version import Version
from hexhub.http import blobs, bodies, parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.upstream import Fetched
from hexhub.schema import PUBLIC, CachedFile, Package
from hexhub.sites.operator.paging import list_response
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_pipeline,
    require_unrevoked,
)
from hexhub.sites.operator.specs import Spec

routes = Routes(operator_pipeline)


def require_mirror(call: Call) -> Mirror:
    """Return the mirror. Raises Invalid if it is disabled."""
    if call.hub.mirror is None:
        raise Invalid({"upstream": "the mirror is disabled: UPSTREAM_ENABLED is false"})
    return call.hub.mirror


def _row(mirror: Mirror, row: CachedFile) -> dict[str, object]:
    return {
        "path": row.path,
        "size": row.size,
        "sha256": row.checksum.hex(),
        "etag": row.etag,
        "upstream": row.upstream,
        "fetched_at": row.fetched_at,
        "removed_at": row.removed_at,
        "checked_at": mirror.mirrored.checked_at(row),
        "used_at": mirror.copies.last_used(row),
    }


@routes.post("/mirror/fetch", allow=WRITE)
@Spec(body={"name": str, "version": str, "checksum": str | None, "docs": bool})
async def fetch(call: Call) -> StreamResponse:
    """Prefetch a release's registry entry, tarball and optional docs, with a result for each."""
    mirror, body = require_mirror(call), call.body
    name, version = body.get("name"), body.get("version")
    if not isinstance(name, str) or not isinstance(version, str):
        raise Invalid({"name": "name and version are required"})
    try:
        Version.parse(version)
    except Malformed as error:
        raise Invalid({"version": str(error)}) from None
    with call.hub.store.view() as view:
        ours = view.get(Package, PUBLIC, name) is not None
    if ours and name not in mirror.preferred:
        return json_response(
            [{"path": f"packages/{name}", "status": "skipped", "why": "it is published here"}]
        )
    checksum = body.get("checksum")
    results = [await _fetch_package(mirror, name)]
    results.append(await _fetch_tarball(mirror, name, version, checksum))
    if parameters.flag(call, "docs"):
        results.append(await _fetch_docs(mirror, name, version))
    return json_response(results)


def _result(path: str, status: str, why: str = "") -> dict[str, object]:
    return {"path": path, "status": status, "why": why}


def _failed(path: str, error: HubError) -> dict[str, object]:
    if isinstance(error, NotFound):
        return _result(path, "missing", "not found upstream, or the name is reserved")
    status = "refused" if isinstance(error, RefusedByRule) else "failed"
    return _result(path, status, str(error))


async def _fetch_package(mirror: Mirror, name: str) -> dict[str, object]:
    path = f"packages/{name}"
    try:
        copy, _ = await mirror.package(name)
    except HubError as error:
        return _failed(path, error)
    return _result(path, "fetched" if copy.state in ("miss", "revalidated") else "had")


async def _fetch_tarball(
    mirror: Mirror, name: str, version: str, checksum: object
) -> dict[str, object]:
    path = f"tarballs/{name}-{version}.tar"
    try:
        copy = await mirror.tarball(name, version)
    except HubError as error:
        return _failed(path, error)
    if checksum and checksum != copy.row.checksum.hex():
        return _result(path, "failed", "the checksum does not match the lock file")
    return _result(path, "fetched" if copy.state == "miss" else "had")


async def _fetch_docs(mirror: Mirror, name: str, version: str) -> dict[str, object]:
    path = f"docs/{name}-{version}.tar.gz"
    try:
        copy = await mirror.docs(name, version)
    except NotFound:
        return _result(path, "skipped", "it has no docs")
    except HubError as error:
        return _failed(path, error)
    return _result(path, "fetched" if copy.state == "miss" else "had")


@routes.post("/mirror/lists", allow=WRITE)
async def fetch_lists(call: Call) -> StreamResponse:
    """Prefetch the upstream's `names` and `versions` into the cache, with a result for each."""
    mirror, results = require_mirror(call), []
    for path in ("names", "versions"):
        try:
            copy = await mirror.listing(path)
        except HubError as error:
            results.append(_failed(path, error))
        else:
            state = "fetched" if copy.state in ("miss", "revalidated") else "had"
            results.append(_result(path, state))
    return json_response(results)


@routes.get("/mirror/kept", allow=READ)
@Spec(query={"package": str | None, "after": str | None}, paginated=True)
async def list_cached(call: Call) -> StreamResponse:
    """Every cached file, or those of one package."""
    mirror = require_mirror(call)
    name = call.query.get("package")
    with call.hub.store.view() as view:
        rows = mirror.copies.scan(view, call.query.get("after", ""))
        rows = (row for row in rows if name is None or _belongs_to_package(row, name))
        return list_response(call, rows, lambda row: _row(mirror, row), key=lambda row: row.path)


def _belongs_to_package(row: CachedFile, name: str) -> bool:
    return row.path in (f"packages/{name}", f"api/packages/{name}") or row.path.startswith(
        (f"tarballs/{name}-", f"docs/{name}-", f"api/packages/{name}/")
    )


@routes.get("/mirror/bytes", allow=WRITE)
@Spec(query={"path": str}, produces="application/octet-stream")
async def read(call: Call) -> StreamResponse:
    """The bytes of a cached file."""
    path = str(call.query.get("path"))
    await require_mirror(call).copies.wait_until_stored(path)
    row = _find_cached(call, path)
    try:
        await _verify_signature(require_mirror(call), row)
    except BadUpstreamResponse:
        row = await _refetch_signed(call, row.path)
    return await blobs.serve(
        call.request, call.hub.storage, call.hub.files.small_blobs, row.checksum, {}
    )


async def _verify_signature(mirror: Mirror, row: CachedFile) -> None:
    """Verify a cached registry file again: the upstream's key may have been rotated since."""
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
    row = require_mirror(call).copies.get(path)
    if row is None:
        raise NotFound(f"{path} is not cached")
    return row


@routes.post("/mirror/bring", allow=WRITE)
@Spec(query={"path": str, "at": str, "etag": str | None}, upload=True, audit=True)
async def import_file(call: Call) -> StreamResponse:
    """Import a file into the cache, verifying it like an upstream download."""
    mirror, path = require_mirror(call), str(call.query.get("path"))
    try:
        at = datetime.fromisoformat(str(call.query.get("at")))
    except ValueError:
        raise Invalid({"at": "must be a time"}) from None
    if at.tzinfo is None:
        raise Invalid({"at": "must have a time zone"})
    kind = await mirror.cache_policy(path)
    body = bodies.stream(call.request)
    try:
        async with call.hub.files.spool.take(body, kind.size_max) as spooled:
            require_unrevoked(call)
            fetched = Fetched.large(spooled, call.query.get("etag"))
            row, new = await mirror.mirrored.import_file(path, kind, fetched, at)
    except TooLarge:
        raise Invalid({"path": f"{path} has more than {kind.size_max} bytes"}) from None
    if not new:
        await _verify_signature(mirror, row)
    return json_response(_result(path, "fetched" if new else "had"))


@routes.post("/mirror/verify", allow=READ)
@Spec(body={"path": str})
async def verify(call: Call) -> StreamResponse:
    """Check the hash of one cached file, and the signature of a registry resource."""
    mirror = require_mirror(call)
    row = _find_cached(call, str(call.body.get("path")))
    try:
        blob = await call.hub.storage.open(row.checksum)
        digest = hashlib.sha256()
        async for piece in blob.chunks(0, blob.size):
            digest.update(piece)
        if digest.digest() != row.checksum:
            return json_response(_result(row.path, "damaged", "checksum mismatch"))
        await _verify_signature(mirror, row)
    except NotFound:
        return json_response(_result(row.path, "damaged", "its file is missing"))
    except HubError as error:
        return json_response(_result(row.path, "damaged", str(error)))
    return json_response(_result(row.path, "good"))


@routes.post("/mirror/evict", allow=WRITE)
@Spec(
    body={"path": str | None, "package": str | None, "quota": int | None, "dry_run": bool},
    audit=True,
)
async def evict(call: Call) -> StreamResponse:
    """Evict a path, a package or the files over a quota. `dry_run` only lists them."""
    mirror, body = require_mirror(call), call.body
    path, package, quota = body.get("path"), body.get("package"), body.get("quota")
    if isinstance(path, str):
        rows = [_find_cached(call, path)]
    elif isinstance(package, str):
        rows = [row for row in mirror.copies.all() if _belongs_to_package(row, package)]
        if not rows:
            raise NotFound(f"{package} has no cached files")
    elif isinstance(quota, int) and quota >= 0:
        rows = await mirror.files_to_evict(quota)
    else:
        raise Invalid({"path": "specify a path, a package or a quota"})
    value = [_row(mirror, row) for row in rows]
    if not parameters.dry_run(call):
        mirror.evict(rows)
        await mirror.copies.flush()
    return json_response(value)


@routes.get("/mirror/stats", allow=READ)
async def stats(call: Call) -> StreamResponse:
    """Return the cache size, request counts and upstream status."""
    return json_response(statistics(require_mirror(call)))


def statistics(mirror: Mirror) -> dict[str, object]:
    """Summarize the cache contents and the mirror's counters."""
    counts: Counter[str] = Counter()
    sizes: Counter[str] = Counter()
    for row in mirror.copies.all():
        kind = row.path.partition("/")[0]
        counts[kind] += 1
        sizes[kind] += row.size
    circuit = mirror.upstream.circuit
    return {
        "kept": {kind: {"files": counts[kind], "bytes": sizes[kind]} for kind in sorted(counts)},
        "quota": mirror.quota,
        "removed_upstream": len(mirror.copies.removed),
        "answers": dict(mirror.mirrored.answers),
        "refused": dict(mirror.active_rules.refused),
        "upstream": {
            "url": mirror.upstream.settings.urls["repo"],
            "offline": mirror.upstream.settings.offline,
            "key_unknown": mirror.upstream.settings.key_unknown,
            "circuit": circuit.state,
            "last_error": circuit.last_error,
            "requests": dict(mirror.upstream.results),
            "under_way": mirror.mirrored.under_way,
        },
    }
