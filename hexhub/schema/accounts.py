"""Tables for users, organizations, memberships and invitations."""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Record
from hexhub.schema.base import Value, schema


class Email(Value, kw_only=True):
    address: str
    verified: bool = False
    primary: bool = False
    public: bool = False


@schema.table(
    "users",
    key=("username",),
    indexes={"email": ("verified_addresses",), "directory_sources": ("directory_sources",)},
)
class User(Record, kw_only=True):
    """A user account. `password_hash` is an argon2id PHC string, or None without a password."""

    username: str
    emails: tuple[Email, ...] = ()
    password_hash: str | None = None
    full_name: str | None = None
    handles: dict[str, str] = msgspec.field(default_factory=dict)
    admin: bool = False
    disabled: bool = False
    """Whether any source suspends the account. Only `domain/core/suspension_state.py` writes it."""
    suspended_by: tuple[str, ...] = ()
    """The sources that suspend the account; read it with `suspension_state.sources`."""
    was_suspended: bool = False
    """Whether a `disabled` account retained its keys. Only for display."""
    deprovisioned_by: tuple[str, ...] = ()
    """The directory users whose suspension was withheld, because this was the last administrator."""
    muted: tuple[str, ...] = ()
    """The email templates that the user unsubscribed from."""
    token_generation: int = 0
    """Incremented to revoke the tokens that have no row (domain/auth/offline_tokens.py)."""
    created_at: datetime
    updated_at: datetime

    @property
    def verified_addresses(self) -> tuple[str, ...]:
        """The user's verified email addresses."""
        return tuple(email.address for email in self.emails if email.verified)

    @property
    def directory_sources(self) -> tuple[str, ...]:
        """The SCIM users that have deprovisioned this account through a match by address."""
        found = {*self.suspended_by, *self.deprovisioned_by}
        return tuple(sorted(each for each in found if each.startswith("scim:")))

    @property
    def primary(self) -> Email | None:
        """The user's primary email address record, or None."""
        return next((email for email in self.emails if email.primary), None)

    @property
    def public_address(self) -> str | None:
        """The email address that the user has made public, or None."""
        return next((email.address for email in self.emails if email.public), None)

    @property
    def verified(self) -> bool:
        """Whether the user's primary email address is verified."""
        return self.primary is not None and self.primary.verified


@schema.table("organizations", key=("name",))
class Organization(Record, kw_only=True):
    """An organization, with a private repository of the same name. `seats` limits its members."""

    name: str
    seats: int | None = None
    created_at: datetime
    updated_at: datetime


@schema.table(
    "members", key=("organization", "username"), indexes={"user": ("username", "organization")}
)
class Membership(Record, kw_only=True):
    """A user's role in an organization: `read`, `write` or `admin`."""

    organization: str
    username: str
    role: str


@schema.table("two_factors", key=("username",))
class TwoFactor(Record, kw_only=True):
    """A user's encrypted TOTP secret and the hashes of unused recovery codes.

    The second factor is required once `confirmed`. `used_steps` lists the time steps that were used
    to sign in, which prevents replay.
    """

    username: str
    secret: bytes
    recovery_hashes: tuple[str, ...] = ()
    used_steps: tuple[int, ...] = ()
    confirmed: bool = False
    created_at: datetime


@schema.table("former_users", key=("username",))
class FormerUser(Record, kw_only=True):
    """The name of a deleted user or organization, which cannot be registered again."""

    username: str
    deleted_at: datetime
    suspended_by: tuple[str, ...] = ()
    """The sources that suspended the account when it was deleted, until that is lifted."""
    digests: tuple[str, ...] = ()
    """Recognize the suspended user (domain/sso/deleted_accounts.py)."""


@schema.table("invitations", key=("organization", "address"), indexes={"token": ("token_hash",)})
class Invitation(Record, kw_only=True):
    """An invitation for an email address to join an organization.

    If the link was `mailed`, using it proves ownership of `address`.
    """

    organization: str
    address: str
    role: str
    token_hash: str
    mailed: bool = False
    invited_by: str = ""
    created_by: str = ""
    """The accountable user. Differs from `invited_by` when an organization key sent it."""
    key: str | None = None
    """The lookup of that organization key. Revoking the key cancels the invitation."""
    privileged: bool = False
    """Whether it was sent with operator authority, which needs no role in the organization."""
    created_at: datetime
    expires_at: datetime


@schema.table("expected_members", key=("organization", "who"))
class ExpectedMember(Record, kw_only=True):
    """A pending member, who joins at the first sign-in. `who` is a username or email address."""

    organization: str
    who: str
    role: str
    created_at: datetime
