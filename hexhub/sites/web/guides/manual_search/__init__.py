"""Search the manual that ships with HexHub.

The first search builds the index. A page's score is the BM25 score of its best section plus that of
its topics in `vocabulary.yaml`.
"""

from __future__ import annotations

import asyncio
import threading
from collections import defaultdict
from collections.abc import Container
from concurrent.futures import ThreadPoolExecutor

from hexhub.errors import Unavailable
from hexhub.services.search.sources import Item
from hexhub.sites.web.guides import manual
from hexhub.sites.web.guides.manual_search import vocabulary
from hexhub.sites.web.guides.manual_search.ranking import Hit, Searcher

__all__ = ["QUERY_MAX", "Hit", "search"]

QUERY_MAX = 2000
"""Long enough for a pasted client error. Further characters are ignored."""
PENDING_MAX = 32
UNLISTED = ("contributing/", "archive/")
"""Links reach these pages, but the contents and the search are for today's users."""

# The index allows one thread at a time. With its own, queued searches do not delay manual pages.
_thread = ThreadPoolExecutor(1, thread_name_prefix="manual-search")
# Searches are anonymous, so their queue is bounded.
_pending = threading.BoundedSemaphore(PENDING_MAX)
_searcher: Searcher | None = None


async def search(query: str) -> list[Hit]:
    """Return the best matching pages, each with a link to its best section."""
    if not _pending.acquire(blocking=False):
        raise Unavailable("Too many searches are running.")
    try:
        pages = await manual.run(manual.pages)
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(_thread, _search, pages, query[:QUERY_MAX])
    finally:
        _pending.release()


def _search(pages: dict[str, manual.Page], query: str) -> list[Hit]:
    global _searcher
    if _searcher is None:
        terms = vocabulary.load()
        spans = {ref: each for page in pages.values() for ref, each in page.code_spans.items()}
        passages = {ref: each for page in pages.values() for ref, each in page.passages.items()}
        _searcher = Searcher(split_pages(pages, terms.topics), terms, spans, passages)
    return _searcher.search(query)


def split_pages(pages: dict[str, manual.Page], topics: Container[str]) -> dict[str, list[Item]]:
    """Return the sections of each page. A `page#heading` with its own topics counts as a page.

    Otherwise a page with several subjects would match words from all of them at once.
    """
    parts: dict[str, list[Item]] = defaultdict(list)
    for name, page in pages.items():
        if name.startswith(UNLISTED):
            continue
        part, main_headings = name, dict(page.contents)
        for section in page.sections:
            anchor = section.ref.partition("#")[2]
            if f"{name}#{anchor}" in topics:
                part = f"{name}#{anchor}"
            elif anchor in main_headings:
                part = name
            parts[part].append(section)
    return dict(parts)
