"""Selects the URL, key and CA file for `check`, `verify` and `mcp`, which only read packages.

These commands also accept the variables of Hex clients. They do not use a stored login.
"""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from pathlib import Path

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.urls import normalize_url, require_encryption
from hexhub.cli.framework.node import Failed, Options
from hexhub.cli.remote.hub_client import environment_key


@dataclass(frozen=True)
class PackageAccess:
    """How to connect to a hub's public API."""

    url: str
    key: str | None = field(repr=False)
    ca_file: Path | None


def select_access(options: Options, hub: str | None, *, hex_url: bool) -> PackageAccess:
    """Use `--hub`, then HEX_API_URL if `hex_url` is set, then HEXHUB_HUB. Raises Failed."""
    key = environment_key("HEX_API_KEY")
    ca_file = Path(options.hub_ca_file) if options.hub_ca_file else None
    url = hub or options.hub
    if not url and hex_url and (url := os.environ.get("HEX_API_URL")):
        # This may be another server, such as hex.pm, which must not receive HEXHUB_API_KEY.
        return PackageAccess(_base_url(url), key, ca_file)
    if not url and hex_url and not options.is_remote:
        raise Failed(
            "no hub specified: use --hub URL, or set HEXHUB_HUB or HEX_API_URL", ExitCode.USAGE
        )
    url = _base_url(url) if url else options.hub_url
    if not key and (key := environment_key()):
        require_encryption(normalize_url(url), allow_http=options.hub_allow_http)
    return PackageAccess(url, key, ca_file)


def _base_url(url: str) -> str:
    return url.rstrip("/").removesuffix("/api")
