"""Compares the access settings that a backup records with those of the node that restores it.

Backups do not contain the settings, so a restore on a new machine could silently open a hub.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping
from typing import Protocol

Network = ipaddress.IPv4Network | ipaddress.IPv6Network

STRICTEST_FIRST = {
    "ANONYMOUS_READ": ("false", "mirror", "true"),
    "REGISTRATION": ("closed", "open"),
    "BASIC_AUTH": ("false", "true"),
    "PASSWORD_SIGN_IN": ("false", "true"),
    "HEXHUB_REQUIRE_TWO_FACTOR": ("true", "false"),
    "HEXHUB_ADMIN_API": ("false", "true"),
    "SECRET_SCAN": ("block", "warn", "off"),
}


class Settings(Protocol):
    """The part of `hub.AccessSettings` that a backup records."""

    anonymous_read: str
    registration_open: bool
    basic_auth: bool
    password_sign_in: bool
    require_two_factor: bool
    admin_api: bool
    admin_networks: tuple[Network, ...]
    metrics: str
    secret_scan: str


def describe(settings: Settings, required_group: str | None) -> dict[str, str]:
    """Return the values by setting name. None of them is a secret."""
    return {
        "ANONYMOUS_READ": settings.anonymous_read,
        "REGISTRATION": "open" if settings.registration_open else "closed",
        "BASIC_AUTH": str(settings.basic_auth).lower(),
        "PASSWORD_SIGN_IN": str(settings.password_sign_in).lower(),
        "HEXHUB_REQUIRE_TWO_FACTOR": str(settings.require_two_factor).lower(),
        "HEXHUB_ADMIN_API": str(settings.admin_api).lower(),
        "HEXHUB_ADMIN_NETWORKS": ",".join(map(str, settings.admin_networks)),
        "HEXHUB_METRICS": settings.metrics,
        "HEXHUB_OIDC_REQUIRED_GROUP": required_group or "",
        "SECRET_SCAN": settings.secret_scan,
    }


def find_more_open(before: Mapping[str, str], now: Mapping[str, str]) -> list[str]:
    """List the settings that now allow something that they refused before."""
    return [
        name
        for name, value in now.items()
        if before.get(name, value) != value and _allows_more(name, before[name], value)
    ]


def _allows_more(name: str, before: str, now: str) -> bool:
    if name in STRICTEST_FIRST:
        order = STRICTEST_FIRST[name]
        return before not in order or order.index(now) > order.index(before)
    if name == "HEXHUB_METRICS":  # `token` and `loopback` each admit clients that the other refuses
        return before != "open"
    if name == "HEXHUB_ADMIN_NETWORKS" and before and now:
        return not all(_is_covered(network, before) for network in now.split(","))
    return bool(before)  # a restriction was removed or replaced


def _is_covered(text: str, networks: str) -> bool:
    network = ipaddress.ip_network(text)
    try:
        allowed = [ipaddress.ip_network(each) for each in networks.split(",")]
    except ValueError:
        return False
    return any(network[0] in each and network[-1] in each for each in allowed)
