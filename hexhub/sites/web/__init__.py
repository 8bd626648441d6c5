"""The web UI: package pages, search, accounts, organizations, setup and administration."""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.http.routes import Route
from hexhub.metrics.page import Metrics
from hexhub.sites.web import (
    addresses,
    admin,
    api_keys,
    assets,
    authorize,
    badges,
    catalogue,
    dashboard,
    device,
    diff,
    docs_home,
    feeds,
    first_run,
    follow,
    help,
    hexpm_addresses,
    home,
    invitations,
    login,
    mail_choices,
    manage,
    organization,
    organization_hooks,
    organization_publishers,
    organization_publishing,
    package,
    pages,
    passwords,
    profiles,
    projects,
    security,
    setup,
    short_links,
    signup,
    sitemap,
    sso,
    sso_accounts,
    sso_logout,
    staged,
    theme,
)
from hexhub.sites.web.browser_sessions import recognise

__all__ = ["recognise", "routes"]

PAGES = (
    home,
    first_run,
    passwords,
    theme,
    assets,
    catalogue,
    docs_home,
    package,
    diff,
    badges,
    feeds,
    follow,
    sitemap,
    login,
    sso,
    sso_accounts,
    sso_logout,
    signup,
    dashboard,
    mail_choices,
    addresses,
    api_keys,
    security,
    device,
    authorize,
    setup,
    help,
    organization,
    organization_hooks,
    organization_publishers,
    projects,
    organization_publishing,
    staged,
    invitations,
    short_links,
    hexpm_addresses,
    manage,
)


def routes(metrics: Metrics) -> Iterator[Route]:
    """Yield the web routes. Paths shared with the registry or API match only for browsers."""
    for each in (catalogue, package, profiles, organization):
        yield from each.contested.under("", when=pages.wants_page)
    for page in PAGES:
        yield from page.routes.under("")
    yield from admin.routes(metrics)
    yield from passwords.reset_routes.under("")
    yield from mail_choices.link_routes.under("")
    yield Route(
        "GET", "/{path*}", pages.ANYONE, pages.nowhere, pages.web, pages.wants_page_anywhere
    )
