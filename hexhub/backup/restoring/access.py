"""Compares the access settings that a backup records with those of the node that restores it.

A restore on a new machine has no settings file. `domain/operations/retained_access.py` stores them.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping
from typing import Protocol

from hexhub.formats.configuration.strictness import allows_more

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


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
        name for name, value in now.items() if allows_more(name, before.get(name, value), value)
    ]
