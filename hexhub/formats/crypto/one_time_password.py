"""Time-based one-time passwords (RFC 6238): SHA-1, 6 digits, 30 s."""

from __future__ import annotations

import re
from datetime import datetime

import pyotp

STEP_S = 30
STEPS = range(-1, 4)
"""Accepted time steps relative to now: one back to three ahead, as on hex.pm.

A code is reusable in this window, because Hex sends one code with the release, docs and transfer.
"""
CODE = re.compile(r"[0-9]{6}")


def matching_step(secret: str, code: str, now: datetime) -> int | None:
    """Return the time step that a code is valid for, or None if it is wrong or expired.

    `secret` is Base32. Every step is compared, to avoid a timing side channel.
    """
    if not CODE.fullmatch(code):
        return None
    totp, current = pyotp.TOTP(secret), int(now.timestamp()) // STEP_S
    found = [
        current + step
        for step in STEPS
        if pyotp.utils.strings_equal(totp.at((current + step) * STEP_S), code)
    ]
    return found[0] if found else None


def provisioning_uri(secret: str, account: str, issuer: str) -> str:
    """Return the `otpauth://` URI that an authenticator app reads from a QR code."""
    return pyotp.TOTP(secret).provisioning_uri(name=account, issuer_name=issuer)
