"""Determines whether the upstream is another hub, whose rules can hide releases.

An upstream with the URL and key of a hub counts as one until it proves otherwise, because that is
the stricter assumption. The proof is the media type of its public key: every release of HexHub
sends the same one without authentication, and a proxy does not rewrite it.
"""

from __future__ import annotations

from hexhub.errors import HubError, NotFound
from hexhub.mirror.client.upstream import SMALL, Fetched, Upstream

HUB_KEY_TYPE = "application/x-pem-file"
MISSES_MAX = 5


class HubDetection:
    def __init__(self, upstream: Upstream, *, has_own_key: bool) -> None:
        self._upstream = upstream
        # A hub signs its merged repository itself, so hex.pm's key identifies a plain mirror.
        self.is_hub = upstream.settings.has_hub_url and has_own_key
        self._is_decided = not self.is_hub
        self._misses = 0
        self._served = -1
        """The number of valid responses after the last attempt."""

    async def update(self) -> None:
        """Request the key. After an undecided attempt, wait until the upstream serves a file."""
        if self._is_decided or self._upstream.valid_responses == self._served:
            return
        try:
            is_hub = await self._upstream.fetch("repo", "public_key", _is_hub_key, size_max=SMALL)
        except NotFound:
            # A proxy whose hub is stopped responds like this too, but it does not serve files
            # between many attempts. One with a faulty backend may, so this is never final.
            self._misses += 1
            self.is_hub = self._misses < MISSES_MAX
        except HubError:
            pass
        else:
            if is_hub is not None:
                self.is_hub, self._is_decided = is_hub, True
        self._served = self._upstream.valid_responses


async def _is_hub_key(fetched: Fetched) -> bool | None:
    """Return None for another document, such as a maintenance page."""
    if b"PUBLIC KEY-----" not in fetched.read():
        return None
    return fetched.content_type == HUB_KEY_TYPE
