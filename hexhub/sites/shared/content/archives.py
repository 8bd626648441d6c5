"""Serves hosted and mirrored tarballs and docs archives, for the repository and the API."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import permissions, viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog import packages
from hexhub.domain.publishing.admission import PACKAGE_WINDOW
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import NotFound
from hexhub.formats.repository import resource_path
from hexhub.http import blobs, download_history
from hexhub.http.call import Call
from hexhub.http.response_cache import hit_counts
from hexhub.http.response_cache.terms import CacheTerms
from hexhub.mirror.mirror import Mirror
from hexhub.schema import PUBLIC, Release
from hexhub.sites import repo_mirror
from hexhub.sites.repo_mirror import FOR_TEN_MINUTES, OCTETS, REVALIDATE


def repository(call: Call) -> str:
    """The repository named in the request path, or the public one."""
    return call.path.get("repository", PUBLIC).removeprefix("hexpm:")


def viewer(call: Call) -> Viewer:
    """The caller. In test mode, Hex's own suite fetches from organizations without credentials."""
    is_client_suite = call.hub.test_mode and call.route.pattern.startswith("/repo/")
    return viewers.UNRESTRICTED if is_client_suite else call.viewer


def cache_scope(call: Call) -> str:
    """Return the Cache-Control scope: `public` if shared caches may store the response."""
    return "public" if call.actor.anonymous and repository(call) == PUBLIC else "private"


def mirror_of(call: Call) -> Mirror | None:
    """Return the mirror if the request is for the public repository."""
    return call.hub.mirror if repository(call) == PUBLIC else None


def may_read_hosted(call: Call) -> bool:
    """Whether ANONYMOUS_READ lets the caller read public packages hosted on this hub."""
    return call.hub.anonymous.reads_hosted or permissions.may_fetch_public(call.actor)


def is_hosted(call: Call, name: str) -> bool:
    """Whether the caller gets this hub's own package of this name instead of the upstream's."""
    return may_read_hosted(call) and call.hub.source_of(PUBLIC, name) is PackageSource.HOSTED


def allow_caching(
    call: Call,
    package: str,
    *,
    for_s: float | None = None,
    counted: hit_counts.CounterKey = (),
) -> None:
    """Let the response cache store this response, for at most `for_s` seconds.

    Call it before reading the package's rows, or at least with no `await` in between.
    """
    hub, where = call.hub, repository(call)
    if call.actor.anonymous and (where != PUBLIC or not may_read_hosted(call)):
        return
    call.cache_terms = CacheTerms(
        stamp=hub.topics.stamp((where, package)),
        until=None if for_s is None else call.now.timestamp() + for_s,
        counted=counted,
        files=repo_mirror.has_permanent_files(call),
    )


async def tarball(call: Call, file: str) -> StreamResponse:
    """Serve a package tarball exactly as published, and count the download."""
    hub = call.hub
    path = f"tarballs/{file}"
    mirror = mirror_of(call)
    if mirror is not None and not is_hosted(call, file.partition("-")[0]):
        return await repo_mirror.tarball(call, mirror, path, cache_scope(call))
    release = _release(call, path)
    hub.registry.filtered.require_unblocked(release)
    # A release can be replaced only within the package window; after that it is immutable.
    settled = call.now - release.created_at > PACKAGE_WINDOW and release.repository == PUBLIC
    age = FOR_TEN_MINUTES if settled else REVALIDATE
    left = (release.created_at + PACKAGE_WINDOW - call.now).total_seconds()
    allow_caching(
        call,
        release.package,
        for_s=left if left >= 0 else None,
        counted=hit_counts.download_key(release),
    )
    response = await blobs.serve(
        call.request,
        hub.storage,
        hub.files.small_blobs,
        release.outer_checksum,
        {"Content-Type": OCTETS, "Cache-Control": f"{cache_scope(call)}, {age}"},
        elsewhere=hub.anonymous.reads(release.repository),
    )
    if call.request.method == "GET" and response.status in (200, 302, 304):
        hub.counters.download(release, call.now)
    download_history.record_tarball(
        call, response, release.repository, release.package, release.version
    )
    return response


async def docs_archive(call: Call, file: str) -> StreamResponse:
    """Serve a release's docs archive."""
    path = f"docs/{file}"
    mirror = mirror_of(call)
    if mirror is not None and not is_hosted(call, file.partition("-")[0]):
        return await repo_mirror.docs_archive(call, mirror, path, cache_scope(call))
    release = _release(call, path)
    if release.docs_checksum is None:
        raise NotFound
    allow_caching(call, release.package)
    return await blobs.serve(
        call.request,
        call.hub.storage,
        call.hub.files.small_blobs,
        release.docs_checksum,
        {
            "Content-Type": OCTETS,
            "Cache-Control": f"{cache_scope(call)}, {REVALIDATE}",
            "Vary": "Accept",
        },
    )


def _release(call: Call, path: str) -> Release:
    wanted = resource_path.parse(path)
    if wanted is None or wanted.version is None or wanted.name is None:
        raise NotFound
    with call.hub.store.view() as view:
        release = packages.get_visible_release(
            view, viewer(call), repository(call), wanted.name, wanted.version
        )
    if release is None:
        raise NotFound
    return release
