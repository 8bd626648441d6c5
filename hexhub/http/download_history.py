"""Adds a handler's downloads to the history, and lets the response cache add the later ones."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec
from aiohttp.web import StreamResponse

from hexhub.domain.accounts import permissions
from hexhub.domain.auth import downloaders
from hexhub.domain.core.governance import governing_organization
from hexhub.formats.repository.download_events import DownloadedRelease
from hexhub.http import auth
from hexhub.http.call import Call
from hexhub.http.response_cache.cache import IDENTITY_SCOPE, Grant
from hexhub.schema import PUBLIC

DOWNLOAD_STATUSES = (200, 206, 302, 304)
UNKNOWN_CREDENTIAL_TTL_S = 1.0
"""Short, because the credential may be a new one that has yet to reach this node."""


def record_tarball(
    call: Call,
    response: StreamResponse,
    repository: str,
    package: str,
    version: str,
    *,
    mirrored: bool = False,
) -> None:
    """Record the response to a tarball request, if it is a download."""
    if call.request.method != "GET" or response.status not in DOWNLOAD_STATUSES:
        return
    call.mirrored_package = package if mirrored else None
    releases = record(call, repository, package, [version], mirrored=mirrored)
    if releases:
        call.download = releases[0]
        if call.ignores_credential:
            call.cache_grant = _identity_grant(call)


def record(
    call: Call, repository: str, package: str, versions: Sequence[str], *, mirrored: bool = False
) -> list[DownloadedRelease]:
    """Record downloads of a package. Returns none if the history ignores such requests."""
    hub = call.hub
    if not hub.access_settings.download_history_days or auth.header(call) is None:
        return []
    actor = call.sender = auth.identify_sender(call) if call.actor.anonymous else call.actor
    with hub.store.view() as view:
        governing = permissions.governing_repository(view, repository)
        # A hosted namesake gives its organization no claim to the upstream's package.
        is_upstream = mirrored and repository == PUBLIC
        organization = None if is_upstream else governing_organization(view, governing, package)
        releases = [
            DownloadedRelease(repository, package, version, mirrored, organization or "")
            for version in versions
        ]
        if not actor.anonymous:
            downloader = downloaders.identify(view, actor, governing)
            hub.download_history.add((downloader, release, call.ip) for release in releases)
    return releases


def _identity_grant(call: Call) -> Grant:
    grant = auth.cache_grant(call, call.sender, "fetch", PUBLIC)
    if grant is not None:
        return msgspec.structs.replace(grant, scope=IDENTITY_SCOPE)
    until = call.now.timestamp() + UNKNOWN_CREDENTIAL_TTL_S
    return Grant(scope=IDENTITY_SCOPE, stamp=(), until=until, actor=None)
