"""SSO in a browser, with a real provider and three nodes."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, Route, expect

from tests.end_to_end.browser.conftest import PATIENCE_MS
from tests.support import members
from tests.support.members import Members
from tests.support.node import PASSWORD, RunningNode
from tests.support.real_provider import RealProvider, installed

MIX = "78ea6566-89fd-481e-a1d6-7d9d78eacca8"
DEVICE = "urn:ietf:params:oauth:grant-type:device_code"


@pytest.fixture(scope="module")
def acme(tmp_path_factory: pytest.TempPathFactory) -> RealProvider:
    return RealProvider(installed(tmp_path_factory), tmp_path_factory.mktemp("acme"))


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory, acme: RealProvider) -> Iterator[Members]:
    nodes = members.start(tmp_path_factory.mktemp("cluster"), 3, **acme.settings())
    try:
        with acme.serve(*(f"{node.url}/login/sso/callback" for node in nodes)):
            nodes.wait_until_healthy()
            yield nodes
    finally:
        codes = nodes.stop()
    assert codes == [0, 0, 0]
    for node in nodes:
        assert "Traceback" not in node.log_text(), node.log_text()[-8000:]


@pytest.fixture
def page(chromium: Browser) -> Iterator[Page]:
    """A window in which nobody is signed in. Nodes on one host share its cookies."""
    context = chromium.new_context()
    context.set_default_timeout(PATIENCE_MS)
    # The provider's own pages would fetch a font from elsewhere.
    context.route(lambda address: not address.startswith("http://127.0.0.1:"), _refuse)
    yield context.new_page()
    context.close()


def _refuse(route: Route) -> None:
    route.abort()


def _sign_in_there(page: Page, name: str) -> None:
    """Follow the button to the provider, fill in its form, and agree to what the hub asks for."""
    page.click("a:has-text('Sign in with Acme')")
    page.fill("input[name=login]", name)
    page.fill("input[name=password]", "any")
    page.click("button[type=submit]")
    page.click("button[type=submit]:has-text('Continue')")


def test_an_sso_group_grants_and_revokes_organization_membership(
    three: Members, acme: RealProvider, page: Page
) -> None:
    first = three.nodes[0]
    for name in ("boss", "mara"):
        first.create_user(name)
    first.create_organization("acme", "boss")
    first.command("sso", "map", "developers", "acme:write")
    acme.put_into("mara", "developers")

    page.goto(f"{first.url}/login?return=/orgs#main")
    _sign_in_there(page, "mara")
    # There is an account of this name: its owner shows the password once, and links the two.
    page.wait_for_url(f"{first.url}/login/sso/account")
    page.click("main a:has-text('Sign in and link')")
    page.fill("main input[name=username]", "mara")
    page.fill("main input[name=password]", PASSWORD)
    page.click("main form button")
    page.wait_for_url(f"{first.url}/login/sso/link")
    page.click("main form button")
    page.wait_for_url(f"{first.url}/orgs#main")
    expect(page.locator("main a[href='/orgs/acme']").first).to_be_visible()

    acme.put_into("mara")
    page.goto(f"{first.url}/login/sso?return=/orgs")
    page.wait_for_url(f"{first.url}/orgs")
    expect(page.locator("main a[href='/orgs/acme']")).to_have_count(0)


def test_a_user_suspended_on_one_node_is_rejected_by_all_nodes(three: Members, page: Page) -> None:
    first, second, third = three
    page.goto(f"{first.url}/login")
    _sign_in_there(page, "nils")
    page.wait_for_url(f"{first.url}/setup")  # the page for who is new here
    key = second.create_key("nils", "api")
    assert third.request("GET", "/api/users/me", key=key).status == 200
    page.goto(f"{third.url}/dashboard")
    assert page.url == f"{third.url}/dashboard"

    second.command("user", "suspend", "nils")
    assert third.request("GET", "/api/users/me", key=key).status == 401
    page.goto(f"{third.url}/dashboard")
    assert page.url.startswith(f"{third.url}/login")
    # An administrator did it, so the provider does not lift it.
    page.click("a:has-text('Sign in with Acme')")
    expect(page.locator("[role=alert]")).to_contain_text("disabled")

    third.command("user", "resume", "nils")
    assert first.request("GET", "/api/users/me", key=key).status == 200


def test_an_sso_user_authorizes_an_oauth_client(three: Members, page: Page) -> None:
    """The requests of `mix hex.user auth` and `gleam hex authenticate`."""
    first = three.nodes[0]
    authorization = _post(
        first, "device_authorization", client_id=MIX, scope="api:read repositories"
    )
    page.goto(authorization["verification_uri_complete"])
    _sign_in_there(page, "olga")
    page.wait_for_url(lambda address: address.startswith(f"{first.url}/oauth/device"))
    page.click("button[value=approve]")
    expect(page.locator("h1")).to_have_text("Device authorized")
    code = authorization["device_code"]
    tokens = _post(first, "token", grant_type=DEVICE, device_code=code, client_id=MIX)
    me = first.request("GET", "/api/users/me", key=f"Bearer {tokens['access_token']}")
    assert me.json()["username"] == "olga"


def _post(node: RunningNode, path: str, **fields: str) -> dict[str, Any]:
    headers = {"content-type": "application/json", "accept": "application/json"}
    body = json.dumps(fields).encode()
    response = node.request("POST", f"/api/oauth/{path}", body=body, headers=headers)
    assert response.status == 200, response.body
    found: dict[str, Any] = response.json()
    return found
