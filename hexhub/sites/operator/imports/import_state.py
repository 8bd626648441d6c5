"""Operator routes that let an import compare a package with its source, and repair it."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import asdict
from datetime import datetime
from typing import Any

from cluster import Store
from hexhub.derived import table_scans
from hexhub.domain.catalog import advisories, advisory_import, hosted_verdicts
from hexhub.domain.publishing import import_history, imported_facts, imports, releases
from hexhub.errors import HubError
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import AllowedName, Owner, Package, Release
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Query, Spec
from hexhub.sites.operator.imports.importing import (
    import_origin,
    is_stored,
    parse_dependencies,
    target_repository,
)
from hexhub.sites.operator.security.advisories import read_advisories

LOOKUP_CONCURRENCY = 16

routes = Routes(operator_pipeline)


@routes.get("/import/package", allow=READ)
@Spec(
    returns="""{owners: {'*': str}, releases: {'*': {outer: str, inner: str,
    dependencies: {'*': str}, retired: bool, reason: str|null, message: str|null,
    docs: str|null, blocked: bool}}, facts: object|null, advisories: [str],
    upstream_checksums~: [str],
    missing_objects: [str], changes: {moved_to: str|null, reverted: [str],
    published: [str], retirements: [str], docs: [str], owners: [str], imported_owners: [str],
    transferred: bool, stand_in: str|null}}""",
    query={"repository": str | None},
)
async def show_package(call: Call, *, package: Query[str]) -> object:
    """Return the releases and owners of `package`, and the `changes` that no import made.

    `missing_objects` has the checksums of its tarballs and docs that are missing or damaged.
    `facts` are those of the newest imported package export. `upstream_checksums` has the tarballs
    of an upstream package whose name prevents the import, as far as they are known.
    """
    value = await asyncio.to_thread(
        _read, call.hub.store, target_repository(call), package, call.now
    )
    checksums = [
        each[part]
        for each in value["releases"].values()
        for part in ("outer", "docs")
        if each[part]
    ]
    missing = []
    for start in range(0, len(checksums), LOOKUP_CONCURRENCY):
        batch = checksums[start : start + LOOKUP_CONCURRENCY]
        stored = await asyncio.gather(*(is_stored(call, bytes.fromhex(each)) for each in batch))
        missing += [each for each, found in zip(batch, stored, strict=True) if not found]
    upstream = None if value["releases"] else await _upstream_checksums(call, package)
    conflict = {} if upstream is None else {"upstream_checksums": upstream}
    return value | {"missing_objects": missing} | conflict


async def _upstream_checksums(call: Call, name: str) -> list[str] | None:
    mirror, repository = call.hub.mirror, target_repository(call)
    with call.hub.store.view() as view:
        if mirror is None or view.get(AllowedName, name, repository):
            return None
    with suppress(HubError):
        await mirror.entries("names")
    if await mirror.names.check_collision(name) != "exists":  # a private name is never requested
        return None
    with suppress(HubError):
        _, known = await mirror.releases.package(name, trust_lists=True)
        return [
            each.outer_checksum.hex() for each in known.releases.values() if each.outer_checksum
        ]
    return []


def _read(store: Store, repository: str, name: str, now: datetime) -> dict[str, Any]:
    with store.view() as view:
        # Without a package, the remaining releases are being moved or removed.
        exists = view.get(Package, repository, name) is not None
        rows = view.scan(Release, repository, name) if exists else ()
        changes = asdict(import_history.read(view, repository, name))
        blocked = hosted_verdicts.blocked_releases(view, repository, name, now)
        return {
            "releases": {
                each.version: _release(each) | {"blocked": each.version in blocked} for each in rows
            },
            "facts": imported_facts.read(view, repository, name),
            "advisories": [row.id for row in advisories.of_package(view, repository, name)],
            "owners": {each.username: each.level for each in view.scan(Owner, repository, name)},
            "changes": {
                key: sorted(value) if isinstance(value, set) else value
                for key, value in changes.items()
            },
        }


def _release(release: Release) -> dict[str, object]:
    retirement = release.retirement
    return {
        "outer": release.outer_checksum.hex(),
        "inner": release.inner_checksum.hex(),
        "dependencies": {each.package: each.repository for each in release.requirements},
        "retired": retirement is not None,
        "reason": retirement.reason if retirement else None,
        "message": retirement.message if retirement else None,
        "docs": release.docs_checksum.hex() if release.docs_checksum else None,
    }


@routes.post("/import/dependencies", allow=WRITE)
@Spec(idempotent=True, returns="{state: str}", query={"repository": str | None})
async def repair_dependencies(
    call: Call, *, package: str, version: str, outer: str, dependencies: str
) -> object:
    """Correct the dependency repositories of the release with the checksum `outer`.

    `dependencies` lists `REPOSITORY/PACKAGE`, separated by spaces.
    """
    changed = await call.hub.store.transact(
        imports.repair_requirements,
        import_origin(call),
        target_repository(call),
        package,
        version,
        outer,
        parse_dependencies(dependencies),
        call.now,
    )
    return {"state": "repaired" if changed else "there"}


@routes.post("/import/advisories", allow=WRITE)
@Spec(
    idempotent=True,
    returns="{read: int, changed: [str], differences: {'*': str}}",
    query={"repository": str | None},
)
async def import_advisories(call: Call, *, advisories_: list[Any]) -> object:
    """Apply OSV records to the hosted packages of a repository, and to no other package."""
    repository, entries = target_repository(call), await read_advisories(advisories_)
    changed, differences = await call.hub.store.transact(
        advisory_import.apply_to_hosted, operator_origin(call), repository, entries, call.now
    )
    return {"read": len(entries), "changed": changed, "differences": differences}


@routes.post("/import/facts", allow=WRITE)
@Spec(idempotent=True, returns="{state: str}", query={"repository": str | None}, audit=True)
async def import_facts(call: Call, *, package: str, facts: dict[str, Any]) -> object:
    """Store a package's entry from `hexhub-export.json`, unless the hub has a newer one."""
    key = target_repository(call), package
    parsed = await asyncio.to_thread(imported_facts.parse, package, facts, call.now)
    while await call.hub.store.transact_in_thread(imported_facts.store_batch, *key, parsed):
        pass
    return {"state": "imported"}


@routes.post("/import/retirement/remove", allow=WRITE)
@Spec(idempotent=True, returns="{state: str}", query={"repository": str | None})
async def remove_retirement(call: Call, *, package: str, version: str) -> object:
    """Undo the retirement of `package` `version`, because the source has undone it."""
    await call.hub.store.transact(
        releases.unretire, import_origin(call), target_repository(call), package, version, call.now
    )
    return {"state": "removed"}


@routes.post("/import/owner/remove", allow=WRITE)
@Spec(idempotent=True, returns="{state: str}", query={"repository": str | None})
async def remove_stand_in(call: Call, *, package: str, username: str) -> object:
    """Remove an owner that an import assigned only because the real owners were unavailable."""
    store, key = call.hub.store, (target_repository(call), package)
    changes = await table_scans.read_in_thread(store, lambda view: import_history.read(view, *key))
    removed = await store.transact(
        imports.remove_stand_in, import_origin(call), *key, username, changes.stand_in, call.now
    )
    return {"state": "removed" if removed else "there"}
