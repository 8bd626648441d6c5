"""Which clients get cached responses: none from a blocked network; decided by address alone."""

from __future__ import annotations

from ipaddress import ip_network
from typing import TYPE_CHECKING

import msgspec

from hexhub.derived.change_counters import NETWORKS, ChangeCounters
from hexhub.formats import addresses
from hexhub.formats.addresses import Network

if TYPE_CHECKING:
    from hexhub.limits.rate_limits import Limits

BLOCKED, UNLIMITED = "blocked", "unlimited"
"""Words of schema.KnownNetwork."""


class AddressRules(msgspec.Struct, frozen=True):
    """The rules about addresses in a form for other processes; networks as text.

    `number`: the counter `NETWORKS` when they were read. `limited`: whether requests to the API are
    counted at all.
    """

    number: int
    blocked: tuple[str, ...]
    unlimited: tuple[str, ...]
    proxies: tuple[str, ...]
    limited: bool


class AddressFilter:
    """The rules about addresses at one moment."""

    def __init__(self, rules: AddressRules) -> None:
        self.rules = rules
        self._blocked = tuple(map(ip_network, rules.blocked))
        self._unlimited = tuple(map(ip_network, rules.unlimited))
        self._proxies: tuple[Network, ...] = tuple(map(ip_network, rules.proxies))

    def client(self, peer: str, forwarded: str) -> str:
        """The client's address: the peer's, or the one that a trusted proxy reports."""
        if not self._proxies:
            return peer
        return addresses.client(peer, [forwarded] if forwarded else [], self._proxies)

    def admits(self, ip: str, *, limited: bool) -> bool:
        """Whether this client gets cached responses; `limited`:
        also those that count against its limit.
        """
        counted = limited and self.rules.limited
        if not self._blocked and not counted:
            return True
        address = addresses.parse(ip)
        if address is None:
            return not counted
        if addresses.within(address, self._blocked):
            return False
        if not counted:
            return True
        near = address.is_loopback and not self._proxies
        return near or addresses.within(address, self._unlimited)


class CurrentAddressFilter:
    """The current rules; called for each response."""

    def __init__(self, limits: Limits, counters: ChangeCounters) -> None:
        self._limits = limits
        self._counters = counters
        self._address_filter: AddressFilter | None = None

    def __call__(self) -> AddressFilter:
        number = self._counters.number(NETWORKS)
        if self._address_filter is None or self._address_filter.rules.number != number:
            self._address_filter = AddressFilter(self._read(number))
        return self._address_filter

    def _read(self, number: int) -> AddressRules:
        limits = self._limits
        return AddressRules(
            number=number,
            blocked=tuple(map(str, limits.networks(BLOCKED))),
            unlimited=tuple(map(str, limits.networks(UNLIMITED))),
            proxies=tuple(map(str, limits.proxies)),
            limited=limits.counts,
        )
