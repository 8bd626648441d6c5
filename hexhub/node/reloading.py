"""Reloads settings at runtime, and reports changes that require a restart.

Reloadable settings are declared `live`, and a test checks that `apply` handles each one. A reload
clears the response cache.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial

import structlog

from hexhub.config import DEFAULT, Config, check_listening, declared, list_changes
from hexhub.domain.operations.member_settings import EffectiveValue
from hexhub.errors import CannotStart
from hexhub.formats.configuration.strictness import INHERITED
from hexhub.hub import AccessSettings, Hub, ReloadResult
from hexhub.node.wiring import branding
from hexhub.node.wiring.components import provider_settings
from hexhub.node.wiring.local_settings import LocalSettings, with_inherited
from hexhub.node.wiring.mirrors import upstream_settings
from hexhub.runtime.telemetry import logs
from hexhub.storage.backends import layers_of, replica_cache_of

ConfigLoader = Callable[[], Config]


def access_settings_of(config: Config) -> AccessSettings:
    """Extract the access control settings from a configuration."""
    return AccessSettings(
        anonymous_read=config.anonymous_read,
        registration_open=config.registration == "open",
        basic_auth=config.basic_auth,
        password_sign_in=config.password_sign_in,
        require_two_factor=config.require_two_factor,
        confirm_addresses=config.smtp_url is not None and not config.hex_test_mode,
        dependency_check=config.dependency_check,
        client_documents=not config.offline,
        ca_file=config.upstream_ca_file,
        admin_api=config.admin_api,
        admin_networks=config.admin_networks,
        metrics=config.metrics,
        package_size=config.package_size,
        secret_scan=config.secret_scan,
        download_history_days=config.download_history_days,
    )


class SettingsReloader:
    """Holds and reloads a node's own settings. `hub` is set while the node serves."""

    def __init__(self, config: Config, again: ConfigLoader | None = None) -> None:
        """`again` rereads the settings from their original sources."""
        self.config = config
        self.hub: Hub | None = None
        self._again = again
        self._task: asyncio.Future[None] | None = None

    async def reload(self) -> ReloadResult:
        """Reread the settings and apply reloadable ones. On CannotStart, nothing has changed."""
        if self._again is None:
            raise CannotStart("this node cannot reload its settings")
        new = await asyncio.to_thread(self._again)
        names = [name for name in declared() if _has_changed(name, self.config, new, self.hub)]
        live = [name for name in names if declared()[name].live]
        sources = {
            name: (new if each.live else self.config).sources[name]
            for name, each in declared().items()
        }
        config = replace(
            self.config, sources=sources, **{name: getattr(new, name) for name in live}
        )
        check_listening(config)
        self.config = config
        if live:
            logs.set_level(config.log_level)
        if self.hub is not None:
            apply(config, self.hub)
            await self.hub.settings.try_publish()
        shown = {name: declared()[name].variable_name(name) for name in names}
        reloaded = ReloadResult(
            changed=[shown[name] for name in live],
            needs_restart=[shown[name] for name in names if name not in live],
        )
        _log_result(reloaded)
        return reloaded

    def on_signal(self) -> None:
        """Reload in the background and log the result."""
        self._task = asyncio.ensure_future(self._reload_and_log())

    async def _reload_and_log(self) -> None:
        try:
            await self.reload()
        except CannotStart as error:
            structlog.get_logger().error(
                "settings reload failed; keeping the previous settings", reason=str(error)
            )


def _has_changed(name: str, old: Config, new: Config, hub: Hub | None) -> bool:
    """Setting a default explicitly also counts if that can end inheritance."""
    has_peers = hub is not None and len(hub.node.members()) > 1
    if getattr(new, name) != getattr(old, name):
        return not (has_peers and name in list_changes.affected_settings(old, new))
    is_set_or_unset = (old.sources[name] == DEFAULT) != (new.sources[name] == DEFAULT)
    may_inherit = has_peers or (hub is not None and bool(hub.settings.inherited))
    return may_inherit and is_set_or_unset and declared()[name].variable_name(name) in INHERITED


def _log_result(reloaded: ReloadResult) -> None:
    log = structlog.get_logger()
    log.info("settings reloaded", changed=reloaded.changed)
    if reloaded.needs_restart:
        log.warning("changed settings require a restart", settings=reloaded.needs_restart)


def apply(config: Config, hub: Hub) -> None:
    """Apply the reloadable settings to a running hub."""
    hub.branding.update_from(branding.read(config))
    hub.config_file.reconfigure(config.apply, prune=config.apply_prune)
    hub.download_history.forget_written()
    hub.limits.adjust(config.rate_limits, config.behind_proxy)
    hub.sender.configure(config.smtp_url.reveal() if config.smtp_url else None, config.smtp_from)
    if hub.backups is not None:
        phrase = config.backup_passphrase
        hub.backups.every = config.backup_every
        hub.backups.passphrase = phrase.reveal() if phrase else None
    hub.registry.settings_override.configure(upstream_settings(config), config.mirror_quota)
    layers = layers_of(hub.storage)
    if layers.bucket:
        layers.bucket.redirects = config.s3_redirect
    if layers.bucket_cache and replica_cache_of(hub.storage) is None:
        layers.bucket_cache.size_max = config.s3_cache_size
    follow_cluster(config, hub)
    hub.health.retry_rejected()


def follow_cluster(config: Config, hub: Hub) -> None:
    """Apply the effective settings now, and whenever an inherited value changes."""
    local = LocalSettings(config, hub.node.member_name, hub.keys.hashing_key)
    hub.settings.configure(local, partial(_apply_effective, config, hub))


def _apply_effective(local: Config, hub: Hub, inherited: Mapping[str, EffectiveValue]) -> None:
    config = with_inherited(local, inherited)
    hub.access_settings.update_from(access_settings_of(config))
    provider = provider_settings(config)
    if provider is not None and hub.settings.is_group_disputed:
        provider = replace(provider, is_group_disputed=True)
    hub.auth.sso.settings = provider
    if hub.backups is not None:
        hub.backups.keep = config.backup_keep
    # Responses may have been cached under more permissive access settings.
    hub.topics.invalidate_all()
