"""Verifies two-factor authentication codes sent to the API in `x-hex-otp`.

Unlike a sign-in, the API accepts a code repeatedly within its window, because one `mix hex.publish`
sends it three times.
"""

from __future__ import annotations

from hexhub.domain.accounts import two_factor
from hexhub.errors import Forbidden, Malformed, TooManyRequests, Unauthenticated, Unavailable
from hexhub.formats.crypto import one_time_password, sealed
from hexhub.http.call import Call
from hexhub.hub import Hub
from hexhub.schema import TwoFactor, User
from hexhub.services.limits.failed_attempts import OTP_OF_IP, OTP_OF_USER, Limit

PURPOSE = "second factor"
"""The encryption context of stored TOTP secrets."""

# Clients match these exactly, and httpc joins two headers into one.
MISSING = 'Bearer realm="hex", error="totp_required"'
INVALID = 'Bearer realm="hex", error="invalid_totp"'
BASIC = 'Bearer realm="hex"'
BASIC_REFUSED = (
    "Two-factor authentication is on for this account. Use an API key or mix hex.user auth."
)


def must_enroll(call: Call) -> bool:
    """Whether the caller is a user who has to enable 2FA before changing anything.

    An access token always needs it. Organization keys and CI jobs never do.
    """
    user = call.actor.user
    if user is None or call.actor.is_job:
        return False
    if call.actor.token is None and not call.hub.require_two_factor:
        return False
    with call.hub.store.view() as view:
        return two_factor.enabled(view, user.username) is None


def check_write(call: Call) -> None:
    """Require a code for a write with an access token, and enrollment if the hub mandates 2FA.

    Raises Forbidden, Unauthenticated or TooManyRequests.
    """
    require_enrollment(call)
    actor = call.actor
    if actor.user is not None and actor.token is not None and not actor.is_job:
        require(call)


def require_enrollment(call: Call) -> None:
    """Raise Forbidden where `check_write` would, but do not ask for a code.

    One administrative command can send thousands of requests, which outlast any code.
    """
    if must_enroll(call):
        raise Forbidden(two_factor.NEEDED)


def require(call: Call) -> None:
    """Require a valid code with any credential, for actions that a stolen key must not allow.

    Raises Forbidden, Unauthenticated or TooManyRequests.
    """
    if call.actor.user is None or call.actor.is_job:
        raise Forbidden("this action requires a user's own API key or access token")
    with call.hub.store.view() as view:
        factor = two_factor.enabled(view, call.actor.user.username)
    if factor is None:
        raise Forbidden(two_factor.NEEDED)
    code = call.request.headers.get("x-hex-otp")
    if code is None:
        raise Unauthenticated(two_factor.REQUIRED, MISSING)
    if not matches(call, factor, code):
        raise Unauthenticated(two_factor.WRONG, INVALID)


def check_basic(call: Call, user: User) -> None:
    """Require a code with Basic authentication if 2FA is enabled or mandatory.

    A stolen password could otherwise create a full-access key. Raises Unauthenticated.
    """
    with call.hub.store.view() as view:
        factor = two_factor.enabled(view, user.username)
    if factor is None and not call.hub.require_two_factor:
        return
    code = call.request.headers.get("x-hex-otp")
    if factor is None or code is None or not matches(call, factor, code):
        raise Unauthenticated(BASIC_REFUSED, BASIC)


def matches(call: Call, factor: TwoFactor, code: str) -> bool:
    """Whether a TOTP code is valid. Counts failures, and raises TooManyRequests at the limit."""
    return verify_code(call, factor, code) is not None


def verify_code(call: Call, factor: TwoFactor, code: str) -> int | None:
    """Return the TOTP time step of a valid code, or None. Raises TooManyRequests."""
    guessers, digits = _require_attempts_left(call, factor), "".join(code.split())
    step = one_time_password.matching_step(decrypt_secret(call.hub, factor), digits, call.now)
    if step is None:
        for limit, who in guessers:
            call.hub.auth.attempts.record_failure(limit, who, call.now)
    return step


def is_recovery_code(call: Call, factor: TwoFactor, typed: str) -> bool:
    """Whether this is an unused recovery code. Otherwise, `verify_code` must count the attempt."""
    _require_attempts_left(call, factor)
    return recovery_hash(call.hub, typed) in factor.recovery_hashes


def _require_attempts_left(call: Call, factor: TwoFactor) -> tuple[tuple[Limit, str], ...]:
    guessers = ((OTP_OF_USER, factor.username), (OTP_OF_IP, call.ip))
    if any(call.hub.auth.attempts.is_exhausted(limit, who, call.now) for limit, who in guessers):
        raise TooManyRequests(two_factor.TOO_MANY)
    return guessers


def recovery_hash(hub: Hub, typed: str) -> str:
    """Hash a recovery code for storage, ignoring spaces, dashes and case."""
    plain = "".join(char for char in typed.lower() if char.isalnum())
    return hub.secret_hash(f"recovery {plain}")


def decrypt_secret(hub: Hub, factor: TwoFactor) -> str:
    """Decrypt the base32 TOTP secret. Raises Unavailable during root secret rotation."""
    try:
        return sealed.unwrap(hub.keys.sealing_key, PURPOSE, factor.secret).decode()
    except Malformed:
        raise Unavailable("this node has to be restarted with the new secret", 30) from None
