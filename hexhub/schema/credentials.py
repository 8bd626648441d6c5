"""Tables for API keys, sessions and OAuth."""

from __future__ import annotations

from datetime import UTC, datetime

from cluster import Record
from hexhub.formats.text.accounts import Account
from hexhub.schema.access_types import StoredDomain
from hexhub.schema.base import Value, schema
from hexhub.schema.jobs import Author


class Permission(Value, kw_only=True):
    """A permission of an API key, optionally limited to one resource."""

    domain: StoredDomain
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


@schema.table(
    "keys",
    key=("lookup",),
    indexes={"owner": ("owner", "name"), "grant": ("grantor",), "active": ("owner", "expiry")},
)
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
    restricted_event: tuple[str, str] | None = None
    """The claim and value of a CI event that a publisher must name to grant more than fetching."""
    generation: int = 0
    """The owner's `Revocations.generation` when the key was issued or last gained a permission."""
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
        delegated = Account(creator).user and creator != self.owner
        active = self.provenance is None and not self.revoked(self.updated_at)
        return creator if delegated and active else None

    @property
    def expiry(self) -> str | None:
        """When the key expires, in sort order. None for a revoked key."""
        if self.revoke_at is None:
            return "never"
        return None if self.revoked(self.updated_at) else self.format_expiry(self.revoke_at)

    @staticmethod
    def format_expiry(moment: datetime) -> str:
        """Format a time for comparison with `expiry`."""
        return moment.astimezone(UTC).isoformat(timespec="microseconds")


class Revocation(Value, kw_only=True):
    """A change to all credentials with a lower generation.

    domain/accounts/effective_credentials.py defines each `kind` and its `resource`.
    """

    generation: int
    kind: str
    resource: str = ""
    at: datetime
    author: Author | None = None
    """If set, each revoked key gets an audit record."""


@schema.table("revocations", key=("owner",))
class Revocations(Record, kw_only=True):
    """The revocations of an owner with many credentials, until each credential is rewritten."""

    owner: str
    generation: int = 0
    pending: tuple[Revocation, ...] = ()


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
    round_trip_at: datetime | None = None
    """When a provider that reports no authentication time last confirmed its own session."""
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
    generation: int = 0
    """The owner's `Revocations.generation` when the token was issued."""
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
