"""Decides which hosted packages a caller may see, for every interface."""

from __future__ import annotations

from dataclasses import dataclass

from cluster import View
from hexhub.domain.accounts import anonymous_access, permissions
from hexhub.domain.accounts.anonymous_access import AnonymousAccess
from hexhub.domain.core.actors import NOBODY, Actor
from hexhub.schema import PUBLIC, Membership


@dataclass(frozen=True, slots=True)
class Viewer:
    """A principal and the hub's read mode, which together determine visibility."""

    actor: Actor
    anonymous: AnonymousAccess
    is_unrestricted: bool = False


UNRESTRICTED = Viewer(NOBODY, anonymous_access.CLOSED, is_unrestricted=True)
"""Sees every package. For operator routes and background tasks."""


def authenticated(actor: Actor) -> Viewer:
    """Return the viewer for work on behalf of an account. An anonymous actor sees nothing."""
    return Viewer(actor, anonymous_access.CLOSED)


def may_see_addresses(viewer: Viewer) -> bool:
    """Whether the viewer may read users' public email addresses, and look users up by them."""
    return not viewer.actor.anonymous or viewer.anonymous.reads_addresses


def may_see(view: View, viewer: Viewer, repository: str, package: str | None) -> bool:
    """Whether a hosted package, or with None the repository itself, is visible.

    The result must not depend on whether the package exists, or a refusal would reveal that.
    """
    if viewer.is_unrestricted:
        return True
    if viewer.actor.anonymous:
        return viewer.anonymous.reads(repository)
    if repository != PUBLIC and permissions.is_restricted(viewer.actor):
        return permissions.may_fetch(view, viewer.actor, repository, package)
    return repository == PUBLIC or permissions.has_access(view, viewer.actor, repository, "read")


def repositories(view: View, viewer: Viewer) -> list[str]:
    """List the principal's visible repositories: the public one, then the others by name."""
    actor = viewer.actor
    if actor.is_job:
        others = sorted(permissions.job_repositories(actor) - {PUBLIC})
    elif actor.organization is not None:
        others = [actor.organization]
    elif actor.user is not None:
        members = view.find(Membership, "user", actor.user.username)
        others = sorted(member.organization for member in members)
    else:
        others = []
    return [name for name in (PUBLIC, *others) if may_see(view, viewer, name, None)]
