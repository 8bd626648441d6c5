"""The OpenID Connect client for single sign-on."""

from hexhub.oidc.sso.sign_in import Provider
from hexhub.oidc.sso.values import (
    AuthorizationRequest,
    InvalidGrant,
    ProviderSettings,
    ProviderUser,
    RefreshedTokens,
    RequestRejected,
    SignInError,
    SignInResult,
)

__all__ = [
    "AuthorizationRequest",
    "InvalidGrant",
    "Provider",
    "ProviderSettings",
    "ProviderUser",
    "RefreshedTokens",
    "RequestRejected",
    "SignInError",
    "SignInResult",
]
