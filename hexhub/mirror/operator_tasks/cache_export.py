"""Revalidates cached files before an export, so that the export is current."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from hexhub.domain.rules.release_facts import RETAINED_FOR
from hexhub.errors import HubError, NotFound
from hexhub.mirror.operator_tasks.prefetch import wait_for_download
from hexhub.mirror.toolchains import builds, installs
from hexhub.mirror.transfers.file_result import FileResult

if TYPE_CHECKING:
    from hexhub.mirror.mirror import Mirror

CONTRADICTED = "the upstream's list contradicts it, so a cache is outdated; export again later"
DROPPED = (
    "it no longer lists an advisory or security retirement, and may be outdated; "
    "export again after {until:%Y-%m-%d %H:%M} UTC"
)


async def refresh(mirror: Mirror, path: str) -> FileResult:
    """Revalidate a cached file. The status is `current`, `stale` or `obsolete`.

    An obsolete file is not exported: its name is withheld, or the upstream no longer lists it. A
    current file has a reason if the export must warn about it.
    """
    result = await _revalidate(mirror, path)
    folder, _, used = path.partition("/")
    if folder in ("installs", "builds") and result.status != "stale":
        source = mirror.installers if folder == "installs" else mirror.builds
        try:
            for file in await source.successors(used):
                await wait_for_download(mirror, f"{folder}/{file}", partial(source.get, file))
                mirror.index.record_request(f"{folder}/{file}")  # read-ahead may have fetched it
        except HubError as error:
            reason = f"the list selects a newer build, which cannot be fetched: {error}"
            return FileResult(path, result.status, reason)
    return result


async def signed_versions(mirror: Mirror, name: str) -> set[str]:
    """Return the releases whose flags are all in the cached entry, which no list contradicts."""
    try:
        known = await mirror.releases.cached_package(name)
    except HubError:
        return set()
    agreeing = {version for version, each in known.releases.items() if not each.contradiction}
    return agreeing - known.retained.keys()


async def _revalidate(mirror: Mirror, path: str) -> FileResult:
    folder, _, file = path.partition("/")
    is_list = builds.is_list(file) or installs.is_list(file)
    is_build = folder in ("installs", "builds") and not is_list
    try:
        if is_build:
            get = mirror.installers.get if folder == "installs" else mirror.builds.get
            copy = await wait_for_download(mirror, path, lambda: get(file))
        else:
            policy = await mirror.policies.of(path)
            since = mirror.now() if policy.fresh is not None else None
            copy = await mirror.cache.look_up(path, policy, since)  # not a use, for the quota
    except HubError as error:
        unlisted = isinstance(error, NotFound)
        if mirror.index.get_any(path) is None or (is_build and unlisted):
            return FileResult(path, "obsolete", "the upstream removed or replaced it")
        if unlisted and (mirror.index.get(path) or mirror.names.withheld_among([file])):
            return FileResult(path, "obsolete", "its name is withheld")
        # This node no longer accepts the cached entry, so only the list can confirm a removal.
        if unlisted and folder == "packages" and await mirror.names.is_unlisted(file):
            return FileResult(path, "obsolete", "the upstream removed it")
        return FileResult(path, "stale", str(error))
    if mirror.signature_failures.since(path) is not None:
        return FileResult(
            path, "stale", "the upstream's file has a bad signature: run hexhub doctor"
        )
    if copy.state == "stale":
        offline = mirror.upstream.settings.offline
        return FileResult(path, "stale", "offline mode" if offline else "revalidation failed")
    if folder == "packages":
        known = await mirror.releases.cached_package(file)  # records the facts for the export
        if known.is_contradicted:
            return FileResult(path, "current", CONTRADICTED)
        flags = (flag for version in known.releases for flag in known.retained.get(version, ()))
        if dropped_at := max((each.dropped_at or mirror.now() for each in flags), default=None):
            return FileResult(path, "current", DROPPED.format(until=dropped_at + RETAINED_FOR))
    return FileResult(path, "current")
