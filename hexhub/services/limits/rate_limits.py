"""Rate limits per user, organization and IP address, in fixed one-minute windows.

Counts are local, so that a request costs no Raft write. Other members send theirs every second
(limits/rate_limit_sync.py).
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from datetime import datetime
from ipaddress import ip_network
from typing import TYPE_CHECKING

import msgspec

from cluster import Change
from hexhub.domain.operations import networks
from hexhub.formats.configuration.rate_limits import READ, RateLimits
from hexhub.formats.network import ip_addresses
from hexhub.formats.network.ip_addresses import Network
from hexhub.schema import KnownNetwork

if TYPE_CHECKING:
    from cluster import Store

WINDOW_S = 60
COUNTED_MAX = 200_000
"""Callers counted in one minute; later ones share one count."""
SYNCED_MAX = 5_000


class MemberCounts(msgspec.Struct, frozen=True):
    """A member's highest counts in one window, keyed by `KIND CALLER` or `KIND CALLER GROUP`."""

    window: int
    counts: dict[str, int]


@dataclass(frozen=True, slots=True)
class RateLimitStatus:
    """A caller's rate limit status. `remaining` is never negative; `reset` is in Unix seconds."""

    limit: int
    remaining: int
    reset: int
    exceeded: bool
    message: str
    retry_after_s: int


class Limits:
    """A node's rate limiter and network block list."""

    def __init__(
        self, store: Store, limits: RateLimits, *, proxies: tuple[Network, ...] = ()
    ) -> None:
        self._store = store
        self._limits = limits
        self.proxies = proxies
        self._window = 0
        self._counts: Counter[str] = Counter()
        self._of_peers: dict[str, MemberCounts] = {}
        self._known: dict[str, tuple[Network, ...]] | None = None
        store.subscribe(self._changed)

    def adjust(self, limits: RateLimits, proxies: tuple[Network, ...]) -> None:
        """Apply new limits without resetting the counts."""
        self._limits, self.proxies = limits, proxies

    def _changed(self, change: Change) -> None:
        if change.keys is None or any(record is KnownNetwork for record, _ in change.keys):
            self._known = None

    def blocked(self, ip: str) -> bool:
        """Whether the operator has blocked this address."""
        blocked = self.networks(networks.BLOCKED)
        return bool(blocked) and ip_addresses.is_blocked(ip_addresses.parse(ip), blocked)

    @property
    def counts(self) -> bool:
        """Whether rate limiting is enabled."""
        return bool(self._limits)

    def networks(self, rule: str) -> tuple[Network, ...]:
        """Return the networks whose rule is `blocked` or `unlimited`, as given."""
        if self._known is None:
            with self._store.view() as view:
                rows = networks.list_all(view)
            self._known = {
                wanted: tuple(ip_network(row.network) for row in rows if row.rule == wanted)
                for wanted in (networks.BLOCKED, networks.UNLIMITED)
            }
        return self._known[rule]

    def count(
        self,
        ip: str,
        user: str | None,
        organization: str | None,
        now: datetime,
        *,
        group: str = READ,
        cost: int = 1,
    ) -> RateLimitStatus | None:
        """Count a request to a group of routes. Returns None for a caller without a limit.

        A group with its own limit has its own count; all others share one. With a `cost` of 0,
        this only reports the status.
        """
        address = ip_addresses.parse(ip)
        if not self._limits or ip_addresses.is_exempt(
            address, self.networks(networks.UNLIMITED), self.proxies
        ):
            return None
        if organization is not None:
            kind, who, limit = "organization", organization, self._limits.organization
        elif user is not None:
            kind, who, limit = "user", user, self._limits.user
        else:
            kind, who, limit = "IP", ip_addresses.subscriber_network(ip, address), self._limits.ip
        second = int(now.timestamp())
        window = second // WINDOW_S
        self._begin(window)
        of_group = self._limits.group_limit(group, kind.lower())
        suffix = "" if of_group is None else f" {group}"
        limit = limit if of_group is None else of_group
        caller = f"{kind} {who}{suffix}"
        if caller not in self._counts and len(self._counts) >= COUNTED_MAX:
            caller = f"{kind} others{suffix}"
        self._counts[caller] += cost
        used = self._counts[caller] + sum(
            peer.counts.get(caller, 0) for peer in self._of_peers.values() if peer.window == window
        )
        shown = ip if kind == "IP" else who
        return RateLimitStatus(
            limit=limit,
            remaining=max(0, limit - used),
            reset=(window + 1) * WINDOW_S,
            exceeded=used > limit,
            message=f"API rate limit exceeded for {kind} {shown}",
            retry_after_s=(window + 1) * WINDOW_S - second,
        )

    def _begin(self, window: int) -> None:
        if window != self._window:
            self._window = window
            self._counts.clear()

    def own_counts(self) -> MemberCounts:
        """The counts to send to the other members."""
        return MemberCounts(self._window, dict(self._counts.most_common(SYNCED_MAX)))

    def update_peer_counts(self, member: str, counts: MemberCounts) -> None:
        """Replace the counts of another member with newer ones."""
        self._of_peers[member] = counts
