"""Detects a private package that is published publicly because `--organization` was omitted."""

from __future__ import annotations

from datetime import timedelta

from cluster import View
from hexhub.domain.accounts import permissions, viewers
from hexhub.domain.core.actors import Actor
from hexhub.errors import Invalid
from hexhub.schema import (
    PUBLIC,
    AllowedName,
    FormerName,
    Package,
    Release,
    StagedRelease,
    StagedResult,
)

PRIVATE = (
    "is private in {organization}; publish with `--organization {organization}`, or to make it "
    "public, ask an administrator to run `hexhub package allow hexpm/{name}`"
)
NEW_PUBLIC_PACKAGE = (
    "{} is now a public package on this hub. If it should be private, ask an administrator to move "
    "it to your organization"
)
CORRECTED_WITHIN = timedelta(days=30)


def check_public_release(view: View, publisher: Actor, name: str) -> None:
    """Raise Invalid if the release would disclose the source of a private package."""
    public = view.get(Package, PUBLIC, name)
    for each in _organizations(view, publisher, name):
        if _was_private(view, each, name) if public is None else _replaces(view, each, public):
            raise Invalid({"name": PRIVATE.format(organization=each, name=name)})


def find_warning(view: View, publisher: Actor, release: Release, *, is_new: bool) -> str | None:
    """Return the warning for a published release that has a public or private namesake."""
    name = release.package
    if release.repository != PUBLIC:
        is_own = is_new and view.get(Package, PUBLIC, name) is not None
        if is_own and permissions.is_owner(view, publisher, PUBLIC, name, "maintainer"):
            return (
                f"{name} is also a public package on this hub. If that was a mistake, ask an "
                f"administrator to run hexhub package remove hexpm/{name}"
            )
        return None
    if is_new:
        return NEW_PUBLIC_PACKAGE.format(name)
    for each in _organizations(view, publisher, name):
        if view.get(Package, each, name) is not None:
            return (
                f"{name} {release.version} is public, although {each} has a private package of "
                "that name. If that was a mistake, revert it within an hour, with --organization hexpm"
            )
    return None


def _organizations(view: View, publisher: Actor, name: str) -> list[str]:
    """Only the publisher's own organizations count: a refusal would disclose another one's names."""
    allowed = view.get(AllowedName, name, PUBLIC)
    if allowed is not None and allowed.wins == "own":  # `upstream` only ends a withholding
        return []
    return sorted(set(viewers.repositories(view, viewers.authenticated(publisher))) - {PUBLIC})


def _was_private(view: View, organization: str, name: str) -> bool:
    former = view.get(FormerName, name)
    return (former is not None and former.repository == organization) or any(
        next(view.scan(table, organization, name), None)
        for table in (Package, StagedRelease, StagedResult)
    )


def _replaces(view: View, organization: str, public: Package) -> bool:
    """Whether a private package corrected the public one. A fork or a second edition does not."""
    private = view.get(Package, organization, public.name)
    staged = next(view.scan(StagedRelease, organization, public.name), None)
    since = private.created_at if private else staged.staged_at if staged else None
    if since is None or since - public.created_at > CORRECTED_WITHIN:
        return False
    return all(each.created_at < since for each in view.scan(Release, PUBLIC, public.name))
