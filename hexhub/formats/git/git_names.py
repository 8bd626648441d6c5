"""The URLs and ref names of Git remotes. Projects commit both, so neither may change."""

from __future__ import annotations

import hashlib
import posixpath
import re
from urllib.parse import unquote, urlsplit

NETRC_LOGIN = "git+key"
"""The login name for .netrc. It is neither a valid username nor an email address."""
REF_LENGTH_MAX = 100
_TAG = re.compile(r"v[0-9_][0-9A-Za-z._+-]{0,100}")
_WITH_CREDENTIALS = re.compile(r'"(https?://[^"/@]{1,300}@[^"@]{1,300})"')
_USERNAME = re.compile(r"https?://[A-Za-z0-9._-]{1,100}@")
_USERINFO = re.compile(r'(https?://)[^/?#\\\s"]*@', re.IGNORECASE)


def tag(version: str) -> str:
    """Return a release's tag: a valid file name that is unique even where case is ignored.

    A version never contains an underscore, which makes it a safe escape character.
    """
    name = re.sub("[A-Z]", lambda letter: f"_{letter[0].lower()}", version)
    if len(name) > REF_LENGTH_MAX:
        name = f"_{hashlib.sha256(version.encode()).hexdigest()}"
    return f"v{name}_" if name.endswith(".lock") else f"v{name}"


def is_tag(ref: str) -> bool:
    """Whether a ref has the form of a release's tag, rather than of a branch or commit."""
    return _TAG.fullmatch(ref) is not None


def remote_url(hub_url: str, repository: str, package: str) -> str:
    """Return the URL of a package's Git remote."""
    return f"{hub_url}/git/{repository}/{package}.git"


def parse_remote(hub_url: str, url: str) -> tuple[str, str] | None:
    """Return the repository and package of a remote on this hub, or None for any other URL."""
    try:
        (hub, prefix), (host, path) = _split(hub_url), _split(url)
    except ValueError:
        return None
    if host != hub or path[:-2] != [*prefix, "git"]:
        return None
    return path[-2].removeprefix("hexpm:"), path[-1].removesuffix(".git")


def _split(url: str) -> tuple[tuple[str, int | None], list[str]]:
    """Return the host and the path segments. HTTP equals HTTPS, to which it usually redirects."""
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https"):
        raise ValueError("not an HTTP URL")
    host = (parts.hostname or "").removesuffix("."), None if parts.port in (80, 443) else parts.port
    return host, [unquote(each) for each in posixpath.normpath(f"/{parts.path}").split("/") if each]


def strip_credentials(text: str) -> str:
    """Remove the username and password from every HTTP URL in a text."""
    return _USERINFO.sub(r"\1", text)


def urls_with_credentials(lock_file: bytes) -> dict[str, bool]:
    """Return each such URL, and whether an `insteadOf` rule can safely name it.

    A rule must not store a password. Without `.git`, it would also drop the credentials of a
    longer, private name.
    """
    urls = _WITH_CREDENTIALS.findall(lock_file.decode(errors="replace"))
    return {url: url.endswith(".git") and _USERNAME.match(url) is not None for url in urls}
