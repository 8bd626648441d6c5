"""Tables for trusted publishing."""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Record
from hexhub.formats.text.accounts import Account
from hexhub.schema.base import schema

NO_GRANTOR = "none"
"""In `Publisher.grantors`, for a grant that was revoked or never valid."""


@schema.table("issuers", key=("name",))
class Issuer(Record, kw_only=True):
    """The OIDC issuer of a CI system.

    `kind` selects the claim format. An empty `url` marks a built-in issuer as removed.
    """

    name: str
    url: str
    kind: str
    created_at: datetime


@schema.table(
    "publishers",
    key=("repository", "package", "id"),
    indexes={"job": ("issuer", "about"), "grant": ("grantor",)},
)
class Publisher(Record, kw_only=True):
    """A trusted publisher: the claims that a CI job's token must have to publish a package.

    In an organization, `package` may be a pattern or a project (domain/core/name_patterns.py).
    `pinned` holds the source repository's IDs, recorded at first use. `acts_for` owns the keys
    issued to jobs, and is empty until a public package exists. `fetches` lists the organizations
    that jobs may fetch from. domain/accounts/publisher_authority.py evaluates these fields.
    """

    repository: str
    package: str
    id: str
    issuer: str
    kind: str
    claims: dict[str, str]
    workflow: str | None = None
    environment: str | None = None
    fetches: tuple[str, ...] = ()
    pinned: dict[str, str] = msgspec.field(default_factory=dict)
    acts_for: str
    ignores_sso_block: bool = False
    """The hub selected the user in `acts_for`, who neither added the publisher nor was named."""
    grantors: dict[str, str] = msgspec.field(default_factory=dict)
    """For each of `fetches`: `operator`, `org:NAME`, `user:NAME`, `admin:NAME` or `NO_GRANTOR`.

    `admin:` is a user who acted as a hub administrator, and therefore needs no membership.
    """
    created_by: str = ""
    privileged: bool = False
    """Added with operator authority, as when a hub administrator applies the configuration."""
    created_at: datetime

    @property
    def about(self) -> str:
        """The source repository, to look up a job's publishers. Empty for a generic issuer."""
        name = {"gitlab": "project_path", "generic": ""}.get(self.kind, "repository")
        return self.claims.get(name, "").casefold()

    @property
    def grantor(self) -> str | None:
        """The creator as `user:NAME`, or `org` if only the audit log names that user."""
        return {"user": self.created_by, "org": "org"}.get(Account(self.created_by).kind)


def to_grantor(creator: str, repository: str, *, privileged: bool) -> str:
    """Return the entry of `Publisher.grantors` for access that `creator` grants."""
    if username := Account(creator).user:
        return Account.format_admin(username) if privileged else creator
    return creator if creator in (Account.OPERATOR, Account.format_org(repository)) else NO_GRANTOR


@schema.table("ci_logins", key=("issuer", "login"))
class CiLogin(Record, kw_only=True):
    """An administrator's mapping of a case-folded CI login to an account.

    `issuer` is the hash of the issuer's URL. `pinned_id` is the CI system's user ID at first use.
    """

    issuer: str
    login: str
    username: str
    pinned_id: str | None = None
    created_by: str
    created_at: datetime


@schema.table("spent_tokens", key=("id",))
class SpentToken(Record, kw_only=True):
    """A used CI token, logout token or form submission, stored to prevent replay."""

    id: str
    node: str = ""
    """The member that has the response to a form."""
    expires_at: datetime
