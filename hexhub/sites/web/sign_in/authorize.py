"""The OAuth authorization endpoint (authorization code flow with PKCE)."""

from __future__ import annotations

import re
from urllib.parse import parse_qsl, urlencode, urlsplit

from aiohttp.web import Response, StreamResponse

from hexhub.domain.accounts import scopes, two_factor
from hexhub.domain.auth import authorization_codes, oauth_clients
from hexhub.errors import BadRequest, OauthRefused
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import OauthClient
from hexhub.sites.web.common import forms, pages
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    form_pipeline,
    require_session,
)
from hexhub.sites.web.sign_in import client_documents, consent

FIELDS = (
    "client_id",
    "redirect_uri",
    "response_type",
    "scope",
    "state",
    "code_challenge",
    "code_challenge_method",
)
STATE_LENGTH_MAX = 2048
_CSP_HOST = re.compile(r"[A-Za-z0-9.-]+(:[0-9]+)?")
"""A content security policy cannot name other hosts, such as IPv6 addresses."""


class _InvalidRequest(Exception):
    """An invalid request, reported by redirecting to the application with an error."""


def _parameter(call: Call, name: str) -> str:
    value = call.parameter(name)
    return value if isinstance(value, str) else ""


def _consent_page(call: Call) -> str:
    """Return the URL of the submitted request, to show it again after a sign-in."""
    fields = {name: _parameter(call, name) for name in FIELDS}
    return f"/oauth/authorize?{urlencode(fields, errors='replace')}"


routes = Routes(form_pipeline)


async def _client(call: Call) -> tuple[OauthClient, str]:
    """The application and its redirect URI. Raises BadRequest, which never redirects."""
    redirect_uri = _parameter(call, "redirect_uri")
    client_id = _parameter(call, "client_id")
    if client_id.startswith("https://"):
        client = await client_documents.find(call, client_id, redirect_uri)
    else:
        with call.hub.store.view() as view:
            found = oauth_clients.get_client(view, client_id)
        if found is None or oauth_clients.CODE not in found.grants:
            raise BadRequest("This application is not registered. Contact an administrator.")
        client = found
    if not oauth_clients.has_redirect(client, redirect_uri):
        raise BadRequest("The redirect URI is not registered for this application.")
    return client, redirect_uri


def _validate_request(call: Call, client: OauthClient) -> tuple[str, ...]:
    """Validate the request and return its scopes. Raises _InvalidRequest."""
    state, challenge = _parameter(call, "state"), _parameter(call, "code_challenge")
    # `state` is optional: PKCE is required, and protects against CSRF (RFC 9700, section 2.1).
    if len(state) > STATE_LENGTH_MAX or not state.isprintable():
        raise _InvalidRequest("state is too long or contains control characters")
    if _parameter(call, "code_challenge_method") != "S256":
        raise _InvalidRequest("code_challenge_method must be S256")
    if not authorization_codes.CHALLENGE.fullmatch(challenge):
        raise _InvalidRequest("code_challenge is missing or malformed")
    try:
        wanted = scopes.split_api_scope(scopes.split(_parameter(call, "scope")))
        oauth_clients.require_scopes(client, wanted)
    except OauthRefused as error:
        raise _InvalidRequest(str(error)) from error
    if not wanted:
        raise _InvalidRequest("scope is missing")
    resource = _parameter(call, "resource")
    resources = [call.hub.url + path for path in ("", "/mcp", oauth_clients.MCP_OAUTH_PATH)]
    if resource and resource.rstrip("/") not in resources:
        raise _InvalidRequest("resource does not belong to this hub")
    return wanted


def _redirect_to_client(redirect_uri: str, state: str, **fields: str) -> Response:
    """Redirect to the application with these fields in the query."""
    parts = urlsplit(redirect_uri)
    query = parse_qsl(parts.query, keep_blank_values=True) + list(fields.items())
    if state and len(state) <= STATE_LENGTH_MAX and state.isprintable():
        query.append(("state", state))
    return pages.redirect(parts._replace(query=urlencode(query)).geturl())


def _origin(redirect_uri: str) -> str:
    """Return the application's origin as a Content-Security-Policy source."""
    parts = urlsplit(redirect_uri)
    web = parts.scheme in ("http", "https") and _CSP_HOST.fullmatch(parts.netloc)
    return f"{parts.scheme}://{parts.netloc}" if web else f"{parts.scheme}:"


@routes.get("/oauth/authorize", allow=RECENTLY_AUTHENTICATED)
@forms.Form(accepts_round_trip=True)
async def show_consent(call: Call) -> StreamResponse:
    """Show the consent form with the application and its requested scopes."""
    client, redirect_uri = await _client(call)
    try:
        wanted = _validate_request(call, client)
    except _InvalidRequest as error:
        return _redirect_to_client(
            redirect_uri,
            _parameter(call, "state"),
            error="invalid_request",
            error_description=str(error),
        )
    return pages.page(
        "sign_in/authorize.html",
        forms_to=_origin(redirect_uri),
        client=client,
        redirect_uri=redirect_uri,
        fields={name: _parameter(call, name) for name in FIELDS},
        offer=consent.build_offer(call, wanted, _consent_page(call)),
    )


@routes.post("/oauth/authorize", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Authorize application", page=_consent_page, accepts_round_trip=True)
async def submit_consent(call: Call) -> StreamResponse:
    """Redirect to the application with an authorization code or `access_denied`."""
    hub, state, user = call.hub, _parameter(call, "state"), require_session(call)[0]
    client, redirect_uri = await _client(call)
    try:
        wanted = _validate_request(call, client)
    except _InvalidRequest as error:
        return _redirect_to_client(
            redirect_uri, state, error="invalid_request", error_description=str(error)
        )
    granted = tuple(scope for scope in wanted if f"scope:{scope}" in call.body)
    with hub.store.view() as view:
        factor = two_factor.enabled(view, user.username)
    refused = not granted or (factor is None and scopes.allows_write(granted))
    if call.body.get("decision") != "approve" or refused:
        return _redirect_to_client(redirect_uri, state, error="access_denied")
    code = hub.new_token()
    await hub.store.transact(
        authorization_codes.create,
        hub.secret_hash(code),
        client,
        user.username,
        granted,
        redirect_uri,
        _parameter(call, "code_challenge"),
        call.now,
    )
    return _redirect_to_client(redirect_uri, state, code=code)
