"""Serves the setup script, and describes a credential's repositories to it.

Saved copies of the script keep requesting the profile, so its keys are a released interface.
"""

from __future__ import annotations

from itertools import islice

from aiohttp.web import Response, StreamResponse

from cluster import ClusterError, View
from hexhub.domain.accounts import permissions, viewers
from hexhub.domain.core.actors import Actor
from hexhub.domain.operations import upstreams
from hexhub.errors import HubError, Unauthenticated
from hexhub.http import auth, negotiation, responses
from hexhub.http.call import Call
from hexhub.http.client_url import client_url
from hexhub.http.routes import Access, Handler, Routes
from hexhub.hub import Hub
from hexhub.mirror.cache.totals import ENTRIES
from hexhub.schema import PUBLIC, Package
from hexhub.snippets import setup_script

SAMPLES_MAX = 2
ANYONE = Access("anyone")
READER = Access("who may fetch from the repository")


async def _with_text_errors(call: Call, handler: Handler) -> StreamResponse:
    try:
        return await handler(call)
    except (HubError, ClusterError) as error:
        return responses.error_text(call, error)


routes = Routes(_with_text_errors)


@routes.get("/hexhub-setup", allow=ANYONE)
async def script(call: Call) -> StreamResponse:
    """Serve the script. It contains only the hub's URL and public key."""
    return Response(
        text=setup_script.render(
            call.hub.url,
            call.hub.keys.public_key_pem.decode(),
            client_url(call),
            call.hub.alternate_urls,
        ),
        headers={"Cache-Control": "no-store", "X-Content-Type-Options": "nosniff"},
    )


@routes.get("/setup/profile", allow=READER)
async def profile(call: Call) -> StreamResponse:
    """List the repositories that the credential can fetch from.

    Like a download, this needs neither `api:read` nor a quorum, because every CI job requests it.
    """
    hub = call.hub
    call.format = negotiation.choose_format(call.request.headers.get("Accept"))
    if auth.header(call) is not None:
        await auth.sync_permissions(call)
    call.actor = actor = await auth.repository_actor(call)
    if not hub.anonymous.reads_hosted:
        permissions.require_credentials(actor)
    if not actor.anonymous and not permissions.may_fetch_public(actor):
        raise Unauthenticated("this key cannot fetch packages")
    samples = await _sample_packages(hub)
    has_installers = hub.mirror is not None and await hub.mirror.installers.are_available(
        is_offline=hub.mirror.upstream.settings.offline
    )
    with hub.store.view() as view:
        organizations = _organizations(view, actor)
        packages = permissions.fetchable_packages(view, actor)
        vendors = [
            {
                "name": row.name,
                "organization": row.organization,
                "public_key": row.public_key,
                "is_organization": upstreams.is_organization(row),
            }
            for name in organizations
            for row in upstreams.of_organization(view, name)
        ]
    expiry = actor.key.revoke_at if actor.key else None
    return responses.plain(
        call,
        {
            "fingerprint": hub.keys.fingerprint,
            "has_upstream": hub.mirror is not None,
            "has_installers": has_installers,
            "has_open_mirror": hub.mirror is not None and hub.anonymous.reads_mirror,
            "organizations": [*organizations, *packages],
            "packages": packages,
            "vendors": vendors,
            "reads_api": not actor.anonymous and permissions.allows(actor, "api", "read"),
            "is_read_only": permissions.is_read_only_key(actor),
            "sample_packages": samples,
            "expires_at": int(expiry.timestamp()) if expiry else None,
            "key_description": _describe_key(actor),
        },
    )


def _organizations(view: View, actor: Actor) -> list[str]:
    names = viewers.repositories(view, viewers.authenticated(actor))
    return [
        name for name in names if name != PUBLIC and permissions.may_fetch(view, actor, name, None)
    ]


async def _sample_packages(hub: Hub) -> list[str]:
    """Return public packages with which a client can test its setup, even without the upstream."""
    with hub.store.view() as view:
        hosted = [row.name for row in islice(view.scan(Package, PUBLIC), SAMPLES_MAX)]
    cached = await hub.mirror.totals.requested(ENTRIES) if hub.mirror else []
    return hosted + cached[:SAMPLES_MAX]


def _describe_key(actor: Actor) -> str:
    if actor.key is None:
        return "none" if actor.anonymous else "a temporary token"
    expiry = f", expires on {actor.key.revoke_at:%Y-%m-%d}" if actor.key.revoke_at else ""
    return f"{actor.key.name} ({actor.name}{expiry})"
