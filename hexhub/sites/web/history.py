"""Pages through a package's activity."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import msgspec

from hexhub.domain import audit, provenance
from hexhub.http.call import Call
from hexhub.schema import AuditRecord, Provenance
from hexhub.sites.web import pages

PAGE_MAX = 1_000


@dataclass(frozen=True, slots=True)
class History:
    """The records of the page `page`, newest first; `older`: whether there are more."""

    rows: list[AuditRecord]
    page: int
    older: bool


def read(call: Call, find: Callable[[int], list[AuditRecord]]) -> History:
    """The requested page; `find` returns the records of a page."""
    page = min(pages.number(call), PAGE_MAX)
    rows = find(page)
    older = len(rows) == audit.PER_PAGE and page < PAGE_MAX and bool(find(page + 1))
    return History(rows, page, older)


def built(record: AuditRecord) -> str:
    """`Built from acme/core at 3f2c1a9 by publish.yml`, for the record of a release that CI published."""
    release = record.params.get("release")
    made = release.get("provenance") if isinstance(release, dict) else None
    if made is None or record.action != "release.publish":
        return ""
    return provenance.sentence(msgspec.convert(made, Provenance))


FILTERS = {"built": built}
