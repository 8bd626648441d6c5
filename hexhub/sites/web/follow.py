"""Feed and badge URLs that embed a key, for packages that require authentication."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain import followers, packages
from hexhub.domain.permissions import BADGE
from hexhub.errors import NotFound, Unauthenticated
from hexhub.http import auth
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Package
from hexhub.sites.web import key_facts, pages, visibility
from hexhub.sites.web.account import CONFIRMED, forms, text

routes = Routes(forms)

PATH = "/follow/{repository}/{name}"


async def readable(call: Call, repository: str, name: str, kind: str) -> Package:
    """Authorize a feed or badge request (`kind`) and return the package.

    Uses the key in the URL if there is one. Raises NotFound for any invalid key.
    """
    secret = call.query.get("key")
    if secret is None:
        with call.hub.store.view() as view:
            return visibility.package(view, call, repository, name)
    await auth.current(call)
    try:
        actor = auth.address_actor(call, secret, kind, f"{repository}/{name}")
    except Unauthenticated:
        raise NotFound("The key in this URL is invalid or was revoked.") from None
    with call.hub.store.view() as view:
        return packages.find(view, actor, repository, name)


def kept(call: Call, repository: str) -> str:
    """Return the Cache-Control value. Keys can be revoked, so keyed responses are revalidated."""
    if "key" in call.query:
        return "private, no-cache"
    everybody = repository == PUBLIC and call.hub.anonymous_read == "true"
    return f"{'public' if everybody else 'private'}, max-age=300"


@routes.get(PATH, allow=CONFIRMED)
async def back(call: Call) -> StreamResponse:
    """Redirect to the package after reauthentication."""
    return pages.redirect(visibility.package_path(call.path["repository"], call.path["name"]))


@routes.post(PATH, allow=CONFIRMED)
async def create(call: Call) -> StreamResponse:
    """Create a feed or badge URL with a key, and display it once."""
    hub, kind = call.hub, text(call, "kind")
    repository, name = call.path["repository"], call.path["name"]
    secret, key = key_facts.secret_of_form(call)
    if key is None:
        digest = hub.secret_hash(secret)
        key = await hub.store.transact(
            followers.create, call.origin, repository, name, kind, digest, call.now
        )
    page = visibility.package_path(repository, name)
    inside = "" if repository == PUBLIC else f"{repository}/"
    path = f"{page}/badge.svg" if kind == BADGE else f"/feeds/packages/{inside}{name}.xml"
    return pages.page(
        "follow.html",
        kind=kind,
        key=key,
        package=f"{inside}{name}",
        page=page,
        path=f"{path}?key={secret}",
    )
