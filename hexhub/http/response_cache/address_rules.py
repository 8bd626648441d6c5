"""Decides by IP address whether a client may be served from the response cache."""

from __future__ import annotations

from ipaddress import ip_network
from typing import TYPE_CHECKING

import msgspec

from hexhub.derived.change_counters import NETWORKS, ChangeCounters
from hexhub.formats.network import ip_addresses
from hexhub.formats.network.ip_addresses import Network

if TYPE_CHECKING:
    from hexhub.services.limits.rate_limits import Limits

BLOCKED, UNLIMITED = "blocked", "unlimited"
"""Values of `schema.KnownNetwork.rule`."""


class AddressRules(msgspec.Struct, frozen=True):
    """Network rules in the form that is sent to reader processes.

    `number` is the `NETWORKS` change counter when they were read. `limited` is whether rate limits
    are enabled.
    """

    number: int
    blocked: tuple[str, ...]
    unlimited: tuple[str, ...]
    proxies: tuple[str, ...]
    limited: bool


class AddressFilter:
    """A parsed snapshot of the network rules."""

    def __init__(self, rules: AddressRules) -> None:
        self.rules = rules
        self._blocked = tuple(map(ip_network, rules.blocked))
        self._unlimited = tuple(map(ip_network, rules.unlimited))
        self._proxies: tuple[Network, ...] = tuple(map(ip_network, rules.proxies))

    def client(self, peer: str, forwarded: str) -> str:
        """The client's address: the peer's, or the one that a trusted proxy reports."""
        if not self._proxies:
            return peer
        return ip_addresses.client_ip(peer, [forwarded] if forwarded else [], self._proxies)

    def admits(self, ip: str, *, limited: bool) -> bool:
        """Whether this client may get a cached response. `limited`: the route is rate limited."""
        counted = limited and self.rules.limited
        if not self._blocked and not counted:
            return True
        address = ip_addresses.parse(ip)
        if ip_addresses.is_blocked(address, self._blocked):
            return False
        return not counted or ip_addresses.is_exempt(address, self._unlimited, self._proxies)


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
