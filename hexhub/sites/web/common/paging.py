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
    rows, pager = page_of(call, len(found), link)
    return found[rows], pager


def page_of(call: Call, total: int, link: str = "") -> tuple[slice, dict[str, Any]]:
    """Like `paginate`, but return the positions of the page's items among `total` items."""
    count = max(1, -(-total // PER_PAGE))
    number = min(pages.page_number(call), count)
    return slice((number - 1) * PER_PAGE, number * PER_PAGE), {
        "number": number,
        "count": count,
        "link": link or base_url(call),
        "total": total,
    }


def base_url(call: Call) -> str:
    """Return the request's path and query string without the `page` parameter."""
    parameters = {name: value for name, value in call.query.items() if name != "page"}
    return call.raw_path + "?" + urlencode(parameters)
