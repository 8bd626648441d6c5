"""The administration pages for cached upstream packages: list, refresh, evict."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass
from functools import partial
from itertools import starmap

from aiohttp.web import StreamResponse

from hexhub.derived import time_slices
from hexhub.domain.core import audit
from hexhub.domain.core.typed_names import abbreviate
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import HubError, NotFound
from hexhub.formats.packages.version import Version
from hexhub.formats.text.eviction_warnings import describe_obstacle
from hexhub.formats.text.plurals import pluralize
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.mirror.cache.totals import DOCS, TARBALLS, Counts
from hexhub.mirror.mirror import Mirror
from hexhub.schema import AllowedName, CachedFile, Package
from hexhub.services.jobs.jobs import Progress, Work
from hexhub.sites.web.admin import jobs, pipeline
from hexhub.sites.web.common import lockouts, pages, targets
from hexhub.sites.web.common.form_pipelines import form_text

routes = Routes(pipeline.administration)

SELECTION = "package:*, all=All matching packages, q=Search, names=Packages"
EVICTION_BATCH_SIZE = 200
NAMES_SHOWN = 20
REGISTRY = ""
"""The placeholder package name for registry indexes and installers."""


@dataclass(slots=True)
class CachedPackage:
    """File counts and total size in bytes for one cached package."""

    name: str
    files: int = 0
    size: int = 0
    used_size: int = 0
    versions: int = 0
    docs: int = 0
    removed: int = 0
    """Versions that the upstream removed."""

    def add(self, folder: str, counts: Counts) -> None:
        """Add the files of one of this package's groups."""
        files = counts.files
        self.files += files
        self.size += counts.size
        self.used_size += counts.used_size
        self.versions += files if folder == TARBALLS else 0
        self.docs += files if folder == DOCS else 0
        self.removed += counts.removed


def package_of(path: str) -> str:
    """Return the package that a cached path belongs to, or REGISTRY."""
    kind, _, rest = path.partition("/")
    if kind == "packages":
        return rest
    if kind in ("tarballs", "docs"):
        return rest.partition("-")[0]
    return rest.removeprefix("packages/").partition("/")[0] if kind == "api" else REGISTRY


async def totals_by_package(hub: Hub) -> dict[str, CachedPackage]:
    """Total the stored files by package."""
    found: dict[str, CachedPackage] = {}
    if hub.mirror is None:
        return found

    def add(folder: str, key: str, counts: Counts) -> None:
        if (name := package_of(folder + key)) not in found:
            found[name] = CachedPackage(name)
        found[name].add(folder, counts)

    for folder in (await hub.mirror.totals.read()).by_folder:
        groups = (await hub.mirror.totals.groups(folder)).items()
        await time_slices.gather(starmap(partial(add, folder), groups))
    return found


def require_mirror(call: Call) -> Mirror:
    """Return the mirror. Raises NotFound if mirroring is disabled."""
    if call.hub.mirror is None:
        raise NotFound("This hub has no upstream: UPSTREAM_ENABLED is false.")
    return call.hub.mirror


@routes.get("/cached-packages", allow=pipeline.READ_ACCESS)
async def list_cached(call: Call) -> StreamResponse:
    """List cached packages by size, starting with those that have versions removed upstream."""
    mirror = call.hub.mirror
    if mirror is None:
        return pipeline.page("mirror_cache_list.html", mirror=None)
    wanted = pipeline.search_text(call)
    by_name = await totals_by_package(call.hub)
    registry = by_name.pop(REGISTRY, CachedPackage(REGISTRY))
    found = sorted(
        (each for each in by_name.values() if wanted in each.name),
        key=lambda each: (not each.removed, -each.size, each.name),
    )
    overall = (await mirror.totals.read()).overall
    part, pager = pipeline.paged(call, found)
    return pipeline.page(
        "mirror_cache_list.html",
        mirror=mirror,
        wanted=wanted,
        after_eviction=_describe_return(mirror),
        found=[(each, _shadow(call, mirror, each.name)) for each in part],
        pager_of=pager,
        overall=overall,
        packages=len(by_name),
        registry=registry,
        read_ahead=overall.read_ahead,
        suspension=mirror.statistics().suspension,
        removed=sum(each.removed for each in by_name.values()),
    )


def _shadow(call: Call, mirror: Mirror, name: str) -> str | None:
    """Return the side served in a name conflict (`own` or `upstream`), or None without one."""
    if name.lower() not in mirror.names.hosted:
        return None
    return "upstream" if mirror.names.source(name) is PackageSource.UPSTREAM else "own"


@routes.get("/cached-packages/{name}", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show the cached files of a package by version."""
    mirror, name = require_mirror(call), call.path["name"]
    rows = {row.path: row for row in mirror.cached.of_package(name)}
    if not rows:
        raise NotFound(f"Package {name[:100]} is not cached.")
    return pipeline.page(
        "mirror_cache.html",
        is_offline=mirror.offline_fill.is_offline,
        after_eviction=_describe_return(mirror),
        name=name,
        versions=[_version(call, mirror, rows, name, each) for each in _versions(rows, name)],
        others=[
            (row, mirror.cached.last_used(row), mirror.cache.freshness.checked_at(row))
            for path, row in sorted(rows.items())
            if not path.startswith(("tarballs/", "docs/"))
        ],
        total=sum(row.size for row in rows.values()),
        files=len(rows),
        shadow=_shadow(call, mirror, name),
        own=_local_packages(call, name),
    )


def _local_packages(call: Call, name: str) -> list[tuple[Package, AllowedName | None]]:
    with call.hub.store.view() as view:
        found = list(view.find(Package, "name", name.lower()))
        return [(each, view.get(AllowedName, each.name, each.repository)) for each in found]


def _versions(rows: Iterable[str], name: str) -> list[str]:
    """Versions with a cached tarball or documentation, newest first."""
    found = set()
    for path in rows:
        kind, _, file = path.partition("/")
        if kind in ("tarballs", "docs"):
            file = file.removesuffix(".tar").removesuffix(".tar.gz")
            found.add(file.removeprefix(f"{name}-"))
    return sorted(found, key=_order, reverse=True)


def _order(version: str) -> tuple[bool, object]:
    try:
        return True, Version.parse(version)
    except HubError:
        return False, version


def _version(
    call: Call, mirror: Mirror, rows: dict[str, CachedFile], name: str, version: str
) -> dict[str, object]:
    tarball = rows.get(f"tarballs/{name}-{version}.tar")
    docs = rows.get(f"docs/{name}-{version}.tar.gz")
    there = [row for row in (tarball, docs) if row is not None]
    return {
        "version": version,
        "tarball": tarball,
        "docs": docs,
        "fetched": max(row.fetched_at for row in there),
        "used": max(filter(None, map(mirror.cached.last_request, there)), default=None),
    }


@routes.post("/cached-packages/evict", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Evict packages", fields=SELECTION)
async def evict(call: Call) -> StreamResponse:
    """Evict the selected packages. A connected hub fetches them again on request."""
    mirror, names = require_mirror(call), await _selected_names(call)
    if names:
        cached = await totals_by_package(call.hub)
        if not (names := [name for name in names if name in cached]):
            await mirror.eviction.commit()  # an earlier attempt may have failed to record it
            raise targets.Outdated(is_deleted=True)
    count = pluralize(len(names), "package")
    if "names" not in call.body and (len(names) > 1 or (names and "all" in call.body)):
        # The confirmed form has the names, so it spares the packages that are cached meanwhile.
        others = (each for each in call.body.items() if each[0] not in ("all", "q"))
        fields = {name: value for name, value in others if not name.startswith("package:")}
        call.body = fields | {"names": " ".join(names)}
        question = f"This removes {count} from the cache: {abbreviate(names, NAMES_SHOWN)}."
        raise lockouts.ConfirmationRequired(
            question, _describe_return(mirror), button=f"Remove {count}"
        )
    if names:
        _confirm_eviction(call, mirror, count)
    work = eviction_job(call.hub, mirror, names, call.origin)
    return await _start_job(call, "mirror.evict", names, work)


def _find_obstacle(mirror: Mirror) -> str | None:
    settings = mirror.upstream.settings
    last_error = mirror.upstream.circuit.last_error or mirror.releases.last_error
    return describe_obstacle(settings.offline, settings.paused, last_error)


def _confirm_eviction(call: Call, mirror: Mirror, what: str) -> None:
    if obstacle := _find_obstacle(mirror):
        lockouts.confirm_text(
            call, f"This removes {what} from the cache. {obstacle}", button="Remove from cache"
        )


def _describe_return(mirror: Mirror) -> str:
    """State whether and when evicted files are fetched again."""
    if mirror.upstream.settings.complete:
        return _find_obstacle(mirror) or "The complete mirror downloads removed files again."
    return _find_obstacle(mirror) or "Removed files are fetched again on the next request."


@routes.post("/cached-packages/refresh", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Refresh packages", fields=SELECTION)
async def refresh(call: Call) -> StreamResponse:
    """Revalidate the selected packages against the upstream."""
    mirror, names = require_mirror(call), await _selected_names(call)
    work = refresh_job(call.hub, mirror, names)
    return await _start_job(call, "mirror.refresh", names, work)


async def _selected_names(call: Call) -> list[str]:
    """Return the selected package names, or all that match the search."""
    if "names" in call.body:
        return form_text(call, "names").split()
    if "all" in call.body:
        wanted = str(call.body.get("q", "")).strip().lower()
        return sorted(name for name in await totals_by_package(call.hub) if name and wanted in name)
    return sorted(
        name.removeprefix("package:") for name in call.body if name.startswith("package:")
    )


async def _start_job(call: Call, kind: str, names: list[str], work: Work) -> StreamResponse:
    if not names:
        return pipeline.page(
            "result.html",
            status=422,
            title="No packages selected",
            message="Select at least one package and try again.",
            back="/admin/cached-packages",
        )
    about = (
        names[0]
        if len(names) == 1
        else f"{names[0]} and {pluralize(len(names) - 1, 'other package')}"
    )
    begin = call.hub.jobs.begin
    id = await begin(call.origin, kind, about, work, total=len(names), unit="package")
    return jobs.redirect_to_job(id)


def eviction_job(hub: Hub, mirror: Mirror, names: list[str], origin: audit.Origin) -> Work:
    """Return a job that evicts these packages, and names each one in the audit log."""

    async def work(progress: Progress) -> str:
        files = size = 0
        for start in range(0, len(names), EVICTION_BATCH_SIZE):
            batch = names[start : start + EVICTION_BATCH_SIZE]
            found = await time_slices.gather(map(mirror.cached.of_package, batch))
            rows = [row for each in found for row in each]
            if len(names) > 1:  # the job's own record names only the first
                params = {"about": pluralize(len(batch), "package"), "packages": batch}
                await hub.store.transact(audit.record, origin, "mirror.evict", params, hub.now())
            await mirror.eviction.evict_in_batches(rows)
            await mirror.eviction.commit()
            await mirror.prefetched.unmark(
                [path for name in batch for path in await mirror.prefetched.paths(name)]
            )
            files, size = files + len(rows), size + sum(row.size for row in rows)
            progress.step(len(batch))
            await asyncio.sleep(0)
        return f"{pluralize(files, 'file')} removed from the cache. {_describe_return(mirror)}"

    return work


def refresh_job(hub: Hub, mirror: Mirror, names: list[str]) -> Work:
    """Return a job that revalidates these packages against the upstream."""

    async def work(progress: Progress) -> str:
        changed = 0
        for name in names:
            try:
                new = await _refresh_package(hub, mirror, name)
            except HubError as error:
                progress.step(failed=True, note=f"{name}: {error}")
                continue
            changed += new
            progress.step(note=f"{name}: changed upstream" if new else "")
        if progress.job.failed == len(names):
            raise HubError("No package could be refreshed. The cached copies were retained.")
        checked = pluralize(len(names) - progress.job.failed, "package")
        return f"{checked} checked; {changed or 'none'} changed upstream."

    return work


async def _refresh_package(hub: Hub, mirror: Mirror, name: str) -> bool:
    """Revalidate a package and return whether its registry entry changed. Raises HubError."""
    before = mirror.cached.entry(name)
    if before is not None and mirror.cached.last_request(before) is None:
        mirror.names.require_public(name)  # a refresh must not put the package in use
        copy = await mirror.cache.look_up(before.path, mirror.verified.package, hub.now())
    else:
        copy, _ = await mirror.package(name, newer_than=hub.now())
    if copy.failed:
        raise HubError("the upstream request failed; the cached copy was retained")
    for row in mirror.cached.of_package(name):
        if row.path.startswith("docs/"):
            await mirror.cache.get(row.path, mirror.verified.docs, newer_than=hub.now())
    return before is None or before.checksum != copy.row.checksum


@routes.post("/cached-packages/{name}/forget", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Evict files", "Removed from the cache.", "version")
async def evict_version(call: Call) -> StreamResponse:
    """Evict one version immediately."""
    mirror, name, version = (
        require_mirror(call),
        call.path["name"],
        str(call.body.get("version", "")),
    )
    paths = {f"tarballs/{name}-{version}.tar", f"docs/{name}-{version}.tar.gz"}
    rows = [row for row in mirror.cached.of_package(name) if row.path in paths]
    if not rows:
        await mirror.eviction.commit()  # an earlier attempt may have failed to record it
        raise targets.Outdated(is_deleted=True)
    if not all(row.removed_at for row in rows):
        _confirm_eviction(call, mirror, f"{name} {version}")
    # The event comes first, because a full disk refuses it, but accepts the eviction.
    about = {"about": f"{name} {version}"}
    await call.hub.store.transact(audit.record, call.origin, "mirror.evict", about, call.now)
    mirror.eviction.evict(rows)
    await mirror.eviction.commit()
    await mirror.prefetched.unmark(paths)
    left = mirror.cached.of_package(name)
    return pages.redirect(f"/admin/cached-packages/{name}" if left else "/admin/cached-packages")
