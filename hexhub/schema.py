"""Every table of HexHub: the records, and what keys them.

Add a field with a default; never change the meaning or the type of one that exists.
Times are aware UTC datetimes, checksums raw 32 bytes.
"""

from __future__ import annotations

import hashlib
from datetime import datetime
from typing import Any, dataclass_transform

import msgspec

from cluster import Record, Schema

schema = Schema(number=2)

PUBLIC = "hexpm"
"""The name of the public repository. Every other repository is an organization's."""


@dataclass_transform(frozen_default=True, field_specifiers=(msgspec.field,))
class Value(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A part of a record."""


class Email(Value, kw_only=True):
    address: str
    verified: bool = False
    primary: bool = False
    public: bool = False


@schema.table("users", key=("username",), indexes={"email": ("verified_addresses",)})
class User(Record, kw_only=True):
    """A person's account. `password_hash` is an argon2id PHC string, None for no password."""

    username: str
    emails: tuple[Email, ...] = ()
    password_hash: str | None = None
    full_name: str | None = None
    handles: dict[str, str] = msgspec.field(default_factory=dict)
    admin: bool = False
    disabled: bool = False
    """Whether any source suspends the account. Only `domain/suspension_state.py` writes it."""
    suspended_by: tuple[str, ...] = ()
    """The sources that suspend the account; read it with `suspension_state.sources`."""
    muted: tuple[str, ...] = ()
    """Templates of mails that this person does not want."""
    created_at: datetime
    updated_at: datetime

    @property
    def verified_addresses(self) -> tuple[str, ...]:
        return tuple(email.address for email in self.emails if email.verified)

    @property
    def primary(self) -> Email | None:
        return next((email for email in self.emails if email.primary), None)

    @property
    def public_address(self) -> str | None:
        return next((email.address for email in self.emails if email.public), None)

    @property
    def verified(self) -> bool:
        return self.primary is not None and self.primary.verified


@schema.table("organizations", key=("name",))
class Organization(Record, kw_only=True):
    """People who share a private repository of the same name. `seats` bounds how many."""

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


class Permission(Value, kw_only=True):
    """What a key may do."""

    domain: str
    resource: str | None = None


class Provenance(Value, kw_only=True):
    """Who made a release. `kind`: `ci`, else the credential of `by`: `key`, `oauth`, `password`.

    The rest is what a CI job's issuer said of it; `issuer_kind` says how to read that.
    """

    kind: str
    by: str | None = None
    issuer: str | None = None
    issuer_kind: str | None = None
    repository: str | None = None
    commit: str | None = None
    ref: str | None = None
    workflow: str | None = None
    run: str | None = None
    environment: str | None = None
    started_by: str | None = None
    """What the CI system calls the person who started the run."""


@schema.table("keys", key=("lookup",), indexes={"owner": ("owner", "name")})
class Key(Record, kw_only=True):
    """An API key. Of its secret only a keyed hash is kept, split into lookup and verifier.

    `owner` is `user:NAME` or `org:NAME`. `made_by` is `user:NAME` or `operator`, empty when nobody
    knows, None in rows of the first release. `narrowed`: it administered its organization lately,
    and no longer may (domain/organization_keys.py).
    """

    lookup: str
    verifier: str
    owner: str
    name: str
    permissions: tuple[Permission, ...]
    made_by: str | None = None
    narrowed: bool = False
    provenance: Provenance | None = None
    """The CI job that got this key (domain/publishers.py); None for all others."""
    publishers: tuple[str, ...] = ()
    """For a CI job's key, the publishers that matched, as `repository/package/id`."""
    revoke_at: datetime | None = None
    created_at: datetime
    updated_at: datetime

    def revoked(self, now: datetime) -> bool:
        """Whether it has ended. One that was ended by somebody is so for every clock, behind or not."""
        end = self.revoke_at
        return end is not None and (end <= now or end <= self.updated_at)


@schema.table("key_uses", key=("lookup",))
class KeyUse(Record, kw_only=True):
    """When and from where a key was last used. Apart from the key, so that use never conflicts."""

    lookup: str
    used_at: datetime
    ip: str
    user_agent: str


@schema.table("links", key=("token_hash",), indexes={"user": ("username", "purpose", "token_hash")})
class Link(Record, kw_only=True):
    """A one-time link for a person; `username` is whom it is for.

    `purpose` is `password` (set one), `email` (verify `address`), `two_factor` (the second half of
    a sign-in) or `confirm` (prove that it is still them).
    """

    token_hash: str
    purpose: str
    username: str
    address: str | None = None
    provider_session: str | None = None
    """As in the session that a half-done sign-in becomes."""
    expires_at: datetime


@schema.table("sessions", key=("id",), indexes={"owner": ("owner", "id")})
class Session(Record, kw_only=True):
    """A sign-in of a browser (`browser`) or of a client by OAuth (`oauth`).

    `owner` is `user:NAME`. Of a browser's cookie only a keyed hash is kept, split into id and
    verifier. `confirmed_at` is when the password was last given.
    """

    id: str
    owner: str
    kind: str
    verifier: str = ""
    name: str | None = None
    client: str | None = None
    ip: str = ""
    user_agent: str = ""
    provider_session: str | None = None
    """The session at the provider that a browser signed in by (`sid`), empty where it has no name."""
    created_at: datetime
    confirmed_at: datetime
    expires_at: datetime


@schema.table("session_uses", key=("session",))
class SessionUse(Record, kw_only=True):
    """When and from where a session was last used. Apart, so that use never conflicts."""

    session: str
    used_at: datetime
    ip: str
    user_agent: str


@schema.table(
    "tokens",
    key=("jti",),
    indexes={
        "owner": ("owner", "jti"),
        "session": ("session", "jti"),
        "refresh": ("refresh_jti",),
        "refresh_hash": ("refresh_hash",),
    },
)
class Token(Record, kw_only=True):
    """An access token and, where there is one, the refresh token that came with it.

    `granted` is what was agreed to, `scopes` what that came to when the token was made.
    `key` is the lookup of the API key that was exchanged for it, and ends the token with itself.
    """

    jti: str
    owner: str
    client: str
    granted: tuple[str, ...] = ()
    scopes: tuple[str, ...] = ()
    session: str | None = None
    key: str | None = None
    refresh_jti: str | None = None
    refresh_hash: str | None = None
    created_at: datetime
    expires_at: datetime
    refresh_until: datetime | None = None
    revoked_at: datetime | None = None


@schema.table(
    "device_codes",
    key=("code_hash",),
    indexes={"user_code": ("user_code",), "owner": ("owner", "code_hash")},
)
class DeviceCode(Record, kw_only=True):
    """A client that waits for a person to let it in. `state`: `pending`, `approved`, `denied`.

    `nonce` is what the device code is derived from.
    """

    code_hash: str
    nonce: str
    user_code: str
    client: str
    name: str = ""
    scopes: tuple[str, ...] = ()
    state: str = "pending"
    owner: str | None = None
    session: str | None = None
    granted: tuple[str, ...] = ()
    token: str | None = None
    created_at: datetime
    expires_at: datetime


@schema.table("authorization_codes", key=("code_hash",), indexes={"owner": ("owner", "code_hash")})
class AuthorizationCode(Record, kw_only=True):
    """What a web application exchanges for tokens, once (PKCE, RFC 7636)."""

    code_hash: str
    client: str
    owner: str
    granted: tuple[str, ...]
    redirect_uri: str
    challenge: str
    used: bool = False
    created_at: datetime
    expires_at: datetime


@schema.table("oauth_clients", key=("client_id",))
class OauthClient(Record, kw_only=True):
    """A program that asks people for access. `secret_hash`: confidential."""

    client_id: str
    name: str
    secret_hash: str | None = None
    grants: tuple[str, ...] = ()
    redirect_uris: tuple[str, ...] = ()
    scopes: tuple[str, ...] = ()


class RecheckFailure(Value, kw_only=True):
    """The latest re-check of a user, if the provider neither confirmed nor rejected the user."""

    at: datetime
    cause: str
    isolated_count: int = 0
    """How many of the consecutive failures happened while other users were confirmed."""
    isolated_since: datetime | None = None


@schema.table("identities", key=("id",), indexes={"user": ("username", "id")})
class Identity(Record, kw_only=True):
    """The account that somebody of an OpenID provider signs in to. `name` is what it calls them.

    `id` is a hash of issuer and subject, which may be longer than a key.
    """

    id: str
    issuer: str
    subject: str
    username: str
    name: str = ""
    refresh_token: bytes | None = None
    """Wrapped; the provider takes it for as long as it knows the person."""
    checked_at: datetime | None = None
    lapsed_at: datetime | None = None
    """Since when the provider refuses the token, and nobody signed in there."""
    suspended_at: datetime | None = None
    """When the account was suspended for that (domain/rechecks.py)."""
    failure: RecheckFailure | None = None
    created_at: datetime
    signed_in_at: datetime


@schema.table("sso_sign_ups", key=("id",))
class PendingSignUp(Record, kw_only=True):
    """The claims and refresh token of an SSO user who has yet to create or link an account.

    `id` is the ID of the future `Identity`. The key for `data` is in the user's cookie.
    """

    id: str
    data: bytes
    expires_at: datetime


@schema.table("group_mappings", key=("group", "organization"))
class GroupMapping(Record, kw_only=True):
    """What members of a company's group are here: `role` in an organization, or without one
    administrators of the hub.
    """

    group: str
    organization: str = ""
    role: str = "admin"
    created_at: datetime


@schema.table("user_groups", key=("username", "source"))
class UserGroups(Record, kw_only=True):
    """The groups in which a source knows a person: `oidc`, the provider, or `scim`."""

    username: str
    source: str
    groups: tuple[str, ...] = ()
    changed_at: datetime


@schema.table(
    "group_roles",
    key=("organization", "username"),
    indexes={"user": ("username", "organization")},
)
class GroupRole(Record, kw_only=True):
    """The role that somebody has by groups, in an organization or (without one) the hub.

    What counts is in `Membership` and `User.admin`, as without groups: the higher one of `role` and
    `by_hand`. `counts` is what was written there (domain/memberships.py).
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
    """Whose membership ended with a group, and whose keys still name the organization."""

    organization: str
    username: str
    ended_at: datetime


class SignInFailure(Value, kw_only=True):
    """What went wrong, in words without a token or a claim; `username` is the account here, if any."""

    at: datetime
    cause: str
    username: str = ""
    times: int = 1


@schema.table("sign_in_failures", key=("node",))
class SignInFailures(Record, kw_only=True):
    """The last failures of sign-ins at the company's provider that a node met."""

    node: str
    failures: tuple[SignInFailure, ...] = ()


def digest(text: str) -> str:
    """A text that may be longer than a key, for an index."""
    return hashlib.sha256(text.encode()).hexdigest()


@schema.table("scim_users", key=("id",), indexes={"name": ("named",), "external": ("external",)})
class ScimUser(Record, kw_only=True):
    """Somebody whom the company's directory tells of by SCIM; `ScimAccount` knows whose account it is.

    `attributes` is what it said beside the fields here, as SCIM spells it.
    """

    id: str
    user_name: str
    external_id: str | None = None
    active: bool | None = None
    """As SCIM said it; nothing but False switches somebody off."""
    attributes: dict[str, Any] = msgspec.field(default_factory=dict)
    version: int = 1
    created_at: datetime
    updated_at: datetime

    @property
    def is_active(self) -> bool:
        return self.active is not False

    @property
    def named(self) -> str:
        return digest(self.user_name.casefold())

    @property
    def external(self) -> str | None:
        return None if self.external_id is None else digest(self.external_id)


@schema.table("scim_groups", key=("id",), indexes={"name": ("named",), "external": ("external",)})
class ScimGroup(Record, kw_only=True):
    """A group of the company's directory."""

    id: str
    display_name: str
    external_id: str | None = None
    version: int = 1
    created_at: datetime
    updated_at: datetime

    @property
    def named(self) -> str:
        return digest(self.display_name.casefold())

    @property
    def external(self) -> str | None:
        return None if self.external_id is None else digest(self.external_id)


@schema.table("scim_members", key=("group", "user"), indexes={"user": ("user", "group")})
class ScimMember(Record, kw_only=True):
    """Who is in a group, by the ids of `ScimGroup` and `ScimUser`."""

    group: str
    user: str


@schema.table("scim_accounts", key=("claim",), indexes={"user": ("username", "claim")})
class ScimAccount(Record, kw_only=True):
    """The account of somebody whom the provider and the directory know by the same claim.

    `claim` is a hash of issuer and value. It is kept at each sign-in, and when SCIM makes an account.
    """

    claim: str
    username: str
    suspended_at: datetime | None = None
    """When the account was suspended because the directory switched the person off."""
    unlinked: bool = False
    """The SSO link was removed: SCIM still manages the account, but a sign-in does not open it."""


@schema.table("two_factors", key=("username",))
class TwoFactor(Record, kw_only=True):
    """A user's second factor: the wrapped TOTP secret, and hashes of unused recovery codes.

    It counts once `confirmed`. `used_steps` are the steps of time whose codes signed in already.
    """

    username: str
    secret: bytes
    recovery_hashes: tuple[str, ...] = ()
    used_steps: tuple[int, ...] = ()
    confirmed: bool = False
    created_at: datetime


@schema.table("former_users", key=("username",))
class FormerUser(Record, kw_only=True):
    """The name of a deleted account, which nobody else may take."""

    username: str
    deleted_at: datetime


class PackageMeta(Value, kw_only=True):
    description: str | None = None
    licenses: tuple[str, ...] = ()
    links: dict[str, str] = msgspec.field(default_factory=dict)
    maintainers: tuple[str, ...] = ()
    extra: dict[str, Any] = msgspec.field(default_factory=dict)


@schema.table(
    "packages",
    key=("repository", "name"),
    indexes={"name": ("name",), "clash": ("clashing",)},
)
class Package(Record, kw_only=True):
    """`clash` is what is known of the name at the upstream: `none`, `unchecked`, `exists`."""

    repository: str
    name: str
    clash: str = "none"
    meta: PackageMeta = msgspec.field(default_factory=PackageMeta)
    trusted_only: bool = False
    """Whether only trusted publishers may release it."""
    created_at: datetime
    updated_at: datetime

    @property
    def clashing(self) -> str | None:
        """The clash, for an index of those few that have one."""
        return None if self.clash == "none" else self.clash


class Requirement(Value, kw_only=True):
    """A dependency of a release, and the versions it accepts."""

    repository: str
    package: str
    app: str
    requirement: str
    optional: bool = False


class Retirement(Value, kw_only=True):
    """Why a release should no longer be used. It can still be fetched."""

    reason: str
    message: str | None = None


@schema.table(
    "releases", key=("repository", "package", "version"), indexes={"requires": ("required",)}
)
class Release(Record, kw_only=True):
    """One published version of a package. `outer_checksum` names its tarball in storage."""

    repository: str
    package: str
    version: str
    inner_checksum: bytes
    outer_checksum: bytes
    size: int
    app: str
    build_tools: tuple[str, ...]
    elixir: str | None = None
    requirements: tuple[Requirement, ...] = ()
    retirement: Retirement | None = None
    docs_checksum: bytes | None = None
    publisher: str | None = None
    provenance: Provenance | None = None
    """None for releases from before it was kept, and for the operator's imports."""
    brought_back: bool = False
    """Whether somebody brought it back, so that retention leaves it."""
    created_at: datetime
    updated_at: datetime

    @property
    def has_docs(self) -> bool:
        return self.docs_checksum is not None

    @property
    def required(self) -> tuple[str, ...]:
        """`repository/package` of each requirement, to find dependants."""
        return tuple(f"{r.repository}/{r.package}" for r in self.requirements)


@schema.table(
    "owners",
    key=("repository", "package", "username"),
    indexes={"user": ("username", "repository", "package")},
)
class Owner(Record, kw_only=True):
    """Who may publish a package; `username` may be an organization's name.

    `level` is `full` or `maintainer`.
    """

    repository: str
    package: str
    username: str
    level: str = "full"


@schema.table("issuers", key=("name",))
class Issuer(Record, kw_only=True):
    """A CI system whose jobs may publish; `kind` says which claims it writes. No `url`: taken away."""

    name: str
    url: str
    kind: str
    created_at: datetime


@schema.table(
    "publishers", key=("repository", "package", "id"), indexes={"job": ("issuer", "about")}
)
class Publisher(Record, kw_only=True):
    """A CI job that may publish a package, by what its token must say.

    `pinned` are the numbers of its repository, kept at the first use. `acts_for` owns the keys that
    its jobs get, empty until there is the public package; `fetches` are the organizations that they
    may fetch from.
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
    created_by: str = ""
    privileged: bool = False
    """Added with operator authority, as when a hub administrator applies the configuration."""
    created_at: datetime

    @property
    def about(self) -> str:
        """The source repository, to find the publishers of a job; empty where a job names none."""
        name = {"gitlab": "project_path", "generic": ""}.get(self.kind, "repository")
        return self.claims.get(name, "").casefold()


@schema.table("spent_tokens", key=("id",))
class SpentToken(Record, kw_only=True):
    """A token of a CI job that was exchanged, so that it is not again while it is valid."""

    id: str
    expires_at: datetime


@schema.table("downloads", key=("repository", "package", "version", "day"))
class Downloads(Record, kw_only=True):
    """How often a release was fetched on one day (`YYYY-MM-DD`, UTC)."""

    repository: str
    package: str
    version: str
    day: str
    count: int


@schema.table(
    "audit",
    key=("moment", "by", "n"),
    indexes={
        "user": ("user",),
        "organization": ("organization",),
        "package": ("package",),
        "waiting": ("unsealed",),
        "chain": ("link",),
    },
)
class AuditRecord(Record, kw_only=True):
    """A change: who (`by`, `key`), from where, what. Never changed once it is sealed.

    `key` is the name of a key, or `oauth:CLIENT`; None for a password, a page or the operator.
    `moment` is ISO 8601 with microseconds, `n` counts what one actor did in it. `place`, `previous`
    and `hash` are its link of the chain; None until it was added to the chain (domain/audit.py).
    """

    moment: str
    by: str
    n: str
    action: str
    params: dict[str, Any] = msgspec.field(default_factory=dict)
    user: str | None = None
    organization: str | None = None
    package: str | None = None
    key: str | None = None
    ip: str = ""
    user_agent: str = ""
    place: int | None = None
    previous: bytes | None = None
    hash: bytes | None = None

    @property
    def unsealed(self) -> str | None:
        return "yes" if self.place is None else None

    @property
    def link(self) -> str | None:
        return None if self.place is None else f"{self.place:012d}"


@schema.table("mails", key=("moment", "to", "n"), indexes={"due": ("due",)})
class Mail(Record, kw_only=True):
    """A mail that waits, was sent (`sent_at`), or was given up (`error`).

    `due` is the moment of the next try, in ISO 8601; None when there will be none.
    """

    moment: str
    to: str
    n: str
    template: str
    values: dict[str, str] = msgspec.field(default_factory=dict)
    due: str | None = None
    attempts: int = 0
    sent_at: datetime | None = None
    error: str | None = None
    username: str | None = None
    """Who gets it, where that is somebody with an account."""


@schema.table("networks", key=("network",))
class KnownNetwork(Record, kw_only=True):
    """A network that the operator treats apart; `rule` is `blocked` or `unlimited`."""

    network: str
    rule: str
    reason: str = ""
    created_at: datetime


class AdvisoryRange(Value, kw_only=True):
    """Versions from `introduced` (None: the first) to before `fixed`, or up to `last`."""

    introduced: str | None = None
    fixed: str | None = None
    last: str | None = None


class AffectedPackage(Value, kw_only=True):
    repository: str
    package: str
    ranges: tuple[AdvisoryRange, ...] = ()
    versions: tuple[str, ...] = ()


class Reference(Value, kw_only=True):
    type: str
    url: str


@schema.table("advisories", key=("id",), indexes={"package": ("packages",)})
class Advisory(Record, kw_only=True):
    """A security advisory, as an OSV export has it."""

    id: str
    summary: str
    aliases: tuple[str, ...] = ()
    published_at: datetime
    modified_at: datetime
    withdrawn_at: datetime | None = None
    cvss_vector: str | None = None
    cvss_score: float | None = None
    cvss_rating: str | None = None
    references: tuple[Reference, ...] = ()
    affected: tuple[AffectedPackage, ...] = ()

    @property
    def packages(self) -> tuple[str, ...]:
        return tuple(f"{one.repository}/{one.package}" for one in self.affected)


class LockChange(Value, kw_only=True):
    """A package whose version differs from that in the lock file before; None: it was not there."""

    package: str
    before: str | None = None
    after: str | None = None


@schema.table("project_locks", key=("organization", "project", "ref"))
class ProjectLock(Record, kw_only=True):
    """The lock file of one branch of an application.

    `upload` names the rows that belong to it, in `ProjectRelease` and `ProjectFile`. `sees` are the
    other organizations in it whose packages its uploader may see.
    """

    organization: str
    project: str
    ref: str
    upload: str
    file: str
    checksum: bytes
    size: int
    packages: int
    other: tuple[str, ...] = ()
    """Dependencies from elsewhere, as `name (git)`."""
    changes: tuple[LockChange, ...] = ()
    sees: tuple[str, ...] = ()
    uploaded_by: str
    uploaded_at: datetime
    changed_at: datetime
    created_at: datetime


@schema.table(
    "project_releases",
    key=("organization", "project", "upload", "n"),
    indexes={"package": ("used",)},
)
class ProjectRelease(Record, kw_only=True):
    """A release in a lock file. It counts while the lock of this `ref` names the same `upload`."""

    organization: str
    project: str
    upload: str
    n: str
    ref: str
    repository: str
    package: str
    version: str
    checksum: bytes | None = None
    requires: tuple[str, ...] | None = None

    @property
    def used(self) -> str:
        return f"{self.repository}/{self.package}"


@schema.table("project_files", key=("organization", "project", "upload", "n"))
class ProjectFile(Record, kw_only=True):
    """A part of a lock file as it was sent, compressed."""

    organization: str
    project: str
    upload: str
    n: str
    data: bytes


@schema.table("project_leftovers", key=("organization", "project", "upload"))
class ProjectLeftover(Record, kw_only=True):
    """An upload whose rows have to go: it is not complete, or another one took its place."""

    organization: str
    project: str
    upload: str
    since: datetime


class DayFindings(Value, kw_only=True):
    """How many releases of a lock had findings on a day, by the worst of each."""

    day: str
    critical: int = 0
    high: int = 0
    medium: int = 0
    low: int = 0


@schema.table("project_findings", key=("organization", "project", "ref"))
class ProjectFindings(Record, kw_only=True):
    """What was last found in a lock file, so that only what is new is told.

    `known` are findings as `domain/project_alerts.py` names them; `days` are in order, the last one
    is the latest.
    """

    organization: str
    project: str
    ref: str
    known: tuple[str, ...] = ()
    days: tuple[DayFindings, ...] = ()
    incomplete: bool = False
    """Whether an upstream outage left releases unchecked."""
    checked_at: datetime


@schema.table("accepted_advisories", key=("organization", "project", "advisory"))
class AcceptedAdvisory(Record, kw_only=True):
    """An advisory that does not fail the gate. `project` is empty for the whole organization."""

    organization: str
    project: str
    advisory: str
    reason: str
    expires_on: str
    """The last valid day in UTC, as YYYY-MM-DD."""
    accepted_by: str
    accepted_at: datetime


@schema.table("project_digests", key=("username",))
class ProjectDigest(Record, kw_only=True):
    """What waits for the next mail to somebody about their projects; there is one a day at most."""

    username: str
    waiting: tuple[str, ...] = ()
    more: int = 0
    sent_at: datetime | None = None


class PolicyOverride(Value, kw_only=True):
    """An exception of a policy; `action` names a `formats.registry.OverrideAction`, in lower case.

    So does `retirement_reason` a `formats.registry.RetirementReason`.
    """

    action: str
    package: str
    requirement: str | None = None
    advisory_id: str | None = None
    retirement_reason: str | None = None
    comment: str | None = None


class PolicyRules(Value, kw_only=True):
    """What a policy says about one repository."""

    repository: str
    advisory_min_severity: str | None = None
    retirement_reasons: tuple[str, ...] = ()
    cooldown: str | None = None
    overrides: tuple[PolicyOverride, ...] = ()


@schema.table("policies", key=("organization", "name"))
class Policy(Record, kw_only=True):
    """A signed dependency policy of an organization; `visibility` is `private` or `public`."""

    organization: str
    name: str
    description: str | None = None
    visibility: str = "private"
    rules: tuple[PolicyRules, ...] = ()
    created_at: datetime
    updated_at: datetime


@schema.table("quotas", key=("repository",))
class Quota(Record, kw_only=True):
    """What a repository may hold at most (None: no bound), and what it holds of that."""

    repository: str
    bytes: int | None = None
    packages: int | None = None
    used_bytes: int = 0
    used_packages: int = 0
    updated_at: datetime


@schema.table("removed", key=("repository", "package", "version"))
class Removed(Record, kw_only=True):
    """What an administrator took away; nobody may publish it again. `version` is empty for all."""

    repository: str
    package: str
    version: str = ""
    reason: str = ""
    objects: tuple[bytes, ...] = ()
    """Checksums of what has to be erased on every node."""
    removed_at: datetime


@schema.table("short_urls", key=("code",), indexes={"digest": ("digest",)})
class ShortUrl(Record, kw_only=True):
    """A short code for an address; `digest` is its SHA-256 in hex."""

    code: str
    url: str
    digest: str
    created_at: datetime


@schema.table("settings", key=("name",))
class Setting(Record, kw_only=True):
    """A value of the whole hub, such as the encrypted signing key."""

    name: str
    value: bytes


@schema.table("kept", key=("path",))
class CachedFile(Record, kw_only=True):
    """A verified copy of a file of the upstream; `checksum` names its bytes in storage.

    `path` is the path at the upstream below its repository, or `installs/...` and `api/...`.
    `fetched_at` is when these bytes came. `removed_at`, of a tarball: since when the upstream's
    registry lacks its release, which it once had.
    """

    path: str
    checksum: bytes
    size: int
    upstream: str
    etag: str | None = None
    fetched_at: datetime
    removed_at: datetime | None = None


@schema.table("kept_uses", key=("path",))
class CachedFileUse(Record, kw_only=True):
    """When a cached file was last requested, to the hour. A row of its own, as in `key_uses`."""

    path: str
    used_at: datetime


@schema.table("rules", key=("repository", "id"))
class Rule(Record, kw_only=True):
    """A rule for releases. `kind`: `allow`, `deny`, `cooldown`, `retired`, `advisory`, `licence`.

    `pattern` is a package's name with `*` for any characters, `requirement` narrows it to versions,
    `value` is the age in seconds of a cooldown, the least severity of an advisory, or `deny` or
    `allow` and a licence.
    """

    repository: str
    id: str
    kind: str
    pattern: str = "*"
    requirement: str | None = None
    value: str | None = None
    created_at: datetime


class SecretFinding(Value, kw_only=True):
    """Where a file of a package looks like it has a credential, and like which kind; never the value.

    `line` is 0 for a file that is one by its name.
    """

    file: str
    line: int = 0
    kind: str
    key: str | None = None
    """The owner and name of the hub's own API key, if the finding is one."""


@schema.table(
    "secret_scans", key=("repository", "package", "version"), indexes={"marked": ("marked",)}
)
class SecretScan(Record, kw_only=True):
    """What the search for credentials said of a release; it is about the tarball of this `checksum`.

    `ignore` are the patterns of files that the package exempts, `ignored` is how many match.
    `why_not`: the search did not end, and the rest means nothing.
    """

    repository: str
    package: str
    version: str
    checksum: bytes
    found: tuple[SecretFinding, ...] = ()
    ignore: tuple[str, ...] = ()
    ignored: int = 0
    why_not: str | None = None
    scanned_at: datetime

    @property
    def marked(self) -> str | None:
        """An index of those that somebody should look at."""
        return "yes" if self.found or self.why_not else None


@schema.table("publishing_rules", key=("repository", "package"))
class PublishingRules(Record, kw_only=True):
    """What a repository asks of each publish, or (with `package`) one of its packages.

    `secret_scan` is `warn`, `block` or `off`; None: as the hub's settings say. `approvals` is how
    many people approve a release; `agreed` are those who want that lowered to `lower_to`.
    """

    repository: str
    package: str = ""
    secret_scan: str | None = None
    approvals: int = 0
    lower_to: int | None = None
    agreed: tuple[str, ...] = ()
    trusted_only: bool = False
    """Holds `Package.trusted_only` while the package has no release."""
    secret_scan_ignore: tuple[str, ...] = ()
    """Glob patterns of files that are exempt from the secret scan."""
    preconfigured: bool = False
    """Set by the operator before the public package existed, so its first owner inherits it."""


@schema.table("staged", key=("repository", "package", "version"))
class StagedRelease(Record, kw_only=True):
    """A release that waits for approval: `release` as it will be, of a package with this `meta`.

    `needed` is how many people approve, as the rules said when it came. `closed_to` are people who
    cannot be among them, and `started_by` names one at a CI system.
    """

    repository: str
    package: str
    version: str
    release: Release
    meta: PackageMeta
    clash: str = "none"
    needed: int
    approvals: tuple[str, ...] = ()
    closed_to: tuple[str, ...] = ()
    started_by: str | None = None
    secrets: SecretScan | None = None
    docs_only: bool = False
    """The release is published, and only its new docs wait for approval."""
    docs_uploader: str | None = None
    docs_provenance: Provenance | None = None
    staged_at: datetime


@schema.table("retentions", key=("repository", "package"))
class Retention(Record, kw_only=True):
    """Which old releases of a repository go by themselves, or (with `package`) of one package.

    Those beyond the newest `keep` that are older than `keep_days`; `only` is `prerelease` or `all`.
    """

    repository: str
    package: str = ""
    keep: int = 20
    keep_days: int = 90
    only: str = "prerelease"
    created_at: datetime
    ran_at: datetime | None = None
    preconfigured: bool = False
    """Set by the operator before the public package existed, so its first owner inherits it."""


@schema.table("expired_releases", key=("repository", "package", "version"))
class ExpiredRelease(Record, kw_only=True):
    """A release that retention took away, and that can still be brought back."""

    repository: str
    package: str
    version: str
    release: Release
    expired_at: datetime


@schema.table("jobs", key=("id",))
class Job(Record, kw_only=True):
    """Work that an administrator began on a node; `id` begins with its time, so rows are in order.

    `state`: `running`, `done`, `failed`, `stopped`. `done` of `total` (None: not known) are counted
    in `unit`, `bytes` or a noun; `said` is what came of it in words, `notes` lines on the way.
    `seen_at` is when the node last wrote this, `stop` that somebody asked for an end.
    """

    id: str
    kind: str
    about: str = ""
    node: str
    by: str = ""
    state: str = "running"
    done: int = 0
    total: int | None = None
    failed: int = 0
    unit: str = ""
    notes: tuple[str, ...] = ()
    said: str = ""
    stop: bool = False
    started_at: datetime
    seen_at: datetime
    ended_at: datetime | None = None


@schema.table("reserved_names", key=("pattern",))
class ReservedName(Record, kw_only=True):
    """Names, by a pattern with `*`, that are never asked of the upstream."""

    pattern: str
    created_at: datetime


@schema.table("allowed_names", key=("name", "repository"))
class AllowedName(Record, kw_only=True):
    """The operator's decision about a name that exists both here and at the upstream.

    `wins` is the side that the public addresses serve: `own` or `upstream`.
    """

    name: str
    repository: str
    wins: str = "own"
    created_at: datetime


@schema.table("hooks", key=("organization", "id"))
class Hook(Record, kw_only=True):
    """An address that is told of events: of an organization, or of the whole hub (no `organization`).

    `url` and `secrets` are encrypted; `address` is what people see of the URL. The first secret is
    the newest; the one before signs too, until `old_until`. `off` says why nothing is sent. In files
    of the set-up it is called `name`, and `url_from` and `secret_from` say where its secrets stand.
    """

    organization: str
    id: str
    format: str = "json"
    events: tuple[str, ...] = ("*",)
    address: str
    url: bytes
    secrets: tuple[bytes, ...]
    old_until: datetime | None = None
    off: str | None = None
    made_by: str = ""
    name: str = ""
    url_from: dict[str, str] = msgspec.field(default_factory=dict)
    secret_from: dict[str, str] = msgspec.field(default_factory=dict)
    created_at: datetime
    updated_at: datetime


class Announcement(Value, kw_only=True):
    """An event that is no change: `data` as docs/webhooks.md has it, `organization` whom it is about."""

    organization: str | None = None
    data: dict[str, Any] = msgspec.field(default_factory=dict)


@schema.table(
    "deliveries",
    key=("organization", "hook", "id"),
    indexes={"due": ("organization", "hook", "due"), "age": ("moment",)},
)
class Delivery(Record, kw_only=True):
    """An event for a hook. `moment`, `by` and `n` name the audit record that tells the rest;
    where there is none, `announcement` does.

    `due` is the moment of the next try, in ISO 8601; None when there will be none. `status`,
    `took_ms`, `answer` and `error` are of the last one.
    """

    organization: str
    hook: str
    id: str
    event: str
    moment: str
    by: str
    n: str
    due: str | None = None
    attempts: int = 0
    tried_at: datetime | None = None
    status: int | None = None
    took_ms: int = 0
    answer: str = ""
    error: str | None = None
    announcement: Announcement | None = None


@schema.table("invitations", key=("organization", "address"), indexes={"token": ("token_hash",)})
class Invitation(Record, kw_only=True):
    """Somebody who is asked by mail to become a member; `address` is where the link was sent.

    `mailed`: whoever has the link reads mail at that address.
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
    created_at: datetime
    expires_at: datetime


@schema.table("expected_members", key=("organization", "who"))
class ExpectedMember(Record, kw_only=True):
    """Somebody without an account, by user name or address, who becomes a member with the first sign-in."""

    organization: str
    who: str
    role: str
    created_at: datetime


@schema.table("set_up_parts", key=("id", "n"))
class SetUpPart(Record, kw_only=True):
    """A part of a large set-up that is put down before it is switched on; `data` is encrypted."""

    id: str
    n: str
    data: bytes
    created_at: datetime


@schema.table("set_up_changes", key=("id",))
class SetUpChange(Record, kw_only=True):
    """A large set-up that is switched on, until all of it is made: by whom, and by which node."""

    id: str
    changes: int
    prune: bool
    username: str | None
    node: str
    moved_at: datetime


@schema.table("applied_files", key=("digest",))
class AppliedFile(Record, kw_only=True):
    """A content that HEXHUB_APPLY had once, by a keyed hash, and the node that applied it."""

    digest: str
    node: str
    applied_at: datetime


@schema.table("applied_parts", key=("id",))
class AppliedPart(Record, kw_only=True):
    """A part of the set-up that a file made (domain/hub_setup.py); `id` is a hash of kind and name."""

    id: str
    kind: str
    name: tuple[str, ...]
    applied_at: datetime
