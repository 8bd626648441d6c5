"""The source repository that a tarball declares, and links into it.

The fields are untrusted text. The hub only shows them, and never requests their URLs.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from posixpath import join, normpath
from urllib.parse import quote, unquote

import msgspec

from hexhub.schema import DeclaredSource

LENGTH_MAX = 2048
PLACEHOLDER = "%{path}"
_URL = re.compile(r"https?://[\w.-]+(:\d+)?(/[\w.~%!$&+,;=:@()-]+)+/?", re.ASCII)
"""It has no credentials, query or fragment."""
_SRC_HOSTS = ("bitbucket.org", "codeberg.org")


def parse(metadata: Mapping[str, object]) -> DeclaredSource | None:
    """Return None unless every field that is present is valid, so that no link is misleading."""
    values = [metadata.get(f"source_{name}") or "" for name in DeclaredSource.__struct_fields__]
    url, ref, directory, pattern = map(str, values)
    is_valid = (
        all(
            isinstance(each, str) and len(each) <= LENGTH_MAX and each.isprintable()
            for each in values
        )
        and (not url or _URL.fullmatch(url))
        and (not pattern or _is_pattern(pattern))
        and ".." not in unquote(f"{url}/{ref}/{directory}/{pattern}").split("/")
    )
    if not (is_valid and (url or pattern)):
        return None
    url = url.removesuffix("/").removesuffix(".git")
    return DeclaredSource(url=url, ref=ref, directory=directory.strip("/"), url_pattern=pattern)


def _is_pattern(pattern: str) -> bool:
    # `@` is valid in a path, but not in a host.
    return pattern.count(PLACEHOLDER) == 1 and bool(
        _URL.fullmatch(pattern.replace(PLACEHOLDER, "@"))
    )


def to_metadata(source: DeclaredSource | None) -> dict[str, str]:
    """Return the fields that are set, under their names in a tarball and in the API."""
    fields = msgspec.structs.asdict(source) if source else {}
    return {f"source_{name}": value for name, value in fields.items() if value}


def directory_url(source: DeclaredSource) -> str:
    """Return the URL of the project's directory at its revision; empty if it is unknown."""
    if source.url and (source.ref or source.directory):
        return _url_of(source, "tree", source.directory).removesuffix("/")
    return source.url


def file_url(source: DeclaredSource, path: str) -> str | None:
    """Return a file's URL. `path` starts in the project, or with a slash in the repository."""
    if source.url_pattern and not path.startswith(("/", "..")):
        return source.url_pattern.replace(PLACEHOLDER, quote(path))
    inside = normpath(join(source.directory, path)).lstrip("/")
    is_known = source.url and ".." not in inside.split("/")
    return _url_of(source, "blob", inside) if is_known else None


def _url_of(source: DeclaredSource, route: str, path: str) -> str:
    """An unknown host gets GitHub's layout, which a self-managed GitLab also accepts."""
    host = source.url.split("/")[2]
    route = "src" if host in _SRC_HOSTS else f"-/{route}" if host == "gitlab.com" else route
    return f"{source.url}/{route}/{quote(source.ref or 'HEAD')}/{quote(path)}"
