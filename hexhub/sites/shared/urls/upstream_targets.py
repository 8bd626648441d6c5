"""Decides which mirrored pages the hub can serve, from local state and without a request.

Rules block tarballs, and not documentation. `content/upstream_docs.py` fetches the archives.
"""

from __future__ import annotations

import msgspec

from hexhub.domain.accounts import permissions
from hexhub.domain.accounts.viewers import Viewer
from hexhub.errors import NotFound
from hexhub.formats.packages.elixir_applications import APPLICATIONS
from hexhub.http.call import Call
from hexhub.mirror.client.settings import Site
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.toolchains import elixir_docs
from hexhub.schema import PUBLIC
from hexhub.sites.repo_mirror import SHORT_TTL_S
from hexhub.sites.shared.urls.docs_urls import DocsTarget


def is_elixir(name: str) -> bool:
    """Whether this is one of Elixir's applications, which have docs but no package page."""
    return name in APPLICATIONS


def servable_versions(call: Call, name: str, documented: set[str]) -> set[str]:
    """Return the cached versions, and the `documented` ones if they can be downloaded."""
    if (mirror := mirror_of(call, DocsTarget(PUBLIC, name, None))) is None:
        return set()
    cached = mirror.cached.docs_versions(name)
    return cached | documented if is_reachable(mirror) else cached


def limit_caching(call: Call) -> None:
    """Cache a response that depends on the mirror only briefly: no counter tracks its state."""
    if (terms := call.cache_terms) is not None:
        soon = call.now.timestamp() + SHORT_TTL_S
        call.cache_terms = msgspec.structs.replace(terms, until=min(soon, terms.until or soon))


def may_read(call: Call, viewer: Viewer) -> bool:
    """Whether the viewer may read mirrored documentation, without signing in first."""
    return call.hub.anonymous.reads(PUBLIC) or permissions.may_fetch_public(viewer.actor)


async def has_package(call: Call, name: str) -> bool:
    """Whether the mirror can show a package."""
    mirror = mirror_of(call, DocsTarget(PUBLIC, name, None))
    if mirror is None or await mirror.names.is_unlisted(name):
        return False
    if mirror.cached.entry(name) is not None:
        return True
    return is_reachable(mirror) and name in (await mirror.names.cached_names() or ())


async def link_target(call: Call, place: DocsTarget) -> DocsTarget | None:
    """Return the documentation that the mirror can serve for a link, if any."""
    mirror, name, version = mirror_of(call, place), place.name, place.version
    if mirror is None or not (is_elixir(name) or await has_package(call, name)):
        return None
    cached = mirror.cached.docs_versions(name)
    if version in cached or (cached and version is None):
        return place
    if cached and mirror.upstream.settings.offline:
        # A link names the version that its author had locked, and rarely the transferred one.
        return DocsTarget(PUBLIC, name, None)
    if not is_reachable(mirror) or (version and lacks_archive(mirror, name, version)):
        return None
    return place if not is_elixir(name) or _has_elixir(mirror) else None


def mirror_of(call: Call, place: DocsTarget) -> Mirror | None:
    """Return the mirror, unless the name is invalid or must not be served from the upstream."""
    mirror = call.hub.mirror
    if mirror is None or place.repository != PUBLIC:
        return None
    try:
        mirror.names.require_public(place.name)
    except NotFound:
        return None
    return mirror


def is_reachable(mirror: Mirror, site: Site = "repo") -> bool:
    """Whether an uncached file can probably be downloaded."""
    upstream = mirror.upstream
    return not upstream.settings.offline and upstream.circuits[site].state == "closed"


def _has_elixir(mirror: Mirror) -> bool:
    """hex.pm has Elixir's documentation. Another upstream must have served its list of builds."""
    if mirror.cached.get(elixir_docs.LIST_PATH) is not None:
        return True
    is_refused = mirror.cache.failures.was_missing(elixir_docs.LIST_PATH)
    return mirror.trust.has_hexpm_key and is_reachable(mirror, "builds") and not is_refused


def lacks_archive(mirror: Mirror, name: str, version: str) -> bool:
    """Whether the upstream is known to have no archive for a version."""
    is_removed = version in mirror.facts.get(name).removals
    return is_removed or mirror.cache.failures.is_missing(f"docs/{name}-{version}.tar.gz")
