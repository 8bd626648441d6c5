"""Resolves the member list, finds this machine in it, and checks the ports."""

from __future__ import annotations

import socket
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address

import ifaddr

from cluster.discovery import Peer
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.server.service_cluster.refusal import MANUAL_SETUP, refusal

CONNECT_S = 3.0


@dataclass(frozen=True)
class Machine:
    """A listed member, and the IP addresses at which the others reach it."""

    peer: Peer
    addresses: tuple[str, ...]


def resolve(host: str) -> list[str]:
    """Return a host's IP addresses, IPv4 first. The list is empty if the lookup fails."""
    try:
        found = {str(each[4][0]) for each in socket.getaddrinfo(host, None)}
    except (OSError, UnicodeError):
        return []
    return sorted(found, key=lambda address: (":" in address, address))


def local_addresses() -> set[str]:
    """Return the IP addresses of this machine's interfaces."""
    found = (each.ip for adapter in ifaddr.get_adapters() for each in adapter.ips)
    return {each if isinstance(each, str) else each[0] for each in found}


def is_routable(address: str) -> bool:
    """Whether other machines can use this IP address to reach one machine."""
    parsed = ip_address(address)
    return not (parsed.is_loopback or parsed.is_unspecified or parsed.is_link_local)


def locate(peers: Sequence[Peer]) -> list[Machine]:
    """Resolve every member. Raises Failed unless each has a machine of its own."""
    resolved = {peer: resolve(peer.host) for peer in peers}
    routable = [each for found in resolved.values() for each in found if is_routable(each)]
    machines: list[Machine] = []
    for peer, found in resolved.items():
        if not found:
            raise refusal(f"{peer.host} does not resolve: add it to DNS, or list its IP address")
        addresses = tuple(filter(is_routable, found))
        if not addresses and peer.host not in (*found, "localhost"):
            # Debian's /etc/hosts maps the machine's own name to 127.0.1.1.
            addresses = _source_address(routable, peer.port)
        if not addresses:
            raise refusal(f"other machines cannot reach {peer}: list its IP address on the network")
        for other in machines:
            if set(other.addresses) & set(addresses):
                raise refusal(f"{other.peer} and {peer} are the same machine: correct the list")
        machines.append(Machine(peer, addresses))
    return machines


def _source_address(destinations: Sequence[str], port: int) -> tuple[str, ...]:
    """Return this machine's address on the route to the others. No packet is sent."""
    for destination in destinations:
        with suppress(OSError), socket.socket(_family(destination), socket.SOCK_DGRAM) as probe:
            probe.connect((destination, port))
            return (probe.getsockname()[0],)
    return ()


def _family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def find_own(machines: Sequence[Machine]) -> tuple[Peer, str]:
    """Return this machine's entry and its IP address. Raises Failed."""
    local = local_addresses()
    own = [each for each in machines if local.intersection(each.addresses)]
    if len(own) != 1:
        listed = ",".join(str(each.peer) for each in machines)
        addresses = ", ".join(sorted(filter(is_routable, local))) or "only loopback"
        raise refusal(
            f"{listed} must list this machine ({addresses}) once: pass the correct list with "
            f"--cluster. Behind NAT, {MANUAL_SETUP}"
        )
    return own[0].peer, next(each for each in own[0].addresses if each in local)


def require_free(address: str, port: int) -> None:
    """Raise Failed unless the service could listen there."""
    try:
        socket.create_server((address, port), family=_family(address)).close()
    except OSError as error:
        raise refusal(
            f"cannot listen on port {port} ({error.strerror}): stop the program that uses it, or "
            "change HEXHUB_PORT or HEXHUB_CLUSTER_PORT on every member"
        ) from None


def find_listening(peers: Sequence[Peer]) -> Peer | None:
    """Return the first peer whose cluster port accepts a connection."""
    for peer in peers:
        with suppress(OSError), socket.create_connection((peer.host, peer.port), CONNECT_S):
            return peer
    return None


def require_any_reachable(peers: Sequence[Peer]) -> None:
    """Raise Failed unless one of the cluster ports accepts a connection."""
    if find_listening(peers) is not None:
        return
    raise refusal(
        f"cannot connect to {' or '.join(map(str, peers))}: start a member and open its cluster "
        "port. To prepare this machine for a restore, add --no-start",
        ExitCode.UNAVAILABLE,
    )
