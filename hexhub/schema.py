"""All HexHub tables, with their keys and indexes.

Table and field names are a storage format. Give a new field a default, and never change the name,
meaning or type of an existing one. Times are timezone-aware UTC datetimes. Checksums are 32 raw
bytes. `domain/cascade/table_lifecycles.py` declares how the rows of each table are deleted.
"""

from __future__ import annotations

import hashlib
from datetime import datetime
from typing import Any, dataclass_transform

import msgspec

from cluster import Record, Schema

schema = Schema(number=4)

PUBLIC = "hexpm"
"""The name of the public repository. Every other repository is an organization's."""


@dataclass_transform(frozen_default=True, field_specifiers=(msgspec.field,))
class Value(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Base class of values that are nested in a record."""


# --- Users and organizations ---


class Email(Value, kw_only=True):
    address: str
    verified: bool = False
    primary: bool = False
    public: bool = False


@schema.table("users", key=("username",), indexes={"email": ("verified_addresses",)})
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


# --- API keys, sessions and OAuth ---


class Permission(Value, kw_only=True):
    """A permission of an API key, optionally limited to one resource."""

    domain: str
    resource: str | None = None


class Provenance(Value, kw_only=True):
    """How a release was published.

    `kind` is `ci`, or the type of credential that `by` used: `key`, `oauth` or `password`. The
    other fields come from a CI job's token, in the format of `issuer_kind`.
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
    """The CI system's username for the user who started the run."""
    started_by_id: str | None = None
    started_by_email: str | None = None


@schema.table("keys", key=("lookup",), indexes={"owner": ("owner", "name"), "grant": ("grantor",)})
class Key(Record, kw_only=True):
    """An API key. Only a keyed hash of the secret is stored, split into lookup and verifier.

    `owner` is `user:NAME` or `org:NAME`. `made_by` is `user:NAME` or `operator`; it is empty if the
    creator is unknown, and None in rows written by the first release. `narrowed` marks a key that
    recently administered its organization and lost that permission in an upgrade
    (domain/accounts/organization_keys.py).
    """

    lookup: str
    verifier: str
    owner: str
    name: str
    permissions: tuple[Permission, ...]
    made_by: str | None = None
    narrowed: bool = False
    provenance: Provenance | None = None
    """The CI job that the key was issued to (domain/trusted_publishing/publishers.py), if any."""
    publishers: tuple[str, ...] = ()
    """For a CI job's key, the publishers that matched, as `repository/package/id`."""
    revoke_at: datetime | None = None
    created_at: datetime
    updated_at: datetime

    def revoked(self, now: datetime) -> bool:
        """Whether the key is expired or revoked.

        A revocation also applies on a node whose clock is behind.
        """
        end = self.revoke_at
        return end is not None and (end <= now or end <= self.updated_at)

    @property
    def grantor(self) -> str | None:
        """The user who created this key for another owner. None for a revoked key or a CI job's."""
        creator = self.made_by or ""
        delegated = creator.startswith("user:") and creator != self.owner
        active = self.provenance is None and not self.revoked(self.updated_at)
        return creator if delegated and active else None


@schema.table("key_uses", key=("lookup",))
class KeyUse(Record, kw_only=True):
    """The last use of an API key. A separate row, so that recording it never conflicts."""

    lookup: str
    used_at: datetime
    ip: str
    user_agent: str


@schema.table("links", key=("token_hash",), indexes={"user": ("username", "purpose", "token_hash")})
class Link(Record, kw_only=True):
    """A one-time link issued to a user.

    `purpose` is `password` (set a password), `email` (verify `address`), `two_factor` (complete a
    sign-in) or `confirm` (reauthenticate).
    """

    token_hash: str
    purpose: str
    username: str
    address: str | None = None
    provider_session: str | None = None
    """Copied to `Session.provider_session` when the sign-in completes."""
    created_by: str = ""
    """The administrator who received the link. Empty if it was sent to the user, or unknown."""
    created_at: datetime | None = None
    expires_at: datetime


@schema.table("sessions", key=("id",), indexes={"owner": ("owner", "id")})
class Session(Record, kw_only=True):
    """A sign-in session. `kind` is `browser` or `oauth`.

    `owner` is `user:NAME`. Only a keyed hash of a browser's cookie is stored, split into `id` and
    `verifier`. `confirmed_at` is when the user last authenticated.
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
    """The SSO provider's session ID (`sid`). Empty if the provider sent none."""
    created_at: datetime
    confirmed_at: datetime
    expires_at: datetime


@schema.table("session_uses", key=("session",))
class SessionUse(Record, kw_only=True):
    """The last use of a session. A separate row, so that recording it never conflicts."""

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
    """An OAuth access token and its optional refresh token.

    `granted` holds the approved scopes, and `scopes` their expansion when the token was issued.
    `key` is the lookup of the API key that was exchanged for the token. Revoking that key
    invalidates the token.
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
    """A device authorization request (RFC 8628).

    `state` is `pending`, `approved` or `denied`. The device code is derived from `nonce`.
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
    """A single-use OAuth authorization code with a PKCE challenge (RFC 7636)."""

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
    """A registered OAuth client. Only confidential clients have a `secret_hash`."""

    client_id: str
    name: str
    secret_hash: str | None = None
    grants: tuple[str, ...] = ()
    redirect_uris: tuple[str, ...] = ()
    scopes: tuple[str, ...] = ()
    created_by: str = ""
    created_at: datetime | None = None


# --- Single sign-on and group mappings ---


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
    """Grants a role to the members of an identity provider group.

    An empty `organization` makes them hub administrators.
    """

    group: str
    organization: str = ""
    role: str = "admin"
    created_at: datetime


@schema.table("user_groups", key=("username", "source"))
class UserGroups(Record, kw_only=True):
    """A user's groups according to one source: `oidc` or `scim`.

    The source `scim_removed` has only `removed` (domain/sso/removed_groups.py).
    """

    username: str
    source: str
    groups: tuple[str, ...] = ()
    removed: dict[str, datetime] = msgspec.field(default_factory=dict)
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


# --- SCIM provisioning ---


def digest(text: str) -> str:
    """Hash a string that may exceed the key size limit, for use in an index."""
    return hashlib.sha256(text.encode()).hexdigest()


@schema.table("scim_users", key=("id",), indexes={"name": ("named",), "external": ("external",)})
class ScimUser(Record, kw_only=True):
    """A user provisioned through SCIM. `ScimAccount` maps it to an account.

    `attributes` holds the remaining attributes under their SCIM names.
    """

    id: str
    user_name: str
    external_id: str | None = None
    active: bool | None = None
    """The value that the directory sent. Only False deactivates the user."""
    attributes: dict[str, Any] = msgspec.field(default_factory=dict)
    version: int = 1
    created_at: datetime
    updated_at: datetime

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


# --- Account security ---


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


# --- Packages and releases ---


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
    """A package in a repository.

    `clash` records whether the upstream has the same name: `none`, `unchecked` or `exists`.
    """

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
        """Sparse index value: None for a package without a name clash."""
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
    """None for imported releases, and for those that predate provenance."""
    brought_back: bool = False
    """Whether the release was restored, which exempts it from retention policies."""
    created_at: datetime
    updated_at: datetime

    @property
    def has_docs(self) -> bool:
        return self.docs_checksum is not None

    @property
    def required(self) -> tuple[str, ...]:
        """`repository/package` of each requirement, for the index of dependents."""
        return tuple(f"{r.repository}/{r.package}" for r in self.requirements)


@schema.table(
    "owners",
    key=("repository", "package", "username"),
    indexes={"user": ("username", "repository", "package")},
)
class Owner(Record, kw_only=True):
    """An owner of a package. `username` may be an organization's name.

    `level` is `full` or `maintainer`.
    """

    repository: str
    package: str
    username: str
    level: str = "full"


# --- Trusted publishing ---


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
    "publishers", key=("repository", "package", "id"), indexes={"job": ("issuer", "about")}
)
class Publisher(Record, kw_only=True):
    """A trusted publisher: the claims that a CI job's token must have to publish a package.

    `pinned` holds the source repository's IDs, recorded at first use. `acts_for` owns the keys
    issued to jobs, and is empty until a public package exists. `fetches` lists the organizations
    that jobs may fetch from.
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
        """The source repository, to look up a job's publishers. Empty for a generic issuer."""
        name = {"gitlab": "project_path", "generic": ""}.get(self.kind, "repository")
        return self.claims.get(name, "").casefold()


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
    """A CI token that was already exchanged, stored until it expires to prevent replay."""

    id: str
    expires_at: datetime


# --- Download counts, audit log, email queue and network rules ---


@schema.table("downloads", key=("repository", "package", "version", "day"))
class Downloads(Record, kw_only=True):
    """The download count of a release on one day (`YYYY-MM-DD`, UTC)."""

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
    """An audit log entry, immutable once sealed.

    `by` is the actor. `key` is an API key's name or `oauth:CLIENT`, and None for a password, a
    browser session or the operator. `moment` is ISO 8601 with microseconds, and `n` numbers one
    actor's records with the same timestamp. `place`, `previous` and `hash` link the record into the
    hash chain, and are None until it is sealed (domain/core/audit.py).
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
        """Sparse index value: set until the record is appended to the hash chain."""
        return "yes" if self.place is None else None

    @property
    def link(self) -> str | None:
        """Sparse index value: the zero-padded position in the hash chain, or None."""
        return None if self.place is None else f"{self.place:012d}"


@schema.table("mails", key=("moment", "to", "n"), indexes={"due": ("due",)})
class Mail(Record, kw_only=True):
    """An email that is queued, sent (`sent_at`) or failed (`error`).

    `due` is the time of the next attempt in ISO 8601, or None if there will be none.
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
    """The recipient's account, if any."""


@schema.table("networks", key=("network",))
class KnownNetwork(Record, kw_only=True):
    """An access rule for an IP network. `rule` is `blocked` or `unlimited` (no rate limits)."""

    network: str
    rule: str
    reason: str = ""
    created_at: datetime


# --- Security advisories ---


class AdvisoryRange(Value, kw_only=True):
    """Versions from `introduced` (None: all) to `fixed` (exclusive) or `last` (inclusive)."""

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
    """A security advisory imported from an OSV export."""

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
        """Index values: `repository/package` of each affected package."""
        return tuple(f"{one.repository}/{one.package}" for one in self.affected)


# --- Projects and their lock files ---


class LockChange(Value, kw_only=True):
    """A package whose version changed between two lock files. None means absent."""

    package: str
    before: str | None = None
    after: str | None = None


@schema.table("project_locks", key=("organization", "project", "ref"))
class ProjectLock(Record, kw_only=True):
    """The current lock file of one branch of a project.

    `upload` identifies its `ProjectRelease` and `ProjectFile` rows. `sees` lists the other
    organizations in the lock file that the uploader has access to.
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
    """Non-Hex dependencies, as `name (git)`."""
    changes: tuple[LockChange, ...] = ()
    sees: tuple[str, ...] = ()
    uploaded_by: str
    uploaded_at: datetime
    changed_at: datetime
    created_at: datetime
    unreadable: tuple[str, ...] = ()
    """Repositories that made the upload's check incomplete; at most 200."""


@schema.table(
    "project_releases",
    key=("organization", "project", "upload", "n"),
    indexes={"package": ("used",)},
)
class ProjectRelease(Record, kw_only=True):
    """A release in a lock file. Valid only while `ProjectLock.upload` of its `ref` matches."""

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
        """Index value: `repository/package` of the locked release."""
        return f"{self.repository}/{self.package}"


@schema.table("project_files", key=("organization", "project", "upload", "n"))
class ProjectFile(Record, kw_only=True):
    """A chunk of the compressed original lock file."""

    organization: str
    project: str
    upload: str
    n: str
    data: bytes


@schema.table("project_leftovers", key=("organization", "project", "upload"))
class ProjectLeftover(Record, kw_only=True):
    """An incomplete or superseded upload whose rows must be deleted."""

    organization: str
    project: str
    upload: str
    since: datetime


class DayFindings(Value, kw_only=True):
    """The number of locked releases with findings on one day, by their highest severity."""

    day: str
    critical: int = 0
    high: int = 0
    medium: int = 0
    low: int = 0


@schema.table("project_findings", key=("organization", "project", "ref"))
class ProjectFindings(Record, kw_only=True):
    """The latest findings for a lock file, stored so that only new ones trigger alerts.

    `known` holds the finding keys of `domain/projects/project_alerts.py`. `days` is sorted oldest first.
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
    """Findings queued for a user's next digest email, which is sent at most once a day."""

    username: str
    waiting: tuple[str, ...] = ()
    more: int = 0
    sent_at: datetime | None = None


# --- Dependency policies and quotas ---


class PolicyOverride(Value, kw_only=True):
    """An exception to a dependency policy.

    `action` and `retirement_reason` are lowercase member names of `OverrideAction` and
    `RetirementReason` in `formats.registry`.
    """

    action: str
    package: str
    requirement: str | None = None
    advisory_id: str | None = None
    retirement_reason: str | None = None
    comment: str | None = None


class PolicyRules(Value, kw_only=True):
    """A dependency policy's rules for one repository."""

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
    """A repository's limits (None: unlimited) and its current usage."""

    repository: str
    bytes: int | None = None
    packages: int | None = None
    used_bytes: int = 0
    used_packages: int = 0
    updated_at: datetime


# --- Removals, short URLs and hub-wide settings ---


@schema.table("removed", key=("repository", "package", "version"))
class Removed(Record, kw_only=True):
    """A removed release, which cannot be published again. `version` is empty for a package."""

    repository: str
    package: str
    version: str = ""
    reason: str = ""
    objects: tuple[bytes, ...] = ()
    """Checksums of the objects that every node must delete."""
    removed_at: datetime


@schema.table("short_urls", key=("code",), indexes={"digest": ("digest",)})
class ShortUrl(Record, kw_only=True):
    """A short code for a URL. `digest` is the URL's SHA-256 in hex."""

    code: str
    url: str
    digest: str
    created_at: datetime


@schema.table("settings", key=("name",))
class Setting(Record, kw_only=True):
    """A hub-wide value, such as the encrypted signing key."""

    name: str
    value: bytes


# --- Mirror cache and release rules ---


@schema.table("kept", key=("path",))
class CachedFile(Record, kw_only=True):
    """A verified, cached copy of an upstream file. `checksum` identifies it in storage.

    `path` is relative to the upstream repository, or starts with `installs/` or `api/`.
    `fetched_at` is when this content was downloaded. For a tarball, `removed_at` is when its
    release disappeared from the upstream registry.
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
    """A rule that allows or blocks releases.

    `kind` is `allow`, `deny`, `cooldown`, `retired`, `advisory` or `licence`. `pattern` is a
    package name with `*` wildcards, and `requirement` limits the rule to some versions. `value` is
    the cooldown in seconds, the minimum advisory severity, or `deny` or `allow` and a license.
    """

    repository: str
    id: str
    kind: str
    pattern: str = "*"
    requirement: str | None = None
    value: str | None = None
    created_at: datetime


# --- Secret scanning, approvals and retention ---


class SecretFinding(Value, kw_only=True):
    """The location and type of a possible secret. Its value is never stored.

    `line` is 0 if the file was flagged by its name.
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
    """The result of scanning the tarball with this `checksum` for secrets.

    `ignore` lists the exempt file patterns, and `ignored` is the number of matches. `why_not` is
    the reason why the scan did not complete.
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
        """Sparse index value: set if the scan has findings or is incomplete."""
        return "yes" if self.found or self.why_not else None


@schema.table("publishing_rules", key=("repository", "package"))
class PublishingRules(Record, kw_only=True):
    """The publishing protections of a repository or, with `package`, of one package.

    `secret_scan` is `warn`, `block`, `off`, or None for the hub's default. `approvals` is the
    number of required approvals. `agreed` lists the users who voted to lower it to `lower_to`.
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
    require_ci_mapping: bool = False
    """Whether approving a CI run's release requires that its starter is identified."""
    preconfigured: bool = False
    """Set by the operator before the public package existed, so its first owner inherits it."""


@schema.table("staged", key=("repository", "package", "version"))
class StagedRelease(Record, kw_only=True):
    """A release that is awaiting approval. `release` and `meta` are the values to publish.

    `needed` is the number of approvals required at submission. `closed_to` lists the users who may
    not approve, and `started_by` adds one by CI username.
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
    starters: dict[str, str] = msgspec.field(default_factory=dict)
    """The accounts that CI logins were mapped to at staging (domain/publishing/ci_starters.py)."""
    secrets: SecretScan | None = None
    docs_only: bool = False
    """The release is published, and only its new docs wait for approval."""
    docs_uploader: str | None = None
    docs_provenance: Provenance | None = None
    staged_at: datetime


@schema.table("retentions", key=("repository", "package"))
class Retention(Record, kw_only=True):
    """The retention policy of a repository or, with `package`, of one package.

    Releases beyond the newest `keep` expire once they are older than `keep_days`. `only` is
    `prerelease`, `all` or `none`.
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
    """A release that a retention policy deleted, and that can still be restored."""

    repository: str
    package: str
    version: str
    release: Release
    expired_at: datetime


# --- Administrative jobs ---


@schema.table("jobs", key=("id",))
class Job(Record, kw_only=True):
    """A background job started by an administrator. IDs sort by start time.

    `state` is `running`, `done`, `failed` or `stopped`. Progress is `done` of `total` (None:
    unknown) in `unit`, which is `bytes` or a noun. `said` summarizes the result, and `notes` holds
    progress messages. `seen_at` is the node's last heartbeat. `stop` requests cancellation.

    `key` is a keyed hash of the request that started the job, so that a retry finds it. `command`
    marks an operator request that runs as a job, and `read_only` one that `admin:read` permits.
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
    stoppable: bool = True
    key: str = ""
    command: bool = False
    read_only: bool = False
    started_at: datetime
    seen_at: datetime
    ended_at: datetime | None = None


# --- Dependency confusion protection ---


@schema.table("reserved_names", key=("pattern",))
class ReservedName(Record, kw_only=True):
    """A pattern, with `*` wildcards, of names that are never requested from the upstream."""

    pattern: str
    created_at: datetime


@schema.table("allowed_names", key=("name", "repository"))
class AllowedName(Record, kw_only=True):
    """The operator's decision about a name that exists both here and at the upstream.

    `wins` selects the package that the public repository serves: `own` or `upstream`.
    """

    name: str
    repository: str
    wins: str = "own"
    created_at: datetime


# --- Webhooks ---


@schema.table("hooks", key=("organization", "id"))
class Hook(Record, kw_only=True):
    """A webhook of an organization or, if `organization` is empty, of the whole hub.

    `url` and `secrets` are encrypted, and `address` is the redacted URL for display. The first
    secret is current; the previous one also signs until `old_until`. `off` is the reason why the
    webhook is disabled. `name` identifies it in hub.yaml, and `url_from` and `secret_from` record
    where that file reads its secrets from.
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
    """The payload of an event that has no audit record. See docs/webhooks.md for `data`."""

    organization: str | None = None
    data: dict[str, Any] = msgspec.field(default_factory=dict)


@schema.table(
    "deliveries",
    key=("organization", "hook", "id"),
    indexes={"due": ("organization", "hook", "due"), "age": ("moment",)},
)
class Delivery(Record, kw_only=True):
    """The delivery of one event to one webhook.

    The payload is in `announcement`, or else in the audit record keyed by `moment`, `by` and `n`.
    `due` is the time of the next attempt in ISO 8601, or None if there will be none. `status`,
    `took_ms`, `answer` (the response body) and `error` describe the last attempt.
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


# --- Invitations and pending members ---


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


# --- Declarative configuration (hub.yaml) ---


@schema.table("set_up_parts", key=("id", "n"))
class SetUpPart(Record, kw_only=True):
    """An encrypted chunk of a large configuration, staged before it is applied."""

    id: str
    n: str
    data: bytes
    created_at: datetime


@schema.table("set_up_changes", key=("id",))
class SetUpChange(Record, kw_only=True):
    """A large apply in progress, with the user who started it and the node that runs it."""

    id: str
    changes: int
    prune: bool
    username: str | None
    node: str
    moved_at: datetime


@schema.table("applied_files", key=("digest",))
class AppliedFile(Record, kw_only=True):
    """A keyed hash of applied HEXHUB_APPLY content, and the node that applied it."""

    digest: str
    node: str
    applied_at: datetime


@schema.table("applied_parts", key=("id",))
class AppliedPart(Record, kw_only=True):
    """An item managed by hub.yaml (domain/hub_config/hub_config.py). `id` is a hash of kind and name."""

    id: str
    kind: str
    name: tuple[str, ...]
    applied_at: datetime
