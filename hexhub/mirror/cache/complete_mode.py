"""Decides whether the complete mirror is in effect."""

from __future__ import annotations

from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.upstream import KEY_COMMAND, KEY_UNKNOWN, Upstream


class CompleteMode:
    def __init__(self, upstream: Upstream, index: CacheIndex, detection: HubDetection) -> None:
        self._upstream = upstream
        self._index = index
        self._detection = detection

    @property
    def is_enabled(self) -> bool:
        """Whether the setting is on. Only turning it off deletes files."""
        return self._upstream.settings.complete

    @property
    def is_active(self) -> bool:
        """Whether the setting is on, and the cluster and the upstream support it."""
        return self.is_enabled and self.unmet_requirement is None

    @property
    def unmet_requirement(self) -> str | None:
        """Why this node's upstream cannot be mirrored completely."""
        settings = self._upstream.settings
        if self._detection.is_hub_or_relay:
            return "the upstream is another hub; turn on the complete mirror there instead"
        if settings.key_unknown:
            return f"{KEY_UNKNOWN}; run {KEY_COMMAND}"
        if not settings.polling:
            return "polling is disabled; unset HEXHUB_UPSTREAM_POLLING"
        return None
