"""Declares the upstream settings that an administrator can override for the whole cluster.

The variables' bounds, the form, the commands and the effective values derive from `MirrorSettings`.
`cluster.sh` reads the settings before it installs anything, so use only the standard library.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Literal, TypeAlias, get_args, get_type_hints

from hexhub.formats.configuration.durations import describe_duration, parse_duration
from hexhub.formats.configuration.sizes import describe_size, format_size, parse_size

VerifyMode: TypeAlias = Literal["signature", "no-freshness", "rsa"]
"""How an upstream with root keys is verified: fully, without the header, or by its RSA key alone."""


@dataclass(frozen=True, slots=True)
class Option:
    """A numeric setting. Older members check the same bounds when they change any override."""

    label: str
    variable: str
    unit: Literal["ms", "bytes", ""]
    low: str
    high: str

    def parse(self, text: str) -> int | None:
        """Return the value in `unit`, or None if the text is malformed."""
        if self.unit == "ms":
            return parse_duration(text, "ms", bare="ms")
        return parse_size(text) if self.unit or text.isdigit() else None

    def format(self, value: int | None) -> str:
        """The inverse of `parse`."""
        if value is None:
            return ""
        return format_size(value) if self.unit == "bytes" else str(value)

    @property
    def bounds(self) -> tuple[int, int]:
        """The least and the greatest value."""
        return self.parse(self.low) or 0, self.parse(self.high) or 0

    def describe_range(self) -> str:
        """Describe the accepted values."""
        least, greatest = self.bounds
        if self.unit == "bytes":
            return f"a size up to {greatest >> 30}G, {describe_size()}"
        syntax = f" ms, {describe_duration('ms', bare='ms')}" if self.unit else ""
        return f"{least:,} to {greatest:,}{syntax}"


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorSettings:
    """The stored overrides. None means the node's own value. `paused` stops upstream requests."""

    paused: bool = False
    wait: Annotated[
        int | None,
        Option("Timeout before serving stale data", "HEXHUB_UPSTREAM_WAIT", "ms", "0", "60s"),
    ] = None
    timeout: Annotated[
        int | None, Option("Request timeout", "UPSTREAM_TIMEOUT", "ms", "1ms", "10m")
    ] = None
    retry_attempts: Annotated[
        int | None, Option("Retries", "UPSTREAM_RETRY_ATTEMPTS", "", "0", "20")
    ] = None
    retry_delay: Annotated[
        int | None, Option("Delay before the first retry", "UPSTREAM_RETRY_DELAY", "ms", "0", "10m")
    ] = None
    connections: Annotated[
        int | None,
        Option("Maximum connections per node", "HEXHUB_UPSTREAM_CONNECTIONS", "", "1", "64"),
    ] = None
    quota: Annotated[
        int | None,
        Option(
            "Maximum cache size (0 for unlimited)",
            "HEXHUB_MIRROR_QUOTA",
            "bytes",
            "0",
            "999999999999",
        ),
    ] = None
    complete: bool | None = None


OPTIONS = {
    name: option
    for name, hint in get_type_hints(MirrorSettings, include_extras=True).items()
    for option in get_args(hint)
    if isinstance(option, Option)
}
