"""Applies cluster-wide mirror settings on top of this node's configuration, to every upstream."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from cluster import Change
from hexhub.domain.operations import mirror_settings
from hexhub.domain.operations.mirror_settings import MIRROR, MirrorSettings
from hexhub.mirror.client.settings import UpstreamSettings
from hexhub.schema import PUBLIC, MemberSettings, Setting

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.mirror.mirror import Mirror


class SettingsOverride:
    """Keeps the effective settings of the attached mirrors current."""

    def __init__(self, store: Store, settings: UpstreamSettings, quota: int) -> None:
        self._store = store
        self._settings = settings
        self._quota = quota
        self._mirrors: list[Mirror] = []
        self.offline = settings.offline
        """Whether this node is configured as offline. Cluster settings cannot override this."""
        self.effective = settings
        """The public upstream's settings, with the overrides."""
        self.quota = quota
        """The effective quota of each upstream."""
        store.subscribe(self._changed)
        self._apply()

    @property
    def configured(self) -> MirrorSettings:
        """This node's own values."""
        return MirrorSettings(
            wait=round(self._settings.wait_s * 1000),
            timeout=round(self._settings.timeout_s * 1000),
            retry_attempts=self._settings.retry_attempts,
            retry_delay=round(self._settings.retry_delay_s * 1000),
            connections=self._settings.connections,
            quota=self._quota,
            complete=self._settings.complete,
        )

    def attach(self, mirror: Mirror) -> None:
        """Apply the settings to a mirror, now and after each change."""
        self._mirrors.append(mirror)
        self._apply()

    def detach(self, mirror: Mirror) -> None:
        """Stop updating a mirror."""
        self._mirrors.remove(mirror)

    def configure(self, settings: UpstreamSettings, quota: int) -> None:
        """Apply this node's reloaded timeouts, retries and limits. Overrides take precedence."""
        self._settings = _with_limits(self._settings, settings)
        self._quota = quota
        self._apply()

    def _changed(self, change: Change) -> None:
        if change.keys is None or any(
            record is MemberSettings or (record, key) == (Setting, (MIRROR,))
            for record, key in change.keys
        ):
            self._apply()

    def _apply(self) -> None:
        with self._store.view() as view:
            new = mirror_settings.current(view)
            complete = mirror_settings.is_complete(view, configured=self._settings.complete)
        configured = self._settings
        self.quota = self._quota if new.quota is None else new.quota
        self.effective = replace(
            configured,
            complete=complete,
            offline=self.offline or new.paused,
            paused=new.paused and not self.offline,
            wait_s=configured.wait_s if new.wait is None else new.wait / 1000,
            timeout_s=configured.timeout_s if new.timeout is None else new.timeout / 1000,
            is_timeout_set=configured.is_timeout_set or new.timeout is not None,
            retry_attempts=configured.retry_attempts
            if new.retry_attempts is None
            else new.retry_attempts,
            retry_delay_s=configured.retry_delay_s
            if new.retry_delay is None
            else new.retry_delay / 1000,
            connections=configured.connections if new.connections is None else new.connections,
        )
        for mirror in self._mirrors:
            mirror.quota.limit = self.quota
            limited = _with_limits(mirror.upstream.settings, self.effective)
            mirror.adjust(
                replace(limited, offline=self.effective.offline, paused=self.effective.paused)
            )


def _with_limits(settings: UpstreamSettings, source: UpstreamSettings) -> UpstreamSettings:
    """Copy the values that can change at runtime. URLs and keys stay with their upstream."""
    return replace(
        settings,
        wait_s=source.wait_s,
        timeout_s=source.timeout_s,
        is_timeout_set=source.is_timeout_set,
        retry_attempts=source.retry_attempts,
        retry_delay_s=source.retry_delay_s,
        connections=source.connections,
        polling=source.polling,
        read_ahead=source.read_ahead,
        complete=source.complete and settings.name == PUBLIC,
        wants_tls=source.wants_tls,
    )
