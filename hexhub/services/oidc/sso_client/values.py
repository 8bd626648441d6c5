"""Settings, value types and errors for single sign-on."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from hexhub.domain.sso import managed_accounts
from hexhub.domain.sso.groups_claim import UNKNOWN, Groups
from hexhub.errors import HubError
from hexhub.services.oidc.openid import Claims


class SignInError(HubError):
    """A failed sign-in, with a message for the user and a cause for administrators."""

    def __init__(self, message: str, cause: str) -> None:
        super().__init__(message)
        self.cause = cause


class InvalidGrant(SignInError):
    """The provider rejected an authorization code or refresh token (`invalid_grant`)."""


class RequestRejected(SignInError):
    """The provider rejected a request without indicating whether the user is still active."""


@dataclass(frozen=True, slots=True)
class ProviderSettings:
    """This hub's OpenID Connect client configuration."""

    issuer: str
    client_id: str
    client_secret: str | None = field(repr=False)
    name: str
    scopes: tuple[str, ...]
    recheck: timedelta = timedelta(hours=1)
    """The interval for checking that a user is still active. Zero disables the check."""
    grace: timedelta = timedelta(days=3)
    """The grace period for a user to sign in again."""
    offline_access: bool = True
    prompt_consent: bool = False
    """Not the default, because Entra ID then asks at every sign-in, or refuses."""
    groups_claim: str = "groups"
    required_group: str | None = None
    """The group that users must belong to in order to sign in."""
    is_group_disputed: bool = False
    """Whether this node has no group of its own, and the voters require different ones."""
    scim_claim: str = "sub"
    """The claim that matches a user to their SCIM record."""
    missing_groups: str = "auto"
    """What a missing groups claim means: `auto`, `keep` or `none`."""

    def allows_groups(self, groups: Groups, known: Collection[str] = ()) -> bool:
        """Whether the groups satisfy `required_group`. `known` are the groups from SCIM."""
        return managed_accounts.admits(self.required_group, (*(groups.names or ()), *known))


@dataclass(frozen=True, slots=True)
class AuthorizationRequest:
    """The parameters of an authorization request, used to validate its callback."""

    state: str
    nonce: str
    verifier: str
    back_to: str
    """The redirect URI."""


@dataclass(frozen=True, slots=True)
class ProviderUser:
    """A user's identity as reported by the provider."""

    issuer: str
    subject: str
    username: str
    address: str
    address_verified: bool
    full_name: str
    signed_in_at: datetime | None
    """The `auth_time` claim, if present."""
    refresh_token: str | None = field(default=None, repr=False)
    """Used later to check that the user is still active."""
    groups: Groups = UNKNOWN
    session: str = ""
    """The provider's session ID (`sid`)."""
    directory_id: str = ""
    """The user's ID in the SCIM directory (HEXHUB_OIDC_SCIM_CLAIM)."""


@dataclass(frozen=True, slots=True)
class SignInResult:
    """A user's identity with the raw claims, which an administrator's test sign-in displays."""

    person: ProviderUser
    token: Claims = field(repr=False)
    userinfo: Claims | None = field(repr=False)
    """None if userinfo was not requested or the request failed."""


@dataclass(frozen=True, slots=True)
class RefreshedTokens:
    """The tokens from a successful refresh."""

    refresh_token: str = field(repr=False)
    access_token: object = field(default=None, repr=False)
    id_token: object = field(default=None, repr=False)
