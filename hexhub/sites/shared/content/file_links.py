"""Resolves a README's or changelog's links to files that its package lacks.

Such a link leads to the hosted guide of that name, or else to the source repository. Without
either, it becomes text. This follows the cached rendering, because documentation can arrive later.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from html import escape
from urllib.parse import unquote

from hexhub.actions.catalog import cached_metadata
from hexhub.domain.catalog import declared_sources
from hexhub.errors import NotFound, Unavailable
from hexhub.http.call import Call
from hexhub.schema import DeclaredSource, Release
from hexhub.sites.shared.content import docs_fallback
from hexhub.sites.shared.urls import package_links, package_paths
from hexhub.storage.unpacked import Pack

DOCS_WAIT_S = 1.0
_LINK = re.compile(
    rf'(?P<tag>{package_links.SANITIZED_TAG}) href="(?P<url>/[^"?#]*+)'
    r'(?:\?outside=(?P<outside>[^"#]*+))?(?P<fragment>#[^"]*+)?"'
)


async def find_source(call: Call, release: Release, *, is_hosted: bool) -> DeclaredSource | None:
    """Return the source that a release declares. This downloads nothing."""
    if is_hosted:
        return release.meta.source if release.meta else None
    mirror = call.hub.mirror
    file = mirror.cached.tarball(release.package, release.version) if mirror else None
    return (await cached_metadata.load_one(call.hub, file)).source if file else None


async def resolve(call: Call, release: Release, pack: Pack, html: str, *, is_hosted: bool) -> str:
    """Resolve the file links in sanitized HTML. `pack` has the release's files."""
    base = package_paths.release_path(release.repository, release.package, release.version)
    base += "/files/"
    if base not in html:
        return html
    source = await find_source(call, release, is_hosted=is_hosted)

    def find_missing(link: re.Match[str]) -> str | None:
        if not link["url"].startswith(base):
            return None
        path = unquote(link["url"].removeprefix(base))
        is_elsewhere = link["outside"] and source and source.directory
        is_packaged = pack.find(path) or pack.list_folder(path, 0, 0)[1]
        return unquote(link["outside"] or "") or path if is_elsewhere or not is_packaged else None

    def may_need_docs() -> bool:
        return any(
            map(docs_fallback.may_have, filter(None, map(find_missing, _LINK.finditer(html))))
        )

    has_guide: Callable[[str], object] = docs_fallback.may_have
    if await package_links.offload(call, len(html), may_need_docs):
        has_guide = await _guide_test(call, release, source, is_hosted=is_hosted)

    def replace(link: re.Match[str]) -> str:
        path = find_missing(link)
        is_shadowed = pack.find(unquote(link["url"].removeprefix(base)))
        if path is None or (not is_shadowed and docs_fallback.may_have(path) and has_guide(path)):
            url: str | None = link["url"]  # the page of a missing file redirects to its guide
        else:
            url = declared_sources.file_url(source, path) if source else None
        return f'{link["tag"]} href="{escape(url)}{link["fragment"] or ""}"' if url else link["tag"]

    return await package_links.offload(call, len(html), partial(_LINK.sub, replace, html))


async def _guide_test(
    call: Call, release: Release, source: DeclaredSource | None, *, is_hosted: bool
) -> Callable[[str], object]:
    """Return a test of whether a path has a guide. A page does not wait for documentation.

    Unavailable documentation may have any guide. Uncached upstream documentation has none if the
    release declares a source, because a link to the source cannot lead to the hub's 404.
    """
    mirror = call.hub.mirror
    if (
        not is_hosted
        and mirror
        and release.version not in mirror.cached.docs_versions(release.package)
    ):
        return lambda path: release.has_docs and source is None
    try:
        docs = await docs_fallback.open_docs(
            call, release, is_hosted=is_hosted, max_wait_s=DOCS_WAIT_S
        )
    except (Unavailable, NotFound):
        return lambda path: True
    return lambda path: docs and docs_fallback.locate(docs, path)
