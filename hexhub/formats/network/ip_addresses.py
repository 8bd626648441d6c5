"""Determines a client's IP address from the connection or from a trusted proxy's header."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address

Address = IPv4Address | IPv6Address
Network = IPv4Network | IPv6Network

PROXY_HEADERS = ("x-forwarded-for", "forwarded", "x-real-ip", "via")
"""Headers that show that a request passed through a proxy."""
HOPS_MAX = 32
MEMOIZED_LENGTH_MAX = 256


def client_ip(peer: str, forwarded: Iterable[str], proxies: Sequence[Network]) -> str:
    """Return the rightmost `X-Forwarded-For` address that is not a trusted proxy, or `peer`.

    `forwarded` holds the header's values in order. It is ignored unless `peer` is a trusted proxy.
    """
    address = parse(peer)
    if address is None or not in_networks(address, proxies):
        return peer
    found = peer
    hops = [hop.strip() for line in forwarded for hop in line.split(",")]
    for hop in reversed(hops[-HOPS_MAX:]):
        address = parse(hop)
        if address is None:
            return found
        found = str(address)
        if not in_networks(address, proxies):
            return found
    return found


_client = lru_cache(4096)(client_ip)


def client_ip_memoized(peer: str, forwarded: str, proxies: tuple[Network, ...]) -> str:
    """Memoized `client_ip` for a joined header. Parsing costs a tenth of a registry request."""
    resolve = _client if len(forwarded) <= MEMOIZED_LENGTH_MAX else client_ip
    return resolve(peer, (forwarded,), proxies)


def parse(text: str) -> Address | None:
    """Parse an IP address, or return None. IPv4-mapped IPv6 addresses become IPv4."""
    try:
        address = ip_address(text.strip("[]"))
    except ValueError:
        return None
    if isinstance(address, IPv6Address):
        return address.ipv4_mapped or address
    return address


IPV6_PREFIX = 64
"""An IPv6 subscriber gets a whole network of this size, so limits apply per network."""


def subscriber_network(text: str, address: Address | None = None) -> str:
    """Return the /64 network of an IPv6 address, else `text`. Pass `address` if already parsed."""
    address = address or parse(text)
    if isinstance(address, IPv6Address):
        return str(IPv6Network((address, IPV6_PREFIX), strict=False))
    return text


def in_networks(address: Address, networks: Iterable[Network]) -> bool:
    """Whether an address is in one of these networks."""
    return any(address.version == network.version and address in network for network in networks)


def is_loopback(host: str) -> bool:
    """Whether a host is this machine, decided without trusting DNS."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def is_blocked(address: Address | None, blocked: Sequence[Network]) -> bool:
    """Whether the operator has blocked a client. None is a peer without an IP address."""
    return address is not None and in_networks(address, blocked)


def is_exempt(
    address: Address | None, unlimited: Sequence[Network], proxies: Sequence[Network]
) -> bool:
    """Whether no rate limit applies to a client. Behind a proxy, loopback may be that proxy."""
    if address is None:
        return False
    return (address.is_loopback and not proxies) or in_networks(address, unlimited)
