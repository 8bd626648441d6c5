"""Parses the RATE_LIMITS setting: `true`, `false`, or `ip=100 user=500 auth.ip=20`.

`KIND=NUMBER` limits all requests of a kind of caller. `GROUP.KIND=NUMBER` limits a route group,
whose requests are then counted separately.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from hexhub.errors import Malformed
from hexhub.formats.configuration import booleans

LIMIT_MAX = 1_000_000

READ, WRITE, PUBLISH, AUTH = "read", "write", "publish", "auth"
GROUPS = (READ, WRITE, PUBLISH, AUTH)
"""Every API route is in one group: reads, writes, tarball and docs uploads, or routes that create
or verify a credential (OAuth, sign-up, passwords and API keys).
"""

EXCHANGE = "exchange"
"""Valid repository checks and token exchanges. They always have their own count."""
EXCHANGE_FACTOR = 4
"""The default `exchange` limit, as a multiple of the general one. A CI job sends up to three."""
FAILED_EXCHANGE = "failed-exchange"
"""Only this count blocks the CI tokens of an IP address, so that its anonymous reads cannot."""

_PAIR = re.compile(
    rf"(?:({'|'.join(GROUPS)}|{EXCHANGE}(?!\.ip))\.)?(ip|user|organization)=(\d{{1,7}})"
)


@dataclass(frozen=True, slots=True)
class RateLimits:
    """Requests per minute for each kind of caller. Falsy if rate limiting is disabled.

    `of_groups` holds the limits of route groups, keyed by `GROUP.KIND`.
    """

    ip: int = 100
    user: int = 500
    organization: int = 500
    enabled: bool = True
    of_groups: Mapping[str, int] = field(default_factory=dict, hash=False)

    def group_limit(self, group: str, kind: str) -> int | None:
        """Return a route group's limit for a kind of caller, or None if it has no separate one."""
        limit = self.of_groups.get(f"{group}.{kind}")
        if limit is not None:
            return limit
        if group == FAILED_EXCHANGE:
            return self.of_groups.get(f"{AUTH}.ip", self.ip)
        general = self.user if kind == "user" else self.organization
        if group == EXCHANGE:
            return EXCHANGE_FACTOR * general
        # All keys of an organization share its count, so one job's reads would block a release.
        return general if group in (PUBLISH, WRITE) and kind != "ip" else None

    def __bool__(self) -> bool:
        return self.enabled

    def __str__(self) -> str:
        if not self.enabled:
            return "false"
        of_groups = "".join(f" {name}={number}" for name, number in self.of_groups.items())
        return f"ip={self.ip} user={self.user} organization={self.organization}{of_groups}"


def parse(text: str) -> RateLimits:
    """Parse the setting. Omitted limits default to those of hex.pm. Raises Malformed."""
    word = text.strip().lower()
    if booleans.WORDS.get(word) is False:
        return RateLimits(enabled=False)
    limits = RateLimits()
    if booleans.WORDS.get(word):
        return limits
    pairs = [item for item in re.split(r"[,\s]+", word) if item]
    for pair in pairs:
        match = _PAIR.fullmatch(pair)
        if match is None or not 1 <= int(match[3]) <= LIMIT_MAX:
            raise Malformed(
                "must be true, false, or requests per minute, such as"
                " ip=100 user=500 organization=500 auth.ip=20"
            )
        limits = _with_limit(limits, match[1], match[2], int(match[3]))
    if not pairs:
        raise Malformed("must not be empty")
    return limits


def _with_limit(limits: RateLimits, group: str | None, kind: str, number: int) -> RateLimits:
    if group is not None:
        return replace(limits, of_groups={**limits.of_groups, f"{group}.{kind}": number})
    if kind == "ip":
        return replace(limits, ip=number)
    if kind == "user":
        return replace(limits, user=number)
    return replace(limits, organization=number)
