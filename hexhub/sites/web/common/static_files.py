"""Loads static files. Their URLs contain a content hash, so browsers can cache them forever."""

from __future__ import annotations

import gzip
import hashlib
from dataclasses import dataclass
from functools import cache
from importlib import resources

FILES = {
    "hub.css": "text/css; charset=utf-8",
    "hub.js": "text/javascript; charset=utf-8",
    "package.css": "text/css; charset=utf-8",
    "package.js": "text/javascript; charset=utf-8",
    "favicon.svg": "image/svg+xml",
}


@dataclass(frozen=True, slots=True)
class Asset:
    body: bytes
    gzipped: bytes | None
    content_type: str


@cache
def by_url() -> dict[str, Asset]:
    """Return every static file by its fingerprinted URL."""
    assets = {}
    for name, content_type in FILES.items():
        body = _read(name)
        assets[url_for(name)] = Asset(body, gzip.compress(body, mtime=0), content_type)
    return assets


@cache
def url_for(name: str) -> str:
    """Return the fingerprinted URL of a static file. Raises KeyError unless it is in FILES."""
    if name not in FILES:
        raise KeyError(name)
    stem, _, suffix = name.rpartition(".")
    return f"/assets/{stem}-{hashlib.sha256(_read(name)).hexdigest()[:12]}.{suffix}"


def _read(name: str) -> bytes:
    return resources.files("hexhub.sites.web").joinpath("static", name).read_bytes()
