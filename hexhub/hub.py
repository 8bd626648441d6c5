"""`Hub`: everything that a handler may use. Built once, in `node/app.py`."""

from __future__ import annotations

import asyncio
import secrets
from collections import Counter
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, fields
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hexhub.backup.schedule import Schedule
from hexhub.backup.write import Source
from hexhub.derived.invalidation import Memo, TopicCounters
from hexhub.domain import admission
from hexhub.domain.tokens import Mint
from hexhub.formats import sealed
from hexhub.formats.access_token import TokenKey
from hexhub.inspection import Inspection
from hexhub.limits.failed_attempts import FailedAttempts
from hexhub.limits.rate_limits import Limits
from hexhub.limits.retry_after import RetryAfter
from hexhub.mail import Sender
from hexhub.openid import Issuers
from hexhub.passwords import Passwords
from hexhub.provider import Provider
from hexhub.rendering import Rendering
from hexhub.repositories.filtered import FilteredRepositories
from hexhub.repositories.lock_check import LockCheck
from hexhub.repositories.merged import MergedRepository
from hexhub.repositories.mirror import Mirror
from hexhub.repositories.own import Own
from hexhub.repositories.pictures import Pictures
from hexhub.repositories.settings_override import SettingsOverride
from hexhub.search import Catalogue, DocsSearch
from hexhub.secret_scan import SecretSearch
from hexhub.storage import Storage
from hexhub.storage.memory import SmallBlobs
from hexhub.storage.spool import Spool
from hexhub.task_runner import TaskRunner
from hexhub.tasks.clock_skew import ClockSkew
from hexhub.tasks.garbage_collection import GarbageCollector
from hexhub.tasks.jobs import Jobs
from hexhub.tasks.storage_integrity import StorageIntegrity
from hexhub.tasks.usage_counters import UsageCounters
from hexhub.unpacked import Unpacked

if TYPE_CHECKING:
    from cluster import Node, Store
    from cluster.discovery import Peer


def utc_now() -> datetime:
    """The current time."""
    return datetime.now(UTC)  # noqa: TID251 - this is hub.now


@dataclass(kw_only=True)
class AccessSettings:
    """Settings about who may do what; they can change while the node runs."""

    anonymous_read: str = "true"
    registration_open: bool = False
    basic_auth: bool = True
    password_sign_in: bool = True
    """Whether passwords count. Without, people sign in at the provider, or by an operator's link."""
    require_two_factor: bool = False
    """Whether changes through the API need an account with a second factor."""
    confirm_addresses: bool = False
    """Whether a new address has to be verified; only where mail can be sent."""
    dependency_check: str = "upstream"
    client_documents: bool = True
    """Whether an application may be known by the document at its own address."""
    ca_file: Path | None = None
    """Additional certificate authorities for fetching those documents."""
    metrics: str = "open"
    """Who may read the metrics: `open` is everybody, `token`, `loopback`."""
    package_size: int = 16 << 20
    """Bytes that a package or an archive of documentation may have."""
    secret_scan: str = "warn"
    """What happens to a release with credentials in it, unless its organization says otherwise."""

    def take(self, other: AccessSettings) -> None:
        """Take the values of another one."""
        for each in fields(self):
            setattr(self, each.name, getattr(other, each.name))


@dataclass(frozen=True, slots=True)
class Logo:
    """The operator's picture; its address changes with its bytes."""

    address: str
    body: bytes
    content_type: str


@dataclass(kw_only=True)
class Branding:
    """What this hub calls itself on its pages; it can change while the node runs."""

    title: str = "HexHub"
    logo: Logo | None = None

    def take(self, other: Branding) -> None:
        """Take the values of another one."""
        self.title, self.logo = other.title, other.logo


@dataclass(kw_only=True)
class SetUpFile:
    """The file with the set-up of the hub that this node knows of, and what came of it."""

    path: Path | None = None
    prune: bool = False
    state: str = "it is not read yet"
    level: str = "note"
    """`ok`, `note` while somebody else has to do something, `bad`."""
    look: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the file is to be read again now."""
    reloads: int = 0

    def take(self, path: Path | None, *, prune: bool) -> None:
        """Go on with these settings."""
        self.path, self.prune = path, prune
        self.reloads += 1
        self.look.set()


@dataclass(frozen=True, slots=True)
class Reloaded:
    """Names of settings that were changed, and of those that need a restart."""

    changed: list[str]
    needs_restart: list[str]


@dataclass(frozen=True, kw_only=True)
class Hub:
    """One node, as handlers see it. `url` is the public base, without a slash at the end."""

    node: Node
    store: Store
    storage: Storage
    collector: GarbageCollector
    integrity: StorageIntegrity
    spool: Spool
    own: Own
    filtered: FilteredRepositories
    """Registry resources of organizations, without the releases that their rules block."""
    topics: TopicCounters
    package_objects: Memo[Any]
    """Packages as the API shows them, encoded."""
    mirror: Mirror | None = None
    """None without an upstream."""
    merged: MergedRepository | None = None
    """Packages published here and the upstream's in one repository; None without a mirror."""
    settings_override: SettingsOverride | None = None
    """Settings of the mirror that apply to all nodes; None without a mirror."""
    jobs: Jobs
    backups: Schedule | None = None
    """None: BACKUP_DIR is not set."""
    passwords: Passwords
    counters: UsageCounters
    clocks: ClockSkew | None = None
    """None without other members."""
    sender: Sender
    limits: Limits
    small_blobs: SmallBlobs
    unpacked: Unpacked
    rendering: Rendering
    secrets: SecretSearch
    """Finds credentials in packages."""
    inspection: Inspection
    pictures: Pictures
    """Pictures from other hosts, in READMEs."""
    issuers: Issuers
    """The keys of OpenID issuers, whose tokens CI jobs and sign-ins show."""
    provider: Provider
    """Where people sign in with their company's account, if the settings name it."""
    catalogue: Catalogue
    docs_search: DocsSearch
    unpacking: ThreadPoolExecutor
    """Threads for work on whole archives; few, so that memory and processors stay bounded."""
    attempts: FailedAttempts
    retry_after: RetryAfter
    token_key: TokenKey
    sealing_key: bytes
    """The key that encrypts the secrets of second factors."""
    hashing_key: bytes
    root: bytes = field(repr=False)
    """The root secret, for backups and for replacing it."""
    public_key_pem: bytes
    fingerprint: str
    url: str
    docs_host: str | None = None
    """The separate host of documentation, perhaps with a port."""
    access_settings: AccessSettings = field(default_factory=AccessSettings)
    branding: Branding = field(default_factory=Branding)
    set_up_file: SetUpFile = field(default_factory=SetUpFile)
    offline: bool = False
    webhook_hosts: frozenset[str] = frozenset()
    test_mode: bool = False
    first_run_token: str | None = None
    first_run_until: datetime | None = None
    now: Callable[[], datetime] = field(default=utc_now)
    find_peer: Callable[[str], Awaitable[Peer]]
    """Where `name@host[:port]` listens for members. Raises errors.Invalid."""
    assistants: Counter[str] = field(default_factory=Counter)
    """Requests of assistants, by what they call themselves."""
    stopping: asyncio.Event = field(default_factory=asyncio.Event)
    """Set shortly before this node stops accepting connections."""
    reopen: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when this node's tables were replaced: everything that uses them is then built again."""

    reload: Callable[[], Awaitable[Reloaded]] | None = None
    """Read the settings again. Raises errors.CannotStart; None: this hub was not started with any."""

    @cached_property
    def tasks(self) -> TaskRunner:
        """The supervisor of this node's background tasks."""
        # A former member leads an empty hub, whose backups would displace the cluster's.
        return TaskRunner(lambda: self.node.leading and not self.node.former_member)

    @property
    def anonymous_read(self) -> str:
        """`true`, `mirror` or `false`."""
        return self.access_settings.anonymous_read

    @property
    def admission_settings(self) -> admission.Settings:
        return admission.Settings(self.dependency_check, self.access_settings.secret_scan)

    @property
    def package_size(self) -> int:
        """Bytes that a package or an archive of documentation may have."""
        return self.access_settings.package_size

    @property
    def registration_open(self) -> bool:
        """Whether anybody may make an account, which has a password."""
        return self.access_settings.registration_open and self.password_sign_in

    @property
    def basic_auth(self) -> bool:
        return self.access_settings.basic_auth

    @property
    def password_sign_in(self) -> bool:
        return self.access_settings.password_sign_in

    @property
    def require_two_factor(self) -> bool:
        return self.access_settings.require_two_factor

    @property
    def confirm_addresses(self) -> bool:
        return self.access_settings.confirm_addresses

    @property
    def dependency_check(self) -> str:
        """`own`, `upstream` or `off`."""
        return self.access_settings.dependency_check

    @property
    def lock_check(self) -> LockCheck:
        """What is wrong with the releases of a lock file."""
        return LockCheck(self.store, self.filtered.rules, self.mirror)

    @property
    def api_url(self) -> str:
        return f"{self.url}/api"

    def backup_source(self) -> Source:
        """What a backup of this hub contains."""
        return Source(
            node=self.node,
            storage=self.storage,
            root=self.root,
            fingerprint=self.fingerprint,
            now=self.now,
        )

    def secret_hash(self, secret: str) -> str:
        """The hash by which the tables know the secret of a key or the token of a link."""
        return sealed.keyed_hash(self.hashing_key, secret)

    def new_secret(self) -> str:
        """A new API key: 16 random bytes as 32 hex digits."""
        return secrets.token_hex(16)

    def new_mint(self) -> Mint:
        """The random values and the key for a new pair of tokens."""
        return Mint(self.token_key, secrets.token_urlsafe(16), secrets.token_urlsafe(16))

    def new_token(self) -> str:
        """A new token for a link."""
        return secrets.token_urlsafe(32)
