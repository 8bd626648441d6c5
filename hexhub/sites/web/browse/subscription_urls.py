"""Feed and badge URLs that embed a key, for packages that require authentication."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import viewers
from hexhub.domain.catalog import packages, url_keys
from hexhub.errors import NotFound, Unauthenticated
from hexhub.http import auth
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Package
from hexhub.schema.access_types import Domain
from hexhub.sites.shared.urls import package_paths
from hexhub.sites.web.common import forms, pages
from hexhub.sites.web.common.form_pipelines import RECENTLY_AUTHENTICATED, form_pipeline, form_text

routes = Routes(form_pipeline)

PATH = "/follow/{repository}/{name}"


async def authorize_package(call: Call, repository: str, name: str, kind: Domain) -> Package:
    """Authorize a feed or badge request (`kind`) and return the package.

    Uses the key in the URL if there is one. Raises NotFound for any invalid key.
    """
    secret = call.query.get("key")
    if secret is None:
        with call.hub.store.view() as view:
            return packages.find(view, call.viewer, repository, name)
    await auth.sync_permissions(call)
    try:
        actor = auth.url_key_actor(call, secret, kind, f"{repository}/{name}")
    except Unauthenticated:
        raise NotFound("The key in this URL is invalid or was revoked.") from None
    with call.hub.store.view() as view:
        return packages.find(view, viewers.authenticated(actor), repository, name)


def cache_control(call: Call, repository: str) -> str:
    """Return the Cache-Control value. Keys can be revoked, so keyed responses are revalidated."""
    if "key" in call.query:
        return "private, no-cache"
    return f"{call.hub.anonymous.cache_scope(repository)}, max-age=300"


def needs_session(call: Call, repository: str) -> bool:
    """Whether only the session cookie authorizes this request."""
    return not call.hub.anonymous.reads(repository) and "key" not in call.query


@routes.post(PATH, allow=RECENTLY_AUTHENTICATED)
@forms.Form("Create URL", fields="kind", page=forms.package_page)
async def create(call: Call) -> StreamResponse:
    """Create a feed or badge URL with a key, and display it once."""
    hub, kind = call.hub, form_text(call, "kind")
    repository, name = call.path["repository"], call.path["name"]
    secret = hub.new_secret()
    key = await hub.store.transact(
        url_keys.create, call.origin, repository, name, kind, hub.secret_hash(secret), call.now
    )
    page = package_paths.package_path(repository, name)
    inside = "" if repository == PUBLIC else f"{repository}/"
    path = f"{page}/badge.svg" if kind == "badge" else f"/feeds/packages/{inside}{name}.xml"
    return pages.page(
        "browse/follow.html",
        kind=kind,
        key=key,
        package=f"{inside}{name}",
        page=page,
        path=f"{path}?key={secret}",
    )
