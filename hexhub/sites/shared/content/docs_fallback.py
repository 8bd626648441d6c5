"""Finds a README's images and guides in the docs archive, because mix does not package `guides/`."""

from __future__ import annotations

import re
from pathlib import PurePosixPath

from hexhub.errors import HubError
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Release
from hexhub.sites.shared.catalog.visibility import VisiblePackage
from hexhub.sites.shared.content import upstream_docs
from hexhub.sites.shared.urls import upstream_targets
from hexhub.sites.shared.urls.docs_urls import DocsTarget
from hexhub.storage.unpacked import MAX_WAIT_S, Pack, PackedFile

GUIDE_TYPES = frozenset({"md", "livemd", "cheatmd", "html"})
IMAGE_TYPES = {
    "png": "image/png",
    "jpg": "image/jpeg",
    "jpeg": "image/jpeg",
    "gif": "image/gif",
    "webp": "image/webp",
    "avif": "image/avif",
    "svg": "image/svg+xml",
}
DEPTH_MAX = 8


async def find(
    call: Call, package: VisiblePackage, release: Release, path: str
) -> tuple[Pack, PackedFile] | None:
    """Return the file that ExDoc generated from a source path, if the release's docs have it."""
    pack = await open_docs(call, release, is_hosted=package.ours)
    entry = locate(pack, path) if pack else None
    return (pack, entry) if pack and entry else None


async def open_docs(
    call: Call, release: Release, *, is_hosted: bool, max_wait_s: float = MAX_WAIT_S
) -> Pack | None:
    """Return a release's documentation, if any. Raises Unavailable while it is being unpacked."""
    checksum = release.docs_checksum
    if not is_hosted:
        if not upstream_targets.may_read(call, call.viewer):
            return None
        place = DocsTarget(PUBLIC, release.package, release.version)
        try:
            checksum = (await upstream_docs.find(call, place))[0].docs_checksum
        except HubError:
            return None
    if checksum is None:
        return None
    return await call.hub.files.unpacked.get("docs", checksum, max_wait_s=max_wait_s)


def may_have(path: str) -> bool:
    """Whether a path names a guide or an image."""
    return PurePosixPath(path).suffix.lower().lstrip(".") in GUIDE_TYPES | IMAGE_TYPES.keys()


def locate(docs: Pack, path: str) -> PackedFile | None:
    """Return the documentation's copy of a source path."""
    return next(filter(None, map(docs.entries.get, _candidates(PurePosixPath(path)))), None)


def _candidates(path: PurePosixPath) -> list[str]:
    """ExDoc writes all guides to the top level, and copies an assets folder under a new name."""
    if path.suffix.lower().lstrip(".") in GUIDE_TYPES:
        page = re.sub(r"\W+", "-", path.stem).strip("-").lower()
        if page in ("readme", "index") and len(path.parts) > 1:
            return []  # the page of this name belongs to another file
        return [f"{path.stem}.html", f"{page}.html"]
    parts = path.parts[-DEPTH_MAX:]
    endings = ["/".join(parts[start:]) for start in range(len(parts))]
    return [prefix + ending for ending in endings for prefix in ("", "assets/")]
