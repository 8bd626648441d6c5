"""Parsers for setting values.

A parser raises ValueError with a message that continues the setting's name: "NAME must be …".
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from urllib.parse import SplitResult, urlsplit

from hexhub.errors import Malformed
from hexhub.formats.configuration import booleans, mail_server, s3_url
from hexhub.formats.configuration.durations import describe_duration, parse_duration
from hexhub.formats.configuration.rate_limits import RateLimits, parse as parse_rate_limits
from hexhub.formats.configuration.sizes import describe_size, format_size, parse_size
from hexhub.formats.configuration.upstream_options import OPTIONS
from hexhub.formats.text.spelling import suggestion

STARS = "********"
Network = ipaddress.IPv4Network | ipaddress.IPv6Network

_LABEL = r"[A-Za-z0-9_](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?"
_HOST_NAME = re.compile(rf"(?=.{{1,253}}\Z){_LABEL}(?:\.{_LABEL})*\.?")
_NODE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}")
# Other names that are used in `data/` of a checkout.
_TAKEN_NODE_NAMES = frozenset({"hexhub.toml", "run", "secret"})


class Secret:
    """A string that is masked when printed. Only `reveal` returns its value."""

    __slots__ = ("_text",)

    def __init__(self, text: str) -> None:
        self._text = text

    def reveal(self) -> str:
        """Return the secret as plain text."""
        return self._text

    def __repr__(self) -> str:
        return STARS

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Secret) and other._text == self._text

    def __hash__(self) -> int:
        return hash(self._text)


def text(value: str) -> str:
    """Accept any string as a setting's value."""
    return value


def boolean(value: str) -> bool:
    """Parse `true` or `false`, also written as on/off, yes/no or 1/0, in any case."""
    if value.lower() not in booleans.WORDS:
        raise ValueError("must be true or false")
    return booleans.WORDS[value.lower()]


def number(low: int, high: int) -> Callable[[str], int]:
    """Build a parser for a whole number from `low` to `high`."""

    def parse(value: str) -> int:
        # int() alone would take "1_000" and digits of other scripts.
        if not re.fullmatch(r"[0-9]{1,12}", value) or not low <= int(value) <= high:
            raise ValueError(f"must be a whole number from {low} to {high}")
        return int(value)

    return parse


port = number(1, 65535)


def size(low: int, high: int = 1 << 50) -> Callable[[str], int]:
    """Parser for `low` to `high` bytes, with an optional K, M, G or T unit (`10G`, `10 GiB`)."""

    def parse(value: str) -> int:
        found = parse_size(value)
        if found is None or not low <= found <= high:
            raise ValueError(
                f"must be a size from {format_size(low)} to {format_size(high)}, {describe_size()}"
            )
        return found

    return parse


def duration(low: str, high: str, unit: str, bare: str | None = None) -> Callable[[str], int]:
    """Parser for `low` to `high`. It returns `unit`, which is also the default of `bare`."""
    least, most = (parse_duration(each, unit, bare=unit) or 0 for each in (low, high))

    def parse(value: str) -> int:
        # Existing configurations may have `5M` for five minutes.
        found = parse_duration(value.lower(), unit, bare=bare or unit)
        if found is None or not least <= found <= most:
            syntax = describe_duration(unit, bare=bare or unit)
            raise ValueError(f"must be a duration from {low} to {high}, {syntax}")
        return found

    return parse


class Interval(timedelta):
    """A period that prints in settings syntax."""

    def __str__(self) -> str:
        minutes = int(self.total_seconds()) // 60
        return f"{minutes}m" if minutes % 60 else str(minutes // 60)


def interval(value: str) -> Interval:
    """Parse a period of up to a year. A bare number is in hours."""
    return Interval(minutes=duration("1m", "365d", "m", bare="h")(value))


class Choice:
    """Matches one of `words` in any case, and returns the spelling that S3 and others expect."""

    def __init__(self, *words: str) -> None:
        self.words = words

    def __call__(self, value: str) -> str:
        for word in self.words:
            if word.lower() == value.lower():
                return word
        known = ", ".join(self.words)
        raise ValueError(f"must be one of {known}{suggestion(value.lower(), self.words)}")


def path(value: str) -> Path:
    """Parse a path. `load` resolves relative paths against the checkout."""
    if value.startswith("~"):
        raise ValueError("must be a full path (~ is not expanded)")
    if value.startswith(("'", '"')):
        raise ValueError("must not be quoted (Docker's env files keep the quotes)")
    if _has_scheme(value):
        raise ValueError("must be a local path instead of a URL")
    return Path(value)


def _has_scheme(value: str) -> bool:
    scheme, is_url, _ = value.partition("://")
    return bool(is_url) and "/" not in scheme and not value.startswith(("'", '"'))


def path_or_s3_url(value: str) -> Path | s3_url.S3Url:
    """Parse a path or `s3://BUCKET/PREFIX`."""
    url = s3_url.parse(value)
    if url is None and _has_scheme(value):
        raise ValueError("must be a directory or s3://BUCKET/PREFIX")
    return url or path(value)


def secret(least: int) -> Callable[[str], Secret]:
    """Build a parser for a secret of at least `least` characters."""

    def parse(value: str) -> Secret:
        if len(value) < least:
            raise ValueError(f"must have at least {least} characters")
        return Secret(value)

    return parse


def credential(value: str) -> Secret:
    """Parse an `Authorization` value: a bare key, or a scheme with its credentials."""
    if not re.fullmatch("[ -~]+", value):
        raise ValueError("must be one line of ASCII characters")
    return Secret(value)


def address(value: str) -> str:
    """Validate an IP address or host name, without a port."""
    try:
        return str(ipaddress.ip_address(value.strip("[]")))
    except ValueError:
        return host_name(value)


def host_name(value: str) -> str:
    """Validate and lowercase a host name or IPv4 address, without scheme, port or path."""
    if not _HOST_NAME.fullmatch(value):
        raise ValueError("must be a host name, without scheme, port or path")
    return value.lower()


def host_names(value: str) -> tuple[str, ...]:
    """Parse host names or IP addresses, separated by commas or spaces."""
    return tuple(address(item) for item in _items(value))


def host_and_port(value: str) -> str:
    """Validate and lowercase `host` or `host:port`."""
    host, colon, digits = value.partition(":")
    return host_name(host) + (f":{port(digits)}" if colon else "")


def is_ipv6_endpoint(value: str) -> bool:
    """Whether the value is an IPv6 address: bare, or in brackets with an optional port."""
    match = re.fullmatch(r"\[([^]]+)\](?::([0-9]+))?", value)
    if match is not None and match[2] is not None:
        port(match[2])
    try:
        return ipaddress.ip_address(match[1] if match else value).version == 6
    except ValueError:
        return False


def node_name(value: str) -> str:
    """Validate a node name, which is also used as a directory name under `data/`."""
    if not _NODE_NAME.fullmatch(value):
        raise ValueError(
            "must be 1 to 63 letters, digits, `_`, `-` or `.`, and start with a letter or digit"
        )
    if value in _TAKEN_NODE_NAMES:
        raise ValueError(f"must not be {value}: data/{value} is reserved")
    return value


def _split_url(value: str) -> SplitResult:
    parts = urlsplit(value)
    _ = parts.port  # raises ValueError for an invalid port
    return parts


def http_url(value: str) -> str:
    """Validate an HTTP(S) URL without credentials, query or fragment. Drop a trailing slash."""
    try:
        parts = _split_url(value)
    except ValueError as error:
        raise ValueError("must be a URL such as https://hub.example.com") from error
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise ValueError("must be a URL such as https://hub.example.com")
    if parts.username is not None or parts.password is not None:
        raise ValueError("must not contain a username or password")
    if "?" in value or "#" in value or re.search(r"\s", value):
        raise ValueError("must be a URL without query, fragment or spaces")
    return value.rstrip("/")


def issuer(value: str) -> str:
    """Validate an OIDC issuer URL. It is compared exactly, so a trailing slash is preserved."""
    http_url(value)
    return value


def base_url(value: str) -> str:
    """Validate a URL like `http_url`, and also reject a path."""
    url = http_url(value)
    if urlsplit(url).path:
        raise ValueError("must not have a path: HexHub is served at the root of its host")
    return url


def base_urls(value: str) -> tuple[str, ...]:
    """Parse a list of URLs without a path."""
    return tuple(map(base_url, _items(value)))


def smtp_url(value: str) -> Secret:
    """Validate an `smtp://` or `smtps://` URL. It is a secret because it may hold credentials."""
    try:
        mail_server.parse(value)
    except Malformed as error:
        raise ValueError(str(error)) from None
    return Secret(value)


def mail_sender(value: str) -> str:
    """Validate one email address, with an optional display name."""
    try:
        mail_server.parse_sender(value)
    except Malformed as error:
        raise ValueError(str(error)) from None
    return value


def url_scheme(value: str) -> str:
    """Parse `http` or `https`. Also accepts `https://`, which older deployments use."""
    return Choice("http", "https")(value.removesuffix("://"))


def _items(value: str) -> list[str]:
    return [item for item in re.split(r"[,\s]+", value) if item]


def networks(value: str) -> tuple[Network, ...]:
    """Parse IP addresses or networks, separated by commas or spaces."""
    try:
        return tuple(ipaddress.ip_network(item) for item in _items(value))
    except ValueError as error:
        raise ValueError(f"must be a list of addresses or networks: {error}") from error


def rate_limits(value: str) -> RateLimits:
    """Parse `true`, `false`, or requests per minute by caller type and route group."""
    try:
        return parse_rate_limits(value)
    except Malformed as error:
        raise ValueError(str(error)) from error


def join_targets(value: str) -> str:
    """Parse one or more `name@host[:port]`."""
    if "@" not in value:
        raise ValueError("must be name@host or name@host:port, or a list of them")
    return ",".join(members(value))


def member_list(targets: str | None) -> tuple[str, ...]:
    """Split the result of `join_targets`. A single target is not a list of the members."""
    return tuple(targets.split(",")) if targets and "," in targets else ()


def _is_endpoint(value: str) -> bool:
    """`cluster.discovery` has the same rules, but importing it would slow down every command."""
    try:
        return is_ipv6_endpoint(value) or bool(host_and_port(value))
    except ValueError:
        return False


def members(value: str) -> tuple[str, ...]:
    """Parse a comma- or space-separated list of unique `name@host[:port]`, IPv6 in brackets."""
    found = _items(value)
    for number, item in enumerate(found, 1):
        name, _, host = item.partition("@")
        if not (_NODE_NAME.fullmatch(name) and _is_endpoint(host)):
            # The entry is not quoted, because a URL may contain a password.
            raise ValueError(
                "must be a list of name@host or name@host:port, separated by commas "
                f"(entry {number} is invalid)"
            )
        node_name(name)
    names = [item.partition("@")[0] for item in found]
    if len(set(names)) != len(names):
        raise ValueError("must name each node once")
    return tuple(found)


def upstream_option(name: str) -> Callable[[str], int]:
    """Parser with the bounds of an overridable duration or count."""
    option = OPTIONS[name]
    return duration(option.low, option.high, "ms") if option.unit else number(*option.bounds)
