"""`Hub`: the services and settings available to request handlers. Built in `node/app.py`."""

from __future__ import annotations

import asyncio
import secrets
from collections import Counter
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, fields, replace
from datetime import datetime
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hexhub.backup.archive.write import Source
from hexhub.backup.restoring import access as backup_access
from hexhub.backup.schedules.base import Schedule
from hexhub.clock import Clock
from hexhub.derived.audit_pages import AuditPages
from hexhub.derived.cluster_settings import ClusterSettings
from hexhub.derived.invalidation import Memo, TopicCounters
from hexhub.derived.member_summaries import MemberSummaries
from hexhub.derived.node_state import NodeState
from hexhub.derived.release_lists import ReleaseLists
from hexhub.domain.accounts import anonymous_access
from hexhub.domain.auth.tokens import TokenInputs
from hexhub.domain.operations import member_settings
from hexhub.domain.publishing import admission
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.formats.crypto import sealed
from hexhub.formats.crypto.access_token import TokenKey
from hexhub.formats.network.ip_addresses import Network
from hexhub.health.clock_skew import ClockSkew
from hexhub.health.member_health import MemberHealth
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.named_upstreams import NamedUpstreams
from hexhub.mirror.settings_override import SettingsOverride
from hexhub.mirror.sources.sources import Sources
from hexhub.monitoring.findings.results import Findings
from hexhub.monitoring.findings.runner import CheckRunner
from hexhub.runtime.burst import Burst
from hexhub.runtime.passwords import Passwords
from hexhub.runtime.retry_after import RetryAfter
from hexhub.runtime.task_runner import TaskRunner
from hexhub.sandbox.inspection.inspector import TarballInspector
from hexhub.sandbox.rendering.renderer import Renderer
from hexhub.sandbox.secret_scan.scanner import SecretScanner
from hexhub.schema import PUBLIC
from hexhub.services.garbage_collection.garbage_collection import GarbageCollector
from hexhub.services.integrity.storage_integrity import StorageIntegrity
from hexhub.services.jobs.jobs import Jobs
from hexhub.services.limits.failed_attempts import FailedAttempts
from hexhub.services.limits.rate_limits import Limits
from hexhub.services.mail import Sender
from hexhub.services.object_copying.storage_migration import StorageMigration
from hexhub.services.oidc.openid import Issuers
from hexhub.services.oidc.sso_client import Provider
from hexhub.services.repositories.filtered import FilteredRepositories
from hexhub.services.repositories.git_remotes import GitRemotes
from hexhub.services.repositories.hosted import HostedRegistry
from hexhub.services.repositories.image_proxy import ImageProxy
from hexhub.services.repositories.lock_check import LockCheck
from hexhub.services.repositories.merged import MergedRepository, ResignedRepositories
from hexhub.services.repositories.registry_key import RegistryKey
from hexhub.services.search import DocsSearch, PackageCatalog
from hexhub.services.usage.download_history import DownloadRecorder
from hexhub.services.usage.usage_counters import UsageCounters
from hexhub.storage import Storage
from hexhub.storage.caches.memory import SmallBlobs
from hexhub.storage.copying.backlog import Backlogs
from hexhub.storage.spool import Spool
from hexhub.storage.unpacked import PackCache
from hexhub.timings import Timings

if TYPE_CHECKING:
    from cluster import Node, Store
    from cluster.discovery import Peer


@dataclass(kw_only=True)
class AccessSettings:
    """Access control settings. Reloadable at runtime."""

    anonymous_read: str = "true"
    registration_open: bool = False
    basic_auth: bool = True
    password_sign_in: bool = True
    """If false, users sign in only through SSO or a link created by an operator."""
    require_two_factor: bool = False
    """Whether API writes require an account with two-factor authentication."""
    confirm_addresses: bool = False
    """Whether new email addresses must be verified. Requires email delivery."""
    dependency_check: str = "upstream"
    client_documents: bool = True
    """Whether OAuth clients may identify themselves with a client ID metadata document."""
    ca_file: Path | None = None
    """Additional certificate authorities for fetching those documents."""
    admin_api: bool = True
    admin_networks: tuple[Network, ...] = ()
    """The clients that may use the admin API. Empty allows all."""
    metrics: str = "open"
    """Access to `/metrics`: `open`, `token` or `loopback`."""
    package_size: int = 16 << 20
    """Size limit of a package or docs archive, in bytes."""
    secret_scan: str = "warn"
    """Default action for a release that contains credentials. Organizations can override it."""
    download_history_days: int = 90
    """Retention of the download history. 0 turns it off."""

    def update_from(self, other: AccessSettings) -> None:
        """Copy all values from `other` in place."""
        for each in fields(self):
            setattr(self, each.name, getattr(other, each.name))


@dataclass(frozen=True, slots=True)
class Logo:
    """A custom logo. Its URL changes with its content."""

    address: str
    body: bytes
    content_type: str


@dataclass(kw_only=True)
class Branding:
    """The title and logo of the web UI. Reloadable at runtime."""

    title: str = "HexHub"
    logo: Logo | None = None

    def update_from(self, other: Branding) -> None:
        """Copy all values from `other` in place."""
        self.title, self.logo = other.title, other.logo


@dataclass(kw_only=True)
class HubConfigFile:
    """The hub.yaml file that this node watches, and the result of applying it."""

    path: Path | None = None
    prune: bool = False
    state: str = "not read yet"
    level: str = "note"
    """`ok`, `note` (waiting for another node or a user) or `bad`."""
    look: asyncio.Event = field(default_factory=asyncio.Event)
    """Set to reread the file immediately."""
    reloads: int = 0

    def reconfigure(self, path: Path | None, *, prune: bool) -> None:
        """Apply reloaded settings and trigger a reread."""
        self.path, self.prune = path, prune
        self.reloads += 1
        self.look.set()


@dataclass(frozen=True, slots=True)
class ReloadResult:
    """Names of settings that were changed, and of those that need a restart."""

    changed: list[str]
    needs_restart: list[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class HubKeys:
    """Key material, loaded or derived at startup."""

    token_key: TokenKey
    sealing_key: bytes
    """The key that encrypts two-factor secrets."""
    hashing_key: bytes
    root: bytes = field(repr=False)
    """The root secret, needed for backups and rotation."""
    registry: RegistryKey

    @property
    def public_key_pem(self) -> bytes:
        """The registry's current public key. It changes with a rotation."""
        return self.registry.public.pem.encode()

    @property
    def fingerprint(self) -> str:
        """The fingerprint of the registry's current public key."""
        return self.registry.public.fingerprint


@dataclass(frozen=True, slots=True, kw_only=True)
class Sandbox:
    """Worker processes for untrusted content."""

    rendering: Renderer
    secret_scan: SecretScanner
    """Finds credentials in packages."""
    inspection: TarballInspector


@dataclass(frozen=True, slots=True, kw_only=True)
class Registry:
    """The sources of signed registry files and API package objects."""

    hosted: HostedRegistry
    filtered: FilteredRepositories
    """Registry resources of organizations, without the releases that their rules block."""
    merged: MergedRepository | None = None
    """Hosted and upstream packages in one repository; None without a mirror."""
    resigned: ResignedRepositories
    package_objects: Memo[Any]
    """Cache of encoded API package objects."""
    settings_override: SettingsOverride
    """The settings that all mirrors share."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileServices:
    """Services around the object storage."""

    spool: Spool
    small_blobs: SmallBlobs
    unpacked: PackCache
    git: GitRemotes
    unpacking: ThreadPoolExecutor
    """Thread pool for archive processing. Small, to bound memory and CPU use."""
    collector: GarbageCollector
    integrity: StorageIntegrity
    migration: StorageMigration | None = None
    """Also verifies that the members share their storage. None without a cluster port."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Search:
    """The search indexes of this node."""

    packages: PackageCatalog
    docs: DocsSearch


@dataclass(frozen=True, slots=True, kw_only=True)
class Authentication:
    """Services that verify credentials."""

    passwords: Passwords
    attempts: FailedAttempts
    issuers: Issuers
    """Signing keys of OIDC issuers, for trusted publishing and SSO."""
    sso: Provider
    """Client of the SSO identity provider, if one is configured."""


@dataclass(frozen=True, kw_only=True)
class Hub:
    """The services of one node. `url` is the public base URL, without a trailing slash."""

    node: Node
    state: NodeState
    health: MemberHealth
    findings: Findings
    checks: CheckRunner
    settings: ClusterSettings
    store: Store
    storage: Storage
    keys: HubKeys
    sandbox: Sandbox
    registry: Registry
    files: FileServices
    search: Search
    auth: Authentication
    topics: TopicCounters
    releases: ReleaseLists
    members: MemberSummaries
    mirror: Mirror | None = None
    """The public upstream's mirror; None if it is disabled."""
    upstreams: NamedUpstreams
    sources: Sources
    jobs: Jobs
    backups: Schedule | None = None
    """None: BACKUP_DIR is not set."""
    counters: UsageCounters
    download_history: DownloadRecorder
    backlogs: Backlogs
    burst: Burst
    clocks: ClockSkew | None = None
    """None without other members."""
    sender: Sender
    limits: Limits
    pictures: ImageProxy
    """Proxy for external README images."""
    retry_after: RetryAfter
    url: str
    alternate_urls: tuple[str, ...] = ()
    docs_host: str | None = None
    """The separate documentation host, with an optional port."""
    access_settings: AccessSettings = field(default_factory=AccessSettings)
    branding: Branding = field(default_factory=Branding)
    config_file: HubConfigFile = field(default_factory=HubConfigFile)
    offline: bool = False
    webhook_hosts: frozenset[str] = frozenset()
    replica_max_stale_s: int = 0
    """The staleness at which a read replica fails `/health/read`; 0 is unlimited."""
    test_mode: bool = False
    first_run_token: str | None = None
    clock: Clock
    find_peer: Callable[[str], Awaitable[Peer]]
    """Resolves `name@host[:port]` to a member's cluster address. Raises errors.Invalid."""
    assistants: Counter[str] = field(default_factory=Counter)
    """MCP requests by client name."""
    leaving: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held by a `leave` that has passed its checks. The node is drained meanwhile."""
    stopping: asyncio.Event = field(default_factory=asyncio.Event)
    """Set shortly before this node stops accepting connections."""
    reopen: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when this node's database was replaced, to rebuild all services that use it."""

    reload: Callable[[], Awaitable[ReloadResult]] | None = None
    """Reloads settings. Raises errors.CannotStart. None if there is no source to reload from."""

    def now(self) -> datetime:
        """The current time."""
        return self.clock.now()

    @property
    def timings(self) -> Timings:
        """The timeouts of real I/O."""
        return self.clock.timings

    @cached_property
    def audit_pages(self) -> AuditPages:
        """Reads the audit logs by page number."""
        return AuditPages(self.store)

    @cached_property
    def tasks(self) -> TaskRunner:
        """The supervisor of this node's background tasks."""
        return TaskRunner(lambda: self.node.leading, self.clock, is_allowed=self.state.allows)

    @property
    def anonymous(self) -> anonymous_access.AnonymousAccess:
        """The read access of callers without credentials."""
        access = anonymous_access.BY_SETTING[self.access_settings.anonymous_read]
        return replace(access, reads_addresses=True) if self.test_mode else access

    @property
    def admission_settings(self) -> admission.Settings:
        """The dependency check and secret scan settings that apply to new releases."""
        return admission.Settings(
            self.dependency_check,
            self.access_settings.secret_scan,
            protects_private_names=not self.test_mode,
        )

    @property
    def package_size(self) -> int:
        """Size limit of a package or docs archive, in bytes."""
        return self.access_settings.package_size

    @property
    def registration_open(self) -> bool:
        """Whether users can sign up. Requires password sign-in."""
        return self.access_settings.registration_open and self.password_sign_in

    @property
    def basic_auth(self) -> bool:
        """Whether the API accepts HTTP Basic authentication with a password."""
        return self.access_settings.basic_auth

    @property
    def password_sign_in(self) -> bool:
        """Whether users may sign in with a password."""
        return self.access_settings.password_sign_in

    @property
    def require_two_factor(self) -> bool:
        """Whether the hub requires two-factor authentication."""
        return self.access_settings.require_two_factor

    @property
    def confirm_addresses(self) -> bool:
        """Whether users must verify their email addresses."""
        return self.access_settings.confirm_addresses

    @property
    def dependency_check(self) -> str:
        """The setting for validating dependencies on publish: `own`, `upstream` or `off`."""
        return self.access_settings.dependency_check

    @property
    def lock_check(self) -> LockCheck:
        """A new lock file checker, with an empty cache."""
        rules = self.registry.filtered.rules
        return LockCheck(self.store, rules, self.upstreams, self.sources, self.timings, self.url)

    @property
    def api_url(self) -> str:
        """The public base URL of the HTTP API."""
        return f"{self.url}/api"

    def source_of(self, repository: str, name: str) -> PackageSource:
        """Return the source of a name in `hexpm` or an organization's repository. Thread-safe."""
        if repository != PUBLIC or self.mirror is None:
            return PackageSource.HOSTED
        return self.mirror.names.source(name)

    def backup_source(self) -> Source:
        """Return the inputs for a backup of this hub."""
        fill = self.mirror.offline_fill if self.mirror else None
        return Source(
            node=self.node,
            storage=self.storage,
            root=self.keys.root,
            fingerprint=self.keys.fingerprint,
            clock=self.clock,
            access=self._describe_access,
            longest_retention=self.settings.longest_retention,
            prepare=fill.update if fill and fill.is_offline else None,
        )

    def _describe_access(self) -> dict[str, str]:
        """A restore leaves one member, so it is compared with the strictest values of all."""
        strictest = member_settings.strictest_values(
            self.settings.published(), self.settings.member
        )
        return backup_access.describe(self.access_settings, None) | strictest

    def secret_hash(self, secret: str) -> str:
        """Return the keyed hash under which an API key or link token is stored."""
        return sealed.keyed_hash(self.keys.hashing_key, secret)

    def new_secret(self) -> str:
        """A new API key: 16 random bytes as 32 hex digits."""
        return secrets.token_hex(16)

    def new_mint(self) -> TokenInputs:
        """Return the signing key and fresh random values for an access and refresh token pair."""
        return TokenInputs(
            self.keys.token_key, secrets.token_urlsafe(16), secrets.token_urlsafe(16)
        )

    def new_token(self) -> str:
        """A new token for a link."""
        return secrets.token_urlsafe(32)
