"""The cause and the next step of each failure to verify an upstream."""

from __future__ import annotations

from hexhub.errors import HubError, SignatureFailure, Unreachable, Unverifiable
from hexhub.formats.repository.key_chain import ChainError, Check, format_epoch
from hexhub.runtime.retry_after import NO_AUTO_RETRY_S

MANUAL = "docs/upstream-signing.md"
RSA_SETTING = "HEXHUB_UPSTREAM_VERIFY=rsa"
NO_FRESHNESS_SETTING = "HEXHUB_UPSTREAM_VERIFY=no-freshness"
CHECK_KEY = "check the upstream's public key, and any proxy that changes its files"
CHECK_PROXY = f"purge any caching proxy, and check the upstream's root keys; see {MANUAL}"
CHECK_CLOCK = "check this node's clock, and any caching proxy or mirror in front of the upstream"
LEAVE_RSA = (
    f"if the upstream has ended its RSA signature, unset {RSA_SETTING}, and let any proxy pass "
    f"the key lists; otherwise, {CHECK_KEY}"
)
EXPORT_AGAIN = "its signing key is revoked, so create a new export on the connected hub"
ALLOW_RSA = (
    "upgrade the exporting hub, check that both hubs have the same keys for the upstream, and "
    "export again. To accept a file that has only the RSA signature, add --allow-rsa"
)
_NEXT_STEPS = {
    Check.KEY_LIST_UNAVAILABLE: (
        "let any proxy pass keys/intermediate and keys/signing; if it cannot, set "
        f"{RSA_SETTING} as {MANUAL} describes"
    ),
    Check.UNTRUSTED_FRESHNESS: (
        "let any proxy pass the header x-hex-freshness unchanged; if it cannot, set "
        f"{NO_FRESHNESS_SETTING} as {MANUAL} describes"
    ),
    Check.KEY_LIST_EXPIRED: CHECK_CLOCK,
    Check.KEY_LIST_EXPIRY_TOO_FAR: CHECK_CLOCK,
    Check.FRESHNESS_EXPIRED: (
        f"{CHECK_CLOCK}; if it never renews the header, set {NO_FRESHNESS_SETTING} as {MANUAL} "
        "describes"
    ),
    Check.UNTRUSTED_KEY_LIST: f"{CHECK_PROXY}. If a proxy cannot pass the lists, set {RSA_SETTING}",
}


def next_step(error: ChainError) -> str:
    """Return the advice for a failed check."""
    return _NEXT_STEPS.get(error.check, CHECK_PROXY)


def describe(error: ChainError, now: float) -> str:
    """Add the local time, because a wrong clock fails several checks."""
    return f"{error}; local time {format_epoch(now)}"


def describe_failure(error: ChainError, update_error: HubError | None, now: float) -> HubError:
    """Return the error for a rejected response."""
    cause = describe(error, now)
    if error.check is Check.FRESHNESS_EXPIRED:  # a mirror sends this while its upstream is down
        problem = f"the upstream's response is outdated ({cause})"
        return Unverifiable(problem, next_step(error), NO_AUTO_RETRY_S)
    if update_error is not None and update_error is not error:
        cause += f"; updating the key lists failed too: {update_error}"
    return SignatureFailure(next_step(error), cause)


def describe_missing_lists(error: Unreachable) -> Unverifiable:
    """Return the error for a file that arrived while the key lists do not."""
    problem = f"the upstream's key lists cannot be fetched ({error})"
    step = f"if this persists, {_NEXT_STEPS[Check.KEY_LIST_UNAVAILABLE]}"
    return Unverifiable(problem, step, error.retry_after_s)


def is_header_failure(error: HubError) -> bool:
    """Whether a file had a valid signature, but no valid freshness header."""
    return isinstance(error, SignatureFailure) and error.cause.startswith(Check.UNTRUSTED_FRESHNESS)
