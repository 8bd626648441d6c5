"""API key presets: named sets of permissions, shared by the web forms and the CLI.

A preset is expanded before the key is created, so the hub stores and checks only permissions.
"""

from __future__ import annotations

from collections.abc import Sequence

from hexhub.errors import Invalid

FETCH, PUBLISH, PROJECT, ORG_ADMIN = "fetch", "publish", "project", "org-admin"
FETCH_PACKAGES, PUBLISH_ONLY = "fetch-packages", "publish-only"
LABELS = {
    FETCH: "Fetch packages",
    FETCH_PACKAGES: "Fetch only named private packages",
    PUBLISH_ONLY: "Publish and fetch only, without other API changes",
    PUBLISH: "Fetch, publish and make other API changes",
    PROJECT: "Upload lock files for one project",
    ORG_ADMIN: "Fetch, publish and administer the organization",
}
NEED_ORGANIZATION = (FETCH_PACKAGES, PROJECT)
PUBLISHING = (PUBLISH_ONLY, PUBLISH)
PERSONAL = (FETCH, FETCH_PACKAGES, *PUBLISHING, PROJECT)
"""A personal key needs no `org-admin`: with `api:write`, it has its user's roles."""


def expand(
    preset: str, organization: str | None, *, project: str = "", packages: Sequence[str] = ()
) -> list[str]:
    """Return a preset's permissions as `DOMAIN[:RESOURCE]`. Raises Invalid.

    Without `organization`, the key fetches from all of its owner's organizations. `project`
    applies to the `project` preset, and `packages` limits `fetch-packages` and `publish`.
    """
    if preset not in LABELS:
        raise Invalid({"preset": f"choose one of {', '.join(LABELS)}"})
    if preset == PROJECT:
        return [f"project:{_qualify(project, organization)}"]
    if preset == FETCH_PACKAGES:
        if not packages:
            raise Invalid({"packages": "name at least one package"})
        return [f"fetch:{_qualify(name, organization)}" for name in packages]
    fetch = f"repository:{organization}" if organization else "repositories"
    if preset == FETCH:
        return [fetch]
    if preset == PUBLISH_ONLY:
        return ["releases", fetch]
    if preset == PUBLISH and packages:
        return [*(f"package:{_qualify(name, organization)}" for name in packages), fetch]
    return ["api:write", fetch, *(["organization"] if preset == ORG_ADMIN else [])]


def closest_to_hexpm(domain: str, *, names_package: bool, of_organization: bool) -> str | None:
    """Describe the preset that is closest to a permission that only hex.pm has."""
    if domain not in ("publish", "owners", "keys", "members", "administration"):
        return None
    if of_organization and domain != "publish":
        return f"{ORG_ADMIN} (the permissions api:write and organization)"
    if names_package and domain in ("publish", "owners"):
        return f"{PUBLISH}, limited to the package (the permission package:REPOSITORY/NAME)"
    if domain == "publish":
        return f"{PUBLISH_ONLY} (the permission releases)"
    return f"{PUBLISH} (the permission api:write)"


def _qualify(name: str, organization: str | None) -> str:
    return f"{organization}/{name}" if organization and "/" not in name else name


def parse_permission(text: str) -> dict[str, str | None]:
    """Convert `DOMAIN[:RESOURCE]` to the object that the API accepts."""
    domain, _, resource = text.partition(":")
    return {"domain": domain, "resource": resource or None}
