"""Determines whether the upstream is another hub, whose rules can hide releases.

An upstream with the URL and key of a hub counts as one until it proves otherwise, because that is
the stricter assumption. The proof is the media type of its public key: every release of HexHub
sends the same one without authentication, and a proxy does not rewrite it. Since 0.6.0, a hub also
identifies itself in its registry responses, in case its proxy does not forward the key's path.

The result is saved in a local file, so that a restart neither lifts a hub's blocks nor applies them
to another registry.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from pathlib import Path

import msgspec
import structlog

from cluster.files import replace_file
from hexhub.errors import HubError, NotFound
from hexhub.mirror.client.upstream import Upstream

HUB_KEY_TYPE = "application/x-pem-file"
MISSES_MAX = 5


class HubDetection:
    def __init__(self, upstream: Upstream, file: Path, *, has_own_key: bool) -> None:
        self._upstream = upstream
        self._file = file
        self._url = upstream.settings.urls["repo"]
        # A hub signs its merged repository itself, so hex.pm's key identifies a plain mirror.
        self._may_be_hub = upstream.settings.has_hub_url and has_own_key
        self._result = self._load() if self._may_be_hub else False
        self._is_decided = not self._may_be_hub
        self._misses = 0
        self._served = -1
        """The number of valid responses after the last attempt."""
        self._entries = -1
        """The number of valid registry entries after the last miss."""

    @property
    def is_hub(self) -> bool:
        """Whether the upstream is a hub, or has not yet proved otherwise."""
        return self._result is not False

    @property
    def is_hub_or_relay(self) -> bool:
        """Like `is_hub`, but also for a hub's transparent mirror."""
        upstream = self._upstream
        return self.is_hub or upstream.has_sent_hub_header or upstream.has_sent_relay_header

    async def update(self) -> None:
        """Request the key. After an undecided attempt, wait until the upstream serves a file."""
        if self._may_be_hub and self._upstream.has_sent_hub_header:  # this outweighs the key
            self._is_decided = True
            await self._record(is_hub=True)
        if self._is_decided or self._upstream.valid_responses == self._served:
            return
        try:
            key = await self._upstream.probe_public_key()
        except NotFound:
            # A proxy whose hub is stopped responds like this too, but it does not serve registry
            # entries between many attempts. One with a faulty backend may, so this is never final,
            # and never outweighs a key that was received earlier.
            self._misses += self._upstream.valid_entries != self._entries
            self._entries = self._upstream.valid_entries
            if self._result is None and self._misses >= MISSES_MAX:
                structlog.get_logger().warning(
                    "the upstream has no public key, so it is not treated as a hub; "
                    "if it is one, make its proxy forward /repo/public_key"
                )
                await self._record(is_hub=False)
        except HubError:
            pass
        else:
            if b"PUBLIC KEY-----" in key.read():  # and not a maintenance page
                self._is_decided = True
                await self._record(is_hub=key.content_type == HUB_KEY_TYPE)
        self._served = self._upstream.valid_responses

    async def _record(self, *, is_hub: bool) -> None:
        if is_hub == self._result:
            return
        self._result = is_hub
        try:
            await asyncio.to_thread(self._save, is_hub)
        except OSError as error:
            structlog.get_logger().warning("failed to save the upstream's type", error=str(error))

    def _load(self) -> bool | None:
        with suppress(OSError, ValueError, msgspec.DecodeError):
            return msgspec.json.decode(self._file.read_bytes(), type=dict[str, bool]).get(self._url)
        return None

    def _save(self, is_hub: bool) -> None:
        self._file.parent.mkdir(mode=0o700, exist_ok=True)
        replace_file(self._file, msgspec.json.encode({self._url: is_hub}))
