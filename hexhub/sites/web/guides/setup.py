"""The setup page: snippets for each tool, optionally with a newly generated API key."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import islice
from urllib.parse import urlencode

from aiohttp.web import StreamResponse

from hexhub.domain.auth import keys
from hexhub.domain.operations import upstreams
from hexhub.errors import Invalid, NotFound
from hexhub.formats import key_presets
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, AllowedSource, Membership, Release
from hexhub.sites.shared import git_releases, visibility
from hexhub.sites.web.common import api_key_forms, form_errors, form_state, pages, setup_snippets
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    form_pipeline,
    form_text,
    require_session,
)
from hexhub.snippets import Target

routes = Routes(form_pipeline)

KEY_LIFETIME = timedelta(days=365)
PUBLISH_KEY_LIFETIME = timedelta(days=30)
ORGANIZATION_PLACEHOLDER = "ORGANIZATION"
"""Shown to users without an organization, so that a pasted command never publishes publicly."""
CHOICES_MAX = 30
"""The number of organizations in the selector. The organization list links to the rest."""


@dataclass(frozen=True, slots=True)
class GeneratedKey:
    """A key that the page shows once."""

    name: str
    secret: str
    preset: str
    expires_at: datetime | None


@routes.get("/setup", allow=pages.READER)
async def show(call: Call) -> StreamResponse:
    """Show the snippets with a placeholder for the API key."""
    repository = _repository(call)
    return await _page(call, repository, await _gleam_release(call, repository))


@routes.get("/setup/key", allow=RECENTLY_AUTHENTICATED)
async def return_to_setup(call: Call) -> StreamResponse:
    """Redirect to the setup page after reauthentication. The user must resubmit the form."""
    repository = form_state.values_for(call, "/setup/key")["repository"]
    query = f"?{urlencode({'repository': repository})}" if repository else ""
    return pages.redirect(f"/setup{query}")


@routes.post("/setup/key", allow=RECENTLY_AUTHENTICATED)
async def generate_key(call: Call) -> StreamResponse:
    """Generate an API key and show it once, embedded in the snippets."""
    repository = _repository(call)
    release = await _gleam_release(call, repository)
    try:
        made = await _create_key(call, repository)
    except Invalid as error:
        errors = form_errors.field_messages(error.errors, name="preset", resource="preset")
        return await _page(call, repository, release, errors=errors)
    return await _page(call, repository, release, made)


async def _create_key(call: Call, repository: str) -> GeneratedKey:
    hub, preset = call.hub, form_text(call, "preset") or key_presets.FETCH
    secret, key = api_key_forms.idempotent_secret(call)
    if key is None:
        organization = None if repository == PUBLIC else repository
        key = await hub.store.transact(
            keys.create,
            call.origin,
            f"user:{require_session(call)[0].username}",
            f"setup {call.now:%Y-%m-%d %H:%M:%S}",
            api_key_forms.preset_permissions(call, preset, organization),
            call.now + (PUBLISH_KEY_LIFETIME if preset == key_presets.PUBLISH else KEY_LIFETIME),
            hub.secret_hash(secret),
            call.now,
        )
    return GeneratedKey(key.name, secret, preset, key.revoke_at)


def _presets(hub: Hub, repository: str) -> tuple[str, ...]:
    """Return the presets that have a use in the repository's snippets."""
    if repository != PUBLIC:
        return key_presets.PERSONAL
    return (key_presets.FETCH, key_presets.PUBLISH) if is_closed(hub) else (key_presets.PUBLISH,)


def _target(hub: Hub, repository: str, key: GeneratedKey | None) -> Target:
    """Return the snippets' values, with the key wherever its permissions are sufficient."""
    if key is None or key.preset == key_presets.PROJECT:
        return setup_snippets.target_of(hub, repository)
    target = setup_snippets.target_of(hub, repository, key.secret)
    return replace(target, publish_key=key.secret) if key.preset == key_presets.PUBLISH else target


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
        if wanted != PUBLIC and not visibility.may_see(view, call, wanted):
            raise NotFound
    return wanted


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
    made: GeneratedKey | None = None,
    errors: Mapping[str, str] = form_errors.NONE,
) -> StreamResponse:
    hub = call.hub
    with hub.store.view() as view:
        members = view.find(Membership, "user", call.actor.name) if call.actor.name else ()
        found = [member.organization for member in islice(members, CHOICES_MAX + 1)]
        mirrored = upstreams.of_organization(view, repository)
        has_sources = any(view.scan(AllowedSource))
    choices = found[:CHOICES_MAX]
    if repository not in (PUBLIC, *choices):
        choices.append(repository)
    entries = await git_releases.gleam_dependencies(call, release) if release else None
    target = _target(hub, repository, made)
    tools = setup_snippets.tools(target, entries)
    if mirrored:
        tools["Vendor repositories"] = setup_snippets.upstream_steps(target, mirrored)
    if has_sources:
        needs_key = not hub.anonymous.reads_mirror
        tools["Git, NIFs and tools"] = setup_snippets.source_steps(target, needs_key=needs_key)
    return pages.page(
        "guides/setup.html",
        status=422 if errors else 200,
        repository=repository,
        repositories=choices,
        more=len(found) > CHOICES_MAX,
        tools=tools.items(),
        release=release,
        presets=api_key_forms.preset_options(_presets(hub, repository)),
        errors=errors,
        upstream=hub.mirror is not None,
        transparent=setup_snippets.snippet("mirror", hub) if is_mirror_open(hub) else "",
        made=made,
        once=hub.new_token(),
        url=hub.url,
        fingerprint=hub.keys.fingerprint,
        public=PUBLIC,
    )


def is_closed(hub: Hub) -> bool:
    """Whether even the public packages of this hub need a key."""
    return not hub.anonymous.reads_hosted


def is_mirror_open(hub: Hub) -> bool:
    """Whether the upstream's packages can be fetched without a key: mix sends none to a mirror."""
    return hub.mirror is not None and hub.anonymous.reads_mirror
