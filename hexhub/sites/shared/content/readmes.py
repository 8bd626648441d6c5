"""Finds and renders a release's README."""

from __future__ import annotations

from typing import NamedTuple

from markupsafe import Markup

from hexhub.errors import HubError, Unavailable
from hexhub.formats.text import source_text
from hexhub.formats.text.control_characters import for_markup
from hexhub.http.call import Call
from hexhub.sandbox.rendering.renderer import RenderLimitExceeded, RenderPending
from hexhub.schema import Release
from hexhub.sites.shared.catalog import visibility
from hexhub.sites.shared.content import file_links
from hexhub.sites.shared.urls import package_links, package_paths
from hexhub.storage.unpacked import Pack, PackedFile

READMES = (
    "readme.md",
    "readme.markdown",
    "readme.livemd",
    "readme.txt",
    "readme",
    "readme.rst",
    "readme.adoc",
    "readme.asciidoc",
    "readme.org",
)
"""README names in order of preference. Formats other than Markdown are shown as plain text."""
README_MAX = 500_000
SHOWN_MAX = 20_000
"""The maximum number of characters shown of an unrendered README."""
UNPACKING_S = 1.0
_PLAIN = Markup('<p class="soft">{}</p><pre tabindex="0">{}</pre>')
_FOLLOWS = Markup('<div data-follows="article.prose">{}</div>').format(_PLAIN)


class Readme(NamedTuple):
    """A rendered README and the URLs of its external images."""

    html: Markup
    pictures: list[str]


def find_path(pack: Pack) -> str | None:
    """Return the path of the README in the package's root directory, if any."""
    by_name = {path.lower(): path for path in pack.top if pack.find(path) is not None}
    return next((by_name[name] for name in READMES if name in by_name), None)


async def render(
    call: Call,
    found: visibility.VisiblePackage,
    release: Release,
    *,
    max_wait_s: float | None = None,
) -> Readme | None:
    """Render a release's README. Returns None if there is none.

    If rendering is slow, returns the source text, which the page's script replaces later.
    """
    try:
        pack = await visibility.contents(call, found, release, max_wait_s=UNPACKING_S)
    except Unavailable as error:
        return Readme(_FOLLOWS.format(str(error), ""), [])
    except (HubError, TimeoutError):
        return None
    path = find_path(pack)
    if notice := size_notice("README", pack, path, README_MAX):
        return Readme(notice, [])
    read = read_text(pack, path, README_MAX)
    if read is None:
        return None
    entry, text = read
    base = package_paths.release_path(release.repository, release.package, release.version)
    pictures = f"{base}/picture" if call.hub.pictures.enabled else None
    try:
        html, addresses = await call.hub.sandbox.rendering.render(
            ("readme", release.outer_checksum.hex(), base, pictures or ""),
            "readme",
            account=visibility.quota_account(release),
            max_wait_s=max_wait_s,
            text=text,
            # Resolve links relative to the actual file, even if the README is a symbolic link.
            path=entry.path,
            files=f"{base}/files",
            raw=f"{base}/raw",
            pictures=pictures,
        )
    except RenderLimitExceeded as error:
        return Readme(render_source("README", text, isinstance(error, RenderPending)), [])
    html = await file_links.resolve(call, release, pack, html, is_hosted=found.ours)
    return Readme(await package_links.rewrite_sanitized(call, release, html), addresses)


def render_source(what: str, text: str, follows: bool) -> Markup:
    """Show source text with an explanation. If `follows`, the page's script replaces it later."""
    shown = text[:SHOWN_MAX]
    if follows:
        return _FOLLOWS.format(f"This {what} is still being rendered.", shown)
    return _PLAIN.format(f"This {what} is too complex to render.", shown)


def size_notice(what: str, pack: Pack, path: str | None, size_max: int) -> Markup | None:
    """Return an explanation if the file exists, but is too large to render."""
    entry = pack.find(path) if path else None
    if entry is None or entry.size <= size_max:
        return None
    return Markup(
        '<p class="soft">This {} is too large to render: the limit is {:,} bytes. '
        "Open it on the Files tab.</p>"
    ).format(what, size_max)


def read_text(pack: Pack, path: str | None, size_max: int) -> tuple[PackedFile, str] | None:
    """Read a file as text. Returns None if it is missing, binary or too large."""
    entry = pack.find(path) if path else None
    read = source_text.read(pack.read(entry)) if entry and entry.size <= size_max else None
    return (entry, for_markup(read.lines)) if entry and read else None
