"""Which failed S3 requests are retried, how often, and after what delay."""

from __future__ import annotations

import random
from contextlib import suppress
from typing import Any

TRIES = 5
"""The SDK's attempts per request."""
READ_TRIES = 4
"""The attempts to read a response body, which the SDK does not retry."""
PROGRESS_MIN = 16 * 1024
"""A read that delivered this many bytes before it failed restarts the count of attempts."""
THROTTLE_S, THROTTLE_MAX_S = 0.5, 4.0
"""The first and the longest delay after HTTP 429."""
PERMANENT_ERRORS = frozenset(
    {
        *("403", "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch"),
        *("InvalidToken", "ExpiredToken", "NoCredentialsError", "PartialCredentialsError"),
        *("404", "NoSuchBucket", "301", "PermanentRedirect", "AuthorizationHeaderMalformed"),
    }
)
"""Error codes and SDK exceptions that a retry cannot fix."""


def throttle_delay(response: Any, attempts: int, **_: object) -> float | None:
    """Return the delay before retrying after HTTP 429, which the SDK does not retry by status."""
    if response is None or response[0].status_code != 429 or attempts >= TRIES:
        return None
    delay = THROTTLE_S * 2.0 ** (attempts - 1) * random.uniform(0.5, 1)
    with suppress(ValueError):  # Retry-After may also be a date
        delay = max(delay, int(response[0].headers.get("retry-after", "0")))
    return min(delay, THROTTLE_MAX_S)
