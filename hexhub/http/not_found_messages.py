"""Builds 404 messages that name the missing resource without disclosing private ones."""

from __future__ import annotations

from contextlib import suppress

from cluster import ClusterError, View
from hexhub.domain.accounts import permissions, users, viewers
from hexhub.domain.catalog import packages
from hexhub.errors import NotFound
from hexhub.formats.text.control_characters import for_terminal
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Organization

SHOWN_MAX = 80  # characters


def describe(call: Call) -> str | None:
    """Return a message that names the unknown part of an API path, or None.

    An organization that the caller is not a member of is treated as nonexistent.
    """
    if call.route.allow.operator:
        return None  # An operator's access does not depend on memberships.
    path = call.path
    repository = path.get("repository", PUBLIC).removeprefix("hexpm:")
    organization = path.get("organization", repository)
    with suppress(ClusterError), call.hub.store.view() as view:
        visible = viewers.repositories(view, call.viewer)
        if organization not in (
            PUBLIC,
            *visible,
            *permissions.fetchable_packages(view, call.actor),
        ):
            return f"There is no organization {_truncate(organization)}, or you are not a member."
        if "name" in path and (text := _package(view, call, repository)) is not None:
            is_upload = call.route.method == "POST" and call.route.pattern.endswith("/docs")
            guide = f"{call.hub.url}/help/manual/application-docs"
            return text + f" Publish the release first. For an application, see {guide}" * is_upload
        if "who" in path and not _account_exists(view, call, path["who"]):
            return f"There is no user {_truncate(path['who'])}."
    return None


def _package(view: View, call: Call, repository: str) -> str | None:
    name, version = call.path["name"], call.path.get("version")
    package = _truncate(name if repository == PUBLIC else f"{repository}/{name}")
    if packages.get(view, call.viewer, repository, name) is None:
        return f"There is no package {package}."
    if version is None:
        return None
    release = packages.get_visible_release(view, call.viewer, repository, name, version)
    if release is None:
        return no_version_message(package, version)
    if not release.has_docs and call.route.pattern.endswith(("/docs", "/docs/download")):
        return no_docs_message(package, version)
    return None


def no_version_message(package: str, version: str) -> str:
    """Return the message for an unknown version."""
    return f"{package} has no version {_truncate(version)}."


def no_docs_message(package: str, version: str) -> str:
    """Return the message for a release without documentation."""
    return f"{package} {_truncate(version)} has no documentation."


def _account_exists(view: View, call: Call, who: str) -> bool:
    if view.get(Organization, who) is not None:
        return True
    try:
        users.find_public(view, who)
    except NotFound:
        return False
    return "@" not in who or viewers.may_see_addresses(call.viewer)


def _truncate(text: str) -> str:
    return for_terminal(text if len(text) <= SHOWN_MAX else text[:SHOWN_MAX] + "…")
