"""Builds a Config from all sources: parses values, computes defaults, checks constraints."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path
from types import MappingProxyType
from typing import Any

from hexhub.config import service_paths
from hexhub.config.launch import Launch
from hexhub.config.settings import SETTINGS_FILE, Config, Declaration, declared, format_value
from hexhub.config.sources import PREFIX, RawValue, find, read_sources
from hexhub.config.values import STARS
from hexhub.errors import CannotStart
from hexhub.formats.configuration import digit_groups

DEFAULT = "default"
CLOSED_UPSTREAM = "default with HEXHUB_UPSTREAM_AUTH_KEY"
_LONGEST_SHOWN = 80  # characters of a bad value in an error


@dataclass(frozen=True, slots=True)
class Setting:
    """A row of `hexhub config show`, with secrets masked."""

    name: str
    value: str
    source: str
    default: str
    unit: str
    meaning: str
    scope: str


def load(
    environ: Mapping[str, str],
    *,
    checkout: Path,
    home: Path | None = None,
    file: Path | None = None,
    flags: Mapping[str, str] = MappingProxyType({}),
    launch: Launch | None = None,
    check: bool = True,
) -> Config:
    """Load the effective settings, using only the arguments and the files that they name.

    `flags` maps setting names, such as `port`, to raw values. `file` is a TOML file. It defaults to
    `HEXHUB_CONFIG`, then to `hexhub.toml` in `home`, the parent of the default data directories.
    Relative paths resolve against `checkout`, so commands find the same node from any directory.
    `launch` is the environment of another process, the node, and `environ` overrides it.

    Raises CannotStart for unknown settings, invalid values and, with `check`, conflicting values.
    """
    checkout = checkout.absolute()
    home = checkout / "data" if home is None else home
    home = home if launch is None else launch.home
    if file is not None:
        files = [checkout / file]
    elif launch is None or environ.get(PREFIX + "CONFIG"):
        files = settings_files(environ, home, checkout)
    else:
        files = settings_files_of(launch)
    sources = read_sources(environ, files, flags, launch)
    known: dict[str, Any] = {"checkout": checkout, "home": home}
    origins: dict[str, str] = {}
    warnings = []
    for name, about in declared().items():
        found = find(name, about, sources, checkout)
        if found is None:
            known[name], origins[name] = about.default(known), DEFAULT
            continue
        value = _parse(found, about)
        known[name] = found.directory / value if isinstance(value, Path) else value
        origins[name] = found.kind
        if isinstance(value, int | timedelta) and (
            problem := digit_groups.find_problem(found.text)
        ):
            warnings.append(f"{found.label}: {problem}")
        if name == "mirror_quota" and (problem := digit_groups.find_quota_problem(found.text)):
            warnings.append(f"{found.label}: {problem}")
        files += [found.file] if found.file else []
    if known["upstream_verify"] == "tls":
        warnings.append(
            "HEXHUB_UPSTREAM_VERIFY=tls now means signature: unset it once every member is upgraded"
        )
    config = Config(
        sources=MappingProxyType(origins), files=tuple(files), warnings=tuple(warnings), **known
    )
    if origins["anonymous_read"] == DEFAULT and _has_closed_upstream(config):
        # With a source, the other members inherit the value like an explicit one.
        origins["anonymous_read"] = CLOSED_UPSTREAM
        config = replace(config, anonymous_read="false", sources=MappingProxyType(origins))
    if check:
        _check(config)
    return config


def _has_closed_upstream(config: Config) -> bool:
    """Whether the upstream needs a credential for its own packages. A proxy of hex.pm has none."""
    if not config.upstream_enabled or config.upstream_auth_key is None:
        return False
    if config.upstream_public_key_file is None:
        return config.upstream_key_unknown or config.upstream_root_keys_file is not None
    from hexhub.mirror.signatures import verification  # slow to import

    try:
        return verification.public_key(config.upstream_public_key_file) != verification.hexpm_key()
    except CannotStart:  # only the service may be able to read the file
        return True


def settings_files(environ: Mapping[str, str], home: Path, directory: Path) -> list[Path]:
    """The TOML files that a node with this environment reads, highest precedence first.

    The service's file in its data directory predates the one in /etc/hexhub, and overrides it.
    """
    if named := environ.get(PREFIX + "CONFIG"):
        return [directory / named]
    # A broken link is an error: ignoring it would revert the access settings to their defaults.
    usual = [home / SETTINGS_FILE] if os.path.lexists(home / SETTINGS_FILE) else []
    if service_paths.is_service(environ) and service_paths.has_settings_file():
        usual.append(service_paths.settings_file())
    return [directory / file for file in usual]


def settings_files_of(launch: Launch) -> list[Path]:
    """As `settings_files`, for another process."""
    return settings_files(launch.environ, launch.home, launch.directory)


def _parse(found: RawValue, about: Declaration) -> object:
    _, _, after_scheme = found.text.partition("://")
    is_secret = about.secret or "@" in after_scheme  # a URL may contain a password
    seen = "" if is_secret else f", not {found.text[:_LONGEST_SHOWN]!r}"
    if re.search(r"[\x00-\x1f\x7f]", found.text):
        raise CannotStart(f"{found.label} must be one line without control characters{seen}")
    try:
        return about.parse(found.text)
    except ValueError as error:
        raise CannotStart(f"{found.label} {error}{seen}") from error


def _check(config: Config) -> None:
    """Check settings that depend on each other."""
    if config.hex_test_mode:
        _check_test_mode(config)
    if (config.tls_cert is None) != (config.tls_key is None):
        raise CannotStart("TLS_CERT and TLS_KEY must be set together")
    if config.upstream_root_threshold and config.upstream_root_keys_file is None:
        raise CannotStart("HEXHUB_UPSTREAM_ROOT_THRESHOLD needs HEXHUB_UPSTREAM_ROOT_KEYS_FILE")
    administrator = (config.admin_user, config.admin_email, config.admin_password)
    if any(administrator) and not all(administrator):
        raise CannotStart(
            "HEXHUB_ADMIN_USER, HEXHUB_ADMIN_EMAIL and HEXHUB_ADMIN_PASSWORD_FILE "
            "must be set together"
        )
    if config.storage_type != "local":
        if not config.s3_bucket:
            raise CannotStart(f"STORAGE_TYPE={config.storage_type} needs S3_BUCKET")
        if (config.aws_access_key_id is None) != (config.aws_secret_access_key is None):
            raise CannotStart("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must be set together")
    if (config.backup_s3_access_key_id is None) != (config.backup_s3_secret_access_key is None):
        raise CannotStart(
            "HEXHUB_BACKUP_S3_ACCESS_KEY_ID and HEXHUB_BACKUP_S3_SECRET_ACCESS_KEY "
            "must be set together"
        )
    if (config.oidc_issuer is None) != (config.oidc_client_id is None):
        raise CannotStart("HEXHUB_OIDC_ISSUER and HEXHUB_OIDC_CLIENT_ID must be set together")
    if not config.password_sign_in and config.oidc_issuer is None:
        raise CannotStart(
            "PASSWORD_SIGN_IN=false needs HEXHUB_OIDC_ISSUER: otherwise no user can sign in"
        )
    if config.s3_kms_key and config.s3_encryption != "aws:kms":
        raise CannotStart("HEXHUB_S3_KMS_KEY needs HEXHUB_S3_ENCRYPTION=aws:kms")
    if config.clustering_enabled and config.cluster_advertise in ("0.0.0.0", "::"):
        raise CannotStart(
            f"CLUSTERING_ENABLED=true needs an address that other nodes can reach, not "
            f"{config.cluster_advertise}: set CLUSTER_ADVERTISE"
        )
    if config.cluster_join and config.clustering_enabled:
        raise CannotStart(
            "CLUSTER_JOIN cannot be combined with CLUSTERING_ENABLED=true, which may form a new "
            "cluster: unset one of them"
        )
    if config.cluster_role == "replica" and not (config.clustering_enabled or config.cluster_join):
        raise CannotStart(
            "CLUSTER_ROLE=replica needs CLUSTERING_ENABLED=true or CLUSTER_JOIN. To join manually, "
            "unset it and run `hexhub cluster join TARGET --replica`"
        )
    if config.cluster_port == config.port:
        raise CannotStart(f"CLUSTER_PORT and PORT are both {config.port}: they must differ")
    _check_workers(config)


def check_listening(config: Config) -> None:
    """Raise CannotStart if the node would serve plain HTTP on the network without an opt-in."""
    behind_something = config.tls_cert is not None or bool(config.behind_proxy)
    if not (config.on_loopback or behind_something or config.plain_http):
        raise CannotStart(
            f"HEXHUB_HOST={config.host} can be reached from other machines, and keys and passwords "
            "would be sent unencrypted: set TLS_CERT and TLS_KEY, or BEHIND_PROXY to the "
            "IP address of a TLS-terminating proxy, or HEXHUB_PLAIN_HTTP=true to allow it"
        )


def _check_test_mode(config: Config) -> None:
    if not config.on_loopback:
        raise CannotStart(f"HEX_TEST_MODE works only on loopback, and HEXHUB_HOST is {config.host}")
    if config.clustering_enabled:
        raise CannotStart("HEX_TEST_MODE and CLUSTERING_ENABLED are mutually exclusive")
    if config.behind_proxy:
        raise CannotStart("HEX_TEST_MODE and BEHIND_PROXY are mutually exclusive")


def _check_workers(config: Config) -> None:
    """Workers pass sockets to each other, and TLS state cannot be passed with them."""
    if config.workers == 1:
        return
    if config.tls_cert is not None:
        raise CannotStart(
            f"WORKERS={config.workers} and TLS_CERT are mutually exclusive: terminate TLS at a "
            "proxy (BEHIND_PROXY), or set WORKERS=1"
        )
    if not sys.platform.startswith("linux"):
        raise CannotStart(f"WORKERS={config.workers} needs Linux: set WORKERS=1")


def describe(config: Config) -> list[Setting]:
    """List every setting with its value and source, in declaration order."""
    return [_described(name, about, config) for name, about in declared().items()]


def _described(name: str, about: Declaration, config: Config) -> Setting:
    value = getattr(config, name)
    shown = STARS if about.secret and value is not None else format_value(value)
    written = about.variable_name(name)
    source = config.sources[name]
    return Setting(
        written, shown, source, about.default_text, about.unit, about.meaning, about.scope
    )
