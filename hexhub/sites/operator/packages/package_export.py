"""Operator routes that supply the files of `hexhub package export`.

The caller selects releases, but the hub signs only what it builds from its own rows.
"""

from __future__ import annotations

import asyncio

from aiohttp.web import Response, StreamResponse

from cluster import View
from hexhub.derived.table_scans import read_in_thread
from hexhub.domain.accounts import viewers
from hexhub.domain.catalog import package_export, packages, registry
from hexhub.errors import NotFound, StateConflict
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.formats.repository import envelope
from hexhub.http import blobs
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Organization, Package
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import BYTES, Query, Scope, Spec, json_response
from hexhub.sites.shared.projects import projects_locks
from hexhub.storage import open_referenced
from hexhub.storage.caches.replica_cache import bulk_reads
from hexhub.storage.damage import Damaged

EXPORT = {"export": str, "repository": str}

routes = Routes(operator_pipeline)


# An export stays on one node, because a lagging one could report a new release as removed.
@routes.post("/package-export", allow=WRITE)
@Spec(
    scope=Scope.NODE_STATE,
    idempotent=True,
    returns="{export: str, public_key: str, repositories: {'*': [str]}, with_removals: [str]}",
)
async def start(
    call: Call, *, repository: str | None, include_blocked: bool, previous: str | None
) -> object:
    """Start an export, and list its packages. The ID in `export` is valid for one day.

    `previous` is the ID of the export to update. Returns 422 if the audit log lacks it.
    """
    store = call.hub.store
    if previous is not None:
        await store.barrier()  # another node may have recorded it
        with store.view() as view:
            package_export.require_recorded(view, previous)
    id = await store.transact(
        package_export.start, operator_origin(call), repository, include_blocked, call.now
    )
    return {
        "export": id,
        "public_key": call.hub.keys.registry.public.pem,
        "repositories": await read_in_thread(store, package_export.package_names, repository),
        "with_removals": await read_in_thread(store, package_export.repositories_with_removals),
    }


@routes.post("/package-export/lock", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    idempotent=True,
    returns="[{repository: str, name: str, version: str, checksum: str|null}]",
    upload=True,
)
async def list_locked(
    call: Call, *, file: Query[str | None], repository: Query[str | None]
) -> object:
    """List the releases of a lock file that come from no upstream.

    If several organizations match an entry of a rebar.lock, `repository` takes precedence.
    """
    data = await projects_locks.receive(call)
    with call.hub.store.view() as view:
        names = [row.name for row in view.scan(Organization)]
    names.sort(key=lambda name: name != repository)
    lock = await projects_locks.identify(call.hub, viewers.UNRESTRICTED, data, file or "", names)

    def repository_of(view: View, locked: LockedRelease) -> str:
        """A rebar.lock entry of a deleted package may belong to the selected repository."""
        is_unassigned = lock.kind == "rebar.lock" and locked.organization == PUBLIC
        if repository and is_unassigned and view.get(Package, PUBLIC, locked.name) is None:
            return repository
        return locked.organization

    def read(view: View) -> object:
        return [
            {
                "repository": repository_of(view, each),
                "name": each.name,
                "version": each.version,
                "checksum": each.checksum,
            }
            for each in lock.releases
            if not package_export.is_mirrored(view, each)
        ]

    return await read_in_thread(call.hub.store, read)


@routes.get("/package-export/releases", allow=WRITE)
@Spec(
    scope=Scope.NODE_STATE,
    returns="{releases: [{version: str, tarball: str, docs: str|null, blocked: str|null}]}",
    query=EXPORT,
)
async def list_releases(call: Call, *, package: Query[str]) -> object:
    """List the releases of a package, with their checksums and the reason for any block."""
    export = _find_export(call)

    def read(view: View) -> object:
        blocked = package_export.blocked_releases(view, export, package)
        return [
            {
                "version": each.version,
                "tarball": each.outer_checksum.hex(),
                "docs": each.docs_checksum.hex() if each.docs_checksum else None,
                "blocked": blocked[each.version].why if each.version in blocked else None,
            }
            for each in registry.sorted_releases(view, export.repository, package)
        ]

    return {"releases": await read_in_thread(call.hub.store, read)}


@routes.get("/package-export/object", allow=WRITE)
@Spec(scope=Scope.NODE_STATE, query=EXPORT, produces=BYTES)
async def read_object(
    call: Call, *, package: Query[str], version: Query[str], checksum: Query[str]
) -> StreamResponse:
    """Stream a release's tarball or docs. Returns 409 if the object is missing or damaged."""
    export = _find_export(call)
    with call.hub.store.view() as view:
        release = packages.get_release(view, export.repository, package, version)
    objects = (release.outer_checksum, release.docs_checksum) if release else ()
    if checksum not in (each.hex() for each in objects if each):
        raise NotFound("the release was removed or replaced")
    # `blobs.serve` would fill the memory cache, and evict the objects that clients request.
    try:
        with bulk_reads():
            blob = await open_referenced(call.hub.storage, bytes.fromhex(checksum))
        if blob.size <= blobs.SMALL:
            return Response(body=await blob.read(), content_type=BYTES)
    except Damaged:
        raise StateConflict("is missing or damaged in the hub's storage") from None
    headers = {"Content-Type": BYTES, "Content-Length": str(blob.size)}
    return blobs.Streamed(200, headers, blob.chunks(0, blob.size))


@routes.post("/package-export/entry", allow=WRITE)
@Spec(scope=Scope.NODE_STATE, idempotent=True, query=EXPORT, produces=BYTES)
async def sign_entry(call: Call, *, package: str, versions: list[str]) -> StreamResponse:
    """Return the signed `packages/NAME` with those of `versions` that can be exported."""
    payload = await read_in_thread(
        call.hub.store,
        package_export.build_entry,
        _find_export(call),
        package,
        versions,
        call.hub.url,
    )
    return Response(body=await _sign(call, payload), content_type=BYTES)


@routes.post("/package-export/lists", allow=WRITE)
@Spec(
    scope=Scope.NODE_STATE,
    idempotent=True,
    returns="{names: str, versions: str, advisories: [object]}",
    query=EXPORT,
)
async def sign_lists(call: Call, *, packages_: dict[str, str]) -> object:
    """Return the signed `names` and `versions` in Base64, and the advisories as OSV records.

    `packages` has the versions to list for each package, separated by spaces.
    """
    names, versions, advisories = await read_in_thread(
        call.hub.store, package_export.build_lists, _find_export(call), packages_
    )
    return {
        "names": await _sign(call, names),
        "versions": await _sign(call, versions),
        "advisories": advisories,
    }


@routes.post("/package-export/facts", allow=WRITE)
@Spec(
    scope=Scope.NODE_STATE,
    idempotent=True,
    returns="{format: int, packages: {'*': object}, advisories: [object], is_complete~: bool}",
    query=EXPORT,
)
async def read_facts(call: Call, *, packages_: list[str], complete: bool) -> StreamResponse:
    """Return the advisories, retirements and removals of `packages`, whatever the rules block.

    `complete` adds the repository's removed packages.
    """
    export = _find_export(call)
    await call.hub.store.barrier()  # the facts must be at least as new as their date
    facts = await read_in_thread(
        call.hub.store, package_export.build_facts, export, packages_, complete
    )
    return await asyncio.to_thread(json_response, facts)


def _find_export(call: Call) -> package_export.Export:
    id, repository = call.query["export"], call.query["repository"]
    with call.hub.store.view() as view:
        return package_export.find(view, operator_origin(call), id, repository, call.now)


async def _sign(call: Call, payload: bytes) -> bytes:
    return await asyncio.to_thread(envelope.seal, payload, call.hub.keys.registry.private)
