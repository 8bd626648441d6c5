"""The released URLs of renamed pages. They serve the page, because a script may not follow a redirect."""

from __future__ import annotations

from dataclasses import replace

from hexhub.http.call import Call
from hexhub.http.routes import Route

FORMER = {
    "/admin/announcement": "/admin/notice",
    "/admin/cached-packages": "/admin/kept",
    "/admin/outgoing-email": "/admin/mails",
    "/admin/sso": "/admin/identity",
    "/admin/webhooks": "/admin/hooks",
    "/dashboard/notifications": "/dashboard/mails",
    "/orgs/{name}/webhooks": "/orgs/{name}/hooks",
}


def with_alias(route: Route) -> Route:
    """Add a route's released pattern, if it was renamed."""
    for current, former in FORMER.items():
        if f"{route.pattern}/".startswith(f"{current}/"):
            return replace(route, alias=former + route.pattern.removeprefix(current))
    return route


def current_path(call: Call) -> str:
    """Return the request's raw path without its query, under the page's current name."""
    path = call.request.raw_path.partition("?")[0]
    if call.route.alias is None:
        return path
    given, pattern = filter(None, path.split("/")), call.route.pattern.split("/")[1:]
    pairs = zip(pattern, given, strict=False)
    return "".join(f"/{value if name[0] == '{' else name}" for name, value in pairs)
