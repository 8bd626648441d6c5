"""Lists the releases of a hosted package that a viewer may see."""

from __future__ import annotations

from hexhub.derived.release_lists import ReleaseList
from hexhub.domain.accounts import viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.hub import Hub


async def hosted_releases(hub: Hub, viewer: Viewer, repository: str, name: str) -> ReleaseList:
    """Return a hosted package's releases. The list is empty if it is missing or hidden."""
    with hub.store.view() as view:
        is_visible = viewers.may_see(view, viewer, repository, name)
    return await hub.releases.get(repository, name) if is_visible else ReleaseList([])
