"""Caches the Git repositories, NIFs and tools of a build ahead of use, with a result for each."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from functools import partial

from hexhub.domain.operations.sources import NotAllowed
from hexhub.errors import HubError, Malformed, NotFound
from hexhub.formats import build_downloads, outbound_url
from hexhub.formats.build_downloads import Nif, PackageNifs
from hexhub.formats.outbound_url import OutboundUrl
from hexhub.mirror.file_result import FileResult
from hexhub.mirror.sources.downloads import StillFetching
from hexhub.mirror.sources.git_program import GitFailed
from hexhub.mirror.sources.repositories import COMMIT
from hexhub.mirror.sources.sources import Sources

EXTERNAL = "external"
"""The status of a download that the build would still request from another host."""


async def _result(label: str, fetch: Callable[[], Awaitable[bool]]) -> FileResult:
    """`fetch` returns whether the content was already cached. `pending` asks the caller to repeat."""
    try:
        return FileResult(label, "had" if await fetch() else "fetched")
    except StillFetching:
        return FileResult(label, "pending", "it is still being fetched")
    except NotAllowed as error:
        return FileResult(label, EXTERNAL, str(error))
    except HubError as error:
        return FileResult(label, "missing" if isinstance(error, NotFound) else "failed", str(error))


async def fetch_commit(sources: Sources, text: str, commit: str) -> FileResult:
    """Cache a Git dependency's repository with its locked commit."""
    try:
        url = outbound_url.parse(text)
    except Malformed:
        return FileResult(text, EXTERNAL, "it is not a public HTTP or HTTPS URL")
    if not url.without_git().segments or not COMMIT.fullmatch(commit):
        return FileResult(url.url, EXTERNAL, "the lock file names no repository and commit")
    repositories = sources.repositories

    async def fetch() -> bool:
        had = row = repositories.cached(url)
        if row is None or not await repositories.has_commit(row, commit):
            had, row = None, await repositories.refresh(url)
        if not await repositories.has_commit(row, commit):
            try:
                row = await repositories.refresh(url, commit)
            except GitFailed as error:
                raise GitFailed(f"the origin does not have the commit {commit}: {error}") from None
        await repositories.note_spelling(row, url)
        return had is not None

    result = await _result(url.url, fetch)
    # A team's private repository can be below an allowed source.
    return FileResult(result.path, EXTERNAL, result.why) if result.status == "missing" else result


async def fetch_nifs(
    sources: Sources, name: str, package: PackageNifs, platforms: Iterable[str]
) -> list[FileResult]:
    """Cache a release's NIFs, and report its other downloads."""

    async def fetch(nif: Nif) -> bool:
        had = False
        for url in package.urls_of(nif):
            try:
                had = had or sources.files.cached(url, nif.checksum) is not None
            except NotAllowed:
                continue
        await sources.nif(package, nif)
        return had

    results = []
    for platform in platforms if package.nifs else ():
        nifs = package.for_platform(platform)
        results += [await _result(each.file, partial(fetch, each)) for each in nifs]
        if not nifs:
            why = f"it has no precompiled NIF for {platform}, and may download sources to build one"
            results.append(FileResult(f"{name} ({platform})", EXTERNAL, why))
    if package.uses_cargo and not package.nifs:
        results.append(FileResult(name, EXTERNAL, "it builds with Cargo, which is not mirrored"))
    elif name in build_downloads.OTHER_DOWNLOADS:
        results.append(FileResult(name, EXTERNAL, build_downloads.OTHER_DOWNLOADS[name]))
    return results


async def fetch_file(sources: Sources, url: OutboundUrl) -> FileResult:
    """Cache a file."""

    async def fetch() -> bool:
        had = sources.files.cached(url) is not None
        await sources.files.get(url)
        return had

    return await _result(url.url, fetch)
