"""Pagination for long lists."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, TypeVar
from urllib.parse import urlencode

from hexhub.http.call import Call
from hexhub.sites.web.common import pages

PER_PAGE = 100

T = TypeVar("T")


def paginate(call: Call, found: Sequence[T], link: str = "") -> tuple[Sequence[T], dict[str, Any]]:
    """Return the requested page's items and the argument for the `pager` template macro.

    `link` is the URL to append the page number to. It defaults to the request's URL.
    """
    count = max(1, -(-len(found) // PER_PAGE))
    number = min(pages.page_number(call), count)
    part = found[(number - 1) * PER_PAGE : number * PER_PAGE]
    return part, {
        "number": number,
        "count": count,
        "link": link or base_url(call),
        "total": len(found),
    }


def base_url(call: Call) -> str:
    """Return the request's path and query string without the `page` parameter."""
    kept = {name: value for name, value in call.query.items() if name != "page"}
    return call.request.raw_path.partition("?")[0] + "?" + urlencode(kept)
