"""User profile pages, listing the user's packages that are visible to the caller."""

from __future__ import annotations

from operator import attrgetter
from typing import TYPE_CHECKING
from urllib.parse import quote

from aiohttp.web import StreamResponse

from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import viewers
from hexhub.domain.catalog import packages
from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Owner, User
from hexhub.sites.shared.catalog import availability, visibility
from hexhub.sites.web.common import pages
from hexhub.sites.web.common.paging import paginate

if TYPE_CHECKING:
    from cluster import View

contested = Routes(pages.web)


@contested.get("/users/{name}", allow=pages.READER)
async def show(call: Call) -> StreamResponse:
    """Show a user's profile. Requires sign-in unless ANONYMOUS_READ is true."""
    name = call.path["name"]
    if call.actor.anonymous and not call.hub.anonymous.reads_hosted:
        return pages.redirect(f"/login?return={quote(call.request.raw_path)}")
    with call.hub.store.view() as view:
        user = view.get(User, name.lower())
        if user is None or user.disabled:
            raise NotFound
        shows_address = viewers.may_see_addresses(call.viewer)
        visible = frozenset(viewers.repositories(view, call.viewer))
    owned = await table_scans.collect_rows(call.hub.store, Owner, user.username, index="user")
    seen = sorted(
        (owner for owner in owned if owner.repository in visible),
        key=attrgetter("package", "repository"),
    )
    part, pager = paginate(call, seen)
    found = await time_slices.read(
        call.hub.store, part, lambda view, owner: (owner, _summary(view, call, owner))
    )
    shown = [(owner, summary) for owner, summary in found if summary is not None]
    versions = [(owner.repository, owner.package, version) for owner, (_, version) in shown]
    return pages.page(
        "browse/profile.html",
        blocked=await availability.blocked_in_list(call.hub, versions),
        person=user,
        shows_address=shows_address,
        owned=shown,
        pager_of=pager,
        public=PUBLIC,
    )


def _summary(view: View, call: Call, owner: Owner) -> tuple[str, str] | None:
    """Description and newest version of a package, or None if it was just moved or removed."""
    try:
        package = packages.find(view, call.viewer, owner.repository, owner.package)
    except NotFound:
        return None
    newest = visibility.releases_of(call.hub, view, package).latest
    meta = (newest and newest.meta) or package.meta
    return meta.description or "", newest.version if newest else ""
