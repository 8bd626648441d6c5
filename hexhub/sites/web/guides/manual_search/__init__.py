"""Search the manual that ships with HexHub."""

from __future__ import annotations

import threading
from functools import cache

from hexhub.errors import Unavailable
from hexhub.sites.web.guides import manual
from hexhub.sites.web.guides.manual_search import vocabulary
from hexhub.sites.web.guides.manual_search.ranking import Hit, Searcher

__all__ = ["QUERY_MAX", "Hit", "search"]

QUERY_MAX = 2000
"""Long enough for a pasted client error. Further characters are ignored."""
PENDING_MAX = 32

# Searches are anonymous and share one thread with the manual's pages, so their queue is bounded.
_pending = threading.BoundedSemaphore(PENDING_MAX)


async def search(query: str) -> list[Hit]:
    """Return the best matching pages, each with a link to its best section."""
    if not _pending.acquire(blocking=False):
        raise Unavailable("Too many searches are running. Try again in a few seconds.")
    try:
        return await manual.run(lambda: _searcher().search(query[:QUERY_MAX]))
    finally:
        _pending.release()


@cache
def _searcher() -> Searcher:
    pages = {name: page.sections for name, page in manual.pages().items()}
    return Searcher(pages, vocabulary.load())
