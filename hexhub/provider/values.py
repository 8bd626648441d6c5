"""What is known of the provider, of those who sign in there, and what can go wrong with it."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from hexhub.domain.groups_claim import UNKNOWN, Groups
from hexhub.errors import HubError
from hexhub.openid import Claims


class NotSignedIn(HubError):
    """The provider let nobody in: a sentence for the person, and the cause for the administrator."""

    def __init__(self, message: str, cause: str) -> None:
        super().__init__(message)
        self.cause = cause


class Lapsed(NotSignedIn):
    """The provider refuses what it once gave (`invalid_grant`)."""


class Unexplained(NotSignedIn):
    """The provider refuses one request, for a reason that says nothing about the person."""


@dataclass(frozen=True, slots=True)
class ProviderSettings:
    """How this hub is known to the provider."""

    issuer: str
    client_id: str
    client_secret: str | None = field(repr=False)
    name: str
    scopes: tuple[str, ...]
    recheck: timedelta = timedelta(hours=1)
    """How often it is asked whether it still knows somebody; zero: never."""
    grace: timedelta = timedelta(days=3)
    """How long somebody may take to sign in again."""
    offline_access: bool = True
    groups_claim: str = "groups"
    required_group: str | None = None
    """Nobody gets in without this group."""
    scim_claim: str = "sub"
    """The claim by which the company's directory knows people, too."""
    missing_means_none: bool = False
    """Whether the provider leaves the groups claim out for people who are in no group."""

    def lets_in(self, groups: Groups, known: Collection[str] = ()) -> bool:
        """Whether somebody in these groups may use the hub; `known` are those that SCIM tells."""
        return self.required_group is None or self.required_group in (*(groups.names or ()), *known)


@dataclass(frozen=True, slots=True)
class Attempt:
    """What a sign-in began with, and its end is compared to."""

    state: str
    nonce: str
    verifier: str
    back_to: str
    """The address of this hub to which the provider sends the browser."""


@dataclass(frozen=True, slots=True)
class Person:
    """Who signed in, as the provider tells."""

    issuer: str
    subject: str
    username: str
    address: str
    address_verified: bool
    full_name: str
    signed_in_at: datetime | None
    """When they last showed the provider who they are; None where it does not say."""
    refresh_token: str | None = field(default=None, repr=False)
    """What the provider is asked with later, whether it still knows them."""
    groups: Groups = UNKNOWN
    session: str = ""
    """What the provider calls the session that they have there (`sid`)."""
    directory_id: str = ""
    """By what the company's directory knows them (HEXHUB_OIDC_SCIM_CLAIM)."""


@dataclass(frozen=True, slots=True)
class Told:
    """All that the provider says of who signed in, for the test by an administrator."""

    person: Person
    token: Claims = field(repr=False)
    userinfo: Claims | None = field(repr=False)
    """None: it was not asked, or did not answer."""


@dataclass(frozen=True, slots=True)
class Renewed:
    """What the provider gives for a refresh token of somebody whom it still knows."""

    refresh_token: str = field(repr=False)
    access_token: object = field(default=None, repr=False)
    id_token: object = field(default=None, repr=False)
