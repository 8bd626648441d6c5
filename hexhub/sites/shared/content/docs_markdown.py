"""Documentation pages as Markdown: ExDoc's own if present, or else converted from HTML."""

from __future__ import annotations

import asyncio
import hashlib

from hexhub.errors import NotFound, Unavailable
from hexhub.formats.network import time_budgets
from hexhub.http.call import Call
from hexhub.sandbox.rendering import docs_entries, docs_text
from hexhub.sandbox.rendering.renderer import RenderLimitExceeded, RenderPending
from hexhub.schema import Release
from hexhub.sites.shared.catalog import visibility
from hexhub.storage.unpacked import Pack

READ_MAX = 8_000_000
"""The maximum page size in bytes."""
TIMEOUT_S = time_budgets.DOCS_MARKDOWN.wait_s


async def read_page(
    call: Call, pack: Pack, release: Release, stem: str, enough: int | None = None
) -> str:
    """Return a whole page, or at least `enough` characters of it. Raises NotFound, Unavailable."""
    if f"{stem}.md" in pack.entries:
        return await _read(pack, release, f"{stem}.md")
    text = await convert_html(call, release, await _read(pack, release, f"{stem}.html"), enough)
    if not text.strip():
        raise NotFound("there is no text on this page")
    return text


async def read_entry(
    call: Call, pack: Pack, release: Release, stem: str, reference: str, enough: int
) -> tuple[str, str]:
    """Return the text of the matching entries, and the first one's anchor.

    Raises NotFound, Unavailable.
    """
    page = await _read(pack, release, f"{stem}.html")
    entries = await asyncio.to_thread(docs_entries.find, page, reference)
    html = "".join(entry.html for entry in entries)
    return await convert_html(call, release, html, enough), entries[0].anchor


async def _read(pack: Pack, release: Release, path: str) -> str:
    file = pack.entries.get(path)
    if file is None:
        raise NotFound(f"{release.package} {release.version} has no page {path[:200]}")
    if file.size > READ_MAX:
        raise NotFound(f"this page is too large to read here: {file.size} bytes")
    return (await asyncio.to_thread(pack.read, file)).decode("utf-8", "replace")


async def convert_html(call: Call, release: Release, page: str, enough: int | None = None) -> str:
    """Convert HTML documentation to Markdown. Raises NotFound, Unavailable.

    Converted chunks are cached, so a retry resumes where the last attempt stopped.
    """
    until = asyncio.get_running_loop().time() + TIMEOUT_S
    done: list[str] = []
    for piece in await asyncio.to_thread(docs_text.split_page, page):
        if enough is not None and sum(map(len, done)) > enough:
            break
        done.append(await _piece(call, release, piece, until))
    return "\n".join(done)


async def _piece(call: Call, release: Release, page: str, until: float) -> str:
    digest = hashlib.sha256(page.encode()).hexdigest()
    try:
        text = await call.hub.sandbox.rendering.render(
            ("markdown", digest),
            "markdown",
            account=visibility.quota_account(release),
            max_wait_s=max(0.0, until - asyncio.get_running_loop().time()),
            page=page,
        )
    except RenderPending:
        raise Unavailable("this page is still being converted; retry shortly") from None
    except RenderLimitExceeded:
        raise NotFound("this page is too complex to convert to Markdown") from None
    return str(text or "")
