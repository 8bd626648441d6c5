"""Parses the base URLs that an administrator allows the hub to fetch from."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from hexhub.errors import Malformed

LENGTH_MAX = 300
DEFAULT_PORTS = {"http": 80, "https": 443}

_HOST = re.compile(r"[a-z0-9_](?:[a-z0-9_.-]{0,251}[a-z0-9_])?|[0-9a-f:.]{2,45}")
_SEGMENT = re.compile(r"[A-Za-z0-9._~+@=,-]+")


@dataclass(frozen=True, slots=True)
class OutboundUrl:
    """A normalized URL. `authority` is the lowercase host, and the port unless it is the default."""

    scheme: str
    authority: str
    segments: tuple[str, ...]

    @property
    def location(self) -> str:
        """The URL without its scheme."""
        return "/".join((self.authority, *self.segments))

    @property
    def url(self) -> str:
        """The URL, without a trailing slash."""
        return f"{self.scheme}://{self.location}"

    @property
    def host(self) -> str:
        """The host name or IP address."""
        return urlsplit(f"//{self.authority}").hostname or ""

    def without_git(self) -> OutboundUrl:
        """Remove `.git` suffixes, which forges ignore."""
        if not self.segments or not (name := self.segments[-1].removesuffix(".git")).strip("."):
            return self
        changed = replace(self, segments=(*self.segments[:-1], name))
        return self if changed == self else changed.without_git()


def parse(text: str) -> OutboundUrl:
    """Parse an HTTP or HTTPS URL. Raises Malformed, whose text never quotes a credential.

    No character of the path needs escaping, so every server reads the same segments from it.
    """
    text = text.strip()
    if len(text) > LENGTH_MAX:
        raise Malformed(f"must have at most {LENGTH_MAX} characters")
    try:
        parts = urlsplit(text)
        host, port = parts.hostname or "", parts.port
    except ValueError:
        raise Malformed("has an invalid host or port") from None
    if parts.scheme not in DEFAULT_PORTS or not text.isprintable():
        raise Malformed("must start with https:// or http://")
    if "@" in parts.netloc or "?" in text or "#" in text:
        raise Malformed("must not contain credentials, a query or a fragment")
    if not _HOST.fullmatch(host) or port == 0:
        raise Malformed("has an invalid host or port")
    segments = tuple(filter(None, parts.path.split("/")))
    if not all(_SEGMENT.fullmatch(each) and each.strip(".") for each in segments):
        raise Malformed("must have a path of letters, digits and . _ ~ + @ = , - without . or ..")
    authority = f"[{host}]" if ":" in host else host
    if port not in (None, DEFAULT_PORTS[parts.scheme]):
        authority += f":{port}"
    return OutboundUrl(parts.scheme, authority, segments)


def parse_location(location: str) -> OutboundUrl:
    """Parse a URL without its scheme, which the caller must look up. Raises Malformed."""
    has_https_port = location.partition("/")[0].endswith(":443")  # explicit only with HTTP
    return parse(f"{'http' if has_https_port else 'https'}://{location}")
