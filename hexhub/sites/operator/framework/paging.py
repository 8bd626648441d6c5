"""Paginates lists in the admin API. The control socket returns them whole."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice
from typing import TypeVar
from urllib.parse import urlencode

from cluster import Record, View
from hexhub.derived import table_scans, time_slices
from hexhub.errors import BadRequest
from hexhub.http.call import Call

T = TypeVar("T")
R = TypeVar("R", bound=Record)

PER_PAGE = 100
PER_PAGE_MAX = 10_000
_DIGITS_MAX = 9


def list_page(
    call: Call,
    items: Iterable[T],
    serialize: Callable[[T], object] = lambda item: item,
    key: Callable[[T], str] | None = None,
) -> list[object]:
    """Return the requested page. Only that page is serialized.

    With `key`, the link is a cursor, and `items` must start behind the request's `after`.
    """
    return [serialize(item) for item in _select_page(call, items, key)]


async def table_page(
    call: Call, record: type[R], serialize: Callable[[View, R], object], *prefix: str
) -> list[object]:
    """Return a page of a table with a cursor, so that a concurrent deletion skips no other row."""
    store, cursor = call.hub.store, call.query.get("after")
    fields = store.schema.of(record).key[len(prefix) :]
    after = (*prefix, *cursor.split("/")) if cursor else None
    limit = items_needed(call)
    rows = await table_scans.collect_rows(store, record, *prefix, after=after, limit=limit)
    rows = _select_page(call, rows, lambda row: "/".join(getattr(row, name) for name in fields))
    return await time_slices.read(store, rows, serialize)


def items_needed(call: Call) -> int | None:
    """Return how many items decide the requested page and its link; None for all."""
    page, size = _position(call)
    return page * size + 1 if call.route.is_admin_api else None


def _select_page(call: Call, items: Iterable[T], key: Callable[[T], str] | None) -> list[T]:
    """Return the items of the requested page, and set the `Link` header if more follow."""
    if not call.route.is_admin_api:
        return list(items)
    page, size = _position(call)
    found = list(islice(items, (page - 1) * size, page * size + 1))
    if len(found) > size:
        query = {name: value for name, value in call.query.items() if name != "page"}
        query |= {"after": key(found[size - 1])} if key else {"page": str(page + 1)}
        # A relative link keeps the credential on the host that the client chose.
        call.headers["Link"] = f'<?{urlencode(query)}>; rel="next"'
    return found[:size]


def _position(call: Call) -> tuple[int, int]:
    return _number(call, "page", 1), min(_number(call, "per_page", PER_PAGE), PER_PAGE_MAX)


def _number(call: Call, name: str, default: int) -> int:
    text = call.query.get(name, str(default))
    if not (text.isascii() and text.isdigit() and len(text) <= _DIGITS_MAX and int(text) > 0):
        raise BadRequest(f"{name} must be a positive integer of at most {_DIGITS_MAX} digits.")
    return int(text)
