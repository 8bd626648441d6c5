"""OAuth for MCP clients: metadata documents, registration and scopes."""

from __future__ import annotations

import base64
import hashlib
from urllib.parse import parse_qs, urlencode, urlsplit

import pytest

from hexhub.domain.auth import oauth_clients
from hexhub.sites.web.sign_in import client_documents
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub

PASSWORD = "correct horse battery"
CLIENT = "https://assistant.example/client.json"
VERIFIER = "v" * 43
CHALLENGE = (
    base64.urlsafe_b64encode(hashlib.sha256(VERIFIER.encode()).digest()).rstrip(b"=").decode()
)
ASKED = {
    "client_id": CLIENT,
    "redirect_uri": "http://127.0.0.1:51234/callback",
    "response_type": "code",
    "scope": "mcp",
    "state": "abc",
    "code_challenge": CHALLENGE,
    "code_challenge_method": "S256",
}


@pytest.fixture
async def browser(hub: TestHub, monkeypatch: pytest.MonkeyPatch) -> Browser:
    async def document(address, ca_file) -> dict[str, object]:
        assert address == CLIENT
        return {
            "client_id": CLIENT,
            "client_name": "Helper",
            "redirect_uris": ["http://127.0.0.1/callback"],
        }

    monkeypatch.setattr(client_documents, "_document", document)
    await hub.user("mara", password=PASSWORD)
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


async def test_an_mcp_token_cannot_use_the_api(hub: TestHub, browser: Browser) -> None:
    resource = {"resource": f"{hub.hub.url}/mcp"}
    page = await browser.get("/oauth/authorize?" + urlencode(ASKED | resource))
    assert "Helper" in page.text
    fields = {**ASKED, "scope:mcp": "on", "decision": "approve"}
    back = await browser.send("/oauth/authorize?" + urlencode(ASKED), "/oauth/authorize", **fields)
    code = parse_qs(urlsplit(back.location).query)["code"][0]
    response = await hub.nobody.post(
        "/api/oauth/token",
        {
            "grant_type": "authorization_code",
            "client_id": CLIENT,
            "code": code,
            "redirect_uri": ASKED["redirect_uri"],
            "code_verifier": VERIFIER,
        },
    )
    assert response.status == 200, response.body
    assistant = Person(hub, "mara", f"Bearer {response.value['access_token']}")
    ping = {"jsonrpc": "2.0", "id": 1, "method": "ping"}
    assert (await assistant.post("/mcp", ping)).value["result"] == {}
    assert (await assistant.get("/api/users/me")).status == 401


@pytest.mark.parametrize(
    "changed",
    [
        {"redirect_uri": "https://evil.example/callback"},
        {"redirect_uri": "http://127.0.0.1:51234/other"},
    ],
)
async def test_an_unregistered_redirect_uri_is_rejected(
    hub: TestHub, browser: Browser, changed: dict[str, str]
) -> None:
    page = await browser.get("/oauth/authorize?" + urlencode(ASKED | changed))
    assert page.status == 400


async def test_an_mcp_client_cannot_request_the_api_scope(hub: TestHub, browser: Browser) -> None:
    page = await browser.get("/oauth/authorize?" + urlencode(ASKED | {"scope": "api"}))
    assert "error=invalid_request" in page.location


async def test_authorization_for_another_resource_is_refused(
    hub: TestHub, browser: Browser
) -> None:
    other = {"resource": "https://elsewhere.example/mcp"}
    page = await browser.get("/oauth/authorize?" + urlencode(ASKED | other))
    assert "error=invalid_request" in page.location


async def test_a_client_document_is_never_fetched_from_loopback(hub: TestHub) -> None:
    with pytest.raises(client_documents.BadRequest):
        await client_documents._document("https://127.0.0.1/client.json")


async def test_discovery_registration_and_sign_in_without_state(hub, browser):
    """The requests that the TypeScript SDK sends with its defaults."""
    url, ping = hub.hub.url, {"jsonrpc": "2.0", "id": 1, "method": "ping"}
    refused = await hub.nobody.post("/mcp/oauth", ping)
    assert refused.status == 401
    metadata = refused.headers["WWW-Authenticate"].split('"')[1].removeprefix(url)
    resource = (await hub.nobody.get(metadata)).value["resource"]
    assert resource == f"{url}/mcp/oauth"
    server = (await hub.nobody.get("/.well-known/oauth-authorization-server")).value
    registered = await hub.nobody.post(
        server["registration_endpoint"].removeprefix(url),
        {"redirect_uris": [ASKED["redirect_uri"], "https://app.example/callback"]},
    )
    assert registered.value["redirect_uris"] == [ASKED["redirect_uri"]]
    request = ASKED | {"client_id": registered.value["client_id"], "resource": resource}
    del request["state"]
    wider = await browser.get("/oauth/authorize?" + urlencode(request | {"scope": "api"}))
    assert "error=invalid_request" in wider.location
    fields = {**request, "scope:mcp": "on", "decision": "approve"}
    back = await browser.send(
        "/oauth/authorize?" + urlencode(request), "/oauth/authorize", **fields
    )
    query = parse_qs(urlsplit(back.location).query, keep_blank_values=True)
    assert list(query) == ["code"]
    grant = {
        "grant_type": "authorization_code",
        "code": query["code"][0],
        "code_verifier": VERIFIER,
    }
    tokens = await hub.nobody.post("/api/oauth/token", request | grant)
    assistant = Person(hub, "mara", f"Bearer {tokens.value['access_token']}")
    assert (await assistant.post("/mcp/oauth", ping)).value["result"] == {}


async def test_registration_requires_a_loopback_uri(hub):
    for uris in (None, "http://localhost/", [], [1], ["https://app.example/"]):
        response = await hub.nobody.post("/oauth/register", {"redirect_uris": uris})
        assert (response.status, response.value["error"]) == (400, "invalid_redirect_uri")


@pytest.mark.parametrize(
    ("uri", "registered", "dynamic"),
    [
        ("http://localhost:9000/back", True, True),
        ("http://localhost/back", True, True),
        ("http://localhost:9000/other", False, True),
        ("http://[::1]:8000/back", False, True),
        ("http://localhost:9000/back#fragment", False, False),
        ("http://localhost.example/back", False, False),
        ("http://localhost:80@app.example/back", False, False),
        ("http://app.example\\@localhost/back", False, False),
        ("https://app.example:9000/back", False, False),
    ],
)
def test_only_loopback_ports_may_vary(uri, registered, dynamic):
    client = oauth_clients.from_metadata_url(
        CLIENT, "", ["http://localhost:8000/back", "https://app.example/back"]
    )
    assert oauth_clients.has_redirect(client, uri) is registered
    assert oauth_clients.has_redirect(oauth_clients.LOCAL_MCP, uri) is dynamic
