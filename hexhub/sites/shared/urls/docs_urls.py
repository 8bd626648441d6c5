"""Builds documentation URLs, on the hub's host or on `DOCS_HOST`."""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import quote, urlsplit

from hexhub.http.call import Call
from hexhub.schema import PUBLIC
from hexhub.sites.shared.urls.package_paths import is_version

SAFE = "/@:+!$&'()*,;=-._~"
TOKEN_MARK = "~"


@dataclass(frozen=True, slots=True)
class DocsTarget:
    """Identifies a package's documentation. A `version` of None means the latest."""

    repository: str
    name: str
    version: str | None


def requested(call: Call) -> tuple[DocsTarget, str | None, str]:
    """Return the target, the access token and the file path in a documentation route's URL."""
    rest = [part for part in call.path.get("rest", "").split("/") if part]
    version = rest.pop(0) if rest and is_version(rest[0]) else None
    token = rest.pop(0) if rest and rest[0].startswith(TOKEN_MARK) else None
    place = DocsTarget(call.path.get("repository", PUBLIC), call.path["name"], version)
    return place, token, "/".join(rest)


def is_hub(call: Call) -> bool:
    """Whether this request came to the hub's own host, which receives the session cookie."""
    return call.hub.docs_host is None or not _is_docs_host(call)


def is_right_host(call: Call) -> bool:
    """Whether documentation is served at the host of this request."""
    return call.hub.docs_host is None or _is_docs_host(call)


def _is_docs_host(call: Call) -> bool:
    return call.request.headers.get("Host", "").lower() == (call.hub.docs_host or "").lower()


def base_path(call: Call, repository: str, name: str, *, here: bool = False) -> str:
    """The path of a package's documentation, ending with a slash; `here`: on the hub's host."""
    if call.hub.docs_host is None or here:
        inside = f"/docs/{name}/" if repository == PUBLIC else f"/repos/{repository}/docs/{name}/"
    else:
        inside = f"/{name}/" if repository == PUBLIC else f"/repos/{repository}/{name}/"
    return quote(inside, safe=SAFE)


def origin(call: Call, *, here: bool = False) -> str:
    """Scheme and host of documentation."""
    if call.hub.docs_host is None or here:
        return call.hub.url
    return f"{urlsplit(call.hub.url).scheme}://{call.hub.docs_host}"


def page_url(
    call: Call, place: DocsTarget, token: str | None, path: str, *, here: bool = False
) -> str:
    """Return a page's absolute URL, with the request's query string."""
    version = f"{quote(place.version, safe=SAFE)}/" if place.version else ""
    secret = f"{token}/" if token else ""
    _, mark, query = call.request.raw_path.partition("?")
    return (
        origin(call, here=here)
        + base_path(call, place.repository, place.name, here=here)
        + version
        + secret
        + quote(path, safe=SAFE)
        + mark
        + query
    )
