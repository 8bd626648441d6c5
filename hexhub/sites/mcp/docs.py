"""MCP tools that search documentation and return it as Markdown."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from urllib.parse import quote

from hexhub.actions.catalog import visible_releases
from hexhub.domain.accounts import viewers
from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Release
from hexhub.services.search.scope import Scope
from hexhub.sites.mcp import docs_references, results
from hexhub.sites.mcp.packages import require_files, split
from hexhub.sites.shared.catalog.visible_lists import VisibleLists
from hexhub.sites.shared.content import docs_markdown, scoped_search, upstream_docs
from hexhub.sites.shared.urls import package_links, package_paths
from hexhub.sites.shared.urls.docs_urls import DocsTarget

FOUND_MAX = 15
EDOC_MODULES = "modules-frame"


async def search(call: Call, given: Mapping[str, str]) -> str:
    """Search the documentation that the caller may read."""
    with call.hub.store.view() as view:
        visible = [each for each in viewers.repositories(view, call.viewer) if _opens(call, each)]
    listed = given.get("packages", "")
    if "package" in given:  # as in the other tools, a name alone is a public package
        listed += "," + "/".join(split(given["package"]))
    found, coverage = await scoped_search.find(
        call, VisibleLists(call, visible), given["query"], Scope.parse(listed), limit=FOUND_MAX
    )
    lines = coverage.describe_gaps()
    if not found.is_complete:
        lines.append(scoped_search.INCOMPLETE)
    elif not found.hits and not coverage.pending:
        lines.append("Nothing matches. Try other words, or the name of the function alone.")
    if found.corrected:
        lines.append(f"Showing results for `{found.corrected}`.")
    for hit in found.hits:
        name = hit.package if hit.repository == PUBLIC else f"{hit.repository}/{hit.package}"
        lines += [
            f"- {hit.title} ({name} {hit.version}, page `{hit.ref}`)",
            f"  {' '.join(''.join(hit.excerpt).split())}",
            f"  {call.hub.url}{package_paths.docs_result_path(hit)}",
        ]
    return "\n".join(lines)


def _opens(call: Call, repository: str) -> bool:
    try:
        require_files(call, repository)
    except NotFound:
        return False
    return True


async def read(call: Call, given: Mapping[str, str]) -> str:
    """A page, or one function of a module, as Markdown."""
    repository, name = split(given["package"])
    with call.hub.store.view() as view:
        # A public name may be mirrored; `_release` treats a hidden one as missing.
        if repository != PUBLIC and not viewers.may_see(view, call.viewer, repository, name):
            raise NotFound(f"there is no package {given['package'][:100]}")
    require_files(call, repository)
    release = await _release(call, repository, name, given.get("version"))
    assert release.docs_checksum is not None
    pack = await call.hub.files.unpacked.get("docs", release.docs_checksum)
    stem, entry = await asyncio.to_thread(docs_references.resolve, pack, given.get("page", ""))
    enough = results.cursor_offset(given.get("cursor", "")) + 2 * results.RESULT_SIZE_MAX
    path = f"{stem}.html" if f"{stem}.html" in pack.entries else f"{stem}.md"
    url = call.hub.url + package_paths.docs_path(repository, name, release.version) + quote(path)
    if entry:
        text, anchor = await docs_markdown.read_entry(call, pack, release, stem, entry, enough)
        url += "#" + quote(anchor, safe="/:?!")
    else:
        text = await docs_markdown.read_page(call, pack, release, stem, enough)
        if stem == docs_references.EDOC_OVERVIEW and f"{EDOC_MODULES}.html" in pack.entries:
            text += "\n" + await docs_markdown.read_page(call, pack, release, EDOC_MODULES, enough)
    text = await package_links.rewrite_markdown(call, call.viewer, release, text)
    return f"{name} {release.version}: {url}\n\n{text}"


async def _release(call: Call, repository: str, name: str, version: str | None) -> Release:
    """Find the requested release, locally or upstream. Raises NotFound."""
    found = (
        await visible_releases.hosted_releases(call.hub, call.viewer, repository, name)
    ).with_docs
    wanted = found.find(version)
    if wanted is not None:
        return wanted
    try:
        return (await upstream_docs.find(call, DocsTarget(repository, name, version)))[0]
    except NotFound:
        versions = ", ".join(each.version for each in found.all[:10])
        hint = f"; available versions: {versions}" if versions else ""
        requested = f"{name} {version}" if version else name
        raise NotFound(f"there is no documentation for {requested[:200]}{hint}") from None
