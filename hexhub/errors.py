"""Application errors. `http/responses.py` maps each to an HTTP status."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeAlias

Errors: TypeAlias = "Mapping[str, str | Errors]"


NO_PAGE = "Page not found"
"""hex.pm's message for every 404 response."""


class HubError(Exception):
    """Base class of all expected application errors."""


class Malformed(HubError):
    """Data that cannot be parsed. The message gives the location and the cause."""


class BadRequest(HubError):
    """A malformed request (400)."""


class BadParameter(BadRequest):
    """A parameter with an unreadable value (400). `errors` has the same form as in `Invalid`."""

    def __init__(self, name: str, problem: str) -> None:
        super().__init__(f"{name} {problem}.")
        self.errors = {name: problem}


class Unauthenticated(HubError):
    """Credentials are missing, wrong or insufficient (401).

    `challenge` is the value of `www-authenticate`.
    """

    def __init__(self, message: str, challenge: str = "Basic realm=hex") -> None:
        super().__init__(message)
        self.challenge = challenge


class Forbidden(HubError):
    """The actor is authenticated but lacks permission (403)."""


class SsoRequired(Forbidden):
    """A valid personal credential whose account lacks a recent SSO confirmation (403).

    It is not a 401, after which clients discard the credential.
    """

    def __init__(self, username: str, *, is_linked: bool) -> None:
        super().__init__(f"This hub requires a recent SSO sign-in for the account {username}.")
        self.is_linked = is_linked

    def describe(self, hub_url: str | None) -> str:
        """Add the next step. A direct SSO sign-in could give an unlinked user a second account.

        `hub_url` is None if SSO is not configured.
        """
        if hub_url is None:
            return f"{self} SSO is not configured: ask an administrator to run `hexhub sso exempt`"
        if self.is_linked:
            return f"{self} To restore access, sign in at {hub_url}/login/sso"
        return f"{self} To restore access, link the account at {hub_url}/dashboard/sso"


class NotFound(HubError):
    """The resource does not exist, or is hidden from this actor (404)."""

    def __init__(self, message: str = NO_PAGE) -> None:
        super().__init__(message)


class RemovedUpstream(NotFound):
    """The upstream removed a public package (404)."""


class NotLicensed(NotFound):
    """A vendor refuses the tarball of a release that it lists (404)."""


class Unacceptable(HubError):
    """No response format matches the `Accept` header (406)."""


class TimedOut(HubError):
    """The client sent nothing for too long (408)."""


class LengthRequired(HubError):
    """The request lacks a required `Content-Length` header (411)."""


class StateConflict(HubError):
    """The request contradicts the current state (409)."""


class MemberTooOld(StateConflict):
    """A control cannot be enabled, because a cluster member would not enforce it (409)."""


class Outdated(HubError):
    """The resource has changed since the client read it (412)."""


class TooLarge(HubError):
    """The request body exceeds its size limit (413)."""


class Invalid(HubError):
    """Validation failed (422). `errors` maps each field to a message or to nested errors."""

    def __init__(self, errors: Errors) -> None:
        super().__init__(str(errors))
        self.errors = errors


class InvalidAsText(Invalid):
    """An organization validation error, for which hex.pm returns `errors` as a plain string."""

    def __init__(self, text: str) -> None:
        super().__init__({"organization": text})
        self.text = text


class NodeRequired(HubError):
    """A request about one cluster member does not name that member (428)."""


class TooManyRequests(HubError):
    """A rate limit was exceeded (429). By default, it is one of the sign-in limits."""

    def __init__(self, message: str = "", retry_after_s: int = 15 * 60) -> None:
        super().__init__(message)
        self.retry_after_s = retry_after_s


class OauthRefused(HubError):
    """An OAuth request that is refused with an error code."""

    def __init__(self, code: str, description: str) -> None:
        super().__init__(description)
        self.code = code


class Unavailable(HubError):
    """A temporary failure. The client may retry (503)."""

    def __init__(self, message: str, retry_after_s: int = 2) -> None:
        super().__init__(message)
        self.retry_after_s = retry_after_s


class Unreachable(Unavailable):
    """The upstream is unavailable, or requests to it are paused (503)."""


class Unverifiable(Unreachable):
    """The upstream responds, but with an expired header, or without its key lists for now (503)."""

    def __init__(self, problem: str, next_step: str, retry_after_s: int) -> None:
        super().__init__(
            f"{problem}. Next step for the hub's administrator: {next_step}", retry_after_s
        )
        self.problem, self.next_step = problem, next_step


class NoResponse(HubError):
    """A member did not respond to a forwarded request, which may have taken effect (504)."""


class BadUpstreamResponse(HubError):
    """The upstream's response is invalid, and is neither cached nor served (502)."""


class SignatureFailure(BadUpstreamResponse):
    """An upstream registry file has no valid signature. The text names the next step (502)."""

    hides_changes = False
    """Whether its content differs from that of the cached file."""

    def __init__(self, next_step: str, cause: str = "") -> None:
        super().__init__(
            f"the upstream's registry has a bad signature{cause and f' ({cause})'}. "
            f"Next step for the hub's administrator: {next_step}"
        )
        self.next_step, self.cause = next_step, cause


class ReportedSignatureFailure(SignatureFailure):
    """An upstream hub reports a signature failure of its own upstream (502)."""

    NEXT_STEP = "the upstream hub reports this failure, so run `hexhub doctor` there"

    def __init__(self) -> None:
        super().__init__(self.NEXT_STEP)


class RefusedByRule(Forbidden):
    """A release that a rule blocks (403); the text names the rule."""

    def __init__(self, message: str, rule_kind: str) -> None:
        super().__init__(message)
        self.rule_kind = rule_kind


class StorageFull(Unavailable):
    """The storage backend has no space for an object (503)."""


class StorageReadOnly(Unavailable):
    """The file system is read-only."""


class CannotStart(HubError):
    """The node's configuration prevents it from running. The message states the fix."""
