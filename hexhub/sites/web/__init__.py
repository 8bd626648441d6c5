"""The web UI: package pages, search, accounts, organizations, setup and administration."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from aiohttp.web import StreamResponse

from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Route, Router, segments
from hexhub.sites.web import admin
from hexhub.sites.web.browse import (
    badges,
    docs_home,
    docs_search,
    feeds,
    home,
    llms_txt,
    package_list,
    profiles,
    short_links,
    sitemap,
    subscription_urls,
)
from hexhub.sites.web.common import assets, forms, pages, theme
from hexhub.sites.web.common.browser_sessions import authenticate_session
from hexhub.sites.web.guides import help, setup
from hexhub.sites.web.orgs import (
    invitations,
    organization,
    organization_publishing,
    organization_webhooks,
    projects,
    trusted_publishing,
)
from hexhub.sites.web.packages import approvals, diff, hexpm_redirects, manage, package
from hexhub.sites.web.sign_in import (
    authorize,
    device,
    first_run,
    login,
    passwords,
    signup,
    sso,
    sso_accounts,
    sso_forwarding,
    sso_logout,
)
from hexhub.sites.web.user import (
    api_keys,
    dashboard,
    download_history,
    email_addresses,
    notifications,
    security,
)

__all__ = ["authenticate_session", "routes"]

PAGES = (
    home,
    first_run,
    passwords,
    theme,
    assets,
    package_list,
    docs_home,
    docs_search,
    package,
    diff,
    badges,
    feeds,
    subscription_urls,
    sitemap,
    llms_txt,
    login,
    sso_accounts,
    sso_logout,
    signup,
    dashboard,
    notifications,
    email_addresses,
    api_keys,
    download_history,
    security,
    device,
    authorize,
    setup,
    help,
    organization,
    organization_webhooks,
    trusted_publishing,
    projects,
    organization_publishing,
    approvals,
    invitations,
    short_links,
    hexpm_redirects,
    manage,
)


def routes() -> Iterator[Route]:
    """Yield the web routes. Paths shared with the registry or API match only for browsers."""
    known = tuple(_page_routes())
    yield from known
    actions = Router(route for route in known if route.method == "POST")

    async def not_found(call: Call) -> StreamResponse:
        """The 404 page for every unknown path. The URL that a refused form leaves opens its page."""
        found = actions.find(call.request, "POST", segments(call.raw_path))
        page = found and forms.page_of(replace(call, route=found[0], path=found[1]))
        if not page or page == call.raw_path:
            raise NotFound
        return pages.redirect(page)

    yield Route("GET", "/{path*}", pages.ANYONE, not_found, pages.web, pages.wants_page_anywhere)


def _page_routes() -> Iterator[Route]:
    for each in (package_list, package, profiles, organization):
        yield from each.contested.under("", when=pages.wants_page)
    yield from sso_forwarding.wrap(sso.routes.under(""))
    for page in PAGES:
        yield from page.routes.under("")
    yield from admin.routes()
    yield from login.sign_out_routes.under("")
    yield from passwords.reset_routes.under("")
    yield from notifications.link_routes.under("")
