"""Paginates lists in the admin API. The control socket returns them whole."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice
from typing import TypeVar
from urllib.parse import urlencode

from aiohttp.web import Response

from hexhub.errors import BadRequest
from hexhub.http.call import Call
from hexhub.sites.operator.pipeline import is_remote, json_response

T = TypeVar("T")

PER_PAGE = 100
PER_PAGE_MAX = 10_000
_DIGITS_MAX = 9


def list_response(
    call: Call, items: Iterable[T], serialize: Callable[[T], object] = lambda item: item
) -> Response:
    """Return the requested page as a JSON array. Only that page is serialized."""
    return json_response([serialize(item) for item in select_page(call, items)])


def select_page(call: Call, items: Iterable[T]) -> list[T]:
    """Return the items of the requested page, and set the `Link` header if more follow."""
    if not is_remote(call):
        return list(items)
    page, size = _number(call, "page", 1), min(_number(call, "per_page", PER_PAGE), PER_PAGE_MAX)
    found = list(islice(items, (page - 1) * size, page * size + 1))
    if len(found) > size:
        # A relative link keeps the credential on the host that the client chose.
        query = urlencode({**call.query, "page": page + 1, "per_page": size})
        call.headers["Link"] = f'<?{query}>; rel="next"'
    return found[:size]


def _number(call: Call, name: str, default: int) -> int:
    text = call.query.get(name, str(default))
    if not (text.isascii() and text.isdigit() and len(text) <= _DIGITS_MAX and int(text) > 0):
        raise BadRequest(f"{name} must be a positive integer of at most {_DIGITS_MAX} digits.")
    return int(text)
