"""Adds detail to errors for operators: the missing resource, or the valid values.

The public API keeps hex.pm's messages, which clients match and which reveal no private names.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from cluster import View
from hexhub.domain.accounts import users
from hexhub.domain.auth import key_permissions
from hexhub.errors import Errors, HubError, Invalid, InvalidAsText, NotFound
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Membership, Organization, Package, Policy, Release
from hexhub.schema.access_types import REQUESTABLE_DOMAINS

_WITHOUT_NAME = str(NotFound())
_NAMES = {
    "users": "lower-case letters, digits, `_`, `-` and `.`",
    "orgs": "lower-case letters, digits and `_`",
    "policies": "lower-case letters, digits and `_`",
}
"""The characters of a valid name, by the last fixed segment of the route."""
_PERMISSION_PROBLEMS = {
    key_permissions.NO_ACCESS: "the key's owner has no access to this organization, or it does not exist",
    key_permissions.NO_PACKAGE_ACCESS: "the key's owner does not own this package, or it does not exist",
    key_permissions.RESOURCE_INVALID: "the resource is missing or invalid; "
    "valid examples are api:read, repository:ORG, package:ORG/NAME and repositories",
}
"""The public messages address the key's owner, but an operator creates keys for others."""


def explain_error(call: Call, error: HubError) -> HubError:
    """Return a more specific error, naming the missing resource or explaining invalid fields."""
    if isinstance(error, NotFound) and str(error) == _WITHOUT_NAME:
        with call.hub.store.view() as view:
            return NotFound(next(_missing(call, view), _WITHOUT_NAME))
    if isinstance(error, InvalidAsText) and error.text == "unknown_user":
        with call.hub.store.view() as view:
            return InvalidAsText(next(_missing(call, view), error.text))
    if type(error) is Invalid:
        return Invalid(_add_field_details(error.errors, call))
    return error


def _subject(call: Call) -> str:
    return [word for word in call.route.pattern.split("/") if word and word[0] != "{"][-1]


def _add_field_details(errors: Errors, call: Call) -> dict[str, str | Errors]:
    subject = _subject(call)
    found: dict[str, str | Errors] = {}
    for field, message in errors.items():
        if isinstance(message, Mapping):
            found[field] = _add_field_details(message, call)
        elif message == "is invalid" and field == "domain":
            found[field] = f"must be one of {', '.join(sorted(REQUESTABLE_DOMAINS))}"
        elif (
            message == "has invalid format" and field in ("name", "username") and subject in _NAMES
        ):
            found[field] = f"has invalid format; use only {_NAMES[subject]}"
        elif message == "unknown user":
            found[field] = f"unknown user {call.parameter(field) or call.parameter('who')}"
        else:
            found[field] = _PERMISSION_PROBLEMS.get(message, message)
    return found


def _missing(call: Call, view: View) -> Iterator[str]:
    """Describe the request's missing resources: organizations, users, then their children."""
    subjects = call.route.pattern.split("/")
    for organization in _texts(call, "organization", "org"):
        if view.get(Organization, organization) is None:
            yield f"there is no organization {organization}"
    people = _texts(call, "user", "username", "who", "admin")
    if "users" in subjects or "members" in subjects:
        people += _texts(call, "name")
    for person in people:
        if not _user_exists(view, person):
            yield f"there is no user {person}"
    yield from _missing_below(call, view)


def _user_exists(view: View, person: str) -> bool:
    try:
        users.find_public(view, person)
    except NotFound:
        return False
    return True


def _missing_below(call: Call, view: View) -> Iterator[str]:
    path = call.path
    organization = path.get("organization", "")
    if (
        organization
        and "who" in path
        and view.get(Membership, organization, path["who"].lower()) is None
    ):
        yield f"{path['who']} is not a member of {organization}"
    if "policy" in path and view.get(Policy, organization, path["policy"]) is None:
        yield f"{organization} has no policy {path['policy']}"
    if "/keys/{name}" in call.route.pattern:
        yield f"there is no active key {path['name']}"
    if call.route.pattern.endswith("/move"):
        destination = str(call.body.get("to"))
        if destination != PUBLIC and view.get(Organization, destination) is None:
            yield f"there is no organization {destination[:80]}"
    if "client" in path:
        yield f"there is no client {path['client']}"
    if "repository" not in path or "name" not in path:
        return
    repository, name = path["repository"], path["name"]
    if repository != PUBLIC and view.get(Organization, repository) is None:
        yield f"there is no repository {repository}"
    if view.get(Package, repository, name) is None:
        yield f"there is no package {repository}/{name}"
    if "version" in path and view.get(Release, repository, name, path["version"]) is None:
        yield f"{repository}/{name} has no version {path['version']}"
    if "who" in path:
        yield f"{path['who']} is not an owner of {repository}/{name}"


def _texts(call: Call, *fields: str) -> list[str]:
    """Return the non-empty string values of these path, query or body parameters."""
    found = [call.parameter(field) for field in fields]
    return [each for each in found if isinstance(each, str) and each]
