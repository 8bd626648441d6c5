"""Paginates a package's audit log."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from hexhub.domain.core import audit
from hexhub.http.call import Call
from hexhub.schema import AuditRecord
from hexhub.sites.web.common import pages

PAGE_MAX = 1_000


@dataclass(frozen=True, slots=True)
class History:
    """One page of records, newest first. `older` is true if another page follows."""

    rows: list[AuditRecord]
    page: int
    older: bool


def read(call: Call, find: Callable[[int], list[AuditRecord]]) -> History:
    """Load the requested page of an audit log. `find` returns the records for a page number."""
    page = min(pages.page_number(call), PAGE_MAX)
    rows = find(page)
    older = len(rows) == audit.PER_PAGE and page < PAGE_MAX and bool(find(page + 1))
    return History(rows, page, older)
