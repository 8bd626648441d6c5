"""Applies cluster-wide mirror settings on top of this node's configuration, to every upstream."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

from cluster import Change
from hexhub.domain.operations import mirror_settings
from hexhub.domain.operations.mirror_settings import MIRROR
from hexhub.formats.configuration.upstream_options import OPTIONS, MirrorSettings
from hexhub.mirror.client.settings import UpstreamSettings
from hexhub.schema import PUBLIC, MemberSettings, Setting

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.mirror.mirror import Mirror

_FIELDS = {
    name: (f"{name}_s", 1000) if option.unit == "ms" else (name, 1)
    for name, option in OPTIONS.items()
    if name != "quota"
}
"""Each option's field in `UpstreamSettings`, and the ratio of their units."""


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
        own = {
            name: round(getattr(self._settings, field) * ratio)
            for name, (field, ratio) in _FIELDS.items()
        }
        return MirrorSettings(quota=self._quota, complete=self._settings.complete, **own)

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
        overrides: dict[str, Any] = {
            field: value if ratio == 1 else value / ratio
            for name, (field, ratio) in _FIELDS.items()
            if (value := getattr(new, name)) is not None
        }
        self.effective = replace(
            configured,
            complete=complete,
            offline=self.offline or new.paused,
            paused=new.paused and not self.offline,
            is_pause_set=new.paused,
            is_timeout_set=configured.is_timeout_set or new.timeout is not None,
            **overrides,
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
        **{field: getattr(source, field) for field, _ in _FIELDS.values()},
        is_timeout_set=source.is_timeout_set,
        is_pause_set=source.is_pause_set,
        polling=source.polling,
        read_ahead=source.read_ahead,
        complete=source.complete and settings.name == PUBLIC,
        verify=source.verify,
    )
