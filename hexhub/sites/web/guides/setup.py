"""The setup page: a complete setup for each tool and place, optionally with a new API key."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import islice

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import permissions, viewers
from hexhub.domain.auth import keys
from hexhub.errors import Invalid, NotFound
from hexhub.formats.configuration import key_presets
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Account, Membership, Owner, Release
from hexhub.sites.shared.catalog import git_releases, visibility
from hexhub.sites.web.common import api_key_forms, form_errors, forms, pages, setup_snippets
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    form_pipeline,
    form_text,
    require_session,
)
from hexhub.sites.web.guides import setup_panels
from hexhub.snippets import Secret, Target

routes = Routes(form_pipeline)

PLAIN = "/setup/plain"
FIELDS = "repository, organization, preset=Permissions, project, tool=, place=, plain="
KEY_LIFETIME = timedelta(days=365)
PUBLISH_KEY_LIFETIME = timedelta(days=30)
ORGANIZATION_PLACEHOLDER = "ORGANIZATION"
"""Shown to users without an organization, so that a pasted command never publishes publicly."""
CHOICES_MAX = 30
"""The number of organizations in a setup and its selector. The organization list has the rest."""


@dataclass(frozen=True, slots=True)
class GeneratedKey:
    """A key that the page shows once."""

    name: str
    secret: str
    preset: str
    expires_at: datetime | None
    is_personal: bool
    project: str
    """For the preset `project`, the one to which the key can upload."""

    @property
    def ci_secret(self) -> Secret:
        """The name under which the workflows expect this key."""
        if self.preset in key_presets.PUBLISHING:
            return Secret.PUBLISH
        return Secret.LOCK if self.preset == key_presets.PROJECT else Secret.FETCH


@routes.get("/setup", allow=pages.READER)
async def show(call: Call) -> StreamResponse:
    """Show the snippets with a placeholder for the API key."""
    repository = _repository(call)
    return await _page(call, repository, await _gleam_release(call, repository))


@routes.get(PLAIN, allow=pages.READER)
async def show_plain(call: Call) -> StreamResponse:
    """Show the plain setup, or the main one on a hub that does not offer both."""
    return await _page(call, _repository(call), None)


@routes.post("/setup/key", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Generate API key", fields=FIELDS, page="/setup", accepts_round_trip=True)
async def generate_key(call: Call) -> StreamResponse:
    """Generate an API key and show it once, embedded in the snippets."""
    repository = _repository(call)
    release = await _gleam_release(call, repository)
    owner = _ci_organization(call, repository)
    try:
        created = await _create_key(call, repository, owner)
    except Invalid as error:
        errors = form_errors.field_messages(error.errors, name="preset", resource="preset")
        return await _page(call, repository, release, errors=errors)
    return await _page(call, owner or repository, release, created)


def _ci_organization(call: Call, repository: str) -> str | None:
    """Return the organization that owns a CI key, so that jobs keep working after this user leaves."""
    choices = _administered(call, [repository, *other_organizations(call, repository)])
    if form_text(call, "place") != "ci" or not choices:
        return None
    return chosen if (chosen := form_text(call, "organization")) in choices else choices[0]


async def _create_key(call: Call, repository: str, owner: str | None) -> GeneratedKey:
    hub, offered = call.hub, _presets(call, repository)
    preset = form_text(call, "preset") or offered[0]
    if preset not in offered:
        raise Invalid({"preset": f"choose one of {', '.join(offered)}"})
    secret = hub.new_secret()
    key = await hub.store.transact(
        keys.create,
        call.origin,
        Account.format_org(owner) if owner else require_session(call)[1].owner,
        f"setup {call.now:%Y-%m-%d %H:%M:%S}",
        api_key_forms.confirmed(call, _permissions(call, preset, repository, owner)),
        call.now + (PUBLISH_KEY_LIFETIME if preset in key_presets.PUBLISHING else KEY_LIFETIME),
        hub.secret_hash(secret),
        call.now,
    )
    project = ""
    if preset == key_presets.PROJECT:
        project = api_key_forms.project_name(owner or repository, form_text(call, "project"))
    return GeneratedKey(key.name, secret, preset, key.revoke_at, not owner, project)


def _administered(call: Call, repositories: list[str]) -> list[str]:
    with call.hub.store.view() as view:
        names = (name for name in repositories if name != PUBLIC)
        return [name for name in names if permissions.has_role(view, call.actor, name, "admin")]


def _permissions(
    call: Call, preset: str, repository: str, owner: str | None
) -> list[dict[str, str | None]]:
    if repository == PUBLIC:
        domain = "repository" if preset == key_presets.FETCH else "releases"
        return [{"domain": domain, "resource": PUBLIC}]
    if preset == key_presets.PROJECT and "*" in form_text(call, "project"):
        raise Invalid({"project": "enter one name, because the command uploads to that project"})
    covers_all = preset != key_presets.PROJECT and other_organizations(call, repository)
    organization = owner or (None if covers_all else repository)
    return api_key_forms.preset_permissions(call, preset, organization)


def _presets(call: Call, repository: str) -> list[str]:
    """Return the presets that have a use in the repository's snippets, and that the user can use."""
    if repository == PUBLIC:  # `publish` would reach the user's organizations
        fetch = [] if call.hub.anonymous.reads_hosted else [key_presets.FETCH]
        return [*fetch, key_presets.PUBLISH_ONLY]
    actor, presets = call.actor, [key_presets.FETCH]
    with call.hub.store.view() as view:
        for name in (repository, *other_organizations(call, repository)):
            owns_package = any(view.find(Owner, "user", actor.name or "", name))
            if owns_package or permissions.has_role(view, actor, name, "write"):
                presets += key_presets.PUBLISHING
                break
        if permissions.has_role(view, actor, repository, "write"):
            presets.append(key_presets.PROJECT)
    return presets


def _with_key(target: Target, key: GeneratedKey | None) -> Target:
    """Put the key in its snippets. A publish key expires too soon for fetching to depend on it."""
    if key is None:
        return target
    if key.preset == key_presets.PROJECT:
        return replace(target, project=key.project)
    if key.preset in key_presets.PUBLISHING:
        return replace(target, publish_key=key.secret)
    return replace(target, read_key=key.secret)


def default_organization(call: Call) -> str | None:
    """The user's organization for snippets, preferably one they can publish to."""
    if call.actor.user is None:
        return None
    with call.hub.store.view() as view:
        rows = list(islice(view.find(Membership, "user", call.actor.user.username), CHOICES_MAX))
    return min(rows, key=lambda row: row.role == "read").organization if rows else None


def selected_repository(call: Call) -> str | None:
    """The repository in the request, or else the user's organization. Raises NotFound."""
    wanted = str(call.parameter("repository") or "")
    if not wanted:
        return default_organization(call)
    with call.hub.store.view() as view:
        if wanted != PUBLIC and not viewers.may_see(view, call.viewer, wanted, None):
            raise NotFound
    return wanted


def other_organizations(call: Call, repository: str) -> list[str]:
    """The organizations that a setup covers besides `repository`: none if the request names one."""
    if call.parameter("repository"):
        return []
    return [name for name in _organizations(call)[:CHOICES_MAX] if name != repository]


def _organizations(call: Call) -> list[str]:
    if call.actor.user is None:
        return []
    with call.hub.store.view() as view:
        members = view.find(Membership, "user", call.actor.user.username)
        return [member.organization for member in islice(members, CHOICES_MAX + 1)]


def _repository(call: Call) -> str:
    return selected_repository(call) or PUBLIC


async def _gleam_release(call: Call, repository: str) -> Release | None:
    """The hosted Gleam release that `package` and `version` select, if any. Raises NotFound."""
    if not (name := call.query.get("package")):
        return None
    found = await visibility.find(call, repository, name)
    release = found.release(call.query.get("version") or None)
    return release if found.ours and "gleam" in release.build_tools else None


async def _page(
    call: Call,
    repository: str,
    release: Release | None,
    created: GeneratedKey | None = None,
    errors: Mapping[str, str] = form_errors.NONE,
) -> StreamResponse:
    hub, found = call.hub, _organizations(call)
    choices = found[:CHOICES_MAX]
    if repository not in (PUBLIC, *choices):
        choices.append(repository)
    entries = await git_releases.gleam_dependencies(call, release) if release else None
    # An organization key reads only its own repository.
    others = [] if created and not created.is_personal else other_organizations(call, repository)
    target = _with_key(setup_snippets.target_of(hub, repository, others), created)
    plain = setup_panels.plain_setup(target)
    return pages.page(
        "guides/setup.html",
        status=422 if errors else 200,
        target=target,
        repositories=choices,
        administered=_administered(call, [repository, *others]),
        more=len(found) > CHOICES_MAX,
        tools=setup_panels.TOOLS,
        places=setup_panels.PLACES,
        tool=_choice(call, "tool", setup_panels.TOOLS, "gleam" if release else "mix"),
        place=_choice(call, "place", setup_panels.PLACES, "laptop"),
        panels=setup_panels.panels(target, entries),
        organization_style=setup_panels.organization_style(target) if target.private else [],
        plain_setup=plain,
        is_plain=bool(plain and (call.route.pattern == PLAIN or form_text(call, "plain"))),
        sections=setup_panels.sections(target),
        release=release,
        presets=api_key_forms.preset_options(_presets(call, repository)),
        errors=errors,
        created=created,
        public=PUBLIC,
    )


def _choice(call: Call, name: str, choices: Mapping[str, str], default: str) -> str:
    value = str(call.parameter(name) or "")
    return value if value in choices else default
