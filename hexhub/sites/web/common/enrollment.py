"""Required two-factor authentication in the web UI: a change leads to enrollment, and back."""

from __future__ import annotations

from urllib.parse import quote

from hexhub.http import otp
from hexhub.http.call import Call
from hexhub.sites.web.common import browser_sessions

PAGE = "/dashboard/security"

EXEMPT = frozenset(
    {
        # Enrollment, and the reauthentication that it requires
        "/dashboard/security/begin",
        "/dashboard/security/confirm",
        "/login/confirm",
        "/login/confirm/code",
        "/login/confirm/link",
        "/login/confirm/mail",
        # Signing in and out
        "/first-run",
        "/login",
        "/login/code",
        "/login/link",
        "/login/sso/account",
        "/logout",
        "/signup",
        # Account recovery
        "/dashboard/password",
        "/email/verify",
        "/password/new",
        "/password/reset",
        # Revoking one's own credentials
        "/dashboard/keys/revoke",
        "/dashboard/keys/revoke-all",
        "/dashboard/keys/tokens/{token}/revoke",
        "/dashboard/sessions/revoke",
        "/dashboard/sessions/{session}/revoke",
        # These work without a session.
        "/mails/off",
        "/theme",
        # This only looks up a device's code. Approving the device is not exempt.
        "/oauth/device",
    }
)
"""The patterns of the forms whose every action works without enrollment."""


def blocks(call: Call) -> bool:
    """Whether the request is a change that has to wait for the user's enrollment."""
    return call.route.method != "GET" and not _is_exempt(call) and otp.must_enroll(call)


def _is_exempt(call: Call) -> bool:
    match call.route.pattern:
        case "/dashboard/emails/{action}":
            # Without confirmation emails, this action verifies the address immediately.
            return call.path["action"] == "resend" and call.hub.confirm_addresses
        case "/oauth/device/authorize" | "/oauth/authorize":
            return call.body.get("decision") == "deny"
        case "/login/sso/link":
            return call.is_link_only  # such a session cannot enroll first
        case pattern:
            return pattern in EXEMPT


def start_url(back: str) -> str:
    """Return the URL of enrollment, which leads back to the page of the submitted form."""
    return step_url(PAGE, browser_sessions.local_path(back))


def return_path(call: Call) -> str:
    """Return the page to open after enrollment."""
    return browser_sessions.local_path(call.parameter("return"), PAGE)


def step_url(path: str, back: str) -> str:
    """Return the URL of an enrollment step that retains the return path."""
    return path if back == PAGE else f"{path}?return={quote(back)}"
