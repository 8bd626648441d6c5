"""Caches releases ahead of use, with a result for each file."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING

from cluster import ClusterError
from hexhub.domain.catalog import packages, registry
from hexhub.domain.rules import package_sources
from hexhub.domain.rules.known_package import KnownPackage
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import HubError, Invalid, NotFound, RefusedByRule, Unreachable
from hexhub.formats.packages.elixir_applications import APPLICATIONS
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import docs_path, entry_path, tarball_path
from hexhub.mirror.cache.policies import CacheResult
from hexhub.mirror.operator_tasks import version_solver
from hexhub.mirror.releases.verdicts import PackageVerdicts
from hexhub.mirror.toolchains import elixir_docs
from hexhub.mirror.transfers.file_result import FileResult
from hexhub.schema import PUBLIC

if TYPE_CHECKING:
    from hexhub.mirror.mirror import Mirror

POLL_S = 0.05
OUTDATED_ENTRY = (
    "the upstream lists it, but serves an outdated registry entry without it; "
    "purge any caching proxy, or retry later"
)
ELIXIR_VERSIONS_TRIED = 2


async def fetch_lists(mirror: Mirror) -> list[FileResult]:
    """Cache the upstream's `names` and `versions`."""
    results = [
        await _fetch(mirror, "names", lambda: mirror.listing("names")),
        await _fetch(mirror, "versions", lambda: mirror.listing("versions")),
    ]
    if not mirror.is_public:  # a vendor refuses its missing lists with any status
        is_listless = all(mirror.index.get(each.path) is None for each in results)
    else:
        is_missing = all(each.status == "missing" for each in results)
        is_listless = is_missing and await mirror.releases.has_no_lists()
    if is_listless:
        return [FileResult(each.path, "skipped", "the upstream has no lists") for each in results]
    return await _commit(mirror, results)


async def fetch_release(
    mirror: Mirror, name: str, version: str, checksum: str | None, *, docs: bool
) -> list[FileResult]:
    """Cache everything that a client requests to install a release, and optionally its docs."""
    if mirror.is_public and _is_own_release(mirror, name, version, checksum):
        return [FileResult(entry_path(name), "skipped", "it is published here")]
    is_known = version in (await mirror.releases.cached_package(name)).releases
    results = [await _fetch_entry(mirror, name, None if is_known else mirror.now())]
    path = tarball_path(name, version)
    tarball = await _fetch(mirror, path, lambda: mirror.tarball(name, version))
    row = mirror.index.get(path) if tarball.status in ("fetched", "had") else None
    if row is not None and checksum and checksum != row.checksum.hex():
        tarball = FileResult(path, "failed", "the checksum does not match the lock file")
    elif row is not None and row.removed_at is not None:
        tarball = FileResult(path, "removed", "the upstream removed it; mix cannot install it")
    elif tarball.status == "missing" and await _is_omitted_by_entry(mirror, name, version):
        tarball = FileResult(path, "missing", OUTDATED_ENTRY)
    results.append(tarball)
    if docs:
        found = await _fetch_docs(mirror, name, version)
        missing = found.status == "missing"
        results.append(FileResult(found.path, "skipped", "it has no docs") if missing else found)
    # mix requests the registry entries of optional dependencies, even if they are not locked.
    release = (await mirror.releases.cached(name, version)).release
    for each in release.dependencies if release else ():
        if each.optional and each.repository in (None, mirror.upstream.name):
            found = await _fetch_entry(mirror, each.package)
            if found.status == "failed" and mirror.upstream.settings.offline:
                found = FileResult(found.path, "skipped", "it is optional, and not cached")
            if found.status != "missing":
                results.append(found)
    if mirror.rules.asks_for_licenses and not mirror.upstream.settings.offline:
        results = [await _fetch_licenses(mirror, each) for each in results]
    return await _commit(mirror, results)


async def _is_omitted_by_entry(mirror: Mirror, name: str, version: str) -> bool:
    if mirror.names.source(name) is not PackageSource.UPSTREAM:
        return False
    return (await mirror.releases.cached_package(name)).is_only_listed(version)


async def fetch_elixir_docs(mirror: Mirror) -> list[FileResult]:
    """Cache the documentation of the newest stable Elixir.

    No build needs it, and many networks block the host of its list. A file that cannot be cached
    is therefore skipped, with the reason.
    """
    results = [await _fetch(mirror, elixir_docs.LIST_PATH, mirror.elixir_docs.fetch_list)]
    archives: list[FileResult] = []
    # A new release's documentation can follow its builds.
    for version in (await mirror.elixir_docs.listed_versions())[:ELIXIR_VERSIONS_TRIED]:
        archives = await asyncio.gather(
            *(_fetch_docs(mirror, name, version) for name in APPLICATIONS)
        )
        if any(each.status != "missing" for each in archives):
            break
    return [_skip_if_failed(each) for each in await _commit(mirror, results + archives)]


def _skip_if_failed(result: FileResult) -> FileResult:
    if result.status in ("fetched", "had"):
        return result
    why = "the upstream does not provide this file" if result.status == "missing" else result.why
    return FileResult(result.path, "skipped", f"Elixir's docs are not cached: {why}")


async def _fetch_docs(mirror: Mirror, name: str, version: str) -> FileResult:
    return await _fetch(mirror, docs_path(name, version), lambda: mirror.docs(name, version))


async def _fetch_licenses(mirror: Mirror, result: FileResult) -> FileResult:
    """A license rule evaluates an entry with the tarball of its newest release."""
    folder, _, name = result.path.partition("/")
    if folder == "packages" and result.status in ("fetched", "had"):
        verdicts = await _verdicts(mirror, await mirror.releases.cached_package(name))
        if verdicts.error is not None:
            return FileResult(result.path, "failed", f"its license is unknown: {verdicts.error}")
    return result


async def _commit(mirror: Mirror, results: list[FileResult]) -> list[FileResult]:
    """Make the cached files last. Until their rows are committed, a restart would lose them."""
    cached = [each.path for each in results if each.status in ("fetched", "had")]
    try:
        await mirror.prefetched.commit(cached)
    except ClusterError as error:
        failed, why = cached, f"it could not be recorded ({error}); run hexhub doctor, then retry"
    else:
        failed = [path for path in cached if mirror.index.get(path) is None]
        why = "it was evicted during the prefetch; check the mirror quota, then retry"
    return [
        FileResult(each.path, "failed", why) if each.path in failed else each for each in results
    ]


async def resolve(mirror: Mirror, name: str, requirement: str | None) -> dict[str, str]:
    """Select versions for a package and its dependencies. Releases that rules block are left out.

    Raises NotFound, Invalid, Malformed and the mirror's errors.
    """
    pinned = name, (requirement or "").removeprefix("==").strip()
    option = "" if mirror.upstream.name == PUBLIC else f" --upstream {mirror.upstream.name}"
    omissions: dict[str, str] = {}

    async def load(since: datetime | None, name: str) -> list[wire.RegistryRelease]:
        if mirror.names.source(name) is PackageSource.HOSTED:
            with mirror.index.store.view() as view:
                if (hosted := registry.package(view, PUBLIC, name)) is not None:
                    return list(hosted.releases)
        try:
            await wait_for_download(mirror, entry_path(name), lambda: _entry(mirror, name, since))
            _, known = await mirror.releases.package(name)
        except NotFound:
            return []
        if mirror.signature_failures.hides_changes(path := entry_path(name)):
            raise mirror.signature_failures.error(path)  # the highest version is unknown
        verdicts = await _verdicts(mirror, known)
        if verdicts.error is not None:
            raise verdicts.error
        blocked = set(verdicts.blocked)
        if name == pinned[0] and pinned[1] in blocked and verdicts.blocked[pinned[1]].is_assumed:
            await mirror.verdicts.require_allowed(known, pinned[1])  # reads its own license
            blocked.remove(pinned[1])
        if any(verdicts.blocked[each].is_assumed for each in blocked):
            omissions[name] = (
                f"a rule omits releases of {name} whose license is assumed from another release. "
                f"To check one, run `hexhub mirror add {name}@VERSION{option}`"
            )
        releases = known.entry.releases if known.entry else ()
        return [each for each in releases if each.version not in blocked]

    async def solve(since: datetime | None) -> dict[str, str]:
        repository = mirror.upstream.name
        return await version_solver.solve(
            name, requirement, partial(load, since), repository, omissions.get
        )

    started_at = mirror.now()
    try:
        return await solve(None)
    except (NotFound, Invalid):  # the release may be newer than the cached name list or entries
        return await solve(started_at)


async def wait_for_download(
    mirror: Mirror, path: str, get: Callable[[], Awaitable[CacheResult]]
) -> CacheResult:
    """Call `get`, and outwait the timeout for clients. The upstream's timeouts still apply."""
    try:
        return await get()
    except Unreachable:
        if not mirror.cache.running.is_fetching(path):
            raise
    await _until_fetched(mirror, path)
    return await get()


async def _until_fetched(mirror: Mirror, path: str) -> None:
    while mirror.cache.running.is_fetching(path):  # noqa: ASYNC110
        await asyncio.sleep(POLL_S)


async def _verdicts(mirror: Mirror, known: KnownPackage) -> PackageVerdicts:
    """Evaluate a package, and outwait a slow download of the tarball that has its license."""
    verdicts = await mirror.verdicts.of_package(known)
    if verdicts.error is not None and known.entry is not None:
        path = tarball_path(known.name, mirror.verdicts.stand_in(known.entry).version)
        if mirror.cache.running.is_fetching(path):
            await _until_fetched(mirror, path)
            return await mirror.verdicts.of_package(known)
    return verdicts


def _is_own_release(mirror: Mirror, name: str, version: str, checksum: str | None) -> bool:
    """Whether a locked release is this hub's own. A rebar.lock names no organization."""
    with mirror.index.store.view() as view:
        claims = package_sources.claims(view, name)
        found = (
            packages.get_release(view, each.repository, name, version) for each in claims.packages
        )
        checksums = {release.outer_checksum.hex() for release in found if release}
    if claims.source is PackageSource.UPSTREAM or not claims.packages:
        return checksum in checksums
    if all(each.clash != "exists" for each in claims.packages):
        return True  # no other package is known to have this name
    return checksum in checksums if checksum else bool(checksums)


async def _entry(mirror: Mirror, name: str, since: datetime | None) -> CacheResult:
    """With `since`, revalidate an older entry, or an older name list that lacks the package."""
    await mirror.names.require_requestable(name, since=since)
    return (await mirror.package(name, newer_than=since))[0]


async def _fetch_entry(mirror: Mirror, name: str, since: datetime | None = None) -> FileResult:
    return await _fetch(mirror, entry_path(name), lambda: _entry(mirror, name, since))


async def _fetch(
    mirror: Mirror, path: str, get: Callable[[], Awaitable[CacheResult]]
) -> FileResult:
    had = mirror.index.get(path) is not None
    try:
        copy = await wait_for_download(mirror, path, get)
        await mirror.require_stored(copy.row)
    except NotFound:
        cause = (
            "this hub withholds the name" if mirror.is_public else "its license does not cover it"
        )
        return FileResult(path, "missing", f"not found upstream, or {cause}")
    except HubError as error:
        return FileResult(
            path, "refused" if isinstance(error, RefusedByRule) else "failed", str(error)
        )
    return FileResult(path, "had" if had and copy.state != "revalidated" else "fetched")
