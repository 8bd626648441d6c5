"""Package metadata search and full-text documentation search.

Both are derived from tables and stored archives on each node, and can be rebuilt at any time.
`PackageCatalog` builds its word index and sort orders on demand. `DocsSearch` indexes in the background
with SQLite FTS5, which ships with Python.
"""

from __future__ import annotations

from hexhub.services.search.catalogue import PackageCatalog, PackageSummary, PublishedRelease
from hexhub.services.search.docs import DocsSearch
from hexhub.services.search.fulltext.index import Hit, Results
from hexhub.services.search.query import Query

__all__ = [
    "DocsSearch",
    "Hit",
    "PackageCatalog",
    "PackageSummary",
    "PublishedRelease",
    "Query",
    "Results",
]
