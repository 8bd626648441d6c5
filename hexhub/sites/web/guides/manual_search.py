"""Search the manual that ships with HexHub."""

from __future__ import annotations

from functools import cache
from pathlib import Path

from hexhub.search.index import Hit, Index
from hexhub.sites.web.guides import manual

RESULTS_MAX = 30


async def search(query: str) -> list[Hit]:
    """Return the best matching sections. The `ref` of each hit is its URL."""
    hits = await manual.run(lambda: _index().find(query, ["manual"], None, RESULTS_MAX, 0))
    # The index favors short sections, which would list `sso list` before the page about SSO.
    pages = [hit for hit in hits if "#" not in hit.ref and query.lower() in hit.title.lower()]
    pages.sort(key=lambda hit: not hit.title.lower().startswith(query.lower()))
    return pages + [hit for hit in hits if hit not in pages]


@cache
def _index() -> Index:
    index = Index(Path(":memory:"))
    for name, page in manual.pages().items():
        index.put("manual", name, "", "", page.sections)
    return index
