"""Renders a release's changelog, in full or since an earlier version."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import NamedTuple

from markupsafe import Markup

from hexhub.errors import HubError
from hexhub.http.call import Call
from hexhub.sandbox.rendering.renderer import RenderLimitExceeded, RenderPending
from hexhub.schema import Release
from hexhub.sites.shared.catalog import visibility
from hexhub.sites.shared.content import file_links, readmes
from hexhub.sites.shared.urls import package_links, package_paths
from hexhub.sites.shared.urls.url_quoting import quote_path
from hexhub.storage.unpacked import Pack

SIZE_MAX = 2_000_000
STEMS = ("changelog", "changes", "history", "release_notes", "releases", "news")
"""Changelog file names, in order of preference."""
SUFFIXES = frozenset(("", ".md", ".markdown", ".livemd", ".txt", ".rst", ".adoc", ".org"))


class Changelog(NamedTuple):
    """A rendered changelog. `whole` is false if it was truncated; `address` links to the file."""

    html: Markup
    whole: bool
    address: str


def find_path(pack: Pack) -> str | None:
    """Return the path of the changelog in the package's root directory, if any."""
    found: dict[str, str] = {}
    for name in pack.top:
        parts = PurePosixPath(name.lower())
        if parts.suffix in SUFFIXES and parts.stem in STEMS and pack.find(name) is not None:
            found.setdefault(parts.stem, name)
    return next((found[stem] for stem in STEMS if stem in found), None)


async def render(
    call: Call, found: visibility.VisiblePackage, release: Release
) -> Changelog | None:
    """Render a release's changelog, truncated to one page. Returns None if there is none."""
    try:
        pack = await visibility.contents(call, found, release, max_wait_s=readmes.UNPACKING_S)
    except (HubError, TimeoutError):
        return None
    if notice := readmes.size_notice("changelog", pack, find_path(pack), SIZE_MAX):
        return Changelog(notice, whole=True, address="")
    return await _render(call, release, pack, is_hosted=found.ours)


async def render_since(
    call: Call, release: Release, after: Pack, before: Pack, since: str, *, is_hosted: bool
) -> Changelog | None:
    """Render the entries after `since`, up to this release. Returns None if there are none."""
    earlier = readmes.read_text(before, find_path(before), SIZE_MAX)
    found = await _render(
        call, release, after, since, earlier[1] if earlier else "", is_hosted=is_hosted
    )
    return found if found and found.html else None


async def _render(
    call: Call, release: Release, pack: Pack, since: str = "", earlier: str = "", *, is_hosted: bool
) -> Changelog | None:
    name = find_path(pack)
    read = readmes.read_text(pack, name, SIZE_MAX)
    if name is None or read is None:
        return None
    entry, text = read
    base = package_paths.release_path(release.repository, release.package, release.version)
    address = f"{base}/files/{quote_path(name)}"
    try:
        html, whole = await call.hub.sandbox.rendering.render(
            ("changelog", release.outer_checksum.hex(), base, since),
            "changelog",
            account=visibility.quota_account(release),
            text=text,
            path=entry.path,
            files=f"{base}/files",
            raw=f"{base}/raw",
            old=since,
            new=release.version if since else "",
            earlier=earlier,
        )
    except RenderLimitExceeded as error:
        if since:
            return None
        return Changelog(
            readmes.render_source("changelog", text, isinstance(error, RenderPending)),
            False,
            address,
        )
    html = await file_links.resolve(call, release, pack, html, is_hosted=is_hosted)
    return Changelog(await package_links.rewrite_sanitized(call, release, html), whole, address)
