"""Loads the keys that the settings name for the public upstream."""

from __future__ import annotations

from hexhub.config.settings import Config
from hexhub.mirror.signatures import root_keys, verification
from hexhub.mirror.signatures.root_keys import ConfiguredKeys


def load_keys(config: Config) -> ConfiguredKeys:
    """Raises CannotStart. Root keys also apply to organizations, so they need no public mirror."""
    file = config.upstream_root_keys_file
    roots = root_keys.load(file, config.upstream_root_threshold) if file else None
    is_used = config.upstream_enabled or roots is not None
    key = verification.public_key(config.upstream_public_key_file if is_used else None)
    return ConfiguredKeys(key, roots)
