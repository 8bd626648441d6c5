"""Every setting once: its name, default, type, unit and meaning.

A field's name in upper case is the setting's name: `port` is `HEXHUB_PORT`, and `PORT` where the
bare form is allowed. `load` fills the fields in the order in which they stand here, so that a
default may depend on the settings above it.
"""

# ruff: noqa: RUF009  (_setting makes a field, as dataclasses.field does)

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Mapping
from dataclasses import Field, dataclass, field, fields
from pathlib import Path
from typing import Any, Literal
from urllib.parse import urlsplit

from hexhub.config import values as v
from hexhub.config.values import Network, Secret
from hexhub.formats.rate_limits import RateLimits

Known = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Declared:
    """What is known of a setting apart from its name and type.

    `default` gets the values of the settings declared above it, and `checkout`. `default_text` says
    in words what a computed default is. `bare`: the name also works without `HEXHUB_`. `older`:
    names of the same setting that lose to its own.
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
    """Whether a running node takes up a change (`hexhub config reload`, SIGHUP)."""

    def written(self, field: str) -> str:
        """The setting's name as operators write it."""
        return field.upper() if self.bare else f"HEXHUB_{field.upper()}"


def _setting(
    parse: Callable[[str], object],
    default: object,
    meaning: str,
    *,
    shown: str | None = None,
    unit: str = "",
    bare: bool = True,
    older: tuple[str, ...] = (),
    secret: bool = False,
    live: bool = False,
) -> Any:
    """A field of Config; a callable `default` is computed, and `shown` says what it computes."""
    computed = default if callable(default) else lambda known: default
    words = show(default) if shown is None else shown
    if isinstance(parse, v.Choice):
        meaning += f" ({', '.join(parse.words)})"
    declared = Declared(parse, meaning, computed, words, unit, bare, older, secret, live)
    return field(metadata={"declared": declared})


def show(value: object) -> str:
    """A value as a person would write it; secrets are stars."""
    if value is None:
        return ""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, tuple):
        return ", ".join(str(item) for item in value)
    return str(value)


def _unless_testing(usual: object, testing: object) -> Callable[[Known], object]:
    """The default that test mode changes."""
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


SETTINGS_FILE = "hexhub.toml"
"""The file of settings beside the data of nodes; `hexhub config init` writes it."""


def is_hexpm(url: str) -> bool:
    """Whether a site is hex.pm, whose parts have hosts of their own and whose key is built in."""
    return urlsplit(url).hostname in ("hex.pm", "www.hex.pm")


def _of_upstream(hexpm: str, path: str = "") -> Callable[[Known], str]:
    """An address of hex.pm, or a path below UPSTREAM_URL where that is another upstream."""
    return lambda known: hexpm if is_hexpm(known["upstream_url"]) else known["upstream_url"] + path


_FULL_SECRET = 32  # characters


@dataclass(frozen=True, kw_only=True)
class Config:
    """The settings of one node, as they hold; made by `load`."""

    checkout: Path
    home: Path
    """Holds the data of nodes whose DATA_DIR is not set, a folder each."""
    sources: Mapping[str, str] = field(repr=False, compare=False)

    # The node
    hex_test_mode: bool = _setting(
        v.boolean, False, "Test endpoints for the Hex client's own suite; only on loopback"
    )
    node_name: str = _setting(v.node_name, "hex_hub1", "Name of this node, unique in its cluster")
    host: str = _setting(v.address, "127.0.0.1", "Address to listen on", bare=False)
    port: int = _setting(v.port, 4000, "TCP port of HTTP")
    tls_cert: Path | None = _setting(v.path, None, "Certificate chain (PEM) to serve TLS with")
    tls_key: Path | None = _setting(v.path, None, "Private key (PEM) of TLS_CERT")
    phx_host: str | None = _setting(
        v.host_name, None, "Public host name, served as https by a proxy in front"
    )
    url: str = _setting(
        v.base_url,
        _public_url,
        "Public base of every printed and rendered URL",
        shown="https://PHX_HOST, else http://localhost:PORT (https with TLS_CERT)",
        bare=False,
    )
    docs_host: str | None = _setting(
        v.host_and_port, None, "Host of its own for documentation pages"
    )
    title: str = _setting(
        v.text, "HexHub", "What this hub is called on its pages", bare=False, live=True
    )
    logo: Path | None = _setting(
        v.path,
        None,
        "Picture beside the title: SVG, PNG, JPEG, GIF or WebP, of 256 KiB at most",
        shown="a hexagon",
        bare=False,
        live=True,
    )
    behind_proxy: tuple[Network, ...] = _setting(
        v.networks,
        (),
        "Proxies (addresses or networks) whose X-Forwarded-* headers are trusted",
        live=True,
    )
    plain_http: bool = _setting(
        v.boolean,
        False,
        "Listen on a public address with neither TLS_CERT nor BEHIND_PROXY",
        bare=False,
    )
    workers: int = _setting(
        v.number(1, 64), 1, "Processes that accept connections; above 1 not with TLS_CERT"
    )
    log_format: Literal["auto", "json", "pretty"] = _setting(
        v.Choice("auto", "json", "pretty"),
        "auto",
        "Form of log lines; auto: pretty on a terminal, else json",
    )
    log_level: Literal["debug", "info", "warning", "error"] = _setting(
        v.Choice("debug", "info", "warning", "error"),
        "info",
        "Lowest level that is logged",
        bare=False,
        live=True,
    )

    log_file: Path | None = _setting(
        v.path, None, "File that the log goes to", shown="standard error", bare=False
    )
    log_file_max: int = _setting(
        v.size(1 << 16, 1 << 40),
        100 << 20,
        "Size at which HEXHUB_LOG_FILE becomes NAME.1 and a new one is begun",
        unit="bytes",
        bare=False,
    )
    otel_endpoint: str | None = _setting(
        v.http_url,
        None,
        "OpenTelemetry collector for traces (OTLP over HTTP), such as http://collector:4318; "
        "needs the extra otel",
        shown="none",
        bare=False,
    )
    otel_share: int = _setting(
        v.number(1, 100), 100, "Share of traces that are recorded", unit="percent", bare=False
    )

    # Data and secrets
    data_dir: Path = _setting(
        v.path,
        lambda known: known["home"] / known["node_name"],
        "Directory of this node's tables, log and objects",
        shown="NODE_NAME in data/ of the checkout, else in $XDG_DATA_HOME/hexhub",
        older=("MNESIA_DIR",),
    )
    secret_key_base: Secret | None = _setting(
        v.secret(_FULL_SECRET),
        None,
        "Root of every derived key; the same on all nodes of a cluster",
        shown="made once, in data/secret (DATA_DIR/secret where DATA_DIR is set)",
        secret=True,
    )
    signing_key_file: Path | None = _setting(
        v.path, None, "RSA key (PEM) that signs the registry; read once, before a key exists"
    )

    # Storage
    storage_type: Literal["local", "s3", "hybrid"] = _setting(
        v.Choice("local", "s3", "hybrid"), "local", "Where tarballs and documentation are stored"
    )
    storage_path: Path = _setting(
        v.path,
        lambda known: known["data_dir"] / "storage",
        "Directory of local objects",
        shown="DATA_DIR/storage",
    )
    s3_bucket: str | None = _setting(v.text, None, "Bucket of objects")
    s3_bucket_path: str = _setting(v.text, "", "Prefix of every object in the bucket")
    s3_redirect: bool = _setting(
        v.boolean,
        False,
        "Send public downloads without credentials to presigned S3 URLs",
        live=True,
    )
    aws_access_key_id: str | None = _setting(v.text, None, "S3 access key id")
    aws_secret_access_key: Secret | None = _setting(
        v.secret(1), None, "S3 secret access key", secret=True
    )
    aws_session_token: Secret | None = _setting(
        v.secret(1), None, "Session token of temporary S3 credentials", secret=True
    )
    aws_region: str = _setting(v.text, "us-east-1", "S3 region")
    aws_s3_host: str | None = _setting(v.address, None, "S3 host", shown="Amazon's of AWS_REGION")
    aws_s3_port: int | None = _setting(v.port, None, "S3 port", shown="the scheme's")
    aws_s3_scheme: Literal["http", "https"] = _setting(v.url_scheme, "https", "S3 scheme")
    aws_s3_path_style: bool = _setting(v.boolean, False, "Put the bucket in the path, not the host")

    s3_encryption: Literal["none", "AES256", "aws:kms"] = _setting(
        v.Choice("none", "AES256", "aws:kms"),
        "none",
        "Encryption asked of S3; none: that of the bucket",
        bare=False,
    )
    s3_kms_key: str | None = _setting(
        v.text, None, "Key id for aws:kms", shown="the account's", bare=False
    )
    scrub_days: int = _setting(
        v.number(0, 3650),
        30,
        "Period in which the scrub verifies every object's checksum; 0 checks only that objects exist",
        unit="days",
        bare=False,
    )
    s3_cache_size: int = _setting(
        v.size(1 << 20, 999_999_999_999),
        10 << 30,
        "Size of the local copies of STORAGE_TYPE=hybrid, in STORAGE_PATH",
        unit="bytes",
        bare=False,
        live=True,
    )

    # Backups
    backup_dir: Path | None = _setting(
        v.path, None, "Directory for scheduled backups", shown="none", bare=False
    )
    backup_every: int = _setting(
        v.number(1, 8760), 24, "Time between scheduled backups", unit="hours", bare=False, live=True
    )
    backup_keep: int = _setting(
        v.number(1, 1000),
        7,
        "Number of scheduled backups that are kept",
        unit="files",
        bare=False,
        live=True,
    )
    backup_passphrase: Secret | None = _setting(
        v.secret(12),
        None,
        "Encrypts the secrets in scheduled backups",
        shown="none; they contain no secrets",
        bare=False,
        secret=True,
        live=True,
    )

    # The cluster
    clustering_enabled: bool = _setting(
        v.boolean, False, "Join or form a cluster; otherwise a fresh node forms alone"
    )
    cluster_nodes: tuple[str, ...] = _setting(
        v.members, (), "Members as name@host[:port], this one may be among them"
    )
    cluster_dns_hostname: str | None = _setting(
        v.host_name, None, "DNS name (A or SRV) that resolves to the members"
    )
    cluster_discovery_type: Literal["nodes", "mdns", "dns"] = _setting(
        v.Choice("nodes", "mdns", "dns"),
        _discovery,
        "How members are found",
        shown="nodes with CLUSTER_NODES, dns with CLUSTER_DNS_HOSTNAME, else mdns",
    )
    cluster_port: int = _setting(
        v.port,
        lambda known: known["port"] + (1000 if known["port"] <= 64535 else -1000),
        "TCP port of the connections between nodes",
        shown="PORT + 1000",
    )
    cluster_advertise: str = _setting(
        v.address,
        lambda known: known["host"],
        "Address at which other members connect; the cluster port is bound there",
        shown="HEXHUB_HOST",
    )
    cluster_expect: int = _setting(
        v.number(1, 7),
        _expect,
        "Fresh nodes that together form a new cluster",
        shown="the names in CLUSTER_NODES with this one, else 3",
        unit="nodes",
    )
    stale_rights: int = _setting(
        v.duration(30 * 86400),
        3600,
        "How long a node that reaches no leader accepts, for reading, the permissions that it last "
        "knew (`90m`, `1h`); 0: only what everybody may read. The same on all nodes",
        unit="s",
        bare=False,
    )
    cookie: Secret | None = _setting(
        v.secret(_FULL_SECRET),
        None,
        "Secret of the connections between nodes",
        shown="derived from SECRET_KEY_BASE",
        secret=True,
    )

    # Who may do what
    registration: Literal["closed", "open"] = _setting(
        v.Choice("closed", "open"),
        _unless_testing("closed", "open"),
        "Whether anybody may create an account",
        shown="closed (open in test mode)",
        live=True,
    )
    anonymous_read: Literal["true", "mirror", "false"] = _setting(
        v.Choice("true", "mirror", "false"),
        "true",
        "Reading without credentials: everything public, packages of the upstream only, or nothing",
        live=True,
    )
    package_size: int = _setting(
        v.size(1 << 20, 128 << 20),
        16 << 20,
        "Maximum size of a published package or documentation archive; mix makes and unpacks "
        "16 MiB at most. The same on all nodes",
        unit="bytes",
        bare=False,
        live=True,
    )
    secret_scan: Literal["warn", "block", "off"] = _setting(
        v.Choice("warn", "block", "off"),
        "warn",
        "What happens to a release with secrets in its files: its publisher is warned, it is refused, or nothing. "
        "Organizations may say otherwise",
        live=True,
    )
    basic_auth: bool = _setting(
        v.boolean, True, "Allow name and password on the API", shown="true", live=True
    )
    password_sign_in: bool = _setting(
        v.boolean,
        True,
        "Accept passwords, on pages and on the API; with false people sign in at HEXHUB_OIDC_ISSUER "
        "only",
        shown="true",
        live=True,
    )
    require_two_factor: bool = _setting(
        v.boolean,
        False,
        "People need two-factor authentication to publish or change anything",
        bare=False,
        live=True,
    )
    oidc_issuer: str | None = _setting(
        v.issuer,
        None,
        "OpenID Connect provider that people sign in with, exactly as it names itself, such as "
        "https://login.example.org/realms/acme",
        shown="none",
        bare=False,
        live=True,
    )
    oidc_client_id: str | None = _setting(
        v.text, None, "Client ID of this hub at the provider", bare=False, live=True
    )
    oidc_client_secret: Secret | None = _setting(
        v.secret(1),
        None,
        "Client secret of this hub at the provider",
        shown="none, for a public client",
        bare=False,
        secret=True,
        live=True,
    )
    oidc_name: str = _setting(
        v.text,
        lambda known: urlsplit(known["oidc_issuer"] or "").hostname or "",
        'Name of the provider on the sign-in page: "Sign in with Acme"',
        shown="the host of HEXHUB_OIDC_ISSUER",
        bare=False,
        live=True,
    )
    oidc_scopes: str = _setting(
        v.text,
        "openid profile email",
        "Scopes that the provider is asked for, separated by spaces",
        bare=False,
        live=True,
    )
    oidc_groups_claim: str = _setting(
        v.text,
        "groups",
        "The claim with a person's groups; dots lead into objects (`realm_access.roles`)",
        bare=False,
        live=True,
    )
    oidc_missing_groups: Literal["keep", "none"] = _setting(
        v.Choice("keep", "none"),
        "keep",
        "What a missing claim means: people keep their roles by groups, or they are in no group, as "
        "Keycloak and Entra ID have it",
        bare=False,
        live=True,
    )
    oidc_required_group: str | None = _setting(
        v.text,
        None,
        "A group of the provider that people must be in to sign in",
        bare=False,
        live=True,
    )
    oidc_recheck: int = _setting(
        v.duration(30 * 86400),
        3600,
        "How often the provider is asked whether a person still has an account there (`1h`); 0: never",
        unit="s",
        bare=False,
        live=True,
    )
    oidc_offline_access: bool = _setting(
        v.boolean,
        True,
        "Request the `offline_access` scope for re-checks if the provider offers it",
        bare=False,
        live=True,
    )
    oidc_grace: int = _setting(
        v.duration(365 * 86400),
        3 * 86400,
        "How long a person may take to sign in again when the provider says no, before the account "
        "and its keys are suspended (`3d`); 0: no time",
        unit="s",
        bare=False,
        live=True,
    )
    oidc_scim_claim: str = _setting(
        v.text,
        "sub",
        "The claim that has the same value as the externalId of a SCIM user; oid for Entra ID",
        bare=False,
        live=True,
    )
    metrics: Literal["open", "token", "loopback"] = _setting(
        v.Choice("open", "token", "loopback"),
        "open",
        "Who can read /metrics: everybody, holders of an administrator's key, or this machine",
        live=True,
        bare=False,
    )
    dependency_check: Literal["own", "upstream", "off"] = _setting(
        v.Choice("own", "upstream", "off"),
        _unless_testing("upstream", "own"),
        "Where the dependencies of a published release must exist: here, here or at the upstream, or "
        "anywhere",
        shown="upstream (own in test mode)",
        live=True,
    )
    rate_limits: RateLimits = _setting(
        v.rate_limits,
        _unless_testing(RateLimits(), RateLimits(enabled=False)),
        "API requests a minute by kind of caller; a group of routes (read, write, publish, auth) can "
        "have limits of its own, such as ip=100 user=500 organization=500 auth.ip=20; false: none",
        shown="true: ip=100 user=500 organization=500 (false in test mode)",
        live=True,
    )
    admin_user: str | None = _setting(
        v.text, None, "Name of the first administrator, made at start", bare=False
    )
    admin_email: str | None = _setting(
        v.text, None, "Address of the first administrator", bare=False
    )
    admin_password: Secret | None = _setting(
        v.secret(1), None, "Password of the first administrator", bare=False, secret=True
    )
    smtp_url: Secret | None = _setting(
        v.smtp_url,
        None,
        "Mail server, as smtp[s]://USER:PASSWORD@HOST:PORT, perhaps with ?tls=no, ?tls=yes, "
        "?verify=no or ?ca=FILE",
        shown="none; no mail is sent",
        secret=True,
        live=True,
    )
    smtp_from: str | None = _setting(
        v.mail_sender,
        None,
        "Sender of the mails, such as hub@example.org",
        shown="noreply@ the host of HEXHUB_URL",
        live=True,
    )
    hook_hosts: tuple[str, ...] = _setting(
        v.host_names,
        (),
        "Hosts in private networks that webhooks of organizations may reach; with OFFLINE=true the "
        "only ones for all webhooks",
        shown="none",
        bare=False,
    )
    apply: Path | None = _setting(
        v.path,
        None,
        "File, or folder of files, with the set-up of the hub: the leader applies each new content once",
        bare=False,
        live=True,
    )
    apply_shared: bool = _setting(
        v.boolean,
        False,
        "All nodes read the same copy of HEXHUB_APPLY, such as a ConfigMap, so earlier content "
        "found at startup is a rollback and is applied",
        bare=False,
    )
    apply_prune: bool = _setting(
        v.boolean,
        False,
        "Take away what an earlier content of HEXHUB_APPLY made and the new one does not name",
        bare=False,
        live=True,
    )

    advisories_url: str | None = _setting(
        v.http_url,
        None,
        "OSV export of security advisories, fetched once a day, such as "
        "https://storage.googleapis.com/osv-vulnerabilities/Hex/all.zip",
        shown="none",
        bare=False,
    )

    # The upstream
    upstream_enabled: bool = _setting(
        v.boolean,
        _unless_testing(True, False),
        "Mirror the packages of the upstream",
        shown="true (false in test mode)",
    )
    offline: bool = _setting(
        v.boolean,
        False,
        "Never connect to the upstream, or to other hosts for pictures and advisories. Servers that "
        "you name yourself are still used: mail, sign-in provider, CI issuers, HEXHUB_HOOK_HOSTS",
    )
    readme_pictures: bool = _setting(
        v.boolean,
        lambda known: known["upstream_enabled"],
        "Fetch pictures in READMEs from other public hosts; otherwise they are links",
        shown="UPSTREAM_ENABLED",
        bare=False,
    )
    upstream_url: str = _setting(
        v.http_url,
        "https://hex.pm",
        "The upstream's site; one that is not hex.pm also needs UPSTREAM_PUBLIC_KEY_FILE",
    )
    upstream_api_url: str = _setting(
        v.http_url,
        _of_upstream("https://hex.pm/api", "/api"),
        "The upstream's API",
        shown="https://hex.pm/api, or UPSTREAM_URL/api",
    )
    upstream_repo_url: str = _setting(
        v.http_url,
        _of_upstream("https://repo.hex.pm"),
        "The upstream's repository",
        shown="https://repo.hex.pm, or UPSTREAM_URL",
    )
    upstream_builds_url: str = _setting(
        v.http_url,
        _of_upstream("https://builds.hex.pm"),
        "The upstream's builds of Hex, rebar3, Elixir and OTP",
        shown="https://builds.hex.pm, or UPSTREAM_URL",
    )
    upstream_public_key_file: Path | None = _setting(
        v.path, None, "Public key (PEM) of the upstream", shown="hex.pm's, built in"
    )
    upstream_auth_key: Secret | None = _setting(
        v.credential,
        None,
        "Value of the Authorization header for an upstream that needs credentials; sent to the "
        "host of UPSTREAM_REPO_URL only",
        secret=True,
    )
    upstream_timeout: int = _setting(
        v.number(1, 600_000), 30_000, "Timeout of a request to the upstream", unit="ms", live=True
    )
    upstream_retry_attempts: int = _setting(
        v.number(0, 20), 3, "Retries after a failed request", unit="tries", live=True
    )
    upstream_retry_delay: int = _setting(
        v.number(0, 600_000),
        1000,
        "Wait before the first retry; doubles each time",
        unit="ms",
        live=True,
    )

    upstream_ca_file: Path | None = _setting(
        v.path,
        None,
        "Additional certificate authorities (PEM) for outbound HTTPS connections",
        shown="the system's",
        bare=False,
    )
    upstream_connections: int = _setting(
        v.number(1, 64), 8, "Maximum number of connections to the upstream", bare=False, live=True
    )
    upstream_wait: int = _setting(
        v.number(0, 60_000),
        2000,
        "How long to wait for the upstream before a stale copy is served",
        unit="ms",
        bare=False,
        live=True,
    )
    mirror_quota: int = _setting(
        v.size(0, 999_999_999_999),
        0,
        "Maximum size of cached tarballs, documentation and builds; the least recently used are "
        "evicted first; 0: no limit",
        unit="bytes",
        bare=False,
        live=True,
    )

    @property
    def on_loopback(self) -> bool:
        """Whether only this machine can connect."""
        if self.host == "localhost":
            return True
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return False

    @property
    def upstream_key_unknown(self) -> bool:
        """Whether UPSTREAM_URL led to another upstream than hex.pm, whose key nobody gave.

        A repository that was named by itself may be a plain mirror, with hex.pm's signature.
        """
        return (
            self.upstream_public_key_file is None
            and self.sources["upstream_repo_url"] == "default"
            and not is_hexpm(self.upstream_url)
        )

    @property
    def secret_file(self) -> Path:
        """Where SECRET_KEY_BASE is kept when it is not set.

        The nodes of `home` share one; a node whose data directory was chosen has its own.
        """
        if self.sources["data_dir"] == "default":
            return self.home / "secret"
        return self.data_dir / "secret"


def declared() -> dict[str, Declared]:
    """Every setting by the name of its field, in the order of declaration."""
    return {item.name: of(item) for item in fields(Config) if "declared" in item.metadata}


def of(item: Field[Any]) -> Declared:
    """The declaration that a field of Config carries."""
    found = item.metadata["declared"]
    assert isinstance(found, Declared)
    return found
