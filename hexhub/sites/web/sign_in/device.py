"""The browser side of the OAuth device authorization flow (RFC 8628)."""

from __future__ import annotations

import secrets
from urllib.parse import quote

from aiohttp.web import Response, StreamResponse

from hexhub.domain.accounts import scopes, sessions, two_factor
from hexhub.domain.auth import device_codes, oauth_clients
from hexhub.errors import Invalid, NotFound, TooManyRequests
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Account, DeviceCode
from hexhub.services.limits.failed_attempts import DEVICE_OF_IP, DEVICE_OF_USER
from hexhub.sites.web.common import forms, pages
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    form_pipeline,
    form_text,
    require_reauthentication,
    require_session,
)
from hexhub.sites.web.sign_in import consent

TOO_MANY = "Too many invalid codes. Try again later."


def _code_page(call: Call) -> str:
    """Return the URL of the form with the submitted code, to show it again after a sign-in."""
    code = device_codes.normalize_user_code(form_text(call, "user_code"))
    return f"/oauth/device?user_code={quote(code, errors='replace')}" if code else "/oauth/device"


routes = Routes(form_pipeline)


@routes.get("/oauth/device", allow=RECENTLY_AUTHENTICATED)
@forms.Form(accepts_round_trip=True)
async def show(call: Call) -> StreamResponse:
    """Show the consent form if the URL has a valid code, and otherwise ask for the code."""
    code = device_codes.normalize_user_code(call.query.get("user_code"))
    try:
        return _consent(call, _find_pending(call, code)) if code else _form(call, code)
    except (NotFound, TooManyRequests) as error:
        return _form(call, code, str(error))


def _form(call: Call, code: str, error_message: str | None = None, status: int = 200) -> Response:
    return pages.page(
        "sign_in/device.html", status=status, code=_dashed(code), error_message=error_message
    )


def _dashed(code: str) -> str:
    half = device_codes.USER_CODE_LENGTH // 2
    return f"{code[:half]}-{code[half:]}" if len(code) > half else code


@routes.post("/oauth/device", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Authorize device", page=_code_page, accepts_round_trip=True)
async def submit_code(call: Call) -> StreamResponse:
    """Validate the user code and redirect to the consent form."""
    code = device_codes.normalize_user_code(form_text(call, "user_code"))
    try:
        row = _find_pending(call, code)
    except (NotFound, TooManyRequests) as error:
        return _form(call, code, str(error), 429 if isinstance(error, TooManyRequests) else 422)
    return pages.redirect(f"/oauth/device/authorize?user_code={quote(row.user_code)}")


def _consent_page(row: DeviceCode) -> str:
    return f"/oauth/device?user_code={quote(row.user_code)}"


def _find_pending(call: Call, code: object) -> DeviceCode:
    """Find a pending request, rate-limiting invalid codes. Raises NotFound, TooManyRequests."""
    attempts = call.hub.auth.attempts
    guessers = ((DEVICE_OF_USER, require_session(call)[0].username), (DEVICE_OF_IP, call.ip))
    if any(attempts.is_exhausted(limit, who, call.now) for limit, who in guessers):
        raise TooManyRequests(TOO_MANY)
    try:
        with call.hub.store.view() as view:
            return device_codes.find_pending(view, code, call.now)
    except NotFound:
        for limit, who in guessers:
            attempts.record_failure(limit, who, call.now)
        raise


@routes.get("/oauth/device/authorize", allow=RECENTLY_AUTHENTICATED)
@forms.Form(accepts_round_trip=True)
async def show_consent(call: Call) -> StreamResponse:
    """Show the consent form with the client and its requested scopes."""
    return _consent(call, _find_pending(call, call.query.get("user_code")))


def _consent(
    call: Call, row: DeviceCode, error_message: str | None = None, status: int = 200
) -> Response:
    with call.hub.store.view() as view:
        client = oauth_clients.get_client(view, row.client)
    return pages.page(
        "sign_in/device_authorize.html",
        status=status,
        row=row,
        code=_dashed(row.user_code),
        client=client,
        administers=row.client == scopes.CLI_CLIENT_ID,
        issues_key=client is oauth_clients.SETUP,
        offer=consent.build_offer(call, row.scopes, _consent_page(row)),
        error_message=error_message,
    )


@routes.post("/oauth/device/authorize", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Authorize device", page=_code_page, accepts_round_trip=True)
async def submit_consent(call: Call) -> StreamResponse:
    """Authorize the client with the selected scopes, or deny the request."""
    store, user = call.hub.store, require_session(call)[0]
    row = _find_pending(call, form_text(call, "user_code"))
    if form_text(call, "decision") != "approve":
        await store.transact(device_codes.deny, row.user_code, user.username, call.now)
        return pages.page("sign_in/device_done.html", approved=False)
    if row.client == scopes.CLI_CLIENT_ID:
        require_reauthentication(call)
    chosen = tuple(scope for scope in row.scopes if f"scope:{scope}" in call.body)
    session = sessions.new_oauth_session(
        Account.format_user(user.username),
        secrets.token_hex(16),
        row.client,
        row.name,
        call.ip,
        "",  # the user agent is recorded on first use
        call.now,
    )
    with store.view() as view:
        factor = two_factor.enabled(view, user.username)
    try:
        await store.transact(
            device_codes.approve,
            call.origin,
            row.user_code,
            user.username,
            chosen,
            session,
            call.now,
            two_factor=factor is not None,
        )
    except Invalid as error:
        return _consent(call, row, str(error.errors["scopes"]), 422)
    issues_key = row.client == oauth_clients.SETUP.client_id
    return pages.page("sign_in/device_done.html", approved=True, issues_key=issues_key)
