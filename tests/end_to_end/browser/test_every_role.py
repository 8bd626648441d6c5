"""Every role can open every link and submit every form that it is shown."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import cache, partial

import pyotp
import pytest
from playwright.sync_api import Browser, Page

from tests.end_to_end.browser import roles_hub
from tests.end_to_end.browser.conftest import PATIENCE_MS
from tests.end_to_end.browser.crawler import ROUTER, Crawler, Submit
from tests.end_to_end.browser.roles_hub import ROLES, RolesHub
from tests.end_to_end.browser.tabs import PageContent
from tests.hexhub import grants
from tests.support.node import PASSWORD

EXEMPT = {
    "GET /first-run": "exists only while the hub has no administrator",
    "POST /first-run": "exists only while the hub has no administrator",
    "POST /login/link": "exists only while password sign-in is disabled",
    "POST /login/sso/logout": "is called by the identity provider",
    "GET /admin/live": "is an event stream",
    "GET /admin/jobs/{id}/live": "is an event stream",
    "GET /l/{code}": "is a redirect that clients create",
    "GET /{path*}": "is the 404 page",
}
"""The routes that no role has to reach, with the reason."""

TYPED_URLS = [
    *(
        route.pattern
        for route in ROUTER.routes
        if route.method == "GET" and "{" not in route.pattern
        if f"GET {route.pattern}" not in EXEMPT
    ),
    # A refused form leaves these in the address bar.
    "/manage/acme/ledger/owner",
    "/follow/acme/ledger",
    # Other sites link to these.
    "/badges/lantern.svg",
    "/badges/lantern/license.svg",
    "/packages/lantern/badge.svg",
    "/packages/acme/ledger/badge.svg",
    "/feeds/packages/lantern.xml",
    "/feeds/packages/acme/ledger.xml",
    "/diffs?diffs[]=lantern:1.0.0:1.1.0",
    "/preview/lantern",
    "/preview/lantern/1.1.0",
    "/preview/lantern/1.1.0/show/README.md",
    "/dev/dashboard/metrics",
    "/help/start",
]
"""Every page without parameters, and the URLs that no page links to. A role may be refused."""


def form_values(site: RolesHub, role: str, submit: Submit, page: PageContent) -> dict[str, str]:
    """Return valid input for a form, by field name. Other fields keep their defaults."""
    user = "colleague" if role == "anonymous" else role
    account = {"username": f"new_{role}", "email": "newcomer@example.org"}
    publisher = {"issuer": "ci", "sources": "acme/other", "package": "planned"}
    hook = {"url": site.receiver_url}
    if submit.pattern == "/oauth/device":
        return {"user_code": site.run(grants.device(site.hub, "api:read"))["user_code"]}
    by_route = {
        "/admin/sso/groups": {"group": "developers"},
        "/admin/cached-packages/evict": {"all": "on"},
        "/admin/cached-packages/refresh": {"all": "on"},
        "/admin/webhooks": hook,
        "/admin/names/allow": {"name": "planned"},
        "/admin/names/reserve": {"pattern": "internal_*"},
        "/admin/announcement": {"text": "Maintenance on Monday"},
        "/admin/organizations/{name}/members": {"who": "outsider"},
        "/admin/packages/{repository}/{name}/owner": {"who": "colleague"},
        "/admin/packages/{repository}/{name}/remove": {"confirm": page.url.rpartition("/")[2]},
        "/admin/repositories/quota": {"packages": "200"},
        "/admin/rules": {"name": "jason", "version": "1.4.0"},
        "/admin/users/new": account,
        "/admin/sources": hook,
        "/admin/vendors": site.vendor(),
        "/admin/vendors/{name}": site.vendor(),
        "/dashboard/emails": {"email": "another@example.org"},
        "/invitation": account,
        "/login/sso/account": account,
        "/manage/{repository}/{name}/owner": {"who": "colleague"},
        "/manage/{repository}/{name}/publisher": publisher,
        "/manage/{repository}/{name}/retire": {"reason": "deprecated", "message": "Use 2.0"},
        "/orgs/{name}/webhooks": hook,
        "/orgs/{name}/invitations": {"email": "newcomer@example.org"},
        "/orgs/{name}/keys": {"key": "ci"},
        "/orgs/{name}/members": {"who": "outsider"},
        "/orgs/{name}/policies": {"policy": "lenient"},
        "/orgs/{name}/projects": {"project": "shop", "lock": roles_hub.LOCK.decode()},
        "/orgs/{name}/projects/{project}": {"expires_on": site.next_month()},
        "/orgs/{name}/publishers": publisher,
        "/signup": account,
    }
    values = {"username": user, "password": PASSWORD, "current": PASSWORD, "name": "example"}
    values |= {"reason": "Not needed", "q": "a", "search": "l"}
    if submit.pattern == "/dashboard/security/confirm":
        secret = re.sub(r"\s", "", page.code)
        values["code"] = pyotp.TOTP(secret).now()
    elif user in site.otp_secrets:
        values["code"] = pyotp.TOTP(site.otp_secrets[user]).now()
    return values | by_route.get(submit.pattern, {})


def sign_in(site: RolesHub, role: str, page: Page) -> None:
    if role == "federated":
        page.goto("/login/sso")
    else:
        page.goto("/login")
        page.fill("main [name=username]", role)
        page.fill("main [name=password]", PASSWORD)
        page.click("main form button")
    page.wait_for_url(lambda url: "/login" not in url)
    if role == "reader":
        site.run(site.enable_two_factor(role))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RolesHub]:
    with roles_hub.running(tmp_path_factory.mktemp("roles")) as running:
        yield running


@pytest.fixture(scope="module")
def crawl(site: RolesHub, chromium: Browser) -> Callable[[str], list[str]]:
    """Crawls the hub as a role, at most once, and returns the failures."""
    shared: set[object] = set()

    @cache
    def crawl_as(role: str) -> list[str]:
        before = site.run(site.snapshot())
        with chromium.new_context(base_url=site.hub.url) as context:
            context.set_default_timeout(PATIENCE_MS)
            page, errors = context.new_page(), []
            page.on("pageerror", lambda error: errors.append(str(error)))
            try:
                links = site.run(site.links_for(role))
                if role != "anonymous":
                    sign_in(site, role, page)
                crawler = Crawler(site, role, page, partial(form_values, site, role), shared)
                crawler.crawl(["/", *links], TYPED_URLS)
            finally:
                site.run(site.roll_back(before))
        return [*crawler.failures, *errors]

    return crawl_as


@pytest.mark.parametrize("role", ROLES)
def test_every_link_and_form_works(site: RolesHub, crawl, role: str) -> None:
    failures = crawl(role)
    assert not failures, "\n".join([f"{role} {ROLES[role]}:", *failures])
    assert not site.hub.faults, site.hub.faults[0]


def test_every_route_is_reached_by_a_role(site: RolesHub, crawl) -> None:
    for role in ROLES:
        crawl(role)
    routes = {f"{route.method} {route.pattern}" for route in ROUTER.routes}
    missed = routes - site.reached - EXEMPT.keys()
    assert not missed, "add data to roles_hub.py that shows:\n" + "\n".join(sorted(missed))
    assert EXEMPT.keys() <= routes, "EXEMPT lists a route that does not exist"
