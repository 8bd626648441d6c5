"""Operations on allowed sources that the public site, the admin API and the web UI share."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from cluster import View
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog import packages
from hexhub.domain.core.audit import Origin
from hexhub.domain.operations import sources
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import Invalid, Malformed, NotFound
from hexhub.formats.dependencies.build_downloads import DownloadPlan
from hexhub.formats.network import outbound_url
from hexhub.formats.repository import resource_path
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, AllowedSource, Organization, SourceFile, SourceRepository
from hexhub.sites.shared.projects.projects_locks import WHOLE_HUB


async def allow(hub: Hub, origin: Origin, text: str) -> AllowedSource:
    """Add an allowed source. Raises Invalid."""
    url, is_own = sources.parse(text), False
    with suppress(Malformed):
        is_own = f"{url.location}/".startswith(f"{outbound_url.parse(hub.url).location}/")
    if is_own or await hub.sources.origins.leads_to_own_hub(url.url):
        raise Invalid({"url": "is this hub, which cannot be its own source"})
    return await hub.store.transact(sources.allow, origin, text, hub.now())


async def evict(hub: Hub, origin: Origin, text: str) -> int:
    """Delete the content and pins at or below a URL, and return their number. Raises NotFound."""
    location, total, has_more = sources.parse(text).location, 0, True
    while has_more:  # each batch deletes its rows, so repeating the request resumes it
        count, has_more = await hub.store.transact(sources.evict, origin, location, hub.now())
        total += count
    if not total:
        raise NotFound(f"nothing is cached at or below {location}")
    return total


def list_content(view: View) -> list[dict[str, Any]]:
    """Describe the stored repositories and files. Slow."""
    found = []
    for table in (SourceRepository, SourceFile):
        for row in view.scan(table):
            assert isinstance(row, SourceRepository | SourceFile)
            source = sources.find(view, outbound_url.parse_location(row.location))
            item: dict[str, Any] = {
                "url": f"{source.scheme if source else 'https'}://{row.location}",
                "size": row.size,
                "allowed": source is not None,
                "fetched_at": row.fetched_at,
            }
            if isinstance(row, SourceRepository):
                item["url"] += "" if row.without_suffix else ".git"
                item |= {"head": row.head, "shallow": row.shallow is not None}
                found.append(item | {"kind": "git", "stored": True})
            else:
                checksum = row.checksum.hex()
                found.append(item | {"kind": "file", "sha256": checksum, "stored": not row.evicted})
    return found


def parse_package(hub: Hub, text: str) -> tuple[str, str]:
    """Parse `NAME` or `REPOSITORY:NAME`."""
    repository, _, name = text.rpartition(":")
    with hub.store.view() as view:
        is_alias = repository == WHOLE_HUB and view.get(Organization, WHOLE_HUB) is None
    return PUBLIC if is_alias or not repository else repository, name


async def plan_release(
    hub: Hub, viewer: Viewer, repository: str, name: str, version: str
) -> DownloadPlan:
    """Return the downloads of a release that the caller may read. Raises NotFound, RefusedByRule."""
    resource = resource_path.parse(f"tarballs/{name}-{version}.tar")
    if resource is None or resource.name != name or len(repository) > resource_path.NAME_MAX:
        raise NotFound
    upstream = hub.upstreams.get(repository)
    mirror = upstream.mirror if upstream else hub.mirror if repository == PUBLIC else None
    if mirror is None or hub.source_of(repository, name) is PackageSource.HOSTED:
        with hub.store.view() as view:
            release = packages.get_visible_release(view, viewer, repository, name, version)
        if release is not None:
            return await hub.sources.plan_tarball(release.outer_checksum)
    if mirror is None:
        raise NotFound(f"{name} {version} is not on this hub")
    row = (await mirror.tarball(name, version)).row
    await mirror.require_stored(row)
    return await hub.sources.plan_tarball(row.checksum)
