"""Checks of `hexhub doctor` on this machine: settings, disk, secrets, keys, certificate."""

from __future__ import annotations

import asyncio
import importlib
import os
import ssl
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

from hexhub.cli.common import node_files
from hexhub.cli.common.local_node import LocalNode
from hexhub.config import SETTINGS_FILE, Config, check_listening, declared, service_paths
from hexhub.config.launch import Launch
from hexhub.config.loading import CLOSED_UPSTREAM, settings_files_of
from hexhub.config.sources import find, find_misspelled, read_sources
from hexhub.errors import CannotStart, Malformed
from hexhub.formats.text.byte_counts import size
from hexhub.formats.text.plurals import pluralize
from hexhub.monitoring.findings.finding import Finding
from hexhub.monitoring.findings.node import check_open_files
from hexhub.monitoring.findings.storage import FREE
from hexhub.runtime.local.file_limit import current_limit, raise_file_limit
from hexhub.runtime.local.mounts import network_file_system
from hexhub.storage.disk.disk_reserve import DiskReserve
from hexhub.storage.s3.client import check_extra

DISK_BAD = 64 << 20
CERTIFICATE_WARN_DAYS = 21

CLOSED_MIRROR = Finding(
    "settings",
    "ok",
    "reading needs an API key, because the upstream needs one and is not hex.pm",
    "give each client a key and set HEXHUB_ANONYMOUS_READ=false, or to serve the upstream's "
    "packages to everyone, set HEXHUB_ANONYMOUS_READ=true, on every voter",
    "closed_upstream",
)


def now() -> datetime:
    """Return the system time. Importing the hub for its clock would slow down the CLI."""
    return datetime.now(UTC)  # noqa: TID251 - a command has no hub


def check_settings(config: Config) -> Iterator[Finding]:
    """Check the listener settings, and whether backups are scheduled."""
    try:
        check_listening(config)
        check_first_start(config)
    except CannotStart as error:
        yield Finding("settings", "bad", str(error), "see docs/reference/configuration.md")
    else:
        yield Finding("settings", "ok", "valid")
    if config.sources["anonymous_read"] == CLOSED_UPSTREAM:
        yield CLOSED_MIRROR
    for proxies in config.behind_proxy:
        if proxies.num_addresses > 1 and config.admin_networks:
            problem = f"clients in {proxies} (BEHIND_PROXY) can claim an IP address in HEXHUB_ADMIN_NETWORKS"
            fix = "list only the proxies in BEHIND_PROXY, or let no other client reach the nodes"
            yield Finding("proxies", "note", problem, fix)
    if config.backup_dir is None:
        yield Finding(
            "backups",
            "note",
            "none are scheduled",
            "set HEXHUB_BACKUP_DIR (docs/operations/backup.md)",
        )


def check_first_start(config: Config) -> None:
    """Raise CannotStart if a new hub would generate a root secret that none of its backups has.

    A node with a secret or with tables always starts, and its checks report the problem.
    """
    if config.backup_dir is None or config.backup_passphrase or config.secret_key_base:
        return
    if not any(map(os.path.exists, (config.secret_file, config.data_dir / "cluster"))):
        raise CannotStart(
            "HEXHUB_BACKUP_DIR requires a passphrase, because the backups could not be restored "
            "without the root secret that this hub generates. Set HEXHUB_BACKUP_PASSPHRASE_FILE or "
            "HEXHUB_BACKUP_PASSPHRASE, and store a copy of the passphrase outside the hub"
        )


def check_extras(config: Config) -> None:
    """Raise CannotStart if the settings need an extra that is not installed."""
    check_extra(config.storage_type, config.backup_dir)
    if config.otel_endpoint is not None:
        importlib.import_module("hexhub.runtime.telemetry.otel")


def check_files_and_variables(node: LocalNode) -> Iterator[Finding]:
    """Report files that the service cannot use, and settings that are probably mistakes."""
    for problem, fix in node_files.find_inaccessible(node):
        yield Finding("permissions", "bad", problem, fix)
    for problem, fix in node.ignored_lines:
        yield Finding("settings", "note", problem, fix, "ignored_settings")
    for place in node.service.inline_comments if node.service else ():
        problem = f"systemd reads the comment after {place} as part of the value"
        fix = "move it to its own line, or quote the whole value if a secret is already in use"
        yield Finding("settings", "note", problem, fix)
    names = {*os.environ, *(node.launch.variables if node.launch else ())}
    for name, meant in find_misspelled(sorted(names)).items():
        yield Finding("settings", "note", f"{name} is not a setting", f"did you mean {meant}?")
    config = node.own_config
    for warning in config.warnings:
        yield Finding("settings", "note", *warning.rsplit(": ", 1))
    if config.docs_host and config.docs_host.lower() == urlsplit(config.url).netloc.lower():
        problem = "DOCS_HOST is the hub's own host, which then serves only documentation"
        yield Finding("settings", "note", problem, "unset it, or use another host name")
    unread = node.data_dir / SETTINGS_FILE
    if os.path.exists(unread) and unread.resolve() not in map(Path.resolve, config.files):
        fix = f"set HEXHUB_CONFIG={unread}, or remove the file"
        yield Finding("settings", "note", f"the node does not read {unread}", fix)
    if node.service is not None and node.launch is not None:
        yield from _check_unit_settings(node.launch, config)


def _check_unit_settings(launch: Launch, config: Config) -> Iterator[Finding]:
    """The generated unit sets these variables, which override the settings file."""
    files = read_sources({}, settings_files_of(launch), {})
    for name in ("data_dir", "log_format"):
        found = find(name, declared()[name], files, launch.directory)
        if found and found.kind != config.sources[name]:
            fix = f"remove it, and set {name.upper()} in {service_paths.environment_file()}"
            yield Finding("settings", "note", f"the service overrides {found.label}", fix)


def check_disk(data_dir: Path, *, is_running: bool) -> Iterator[Finding]:
    """Yield findings on the data directory's disk. A running node rates the free space itself."""
    folder = next(each for each in (data_dir, *data_dir.parents) if each.exists())
    found = os.statvfs(folder)
    if not is_running and (warning := asyncio.run(DiskReserve(folder, DISK_BAD).space_warning())):
        yield Finding("disk", "bad", warning, FREE)
    else:
        yield Finding("disk", "ok", f"{size(found.f_bavail * found.f_frsize)} free in {folder}")
    if found.f_flag & os.ST_RDONLY or not os.access(folder, os.W_OK):
        yield Finding(
            "disk", "bad", f"{folder} is not writable", "check its owner and mount options"
        )
    if kind := network_file_system(folder):
        message = f"{folder} is on {kind}, which can corrupt the LMDB database"
        yield Finding("disk", "bad", message, "move HEXHUB_DATA_DIR to a local disk")


def check_file_limit() -> Iterator[Finding]:
    """Yield a finding on the limit that a node would get from this shell."""
    raise_file_limit()
    return check_open_files({"open_files": {"limit": current_limit(), "exhausted": False}})


def check_root_secret(config: Config) -> Iterator[Finding]:
    """Yield a finding on the root secret's source and its file's permissions."""
    if config.secret_key_base is not None:
        yield Finding("secret", "ok", f"SECRET_KEY_BASE from {config.sources['secret_key_base']}")
        return
    path = config.secret_file
    try:
        mode = path.stat().st_mode & 0o777
    except OSError:
        yield Finding("secret", "note", f"{path} will be generated on first start")
        return
    if mode & 0o077:
        yield Finding("secret", "bad", f"other users can read {path}", f"chmod 600 {path}")
    else:
        yield Finding("secret", "ok", f"stored in {path}; keep a copy elsewhere")


def check_key_files(config: Config) -> Iterator[Finding]:
    """Check that the configured key files are valid and that the signing key is private."""
    from hexhub.formats.crypto import signing_key
    from hexhub.runtime.outbound import trust_store

    if (authorities := config.upstream_ca_file) is not None:
        try:
            trust_store.client_context(authorities)
        except OSError as error:
            fix = f"put CA certificates (PEM) into {authorities}"
            yield Finding("keys", "bad", f"HEXHUB_UPSTREAM_CA_FILE: {error}", fix)
    if (roots := config.upstream_root_keys_file) is not None:
        from hexhub.mirror.signatures import root_keys

        try:
            root_keys.load(roots, config.upstream_root_threshold)
        except CannotStart as error:
            yield Finding("keys", "bad", str(error), f"put the root keys (PEM) into {roots}")
    for name, path, load in (
        ("SIGNING_KEY_FILE", config.signing_key_file, signing_key.load_private_key),
        ("UPSTREAM_PUBLIC_KEY_FILE", config.upstream_public_key_file, signing_key.load_public_key),
    ):
        if path is None:
            continue
        try:
            seen = signing_key.fingerprint(load(path.read_bytes()))
        except (OSError, Malformed) as error:
            yield Finding("keys", "bad", f"{name}: {error}", f"put an RSA key (PEM) into {path}")
            continue
        if name == "SIGNING_KEY_FILE" and path.stat().st_mode & 0o077:
            yield Finding("keys", "bad", f"other users can read {path}", f"chmod 600 {path}")
        else:
            yield Finding("keys", "ok", f"{name} is {seen}")


def check_certificate(config: Config) -> Iterator[Finding]:
    """Check that HEXHUB_TLS_CERT matches HEXHUB_TLS_KEY, has not expired and covers the hub's host name."""
    if config.tls_cert is None:
        return
    from cryptography import x509

    try:
        found = x509.load_pem_x509_certificate(config.tls_cert.read_bytes())
        # Without a password, an encrypted key would prompt for one.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(config.tls_cert, config.tls_key, password="")
    except (OSError, ValueError) as error:
        yield Finding(
            "certificate", "bad", f"HEXHUB_TLS_CERT and HEXHUB_TLS_KEY: {error}", "renew both files"
        )
        return
    left = (found.not_valid_after_utc - now()).days
    level = "bad" if left < 0 else "note" if left < CERTIFICATE_WARN_DAYS else "ok"
    yield Finding(
        "certificate", level, f"{pluralize(left, 'day')} left", "" if level == "ok" else "renew it"
    )
    host = urlsplit(config.url).hostname or ""
    names = _names(found)
    if not any(_covers(name, host) for name in names):
        listed = ", ".join(names) or "no name"
        message = f"is for {listed}, but the HEXHUB_URL host is {host}"
        yield Finding("certificate", "bad", message, "reissue it for that host, or set HEXHUB_URL")


def _names(certificate: object) -> list[str]:
    from cryptography import x509

    assert isinstance(certificate, x509.Certificate)
    try:
        found = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return []
    addresses = [str(each) for each in found.get_values_for_type(x509.IPAddress)]
    return [*found.get_values_for_type(x509.DNSName), *addresses]


def _covers(name: str, host: str) -> bool:
    if name.startswith("*."):
        return host.partition(".")[2].lower() == name[2:].lower()
    return name.lower() == host.lower()
