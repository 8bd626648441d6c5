"""The OpenID Connect client for single sign-on."""

from hexhub.provider.sign_in import Provider
from hexhub.provider.values import (
    Attempt,
    Lapsed,
    NotSignedIn,
    Person,
    ProviderSettings,
    Renewed,
    Told,
    Unexplained,
)

__all__ = [
    "Attempt",
    "Lapsed",
    "NotSignedIn",
    "Person",
    "Provider",
    "ProviderSettings",
    "Renewed",
    "Told",
    "Unexplained",
]
