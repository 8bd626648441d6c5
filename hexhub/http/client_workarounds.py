"""Workarounds for bugs in released clients, mostly detected by user agent."""

from __future__ import annotations

import re

from hexhub.runtime.retry_after import AUTO_RETRY_MAX_S

READS_AS_SUCCESS = frozenset({400, 406, 408, 411, 413, 429, 503, 504})
"""Statuses that rebar3_hex prints as success on a write."""

_MESSAGE_CRASHES = re.compile(r"(?<![\w/.-])hex/2\.(?:[1-4]\.|5\.0-)", re.IGNORECASE)
"""`Hex/2.2.2 (Elixir/1.18.0)` up to 2.2, `hex_core/0.15.0 hex/2.4.2` since."""
_HEX_VERSION = re.compile(r"(?<![\w/.-])hex/([0-9]{1,4})\.([0-9]{1,4})\.", re.IGNORECASE)
_HEX_CORE_VERSION = re.compile(r"hex_core/([0-9]{1,4})\.([0-9]{1,4})\.")
_ERLANG_CLIENT = re.compile(r"(?:hex_core|hex|mix|rebar3?)/|hexhub-setup", re.IGNORECASE)


def retry_after_header(agent: str, seconds: int) -> dict[str, str]:
    """Return the `Retry-After` header of a 503, or none if an Erlang client should not retry.

    From OTP 28.4, its HTTP client waits for any value, and then reports only its own timeout.
    Earlier versions repeat a request without a limit, so the install script retries by itself.
    """
    if agent.endswith("(HexHub installer)"):
        return {}
    if seconds > AUTO_RETRY_MAX_S and _ERLANG_CLIENT.match(agent):
        return {}
    return {"Retry-After": str(seconds)}


def handles_auth_errors(agent: str) -> bool:
    """Whether this is Hex 2.6 or later, which renews a rejected token and reports a failed exchange.

    Earlier clients may respond to a 401 with an interactive sign-in, which hangs CI.
    """
    found = _HEX_VERSION.search(agent)
    return found is not None and (int(found[1]), int(found[2])) >= (2, 6)


def renews_tokens(agent: str) -> bool:
    """Whether this client renews a rejected token: Hex 2.6, or rebar3 with hex_core 0.21."""
    core = _HEX_CORE_VERSION.match(agent)
    if core is None or is_hex(agent):
        return handles_auth_errors(agent)
    return (int(core[1]), int(core[2])) >= (0, 21)


def is_hex(agent: str) -> bool:
    """Whether this is the Hex client of mix."""
    return _HEX_VERSION.search(agent) is not None


def is_rebar3(agent: str) -> bool:
    """Whether this is rebar3."""
    return "(rebar3/" in agent


def is_gleam(agent: str) -> bool:
    """Whether this is Gleam, or its Hex library."""
    return agent.startswith(("hexpm (", "Gleam"))


def crashes_on_message(agent: str) -> bool:
    """Whether `x-hex-message` crashes this client: Hex 2.1.0 and later, before 2.5.0."""
    return _MESSAGE_CRASHES.search(agent) is not None


def misreads_errors(agent: str) -> bool:
    """Whether this is rebar3_hex, which reports most failed writes as successful."""
    return agent.startswith("hex_core/") and "(httpc)" in agent


def mask_duplicate_content_type(data: bytes) -> bytes:
    """Mask the first of two Content-Type headers. Gleam sends a JSON one before the file's.

    aiohttp rejects duplicates. The new name has the same length, so byte offsets are unchanged.
    """
    head = data[: data.find(b"\r\n\r\n")].lower()
    first = head.find(b"\r\ncontent-type:")
    if first < 0 or head.count(b"\r\ncontent-type:", first) != 2:
        return data
    start = first + 2
    return data[:start] + b"x-first-type" + data[start + len("content-type") :]
