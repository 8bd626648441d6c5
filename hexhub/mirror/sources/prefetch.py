"""Caches the Git repositories, NIFs and tools of a build ahead of use, with a result for each."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from functools import partial

from hexhub.domain.operations.sources import NotAllowed
from hexhub.errors import HubError, Malformed, NotFound
from hexhub.formats.dependencies import build_downloads
from hexhub.formats.dependencies.build_downloads import DownloadPlan, Nif
from hexhub.formats.git import git_names
from hexhub.formats.network import outbound_url
from hexhub.formats.network.outbound_url import OutboundUrl
from hexhub.mirror.sources import git_scan
from hexhub.mirror.sources.downloads import StillFetching
from hexhub.mirror.sources.git_program import GitFailed
from hexhub.mirror.sources.origin import Refused
from hexhub.mirror.sources.repositories import COMMIT
from hexhub.mirror.sources.sources import Sources
from hexhub.mirror.transfers.file_result import FileResult

HEAD = "HEAD"
"""Selects the current branches and tags, instead of a locked commit."""
EXTERNAL = "external"
"""The status of a download that the build would still request from another host."""
CACHED = ("had", "fetched")
SUBMODULES_MAX = 100


@dataclass(frozen=True, slots=True)
class PluginResult(FileResult):
    """A rebar3 plugin, which the caller can prefetch as the Hex package `plugin`, if set."""

    plugin: str = ""

    def as_json(self) -> dict[str, str]:
        """Return the fields of the admin API."""
        return {**FileResult.as_json(self), "plugin": self.plugin}


async def _result(label: str, fetch: Callable[[], Awaitable[bool]]) -> FileResult:
    """`fetch` returns whether the content was already cached. `pending` asks the caller to repeat."""
    try:
        return FileResult(label, "had" if await fetch() else "fetched")
    except StillFetching:
        return FileResult(label, "pending", "it is still being fetched")
    except NotAllowed as error:
        return FileResult(label, EXTERNAL, str(error))
    except Refused as error:
        return FileResult(label, "failed", str(error))
    except HubError as error:
        return FileResult(label, "missing" if isinstance(error, NotFound) else "failed", str(error))


async def fetch_git_dependency(
    sources: Sources,
    text: str,
    commit: str,
    platforms: Iterable[str],
    *,
    directory: str,
    with_submodules: bool,
) -> list[FileResult]:
    """Cache a Git dependency with its NIFs and submodules, and report its other downloads."""
    results = [await _fetch_commit(sources, text, commit)]
    if results[0].status not in CACHED or commit == HEAD:
        return results
    url = outbound_url.parse(text)

    async def scan() -> bool:
        package = await sources.plan_commit(url, commit, directory)
        results.extend(
            await fetch_plan(sources, url.without_git().segments[-1], package, platforms)
        )
        if with_submodules:
            results.extend(await _fetch_submodules(sources, url, commit))
        return True

    scanned = await _result(url.url, scan)
    if scanned.status not in CACHED:
        results[0] = scanned
    return list(map(missing_as_external, results))


def missing_as_external(result: FileResult) -> FileResult:
    """A team's private content can be below an allowed source, and a commit may have no NIF."""
    return FileResult(result.path, EXTERNAL, result.why) if result.status == "missing" else result


async def _fetch_submodules(sources: Sources, url: OutboundUrl, commit: str) -> list[FileResult]:
    """mix updates submodules recursively."""
    results: dict[tuple[str, str], FileResult] = {}
    pending = [(url, commit)]
    while pending:
        url, commit = pending.pop()
        if (row := sources.repositories.cached(url)) is None:
            raise NotFound("the repository was evicted")
        folder = await sources.repositories.open(row)
        for each in await git_scan.submodules(folder, commit, url.url):
            if each in results:
                continue
            if len(results) >= SUBMODULES_MAX:
                raise GitFailed(f"it has more than {SUBMODULES_MAX} submodules")
            results[each] = await _fetch_commit(sources, *each)
            if results[each].status in CACHED:
                text = git_names.strip_credentials(each[0])
                pending.append((outbound_url.parse(text), each[1]))
                if text != each[0]:
                    why = "its submodule URL has credentials, so Git fetches it from the origin"
                    results[each] = FileResult(results[each].path, EXTERNAL, why)
    return list(results.values())


async def _fetch_commit(sources: Sources, text: str, commit: str) -> FileResult:
    """Cache a repository with one of its commits."""
    text = git_names.strip_credentials(text)
    try:
        url = outbound_url.parse(text)
    except Malformed:
        return FileResult(text, EXTERNAL, "it is not a public HTTP or HTTPS URL")
    if not url.without_git().segments or not (commit == HEAD or COMMIT.fullmatch(commit)):
        return FileResult(url.url, EXTERNAL, "the lock file names no repository and commit")
    repositories = sources.repositories

    async def fetch() -> bool:
        had = row = repositories.cached(url)
        if commit == HEAD:
            await repositories.note_spelling(await repositories.refresh(url), url)
            return had is not None
        if row is None or not await repositories.has_commit(row, commit):
            had, row = None, await repositories.refresh(url)
        if not await repositories.has_commit(row, commit):
            try:
                row = await repositories.refresh(url, commit)
            except GitFailed as error:
                raise GitFailed(f"the origin does not have the commit {commit}: {error}") from None
        await repositories.note_spelling(row, url)
        return had is not None

    return missing_as_external(await _result(url.url, fetch))


async def fetch_plan(
    sources: Sources, name: str, package: DownloadPlan, platforms: Iterable[str]
) -> list[FileResult]:
    """Cache a release's NIFs, and report its other downloads."""

    async def fetch(nif: Nif) -> bool:
        had = False
        for url in package.urls_of(nif):
            try:
                had = had or sources.files.cached(url, nif.checksum) is not None
            except NotAllowed:
                continue
        await sources.mark_prefetched(await sources.nif(package, nif))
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
    elif other := build_downloads.describe_other_download(name):
        results.append(FileResult(name, EXTERNAL, other))
    for each in package.plugins:
        why = build_downloads.PLUGIN_ADVICE.format(each.name)
        results.append(PluginResult(f"{name} ({each.name})", EXTERNAL, why, each.package))
    return results


async def fetch_file(sources: Sources, url: OutboundUrl) -> FileResult:
    """Cache a file."""

    async def fetch() -> bool:
        had = sources.files.cached(url) is not None
        await sources.mark_prefetched(await sources.files.get(url))
        return had

    return await _result(url.url, fetch)
