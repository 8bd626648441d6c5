"""Converts a node's configuration to the row that it publishes, and inherited values back."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from cluster.discovery import is_loopback
from hexhub.config import DEFAULT, Config, Secret, declared, hub_config_files
from hexhub.config.loading import CLOSED_UPSTREAM
from hexhub.config.settings import Declaration, format_value
from hexhub.domain.operations.member_settings import EffectiveValue
from hexhub.formats.configuration.rate_limits import RateLimits
from hexhub.formats.configuration.strictness import INHERITED
from hexhub.formats.crypto import sealed
from hexhub.schema import LocalValue, MemberSettings

TEXT_LENGTH_MAX = 300
"""A longer value is published as a digest, which bounds the size of a row."""
DIGEST_LENGTH = 16
UNREADABLE = "an unreadable file"
COMPARED = {name: each for name, each in declared().items() if each.is_compared}
PRESENCE_SCOPES = ("each member", "each voter")


class LocalSettings:
    """A node's own values of the settings that members compare."""

    def __init__(self, config: Config, member: str, hashing_key: bytes) -> None:
        self._config = config
        self._member = member
        # Unlike the root secret, the hashing key is the same on all members during a rotation.
        self._key = sealed.derive_key(hashing_key, "member settings")
        self._paths = {
            value
            for name, setting in COMPARED.items()
            if isinstance(value := getattr(config, name), Path)
            and setting.scope not in PRESENCE_SCOPES
        }
        self._file_digests: dict[Path, str] = {}
        self.row = self._build_row()

    async def read_files(self) -> None:
        """Update the digests of files in `row`. HEXHUB_APPLY changes without a reload."""
        digests = {path: await asyncio.to_thread(self._digest_files, path) for path in self._paths}
        if digests != self._file_digests:
            self._file_digests = digests
            self.row = self._build_row()

    def _build_row(self) -> MemberSettings:
        config = self._config
        values = {
            setting.variable_name(name): LocalValue(
                text=self._describe(name, setting),
                explicit=config.sources[name] != DEFAULT,
                implied=config.sources[name] == CLOSED_UPSTREAM,
                deliberate=setting.variable_name(name) in config.local_settings,
                voters_only=setting.scope in ("voters", "each voter"),
            )
            for name, setting in COMPARED.items()
        }
        return MemberSettings(member=self._member, values=values, empty_start=_empty_start(config))

    def _describe(self, name: str, setting: Declaration) -> str:
        """Return a text that is equal for equivalent values, and that reveals no secret."""
        value = getattr(self._config, name)
        if setting.scope in PRESENCE_SCOPES:
            return "" if value == setting.default(vars(self._config)) else "set"
        if name == "url" and is_loopback(urlsplit(value).hostname or ""):
            return "a loopback URL"  # the nodes of one machine each need their own port
        match value:
            case Secret():
                return self._digest(value.reveal())
            case Path():
                return self._file_digests.get(value, UNREADABLE)
            case tuple():
                value = tuple(sorted(set(map(str, value))))
            case RateLimits():
                value = replace(value, of_groups=dict(sorted(value.of_groups.items())))
        text = format_value(value)
        if setting.variable_name(name) in INHERITED:
            return text
        # The URL of a private feed can have a token in any part.
        is_hidden = name == "advisories_url" or len(text) > TEXT_LENGTH_MAX
        return self._digest(text) if text and is_hidden else text

    def _digest(self, text: str) -> str:
        return f"digest {sealed.keyed_hash(self._key, text)[:DIGEST_LENGTH]}"

    def _digest_files(self, path: Path) -> str:
        """Digest a file, or the configuration files in a directory, regardless of their location."""
        checksums = []
        for name, _, size in hub_config_files.stat_files(path):
            try:
                if size > hub_config_files.FILE_MAX or not Path(name).is_file():
                    return UNREADABLE
                checksums.append(hashlib.sha256(Path(name).read_bytes().strip()).hexdigest())
            except OSError:
                return UNREADABLE
        return self._digest(" ".join(checksums)) if checksums else UNREADABLE


def _empty_start(config: Config) -> str:
    """See `MemberSettings.empty_start`."""
    needs_peers = config.cluster_expect > 1 or config.cluster_role == "replica"
    if config.cluster_join or (config.clustering_enabled and needs_peers):
        return "waits"
    if config.clustering_enabled or config.cluster_discovery_type != "mdns":
        return "searches"
    return "creates"


def with_inherited(config: Config, inherited: Mapping[str, EffectiveValue]) -> Config:
    """Return the effective configuration. It is not validated: inheritance never stops a node."""
    values: dict[str, Any] = {
        name: setting.parse(value.text)
        for name, setting in COMPARED.items()
        if (value := inherited.get(setting.variable_name(name)))
    }
    return replace(config, **values)
