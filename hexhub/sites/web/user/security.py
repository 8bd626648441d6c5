"""Two-factor authentication settings: enrollment, recovery codes and disabling."""

from __future__ import annotations

import base64
import re
import secrets

import segno
from aiohttp.web import Response, StreamResponse
from markupsafe import Markup

from hexhub.domain.accounts import two_factor
from hexhub.errors import TooManyRequests
from hexhub.formats.crypto import one_time_password, sealed
from hexhub.http import otp
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import TwoFactor
from hexhub.sites.web.common import enrollment, forms, pages
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    SIGNED_IN,
    form_pipeline,
    form_text,
    require_session,
)
from hexhub.sites.web.sign_in.login import WRONG_RECOVERY_CODE


def _status_page(call: Call) -> str:
    return enrollment.step_url(enrollment.PAGE, enrollment.return_path(call))


routes = Routes(form_pipeline)

SECRET_SIZE = 20
"""Bytes, as RFC 4226 §4 recommends for SHA-1."""
CODE = {"code": "Authentication code"}
DISABLED = "Two-factor authentication is disabled."
WRONG = "Invalid code. Check your device's clock and try the next code."


@routes.get("/dashboard/security", allow=SIGNED_IN)
async def show(call: Call) -> StreamResponse:
    """Show the two-factor authentication status."""
    user = require_session(call)[0]
    with call.hub.store.view() as view:
        factor = two_factor.enabled(view, user.username)
    return pages.page(
        "user/dashboard_security.html",
        factor=factor,
        required=call.hub.require_two_factor,
        error_message=None,
        back=enrollment.return_path(call),
    )


@routes.post("/dashboard/security/begin", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Set up authenticator app", page=_status_page, accepts_round_trip=True)
async def begin(call: Call) -> StreamResponse:
    """Generate a TOTP secret, which stays inactive until the user confirms a code."""
    user = require_session(call)[0]
    secret = base64.b32encode(secrets.token_bytes(SECRET_SIZE))
    store, nonce = call.hub.store, secrets.token_bytes(12)
    wrapped = sealed.wrap(
        call.hub.keys.sealing_key, otp.PURPOSE, secret, nonce, store.schema_number
    )
    await store.transact(two_factor.begin, user.username, wrapped, call.now)
    return pages.redirect(
        enrollment.step_url("/dashboard/security/setup", enrollment.return_path(call))
    )


@routes.get("/dashboard/security/setup", allow=RECENTLY_AUTHENTICATED)
@forms.Form(accepts_round_trip=True)
async def setup(call: Call) -> StreamResponse:
    """Show the pending secret as a QR code and as text."""
    factor = _pending(call)
    return pages.redirect(_status_page(call)) if factor is None else _setup(call, factor, None)


def _pending(call: Call) -> TwoFactor | None:
    with call.hub.store.view() as view:
        factor = view.get(TwoFactor, require_session(call)[0].username)
    return factor if factor is not None and not factor.confirmed else None


def _setup(call: Call, factor: TwoFactor, error_message: str | None, status: int = 200) -> Response:
    secret = otp.decrypt_secret(call.hub, factor)
    address = one_time_password.provisioning_uri(secret, factor.username, _issuer(call.hub))
    drawing = segno.make(address, error="m", micro=False).svg_inline(
        scale=5, border=3, dark="#000", light="#fff", omitsize=True
    )
    grouped = " ".join(secret[at : at + 4] for at in range(0, len(secret), 4))
    return pages.page(
        "user/dashboard_two_factor.html",
        status=status,
        drawing=Markup(drawing),
        secret=grouped,
        address=address,
        error_message=error_message,
        back=enrollment.return_path(call),
    )


def _issuer(hub: Hub) -> str:
    return f"HexHub {hub.url.partition('://')[2]}".replace(":", " ")


@routes.post("/dashboard/security/confirm", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Enable 2FA", secrets=CODE, page=_status_page, accepts_round_trip=True)
async def confirm(call: Call) -> StreamResponse:
    """Verify the code, enable two-factor authentication and show the recovery codes once."""
    factor = _pending(call)
    if factor is None:
        return pages.redirect(_status_page(call))
    try:
        step = otp.verify_code(call, factor, form_text(call, "code"))
    except TooManyRequests as error:
        return _setup(call, factor, str(error), 429)
    if step is None:
        return _setup(call, factor, WRONG, 422)
    codes = _new_codes()
    await call.hub.store.transact(
        two_factor.confirm,
        call.origin,
        factor.username,
        factor.secret,
        tuple(otp.recovery_hash(call.hub, code) for code in codes),
        call.now,
        keep=require_session(call)[1].id,
        used_steps=(step,),
    )
    return pages.page(
        "user/dashboard_recovery.html", codes=codes, fresh=True, back=enrollment.return_path(call)
    )


def _new_codes() -> list[str]:
    """Recovery codes of 60 random bits, in three groups."""
    texts = (base64.b32encode(secrets.token_bytes(10)).decode().lower() for _ in range(10))
    return ["-".join((text[:4], text[4:8], text[8:12])) for text in texts]


@routes.post("/dashboard/security/recovery", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Regenerate recovery codes", page=_status_page)
async def rotate(call: Call) -> StreamResponse:
    """Create new recovery codes; the old ones become invalid."""
    codes = _new_codes()
    await call.hub.store.transact(
        two_factor.rotate_recovery_codes,
        call.origin,
        require_session(call)[0].username,
        tuple(otp.recovery_hash(call.hub, code) for code in codes),
        call.now,
    )
    return pages.page(
        "user/dashboard_recovery.html", codes=codes, fresh=False, back=enrollment.PAGE
    )


@routes.post("/dashboard/security/off", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Disable 2FA", DISABLED, secrets=CODE, page=_status_page)
async def turn_off(call: Call) -> StreamResponse:
    """Verify a code or a recovery code, and disable two-factor authentication."""
    user = require_session(call)[0]
    with call.hub.store.view() as view:
        factor = two_factor.enabled(view, user.username)
    if factor is None:
        return pages.redirect(_status_page(call))
    code = form_text(call, "code")
    if not (otp.is_recovery_code(call, factor, code) or otp.matches(call, factor, code)):
        return pages.page(
            "user/dashboard_security.html",
            status=422,
            factor=factor,
            required=call.hub.require_two_factor,
            error_message=WRONG_RECOVERY_CODE if re.search("[A-Za-z]", code) else WRONG,
        )
    await call.hub.store.transact(two_factor.disable, call.origin, user.username, call.now)
    return pages.redirect(_status_page(call))
