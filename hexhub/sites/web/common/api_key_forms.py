"""Helpers for API key forms: presets and usage summaries."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hexhub.actions.accounts import key_warnings
from hexhub.domain.auth import keys
from hexhub.domain.core import name_patterns
from hexhub.domain.projects import projects
from hexhub.formats.configuration import key_presets
from hexhub.formats.text.plurals import pluralize
from hexhub.http.call import Call
from hexhub.schema import Key, KeyUse, Membership
from hexhub.sites.web.common.form_pipelines import (
    form_text,
    require_reauthentication,
    require_session,
)
from hexhub.sites.web.common.formatting import ago

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from datetime import datetime

    from cluster import View

FIELDS = "preset=Permissions, package*, fetch_packages, project*, days=Days until expiry"
LIFETIMES = {"30": 30, "90": 90, "365": 365, "": None}
"""The forms' expiry options, in days."""


def preset_options(presets: Iterable[str]) -> list[tuple[str, str]]:
    """Return the (value, label) options of a form's preset selector."""
    return [(preset, f"{preset}: {key_presets.LABELS[preset]}") for preset in presets]


def preset_permissions(
    call: Call, preset: str, organization: str | None
) -> list[dict[str, str | None]]:
    """Return the permissions of a preset, with the form's project or packages. Raises Invalid.

    A form hides the fields of the other presets, but browsers still submit them.
    """
    if preset == key_presets.PROJECT:
        organization = organization or form_text(call, "project_organization")
        project = project_name(organization, form_text(call, "project"))
        wanted = key_presets.expand(preset, organization, project=project)
    elif preset == key_presets.FETCH_PACKAGES:
        names = form_text(call, "fetch_packages").replace(",", " ").split()
        wanted = key_presets.expand(preset, organization, packages=names)
    else:
        wanted = key_presets.expand(preset, organization, packages=selected_packages(call))
    return [key_presets.parse_permission(text) for text in wanted]


def selected_packages(call: Call) -> list[str]:
    """Return the packages that are checked, and those listed in the `packages` field."""
    checked = [name.removeprefix("package:") for name in call.body if name.startswith("package:")]
    listed = form_text(call, "packages").replace(",", " ").split()
    return list(dict.fromkeys([*checked, *listed]))


async def describe_created(call: Call, key: Key, secret: str) -> dict[str, object]:
    """Warn about a new key, and return the values of the banner that shows it."""
    await key_warnings.warn_of_missing_dependencies(call.hub, key)
    return {"name": key.name, "secret": secret}


def usage_summary(view: View, owner: str, now: datetime) -> str:
    """Summarize an owner's key usage: `5 keys, last used 4 minutes ago by ci`. May be empty."""
    live = keys.live(view, owner, now)
    return format_usage(live, [view.get(KeyUse, key.lookup) for key in live], now)


def format_usage(live: Sequence[Key], uses: Sequence[KeyUse | None], now: datetime) -> str:
    """Format the usage summary from loaded keys and their last uses."""
    if not live:
        return ""
    used = [(use.used_at, key.name) for key, use in zip(live, uses, strict=True) if use]
    if not used:
        return f"{pluralize(len(live), 'key')}, never used"
    at, name = max(used)
    return f"{pluralize(len(live), 'key')}, last used {ago(at, now)} by {name}"


def project_name(organization: str, given: str) -> str:
    """Validate a project's name or pattern, which may start with its organization. Raises Invalid."""
    target = given.lower().removeprefix(f"{organization}/")
    projects.project_name(name_patterns.to_example(target))
    return target


def confirmed(call: Call, permissions: list[dict[str, str | None]]) -> list[dict[str, str | None]]:
    """Return a personal key's permissions. Raises ReauthenticationRequired if they administer."""
    user = require_session(call)[0]
    with call.hub.store.view() as view:
        roles = (each.role for each in view.find(Membership, "user", user.username))
        administers = user.admin or "admin" in roles
    for each in permissions:
        writes = each["domain"] == "api" and each.get("resource") != "read"
        if each["domain"] in ("admin", "hub") or (writes and administers):
            require_reauthentication(call)
    return permissions
