"""Loads a user's packages and organizations, yielding to the event loop between batches."""

from __future__ import annotations

from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import permissions, viewers
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Membership, Organization, Owner, User
from hexhub.sites.api import render
from hexhub.sites.api.render import Object


async def with_packages(call: Call, user: User) -> Object:
    """A user with the packages that the caller may see, public ones first."""
    hub, actor = call.hub, call.actor
    owned = await table_scans.collect_rows(hub.store, Owner, user.username, index="user")
    if not permissions.allows(actor, "api", "read"):
        owned = [owner for owner in owned if owner.repository == PUBLIC]
    seen = await time_slices.read(
        hub.store,
        owned,
        lambda view, owner: viewers.may_see(view, call.viewer, owner.repository, owner.package),
    )
    visible = [owner for owner, is_visible in zip(owned, seen, strict=True) if is_visible]
    public = (owner for owner in visible if owner.repository == PUBLIC)
    private = (owner for owner in visible if owner.repository != PUBLIC)
    packages = await time_slices.gather(
        render.owned_package(hub, owner) for some in (public, private) for owner in some
    )
    profile = render.for_viewer(call.viewer, render.user_full(hub, user))
    return profile | {
        "owned_packages": {str(each["name"]): each["url"] for each in packages},
        "packages": packages,
    }


async def organizations(call: Call) -> list[tuple[Organization, str]]:
    """List the caller's organizations and roles. An organization key gets its own, with no role."""
    store, actor = call.hub.store, call.actor
    if actor.is_job:
        return []
    if actor.user is None:
        with store.view() as view:
            found = view.get(Organization, actor.organization) if actor.organization else None
        return [(found, "")] if found else []
    members = await table_scans.collect_rows(store, Membership, actor.user.username, index="user")
    rows = await time_slices.read(
        store, members, lambda view, member: view.get(Organization, member.organization)
    )
    return [(row, member.role) for row, member in zip(rows, members, strict=True) if row]
