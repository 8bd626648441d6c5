"""Parses the permissions requested for a key, and checks them against its owner and creator."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from cluster import View
from hexhub.domain.accounts import organizations, permissions, users
from hexhub.domain.core import cluster_version, name_patterns, validation
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.errors import Forbidden, Invalid
from hexhub.formats.configuration import key_presets
from hexhub.formats.text.spelling import nearest
from hexhub.schema import PUBLIC, Account, Organization, Package, Permission
from hexhub.schema.access_types import PERMISSION_TYPES, Domain, find_domain

PERMISSIONS_MAX = 100
NO_ACCESS = "you do not have access to this repository"
NO_PACKAGE_ACCESS = "you do not have access to this package"
RESOURCE_INVALID = "invalid resource for given domain"
NOT_BY_KEY = "this key cannot grant the hub permission: use hexhub key create"
NOT_HELD = (
    "This credential does not have the permission {}, so it cannot grant it. "
    "Use a credential that has it, or create the key on the website."
)
ADMIN_NOT_GRANTABLE = (
    "The admin permissions cannot be granted through this endpoint. "
    "Use hexhub key create, or create the key on the website."
)
FETCH_ALONE = (
    "a key for named packages cannot have other permissions, which would reveal more packages; "
    "create a second key"
)
PUBLIC_ALONE = "a key with releases:hexpm cannot have other permissions; create a second key"
NOT_PRIVATE = "name a private package as ORGANIZATION/PACKAGE; the key can fetch all public ones"
ONLY_ADMINISTRATORS = (
    "only administrators of the organization can create keys with access beyond its repository; "
    "request the permission repository:{}"
)


def parse_requested(view: View, owner: str, requested: object) -> tuple[Permission, ...]:
    """Validate requested permissions, defaulting to `api`. Raises Invalid (field `permissions`)."""
    if requested is None or requested == []:
        return (Permission(domain="api"),)
    if not isinstance(requested, list) or not all(isinstance(item, dict) for item in requested):
        raise Invalid({"permissions": "expected type list(map)"})
    if len(requested) > PERMISSIONS_MAX:
        raise Invalid({"permissions": f"should have at most {PERMISSIONS_MAX} item(s)"})
    given = tuple(_permission(view, owner, item) for item in requested)
    require_combinable(given)
    if permissions.PUBLIC_RELEASES in given:  # an older member would read it as `releases`
        cluster_version.require_migrated(view, "keys that publish only public packages")
    if any(
        each.domain == "project" and name_patterns.is_pattern(str(each.resource)) for each in given
    ):
        cluster_version.require_migrated(view, "keys for several projects")
    return given


def require_combinable(given: Iterable[Permission]) -> None:
    """Raise Invalid if one key must not have all of these permissions."""
    given = set(given)
    domains = {each.domain for each in given}
    if permissions.PUBLIC_RELEASES in given and len(given) > 1:
        raise Invalid({"permissions": PUBLIC_ALONE})
    if "fetch" in domains and len(domains) > 1:
        raise Invalid({"permissions": FETCH_ALONE})


def require_grantable(
    view: View, origin: Origin, owner: str, given: Sequence[Permission], *, in_browser: bool = False
) -> None:
    """Raise Forbidden for permissions that exceed the caller's credential or role.

    An organization key outlives its creator, so `write` members may only create keys that fetch or
    publish in the organization's repository. `in_browser` means a recently authenticated session.
    """
    if any(each.domain == "admin" for each in given) and not (origin.operator or in_browser):
        raise Forbidden(ADMIN_NOT_GRANTABLE)
    given = [each for each in given if each.domain != "admin"]
    if origin.operator:
        return
    organization = Account(owner).org
    for each in given:
        if not permissions.may_delegate(origin.actor, each, organization):
            text = ":".join(filter(None, (each.domain, each.resource)))
            raise Forbidden(NOT_BY_KEY if text == "hub" else NOT_HELD.format(text))
    if (
        organization is not None
        and role_to_grant(organization, given) == "admin"
        and not permissions.has_role(view, origin.actor, organization, "admin")
    ):
        raise Forbidden(ONLY_ADMINISTRATORS.format(organization))


def role_to_grant(organization: str, given: Iterable[Permission]) -> str:
    """The role that a member needs to create an organization key with these permissions."""
    return "write" if all(_within_repository(each, organization) for each in given) else "admin"


def _within_repository(given: Permission, organization: str) -> bool:
    match given.domain:
        case (
            "repository" | "docs" | "repositories" | "mcp"
        ):  # an organization key reaches only its own repository
            return True
        case "package" | "project" | "fetch":
            return str(given.resource).startswith(f"{organization}/")
    return False


def _permission(view: View, owner: str, item: dict[object, object]) -> Permission:
    given = parse(owner, item)
    if problem := _access_problem(view, owner, given.domain, given.resource):
        raise Invalid({"permissions": {"resource": problem}})
    return given


def parse(owner: str, item: object) -> Permission:
    """Normalize one permission without checking the owner's access to it. Raises Invalid."""
    if not isinstance(item, dict):
        raise Invalid({"permissions": "expected type list(map)"})
    # Hex's API ignores unknown fields, but a permission without its resource is the widest one.
    if "resource" not in item and (typo := _find_misspelled_resource(item)):
        raise Invalid({"permissions": {"resource": f"is misspelled as {typo!a}"}})
    resource = item.get("resource")
    resource = None if resource == "" else resource
    organization = Account(owner).org
    domain = _parse_domain(item.get("domain"), resource, of_organization=bool(organization))
    if domain == "organization" and resource is None:
        resource = organization
    if resource is not None and validation.text(resource):
        raise Invalid({"permissions": {"resource": "expected type string"}})
    if not PERMISSION_TYPES[domain].accepts(resource):
        raise Invalid({"permissions": {"resource": RESOURCE_INVALID}})
    assert resource is None or isinstance(resource, str)
    if domain == "package" and resource and "/" not in resource:
        resource = f"{PUBLIC}/{resource}"
    if domain == "project":
        resource = str(resource).lower()
    return Permission(domain=domain, resource=resource)


def _find_misspelled_resource(item: dict[object, object]) -> str | None:
    """A different word, such as `source`, counts only if its value is an access level."""
    fields = {str(key)[:40].lower(): value for key, value in item.items()}
    suspects = (
        name for name, value in fields.items() if name.startswith("r") or value in ("read", "write")
    )
    return nearest("resource", suspects)


def _parse_domain(name: object, resource: object, *, of_organization: bool) -> Domain:
    if problem := validation.text(name):
        raise Invalid({"permissions": {"domain": problem}})
    if (domain := find_domain(name)) and PERMISSION_TYPES[domain].is_requestable:
        return domain
    preset = key_presets.closest_to_hexpm(
        str(name), names_package=resource is not None, of_organization=of_organization
    )
    advice = f": {name} exists only on hex.pm; the closest preset is {preset}"
    raise Invalid({"permissions": {"domain": f"is invalid{advice if preset else ''}"}})


def _access_problem(view: View, owner: str, domain: Domain, resource: str | None) -> str | None:
    """Return an error message if the owner lacks the access that the key would grant."""
    account = Account(owner)
    if domain == "organization":
        own = account.org and resource == account.org
        return None if own else "only a key of the organization itself can administer it"
    if domain in ("hub", "admin"):
        own = account.user and users.find(view, account.user).admin
        return None if own else "only a hub administrator can have this permission"
    if (domain, resource) == ("repository", PUBLIC):  # every key may fetch public packages
        return None
    if domain in ("repository", "docs", "project"):
        organization, _, project = str(resource).partition("/")
        if (domain == "project") != bool(project):
            return "write it as ORGANIZATION/PROJECT" if domain == "project" else NO_ACCESS
        if project and (problem := validation.project_name(name_patterns.to_example(project))):
            return f"no project can have this name: {problem}"
        allowed = (
            organization == account.org
            if account.org
            else view.get(Organization, organization) is not None
            and organizations.role_of(view, organization, account.name) is not None
        )
        return None if allowed else NO_ACCESS
    if domain == "fetch":
        repository, _, package = str(resource).partition("/")
        if repository == PUBLIC or not package:
            return NOT_PRIVATE
        is_member = _access_problem(view, owner, "repository", repository) is None
        if is_member and view.get(Package, repository, package) is not None:
            return None
        return f"the package {resource!s:.100} does not exist, or the key's owner cannot fetch it"
    if domain == "package":
        repository, _, package = str(resource).partition("/")
        user = None if account.org else users.find(view, account.name)
        actor = Actor(user=user, organization=account.org)
        allowed = view.get(Package, repository, package) is not None and permissions.is_owner(
            view, actor, repository, package, "maintainer"
        )
        return None if allowed else NO_PACKAGE_ACCESS
    return None
