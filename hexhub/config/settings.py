"""Declares every setting: name, default, type, scope, unit and description.

A field's name in upper case is the setting's name: `port` is `HEXHUB_PORT`, and `PORT` where the
bare form is allowed. `load` fills the fields in declaration order, so a default may depend on
the settings above it.
"""

# ruff: noqa: RUF009  (_setting makes a field, as dataclasses.field does)

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import Field, dataclass, field, fields
from datetime import timedelta
from pathlib import Path
from typing import Any, Literal
from urllib.parse import urlsplit

from hexhub.config import values as v
from hexhub.config.values import Network, Secret
from hexhub.formats.configuration.rate_limits import RateLimits
from hexhub.formats.configuration.s3_url import S3Url
from hexhub.formats.configuration.upstream_options import VerifyMode
from hexhub.formats.network import ip_addresses
from hexhub.formats.text.spelling import suggestion

Known = Mapping[str, Any]
Scope = Literal["node", "cluster", "voters", "each member", "each voter", "enforced"]
"""What a cluster's members must have in common.

`cluster` and `voters` need equal values. With `each member` and `each voter`, all or none set a
value, which may differ. `enforced` settings are verified by the handshake or the storage check.
"""


@dataclass(frozen=True, slots=True)
class Declaration:
    """A setting's parser, default and documentation.

    `default` receives the earlier settings and `checkout`. `default_text` describes a computed
    default. With `bare`, the name also works without `HEXHUB_`. `older` lists legacy names, which
    have lower precedence.
    """

    parse: Callable[[str], object]
    meaning: str
    default: Callable[[Known], object]
    default_text: str
    unit: str
    bare: bool
    older: tuple[str, ...]
    secret: bool
    live: bool
    """Whether the setting can be reloaded (`hexhub config reload`, SIGHUP)."""
    scope: Scope

    @property
    def is_compared(self) -> bool:
        """Whether the members of a cluster publish and compare the setting."""
        return self.scope not in ("node", "enforced")

    def variable_name(self, field: str) -> str:
        """Return the setting's environment variable name."""
        return field.upper() if self.bare else f"HEXHUB_{field.upper()}"


def _setting(
    parse: Callable[[str], object],
    default: object,
    meaning: str,
    *,
    scope: Scope,
    shown: str | None = None,
    unit: str = "",
    bare: bool = True,
    older: tuple[str, ...] = (),
    secret: bool = False,
    live: bool = False,
) -> Any:
    """Declare a Config field. A callable `default` is computed, and `shown` describes it."""
    computed = default if callable(default) else lambda known: default
    words = format_value(default) if shown is None else shown
    if isinstance(parse, v.Choice):
        meaning += f" ({', '.join(parse.words)})"
    declared = Declaration(parse, meaning, computed, words, unit, bare, older, secret, live, scope)
    return field(metadata={"declared": declared})


def format_value(value: object) -> str:
    """Format a value in settings syntax, masking secrets."""
    if value is None:
        return ""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, tuple):
        return ", ".join(str(item) for item in value)
    return str(value)


def _unless_testing(usual: object, testing: object) -> Callable[[Known], object]:
    """Return a default that differs in test mode."""
    return lambda known: testing if known["hex_test_mode"] else usual


def _public_url(known: Known) -> str:
    if known["phx_host"]:
        return f"https://{known['phx_host']}"
    scheme = "https" if known["tls_cert"] else "http"
    return f"{scheme}://localhost:{known['port']}"


def _discovery(known: Known) -> str:
    if known["cluster_nodes"]:
        return "nodes"
    return "dns" if known["cluster_dns_hostname"] else "mdns"


def _expect(known: Known) -> int:
    names = {member.partition("@")[0] for member in known["cluster_nodes"]}
    return len(names | {known["node_name"]}) if names else 3


def _compared_settings(text: str) -> tuple[str, ...]:
    """Parse the names of settings that members compare, in any spelling, into variable names."""
    compared = {name: each for name, each in declared().items() if each.is_compared}
    names = [each.removeprefix("hexhub_") for each in text.lower().replace(",", " ").split()]
    for name in names:
        if name not in compared:
            raise ValueError(f"must list settings that members compare{suggestion(name, compared)}")
    return tuple(compared[name].variable_name(name) for name in names)


SETTINGS_FILE = "hexhub.toml"
"""The name of the default settings file, which `hexhub config init` creates."""


def is_hexpm(url: str) -> bool:
    """Whether the URL is hex.pm, which has separate service hosts and a built-in public key."""
    return urlsplit(url).hostname in ("hex.pm", "www.hex.pm")


def _of_upstream(hexpm: str, path: str = "") -> Callable[[Known], str]:
    """Default to the given hex.pm URL, or to a path under UPSTREAM_URL for other upstreams."""
    return lambda known: hexpm if is_hexpm(known["upstream_url"]) else known["upstream_url"] + path


_FULL_SECRET = 32  # characters


@dataclass(frozen=True, kw_only=True)
class Config:
    """A node's own settings, created by `load`."""

    checkout: Path
    home: Path
    """The parent of the default data directories."""
    sources: Mapping[str, str] = field(repr=False, compare=False)
    files: tuple[Path, ...] = field(default=(), repr=False, compare=False)
    """The settings files and secret files that were read."""
    warnings: tuple[str, ...] = field(default=(), repr=False, compare=False)
    """About valid values that are probably mistakes."""

    # Server
    hex_test_mode: bool = _setting(
        v.boolean,
        False,
        "Enable endpoints for the Hex client's test suite; loopback only",
        scope="cluster",
    )
    node_name: str = _setting(
        v.node_name, "hex_hub1", "Name of this node, unique in its cluster", scope="node"
    )
    host: str = _setting(
        v.address, "127.0.0.1", "IP address to listen on", scope="node", bare=False
    )
    port: int = _setting(v.port, 4000, "HTTP port", scope="node")
    tls_cert: Path | None = _setting(v.path, None, "TLS certificate chain (PEM)", scope="node")
    tls_key: Path | None = _setting(v.path, None, "Private key (PEM) of TLS_CERT", scope="node")
    phx_host: str | None = _setting(
        v.host_name, None, "Public host name when a reverse proxy serves HTTPS", scope="cluster"
    )
    url: str = _setting(
        v.base_url,
        _public_url,
        "Public base URL for links and snippets",
        scope="cluster",
        shown="https://PHX_HOST, else http://localhost:PORT (https with TLS_CERT)",
        bare=False,
    )
    alternate_urls: tuple[str, ...] = _setting(
        v.base_urls,
        (),
        "Other base URLs at which clients are set up to use this node, such as a replica pool's or a former one",
        scope="node",
        bare=False,
    )
    docs_host: str | None = _setting(
        v.host_and_port, None, "Separate host name for hosted documentation", scope="cluster"
    )
    title: str = _setting(
        v.text, "HexHub", "Site name in the web UI", scope="cluster", bare=False, live=True
    )
    logo: Path | None = _setting(
        v.path,
        None,
        "Logo image: SVG, PNG, JPEG, GIF or WebP, up to 256 KiB",
        scope="cluster",
        shown="a hexagon",
        bare=False,
        live=True,
    )
    behind_proxy: tuple[Network, ...] = _setting(
        v.networks,
        (),
        "Reverse proxies (IP addresses or CIDR ranges) whose X-Forwarded-* headers are trusted",
        scope="node",
        live=True,
    )
    plain_http: bool = _setting(
        v.boolean,
        False,
        "Allow plain HTTP on a non-loopback address without TLS_CERT or BEHIND_PROXY",
        scope="node",
        bare=False,
    )
    workers: int = _setting(
        v.number(1, 64), 1, "Number of HTTP worker processes; must be 1 with TLS_CERT", scope="node"
    )
    log_format: Literal["auto", "json", "pretty"] = _setting(
        v.Choice("auto", "json", "pretty"),
        "auto",
        "Log format; auto selects pretty on a terminal and json otherwise",
        scope="node",
    )
    log_level: Literal["debug", "info", "warning", "error"] = _setting(
        v.Choice("debug", "info", "warning", "error"),
        "info",
        "Minimum log level",
        scope="node",
        bare=False,
        live=True,
    )

    log_file: Path | None = _setting(
        v.path, None, "Log file path", scope="node", shown="standard error", bare=False
    )
    log_file_max: int = _setting(
        v.size(1 << 16, 1 << 40),
        100 << 20,
        "Size at which HEXHUB_LOG_FILE is rotated to NAME.1",
        scope="node",
        unit="bytes",
        bare=False,
    )
    otel_endpoint: str | None = _setting(
        v.http_url,
        None,
        "OpenTelemetry collector for traces (OTLP over HTTP), such as http://collector:4318; "
        "requires the `otel` extra",
        scope="node",
        shown="none",
        bare=False,
    )
    otel_share: int = _setting(
        v.number(1, 100), 100, "Trace sampling rate", scope="node", unit="percent", bare=False
    )

    # Data and secrets
    data_dir: Path = _setting(
        v.path,
        lambda known: known["home"] / known["node_name"],
        "Directory for this node's database, Raft log and objects",
        scope="node",
        shown="NODE_NAME in data/ of the checkout, else in $XDG_DATA_HOME/hexhub",
        older=("MNESIA_DIR",),
    )
    secret_key_base: Secret | None = _setting(
        v.secret(_FULL_SECRET),
        None,
        "Root secret from which keys are derived; must be the same on all nodes",
        scope="enforced",
        shown="generated in data/secret (DATA_DIR/secret if DATA_DIR is set)",
        secret=True,
    )
    secret_is_generated: bool = _setting(
        v.boolean,
        lambda known: known["secret_key_base"] is None,
        "Only backups can preserve the root secret, so they need a passphrase; set by the Helm chart",
        scope="node",
        shown="true without SECRET_KEY_BASE",
        bare=False,
    )
    signing_key_file: Path | None = _setting(
        v.path,
        None,
        "RSA key (PEM) that signs the registry; read only when a hub is created",
        scope="node",
    )

    # Storage
    storage_type: Literal["local", "s3", "hybrid"] = _setting(
        v.Choice("local", "s3", "hybrid"),
        "local",
        "Storage backend for tarballs and documentation",
        scope="enforced",
    )
    storage_path: Path = _setting(
        v.path,
        lambda known: known["data_dir"] / "storage",
        "Directory for local object storage",
        scope="node",
        shown="DATA_DIR/storage",
    )
    s3_bucket: str | None = _setting(v.text, None, "S3 bucket name", scope="enforced")
    s3_bucket_path: str = _setting(v.text, "", "Key prefix in the bucket", scope="enforced")
    s3_redirect: bool = _setting(
        v.boolean,
        False,
        "Redirect anonymous public downloads to presigned S3 URLs",
        scope="node",
        live=True,
    )
    aws_access_key_id: str | None = _setting(v.text, None, "S3 access key ID", scope="node")
    aws_secret_access_key: Secret | None = _setting(
        v.secret(1), None, "S3 secret access key", scope="node", secret=True
    )
    aws_session_token: Secret | None = _setting(
        v.secret(1), None, "Session token of temporary S3 credentials", scope="node", secret=True
    )
    aws_region: str = _setting(v.text, "us-east-1", "S3 region", scope="node")
    aws_s3_host: str | None = _setting(
        v.address, None, "S3 host", scope="node", shown="the AWS endpoint for AWS_REGION"
    )
    aws_s3_port: int | None = _setting(
        v.port, None, "S3 port", scope="node", shown="443, or 80 for http"
    )
    aws_s3_scheme: Literal["http", "https"] = _setting(
        v.url_scheme, "https", "S3 scheme", scope="node"
    )
    aws_s3_path_style: bool = _setting(v.boolean, False, "Use path-style S3 URLs", scope="node")

    s3_encryption: Literal["none", "AES256", "aws:kms"] = _setting(
        v.Choice("none", "AES256", "aws:kms"),
        "none",
        "S3 server-side encryption; none uses the bucket's default",
        scope="cluster",
        bare=False,
    )
    s3_kms_key: str | None = _setting(
        v.text,
        None,
        "KMS key ID for aws:kms",
        scope="cluster",
        shown="the account's default key",
        bare=False,
    )
    scrub_days: int = _setting(
        v.duration("0", "3650d", "d"),
        30,
        "Period in which the scrub verifies every object's checksum; 0 checks only that objects exist",
        scope="node",
        unit="days",
        bare=False,
    )
    s3_cache_size: int = _setting(
        v.size(1 << 20),
        10 << 30,
        "Size of the local cache in STORAGE_PATH for STORAGE_TYPE=hybrid",
        scope="node",
        unit="bytes",
        bare=False,
        live=True,
    )

    # Backups
    backup_dir: Path | S3Url | None = _setting(
        v.path_or_s3_url,
        None,
        "Directory or s3://BUCKET/PREFIX for scheduled backups",
        scope="each voter",
        shown="none",
        bare=False,
    )
    backup_type: Literal["archive", "incremental", "tables-only"] = _setting(
        v.Choice("archive", "incremental", "tables-only"),
        "archive",
        "Type of scheduled backups in a directory",
        scope="each voter",
        bare=False,
    )
    backup_every: timedelta = _setting(
        v.interval,
        v.Interval(hours=24),
        "Time between scheduled backups (5m is five minutes)",
        scope="voters",
        unit="hours",
        bare=False,
        live=True,
    )
    backup_keep: int = _setting(
        v.number(1, 1000),
        7,
        "Number of scheduled backups to retain (if incremental, of daily backups)",
        scope="voters",
        unit="files",
        bare=False,
        live=True,
    )
    backup_passphrase: Secret | None = _setting(
        v.secret(12),
        None,
        "Passphrase that encrypts the root secret in scheduled backups; required if that is generated",
        scope="voters",
        shown="none; secrets are omitted",
        bare=False,
        secret=True,
        live=True,
    )
    backup_s3_endpoint: str | None = _setting(
        v.http_url,
        None,
        "URL of the backup bucket's S3 server",
        scope="node",
        shown="the storage's",
        bare=False,
    )
    backup_s3_region: str | None = _setting(
        v.text, None, "Region of the backup bucket", scope="node", shown="AWS_REGION", bare=False
    )
    backup_s3_path_style: bool = _setting(
        v.boolean,
        lambda known: known["backup_s3_endpoint"] is not None or known["aws_s3_path_style"],
        "Use path-style URLs for the backup bucket",
        scope="node",
        shown="true with HEXHUB_BACKUP_S3_ENDPOINT, else AWS_S3_PATH_STYLE",
        bare=False,
    )
    backup_s3_access_key_id: str | None = _setting(
        v.text,
        None,
        "Access key ID for the backup bucket",
        scope="node",
        shown="the storage's",
        bare=False,
    )
    backup_s3_secret_access_key: Secret | None = _setting(
        v.secret(1),
        None,
        "Secret access key for the backup bucket",
        scope="node",
        shown="the storage's",
        bare=False,
        secret=True,
    )

    # Cluster
    clustering_enabled: bool = _setting(
        v.boolean,
        False,
        "Join or form a cluster; otherwise a new node runs standalone",
        scope="node",
    )
    cluster_join: str | None = _setting(
        v.join_targets,
        None,
        "One member or all of them as name@host[:port], whose cluster an empty node joins",
        scope="node",
    )
    cluster_nodes: tuple[str, ...] = _setting(
        v.members,
        lambda known: v.member_list(known["cluster_join"]),
        "Members as name@host[:port]; may include this node",
        scope="node",
        shown="CLUSTER_JOIN if it lists several members, else none",
    )
    cluster_dns_hostname: str | None = _setting(
        v.host_name, None, "DNS name (A or SRV) that resolves to the members", scope="node"
    )
    cluster_discovery_type: Literal["nodes", "mdns", "dns"] = _setting(
        v.Choice("nodes", "mdns", "dns"),
        _discovery,
        "Member discovery method",
        scope="node",
        shown="nodes with CLUSTER_NODES, dns with CLUSTER_DNS_HOSTNAME, else mdns",
    )
    cluster_port: int = _setting(
        v.port,
        lambda known: known["port"] + (1000 if known["port"] <= 64535 else -1000),
        "TCP port for cluster traffic",
        scope="node",
        shown="PORT + 1000",
    )
    cluster_advertise: str = _setting(
        v.address,
        lambda known: known["host"],
        "Address advertised to other members; the cluster port binds to it",
        scope="node",
        shown="HEXHUB_HOST",
    )
    cluster_expect: int = _setting(
        v.number(1, 7),
        _expect,
        "Number of nodes required to bootstrap a new cluster",
        scope="node",
        shown="the size of CLUSTER_NODES including this node, else 3",
        unit="nodes",
    )
    cluster_role: Literal["voter", "replica"] = _setting(
        v.Choice("voter", "replica"),
        "voter",
        "Role in which a new node joins its cluster",
        scope="node",
    )
    replica_expiry: int = _setting(
        v.duration("0", "365d", "s"),
        86400,
        "How long a read replica may be unreachable before the leader removes it (`15m`, `24h`); "
        "0 disables removal",
        scope="voters",
        unit="s",
        bare=False,
    )
    replica_objects: Literal["cache", "all"] = _setting(
        v.Choice("cache", "all"),
        "cache",
        "Whether a read replica fetches objects on demand or all in advance",
        scope="node",
        bare=False,
    )
    replica_cache_size: int = _setting(
        v.size(1 << 20),
        10 << 30,
        "Size of a read replica's object cache",
        scope="node",
        unit="bytes",
        bare=False,
    )
    replica_max_stale: int = _setting(
        v.duration("0", "30d", "s"),
        0,
        "How long a read replica may be out of sync before it fails /health/read (`30s`, `5m`); "
        "0 is unlimited",
        scope="node",
        unit="s",
        bare=False,
    )
    stale_rights: int = _setting(
        v.duration("0", "30d", "s"),
        3600,
        "How long a node without a leader serves reads with its last known permissions "
        "(`90m`, `1h`); 0 allows only public reads",
        scope="cluster",
        unit="s",
        bare=False,
    )
    cookie: Secret | None = _setting(
        v.secret(_FULL_SECRET),
        None,
        "Shared secret for cluster connections",
        scope="enforced",
        shown="derived from SECRET_KEY_BASE",
        secret=True,
    )
    local_settings: tuple[str, ...] = _setting(
        _compared_settings,
        (),
        "Settings in which this node deliberately differs; they are neither compared nor inherited",
        scope="node",
        bare=False,
        live=True,
    )

    # Access and integrations
    registration: Literal["closed", "open"] = _setting(
        v.Choice("closed", "open"),
        _unless_testing("closed", "open"),
        "Whether users can sign up",
        scope="cluster",
        shown="closed (open in test mode)",
        live=True,
    )
    anonymous_read: Literal["true", "mirror", "false"] = _setting(
        v.Choice("true", "mirror", "false"),
        "true",
        "Anonymous read access: all public packages, only mirrored packages, or none",
        scope="cluster",
        shown="true; false with a closed upstream",
        live=True,
    )
    admin_api: bool = _setting(
        v.boolean,
        True,
        "Serve the admin API, which `hexhub --hub` uses",
        scope="cluster",
        bare=False,
        live=True,
    )
    admin_networks: tuple[Network, ...] = _setting(
        v.networks,
        (),
        "Clients (IP addresses or CIDR ranges) that may use the admin API; all if empty",
        scope="cluster",
        bare=False,
        live=True,
    )
    package_size: int = _setting(
        v.size(1 << 20, 128 << 20),
        16 << 20,
        "Maximum size of a package or documentation archive; mix cannot publish or "
        "download more than 16 MiB",
        scope="cluster",
        unit="bytes",
        bare=False,
        live=True,
    )
    secret_scan: Literal["warn", "block", "off"] = _setting(
        v.Choice("warn", "block", "off"),
        "warn",
        "Action for releases that contain secrets; organizations can override it",
        scope="cluster",
        live=True,
    )
    download_history_days: int = _setting(
        v.duration("0", "3650d", "d"),
        90,
        "Retention of the download history; 0 turns it off and deletes it",
        scope="cluster",
        unit="days",
        bare=False,
        live=True,
    )
    basic_auth: bool = _setting(
        v.boolean,
        True,
        "Allow HTTP Basic authentication on the API",
        scope="cluster",
        shown="true",
        live=True,
    )
    password_sign_in: bool = _setting(
        v.boolean,
        True,
        "Accept passwords in the web UI and API; false enforces SSO",
        scope="cluster",
        shown="true",
        live=True,
    )
    require_two_factor: bool = _setting(
        v.boolean,
        False,
        "Require two-factor authentication (2FA) to publish or make changes",
        scope="cluster",
        bare=False,
        live=True,
    )
    oidc_issuer: str | None = _setting(
        v.issuer,
        None,
        "Exact issuer URL of the OpenID Connect (OIDC) provider for SSO, such as "
        "https://login.example.org/realms/acme",
        scope="cluster",
        shown="none",
        bare=False,
        live=True,
    )
    oidc_client_id: str | None = _setting(
        v.text, None, "OIDC client ID", scope="cluster", bare=False, live=True
    )
    oidc_client_secret: Secret | None = _setting(
        v.secret(1),
        None,
        "OIDC client secret",
        scope="each member",
        shown="none, for a public client",
        bare=False,
        secret=True,
        live=True,
    )
    oidc_name: str = _setting(
        v.text,
        lambda known: urlsplit(known["oidc_issuer"] or "").hostname or "",
        'Name of the provider on the sign-in page: "Sign in with Acme"',
        scope="cluster",
        shown="the host of HEXHUB_OIDC_ISSUER",
        bare=False,
        live=True,
    )
    oidc_scopes: str = _setting(
        v.text,
        "openid profile email",
        "OIDC scopes to request, separated by spaces",
        scope="cluster",
        bare=False,
        live=True,
    )
    oidc_groups_claim: str = _setting(
        v.text,
        "groups",
        "Claim that lists a user's groups; use dots for a nested claim (`realm_access.roles`)",
        scope="cluster",
        bare=False,
        live=True,
    )
    oidc_missing_groups: Literal["auto", "keep", "none"] = _setting(
        v.Choice("auto", "keep", "none"),
        "auto",
        "If the groups claim is missing, keep the user's group roles or treat it as no groups. "
        "auto means no groups once the provider has sent the claim",
        scope="cluster",
        bare=False,
        live=True,
    )
    oidc_required_group: str | None = _setting(
        v.text,
        None,
        "Provider group that users must belong to in order to sign in",
        scope="cluster",
        bare=False,
        live=True,
    )
    oidc_recheck: int = _setting(
        v.duration("0", "30d", "s"),
        3600,
        "Interval for re-checking each account with the provider (`1h`); 0 disables re-checks",
        scope="cluster",
        unit="s",
        bare=False,
        live=True,
    )
    oidc_offline_access: bool = _setting(
        v.boolean,
        True,
        "Request the `offline_access` scope for re-checks if the provider offers it",
        scope="cluster",
        bare=False,
        live=True,
    )
    oidc_prompt_consent: bool = _setting(
        v.boolean,
        False,
        "Send `prompt=consent` with `offline_access`, for a provider that otherwise issues no "
        "refresh token",
        scope="cluster",
        bare=False,
        live=True,
    )
    oidc_grace: int = _setting(
        v.duration("0", "365d", "s"),
        3 * 86400,
        "Grace period for signing in again after the provider rejects a re-check, before the "
        "account and its keys are suspended (`3d`); 0 suspends immediately",
        scope="cluster",
        unit="s",
        bare=False,
        live=True,
    )
    oidc_scim_claim: str = _setting(
        v.text,
        "sub",
        "Claim that matches a SCIM user's externalId; oid for Entra ID",
        scope="cluster",
        bare=False,
        live=True,
    )
    metrics: Literal["open", "token", "loopback"] = _setting(
        v.Choice("open", "token", "loopback"),
        "open",
        "Access to /metrics: public, with an administrator's API key, or from loopback only",
        scope="cluster",
        live=True,
        bare=False,
    )
    dependency_check: Literal["own", "upstream", "off"] = _setting(
        v.Choice("own", "upstream", "off"),
        _unless_testing("upstream", "own"),
        "Require a release's dependencies to exist on this hub, on this hub or the upstream, or "
        "skip the check",
        scope="cluster",
        shown="upstream (own in test mode)",
        live=True,
    )
    rate_limits: RateLimits = _setting(
        v.rate_limits,
        _unless_testing(RateLimits(), RateLimits(enabled=False)),
        "API requests per minute by caller type, optionally per route group (read, write, publish, "
        "auth, exchange), such as ip=100 user=500 organization=500 auth.ip=20; false disables rate "
        "limits",
        scope="cluster",
        shown="true: ip=100 user=500 organization=500 (false in test mode)",
        live=True,
    )
    admin_user: str | None = _setting(
        v.text,
        None,
        "Username of the first administrator, created at startup",
        scope="node",
        bare=False,
    )
    admin_email: str | None = _setting(
        v.text, None, "Email address of the first administrator", scope="node", bare=False
    )
    admin_password: Secret | None = _setting(
        v.secret(1),
        None,
        "Password of the first administrator",
        scope="node",
        bare=False,
        secret=True,
    )
    smtp_url: Secret | None = _setting(
        v.smtp_url,
        None,
        "SMTP server, as smtp[s]://USER:PASSWORD@HOST:PORT, optionally with ?tls=no, ?tls=yes, "
        "?verify=no or ?ca=FILE",
        scope="each member",
        shown="none; no email is sent",
        secret=True,
        live=True,
    )
    smtp_from: str | None = _setting(
        v.mail_sender,
        None,
        "Sender address for email, such as hub@example.org",
        scope="voters",
        shown="noreply@ the host of HEXHUB_URL",
        live=True,
    )
    hook_hosts: tuple[str, ...] = _setting(
        v.host_names,
        (),
        "Allowlist of private-network hosts for organization webhooks; with OFFLINE=true, all "
        "webhooks are limited to these hosts",
        scope="cluster",
        shown="none",
        bare=False,
    )
    apply: Path | None = _setting(
        v.path,
        None,
        "Hub configuration file or directory; the leader applies it once per change",
        scope="voters",
        bare=False,
        live=True,
    )
    apply_shared: bool = _setting(
        v.boolean,
        False,
        "All nodes read the same copy of HEXHUB_APPLY, such as a ConfigMap, so earlier content "
        "found at startup is a rollback and is applied",
        scope="voters",
        bare=False,
    )
    apply_prune: bool = _setting(
        v.boolean,
        False,
        "Delete managed items that are removed from HEXHUB_APPLY",
        scope="voters",
        bare=False,
        live=True,
    )

    advisories_url: str | None = _setting(
        v.http_url,
        None,
        "OSV export of security advisories, fetched once a day, such as "
        "https://storage.googleapis.com/osv-vulnerabilities/Hex/all.zip",
        scope="voters",
        shown="none",
        bare=False,
    )

    # Upstream mirror
    upstream_enabled: bool = _setting(
        v.boolean,
        _unless_testing(True, False),
        "Mirror upstream packages",
        scope="cluster",
        shown="true (false in test mode)",
    )
    offline: bool = _setting(
        v.boolean,
        False,
        "Air-gapped mode: never fetch from the upstream or download images and advisories. The "
        "configured SMTP server, SSO provider, CI issuers and HEXHUB_HOOK_HOSTS are still used",
        scope="cluster",
    )
    readme_pictures: bool = _setting(
        v.boolean,
        lambda known: known["upstream_enabled"],
        "Proxy README images from public hosts; otherwise show them as links",
        scope="cluster",
        shown="UPSTREAM_ENABLED",
        bare=False,
    )
    upstream_url: str = _setting(
        v.http_url,
        "https://hex.pm",
        "Upstream base URL; any upstream other than hex.pm requires UPSTREAM_PUBLIC_KEY_FILE",
        scope="each voter",
    )
    upstream_api_url: str = _setting(
        v.http_url,
        _of_upstream("https://hex.pm/api", "/api"),
        "Upstream API URL",
        scope="each voter",
        shown="https://hex.pm/api, or UPSTREAM_URL/api",
    )
    upstream_repo_url: str = _setting(
        v.http_url,
        _of_upstream("https://repo.hex.pm"),
        "Upstream repository URL",
        scope="each voter",
        shown="https://repo.hex.pm, or UPSTREAM_URL",
    )
    upstream_builds_url: str = _setting(
        v.http_url,
        _of_upstream("https://builds.hex.pm"),
        "Upstream URL for Hex, rebar3, Elixir and OTP builds",
        scope="each voter",
        shown="https://builds.hex.pm, or UPSTREAM_URL",
    )
    upstream_public_key_file: Path | None = _setting(
        v.path, None, "Upstream public key (PEM)", scope="cluster", shown="the built-in hex.pm key"
    )
    upstream_root_keys_file: Path | None = _setting(
        v.path,
        None,
        "Root keys of the upstream's key chain (PEM keys in one file). With them, "
        "UPSTREAM_PUBLIC_KEY_FILE only identifies the upstream",
        scope="cluster",
        shown="hex.pm's root keys, for an upstream with hex.pm's public key",
        bare=False,
    )
    upstream_root_threshold: int | None = _setting(
        v.number(1, 16),
        None,
        "How many keys of HEXHUB_UPSTREAM_ROOT_KEYS_FILE must sign the intermediate key list",
        scope="cluster",
        shown="more than half",
        bare=False,
    )
    upstream_verify: VerifyMode | Literal["tls"] = _setting(
        v.Choice("signature", "no-freshness", "rsa", "tls"),
        "signature",
        "How an upstream with root keys is verified: signature checks the key chain and the "
        "freshness header, no-freshness omits the header, and rsa checks only the RSA signature. "
        "tls means signature",
        scope="cluster",
        bare=False,
        live=True,
    )
    upstream_auth_key: Secret | None = _setting(
        v.credential,
        None,
        "Value of the Authorization header for an upstream that needs credentials; sent to the "
        "host of UPSTREAM_REPO_URL only",
        scope="each voter",
        secret=True,
    )
    upstream_timeout: int = _setting(
        v.upstream_option("timeout"),
        30_000,
        "Upstream request timeout. Unless it is set, an archive that keeps arriving has 30 minutes",
        scope="node",
        unit="ms",
        live=True,
    )
    upstream_retry_attempts: int = _setting(
        v.upstream_option("retry_attempts"),
        3,
        "Retries after a failed request",
        scope="node",
        unit="tries",
        live=True,
    )
    upstream_retry_delay: int = _setting(
        v.upstream_option("retry_delay"),
        1000,
        "Delay before the first retry; doubles with each attempt",
        scope="node",
        unit="ms",
        live=True,
    )

    upstream_ca_file: Path | None = _setting(
        v.path,
        None,
        "Additional certificate authorities (PEM) for outbound HTTPS connections",
        scope="node",
        shown="the system trust store",
        bare=False,
    )
    upstream_connections: int = _setting(
        v.upstream_option("connections"),
        32,
        "Maximum number of connections to the upstream",
        scope="node",
        bare=False,
        live=True,
    )
    upstream_polling: bool = _setting(
        v.boolean,
        True,
        "Poll the upstream's package lists while the mirror is in use, so that cached packages are "
        "served without revalidation",
        scope="cluster",
        bare=False,
        live=True,
    )
    upstream_read_ahead: int = _setting(
        v.size(0),
        32 * 1024 * 1024,
        "Budget per minute and node for new releases and dependencies that no client has "
        "requested yet; 0 disables read-ahead",
        scope="voters",
        unit="bytes",
        bare=False,
        live=True,
    )
    upstream_wait: int = _setting(
        v.upstream_option("wait"),
        2000,
        "How long to wait for the upstream before a stale copy is served",
        scope="node",
        unit="ms",
        bare=False,
        live=True,
    )
    mirror_complete: bool = _setting(
        v.boolean,
        False,
        "Cache every package and release of the public upstream, and follow its changes. Turning "
        "this off deletes the files that only it fetched",
        scope="cluster",
        bare=False,
        live=True,
    )
    mirror_quota: int = _setting(
        v.size(0),
        0,
        "Maximum size of cached tarballs, documentation and builds; the least recently used are "
        "evicted first; 0: no limit",
        scope="cluster",
        unit="bytes",
        bare=False,
        live=True,
    )

    @property
    def on_loopback(self) -> bool:
        """Whether only this machine can connect."""
        return ip_addresses.is_loopback(self.host)

    @property
    def verify_mode(self) -> VerifyMode:
        """A member of 0.12.0 needs `tls` after hex.pm's RSA signature ends, so it stays valid."""
        return "signature" if self.upstream_verify == "tls" else self.upstream_verify

    @property
    def upstream_key_unknown(self) -> bool:
        """Whether UPSTREAM_URL is not hex.pm and no key is configured for it.

        An explicit UPSTREAM_REPO_URL is exempt: it may be a plain mirror with hex.pm's signatures.
        """
        return (
            self.upstream_public_key_file is None
            and self.upstream_root_keys_file is None
            and self.sources["upstream_repo_url"] == "default"
            and not is_hexpm(self.upstream_url)
        )

    @property
    def secret_file(self) -> Path:
        """The file that stores a generated SECRET_KEY_BASE.

        Nodes under `home` share one file. A node with an explicit DATA_DIR has its own.
        """
        if self.sources["data_dir"] == "default":
            return self.home / "secret"
        return self.data_dir / "secret"


def declared() -> dict[str, Declaration]:
    """Return each setting's declaration by field name, in declaration order."""
    return {
        item.name: declaration_of(item) for item in fields(Config) if "declared" in item.metadata
    }


def declaration_of(item: Field[Any]) -> Declaration:
    """Return the declaration attached to a Config field."""
    found = item.metadata["declared"]
    assert isinstance(found, Declaration)
    return found
