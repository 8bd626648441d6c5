"""Orders the values of the settings that protect a hub. Values are in settings syntax."""

from __future__ import annotations

import ipaddress
from collections.abc import Collection

ANONYMOUS_READ = "ANONYMOUS_READ"
BACKUP_KEEP = "HEXHUB_BACKUP_KEEP"
REQUIRED_GROUP = "HEXHUB_OIDC_REQUIRED_GROUP"

INHERITED = (
    ANONYMOUS_READ,
    "BASIC_AUTH",
    "PASSWORD_SIGN_IN",
    "HEXHUB_REQUIRE_TWO_FACTOR",
    "SECRET_SCAN",
    BACKUP_KEEP,
    REQUIRED_GROUP,
)
"""The settings that a member takes from the voters, unless it sets them itself."""

STRICTEST_FIRST = {
    ANONYMOUS_READ: ("false", "mirror", "true"),
    "REGISTRATION": ("closed", "open"),
    "BASIC_AUTH": ("false", "true"),
    "PASSWORD_SIGN_IN": ("false", "true"),
    "HEXHUB_REQUIRE_TWO_FACTOR": ("true", "false"),
    "HEXHUB_ADMIN_API": ("false", "true"),
    "SECRET_SCAN": ("block", "warn", "off"),
}


def find_strictest(name: str, values: Collection[str]) -> str | None:
    """Return the value that allows no more than any other. Of two groups, neither does."""
    if name in STRICTEST_FIRST:  # a newer member may have a value that this release cannot apply
        values = [each for each in values if each in STRICTEST_FIRST[name]]
    for value in values:
        if not any(allows_more(name, other, value) for other in values):
            return value
    return None


def allows_more(name: str, before: str, now: str) -> bool:
    """Whether the value `now` allows something that `before` refused."""
    if before == now:
        return False
    if name == BACKUP_KEEP:
        return not before.isdecimal() or int(now) < int(before)
    if name in STRICTEST_FIRST:
        order = STRICTEST_FIRST[name]
        return not {before, now} <= set(order) or order.index(now) > order.index(before)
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
