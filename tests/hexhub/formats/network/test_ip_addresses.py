"""Client IP addresses behind proxies, and the parsing of rate limits."""

from __future__ import annotations

from ipaddress import ip_network

import pytest
from hypothesis import given, strategies as st

from hexhub.errors import Malformed
from hexhub.formats.configuration import rate_limits
from hexhub.formats.network import ip_addresses

PROXIES = (ip_network("10.0.0.0/8"), ip_network("2001:db8::/32"))


@pytest.mark.parametrize(
    ("peer", "forwarded", "expected"),
    [
        ("10.0.0.1", [], "10.0.0.1"),
        ("10.0.0.1", ["192.0.2.7"], "192.0.2.7"),
        ("10.0.0.1", ["192.0.2.7, 10.9.9.9"], "192.0.2.7"),
        ("10.0.0.1", ["203.0.113.9", "192.0.2.7"], "192.0.2.7"),
        ("10.0.0.1", ["203.0.113.9, 192.0.2.7, nonsense"], "10.0.0.1"),
        ("10.0.0.1", ["10.1.1.1"], "10.1.1.1"),
        ("192.0.2.1", ["203.0.113.9"], "192.0.2.1"),
        ("2001:db8::1", ["2001:dead::7"], "2001:dead::7"),
        ("::ffff:10.0.0.1", ["192.0.2.7"], "192.0.2.7"),
        ("", ["192.0.2.7"], ""),
    ],
)
def test_the_client_ip_is_the_last_untrusted_forwarded_address(
    peer: str, forwarded: list[str], expected: str
) -> None:
    assert ip_addresses.client_ip(peer, forwarded, PROXIES) == expected


@given(peer=st.text(), forwarded=st.lists(st.text()))
def test_any_forwarded_header_is_tolerated_and_ignored_from_untrusted_peers(
    peer: str, forwarded: list[str]
) -> None:
    assert isinstance(ip_addresses.client_ip(peer, forwarded, PROXIES), str)
    assert ip_addresses.client_ip("192.0.2.1", forwarded, PROXIES) == "192.0.2.1"


def test_rate_limits_are_parsed_per_caller_kind() -> None:
    assert rate_limits.parse("true") == rate_limits.RateLimits()
    assert not rate_limits.parse("false")
    assert rate_limits.parse("ip=7, user=8") == rate_limits.RateLimits(ip=7, user=8)


def test_rate_limits_are_parsed_per_route_group() -> None:
    limits = rate_limits.parse("auth.ip=20 ip=7 publish.user=60 auth.ip=21")

    assert (limits.ip, limits.user) == (7, 500)
    assert limits.group_limit("auth", "ip") == 21
    assert limits.group_limit("publish", "user") == 60
    assert limits.group_limit("auth", "user") is None
    assert rate_limits.parse(str(limits)) == limits


@pytest.mark.parametrize(
    "text",
    [
        "",
        "many",
        "ip=0",
        "ip=-1",
        "ip=1x",
        "ip=99999999",
        "node=3",
        "auth=3",
        "oauth.ip=3",
        "auth.ip=0",
        "auth.node=3",
        ".ip=3",
    ],
)
def test_invalid_rate_limits_are_rejected(text: str) -> None:
    with pytest.raises(Malformed):
        rate_limits.parse(text)
