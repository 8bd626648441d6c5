"""Tables for single sign-on, group mappings and SCIM provisioning."""

from __future__ import annotations

import hashlib
from datetime import datetime
from typing import Any

import msgspec

from cluster import Record
from hexhub.schema.base import Value, schema


class RecheckFailure(Value, kw_only=True):
    """The latest re-check of a user, if the provider neither confirmed nor rejected the user."""

    at: datetime
    cause: str
    isolated_count: int = 0
    """How many of the consecutive failures happened while other users were confirmed."""
    isolated_since: datetime | None = None


@schema.table("identities", key=("id",), indexes={"user": ("username", "id")})
class Identity(Record, kw_only=True):
    """Links a user of an OpenID provider to an account. `name` is the provider's username.

    `id` is a hash of the issuer and subject, which may exceed the key size limit.
    """

    id: str
    issuer: str
    subject: str
    username: str
    name: str = ""
    refresh_token: bytes | None = None
    """Encrypted. Used to check that the provider still recognizes the user."""
    checked_at: datetime | None = None
    lapsed_at: datetime | None = None
    """When the provider rejected the user. Cleared at the next SSO sign-in."""
    suspended_at: datetime | None = None
    """When the account was suspended after lapsing (domain/sso/rechecks.py)."""
    failure: RecheckFailure | None = None
    created_at: datetime
    signed_in_at: datetime
    signed_in_issuer: str | None = None
    """The issuer URL of the last sign-in. It differs from `issuer` after the provider has moved."""


@schema.table("sso_sign_ups", key=("id",))
class PendingSignUp(Record, kw_only=True):
    """The claims and refresh token of an SSO user who has yet to create or link an account.

    `id` is the ID of the future `Identity`. The key for `data` is in the user's cookie.
    """

    id: str
    data: bytes
    expires_at: datetime


@schema.table("sso_exemptions", key=("username",))
class SsoExemption(Record, kw_only=True):
    """An account that needs no SSO confirmation. hub.yaml can name it before it exists."""

    username: str
    created_at: datetime


@schema.table("sso_blocks", key=("username",))
class SsoBlock(Record, kw_only=True):
    """Marks an account that the SSO requirement blocks (domain/sso/blocks.py)."""

    username: str
    since: datetime
    confirmed_at: datetime | None = None
    """The account's last confirmation before the block."""
    lasting_at: datetime | None = None
    """From then on, a looser requirement does not end the block."""


@schema.table("sso_reminders", key=("username",))
class SsoReminder(Record, kw_only=True):
    """The last confirmation deadline about which a user was emailed."""

    username: str
    deadline: datetime


@schema.table("group_mappings", key=("group", "organization"))
class GroupMapping(Record, kw_only=True):
    """Grants a role to the members of an identity provider group.

    An empty `organization` makes them hub administrators.
    """

    group: str
    organization: str = ""
    role: str = "admin"
    created_at: datetime


class ReportedAddresses(Value, kw_only=True):
    """The email addresses that SCIM and SSO last reported for a user."""

    scim: str | None = None
    sso: str | None = None
    sso_verified: bool = False
    applied: str | None = None
    """The address that was last assigned to the account, and that the next one replaces."""


@schema.table("user_groups", key=("username", "source"))
class UserGroups(Record, kw_only=True):
    """A user's groups according to one source: `oidc` or `scim`.

    The source `scim_removed` has only `removed` (domain/sso/removed_groups.py), and the source
    `addresses` only `addresses` (domain/sso/managed_accounts.py).
    """

    username: str
    source: str
    groups: tuple[str, ...] = ()
    removed: dict[str, datetime] = msgspec.field(default_factory=dict)
    addresses: ReportedAddresses | None = None
    issuer: str | None = None
    """The provider that reported `groups`. None if a release before 0.6.0 wrote the row."""
    changed_at: datetime


@schema.table(
    "group_roles",
    key=("organization", "username"),
    indexes={"user": ("username", "organization")},
)
class GroupRole(Record, kw_only=True):
    """A role that a user has through groups. `organization` is empty for the hub.

    `by_hand` is the manually assigned role. The effective role is the higher of the two, and is
    stored in `Membership` or `User.admin`. `counts` is the value that was last written there
    (domain/accounts/memberships.py).
    """

    organization: str
    username: str
    role: str
    groups: tuple[str, ...]
    by_hand: str | None = None
    counts: str


@schema.table(
    "former_members",
    key=("organization", "username"),
    indexes={"user": ("username", "organization")},
)
class FormerMember(Record, kw_only=True):
    """A user who lost a group-based membership, and whose keys still name the organization."""

    organization: str
    username: str
    ended_at: datetime


class SignInFailure(Value, kw_only=True):
    """A failed SSO sign-in.

    `cause` contains no token or claim. `username` is the local account, if known.
    """

    at: datetime
    cause: str
    username: str = ""
    times: int = 1


@schema.table("sign_in_failures", key=("node",))
class SignInFailures(Record, kw_only=True):
    """The most recent SSO sign-in failures on one node."""

    node: str
    failures: tuple[SignInFailure, ...] = ()


def digest(text: str) -> str:
    """Hash a string that may exceed the key size limit, for use in an index."""
    return hashlib.sha256(text.encode()).hexdigest()


@schema.table(
    "scim_users",
    key=("id",),
    indexes={
        "name": ("named",),
        "external": ("external",),
        "mailboxes": ("mailboxes",),
        "accounts": ("accounts",),
    },
)
class ScimUser(Record, kw_only=True):
    """A user provisioned through SCIM. `ScimAccount` maps it to an account.

    `attributes` holds the remaining attributes under their SCIM names.
    """

    id: str
    user_name: str
    external_id: str | None = None
    active: bool | None = None
    """The value that the directory sent. Only False deactivates the user."""
    active_removed: bool = False
    """Whether a PATCH removed `active` from a deactivated user, so that responses omit it."""
    attributes: dict[str, Any] = msgspec.field(default_factory=dict)
    address_match: str | None = None
    """The first account that verified this user's address (domain/accounts/address_matches.py)."""
    exact_match: str | None = None
    """The account of its `ScimAccount`, which no other user may match by address."""
    reactivated_at: datetime | None = None
    version: int = 1
    created_at: datetime
    updated_at: datetime

    @property
    def address(self) -> str | None:
        """The primary email address, else the first. A `userName` need not be a mailbox."""
        found = [each for each in self.attributes.get("emails", ()) if each.get("value")]
        chosen = next((each for each in found if each.get("primary")), found[0] if found else None)
        return None if chosen is None else str(chosen["value"])

    @property
    def mailbox(self) -> str | None:
        """The email address or, without one, a `userName` that has the form of one."""
        return self.address or (self.user_name if "@" in self.user_name else None)

    @property
    def mailboxes(self) -> tuple[str, ...]:
        """Sparse index value: the hash of the normalized mailbox."""
        return (digest(self.mailbox.strip().lower()),) if self.mailbox else ()

    @property
    def accounts(self) -> tuple[str, ...]:
        """Index values: the usernames of both matches."""
        return tuple(sorted(filter(None, {self.address_match, self.exact_match})))

    @property
    def is_active(self) -> bool:
        """Whether the SCIM user is active. An omitted `active` counts as true."""
        return self.active is not False

    @property
    def named(self) -> str:
        """Index value: the hash of the case-folded `userName`."""
        return digest(self.user_name.casefold())

    @property
    def external(self) -> str | None:
        """Sparse index value: the hash of `externalId`, or None without one."""
        return None if self.external_id is None else digest(self.external_id)


@schema.table("scim_groups", key=("id",), indexes={"name": ("named",), "external": ("external",)})
class ScimGroup(Record, kw_only=True):
    """A group provisioned through SCIM."""

    id: str
    display_name: str
    external_id: str | None = None
    version: int = 1
    created_at: datetime
    updated_at: datetime

    @property
    def named(self) -> str:
        """Index value: the hash of the case-folded `displayName`."""
        return digest(self.display_name.casefold())

    @property
    def external(self) -> str | None:
        """Sparse index value: the hash of `externalId`, or None without one."""
        return None if self.external_id is None else digest(self.external_id)


@schema.table("scim_members", key=("group", "user"), indexes={"user": ("user", "group")})
class ScimMember(Record, kw_only=True):
    """A group membership, by the IDs of `ScimGroup` and `ScimUser`."""

    group: str
    user: str
    issuer: str | None = None
    """The provider whose directory reported it. None if a release before 0.6.0 wrote the row."""


@schema.table("scim_accounts", key=("claim",), indexes={"user": ("username", "claim")})
class ScimAccount(Record, kw_only=True):
    """Maps the claim that the SSO provider and the SCIM directory share to an account.

    `claim` is a hash of the issuer and the value. It is recorded at each sign-in, and when SCIM
    creates an account.
    """

    claim: str
    username: str
    suspended_at: datetime | None = None
    """When the account was suspended because the directory deactivated the user."""
    unlinked: bool = False
    """The SSO link was removed: SCIM still manages the account, but a sign-in does not open it."""
