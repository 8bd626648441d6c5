"""The OpenID Connect client for single sign-on."""

from hexhub.services.oidc.sso_client.sign_in import Provider
from hexhub.services.oidc.sso_client.values import (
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
