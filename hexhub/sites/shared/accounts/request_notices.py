"""Selects the change notices that a request's caller may read, and formats them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from hexhub.derived import table_scans
from hexhub.domain.accounts import permissions
from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import ChangeNotice, Collector, Lookup, NoticeKind
from hexhub.domain.hub_config import manual_changes
from hexhub.http import responses
from hexhub.http.call import Call

if TYPE_CHECKING:
    from cluster import View

BODY_SIZE_MAX = 64 * 1024
HEADER_SIZE_MAX = 1500
"""By default, nginx refuses a response with more than 4 KB of headers."""


async def take(call: Call, *, operator: bool = False) -> list[ChangeNotice]:
    """Remove and return the request's notices. With `operator`, the caller may read all."""
    collector = change_notices.current()
    if collector and any(isinstance(each, Lookup) for each in collector.entries):
        return await table_scans.read_in_thread(call.hub.store, _take, call, collector, operator)
    return take_now(call, operator=operator)


def take_now(call: Call, *, operator: bool = False) -> list[ChangeNotice]:
    """Like `take`, for a page that is being rendered. Lookups run on the event loop."""
    collector = change_notices.current()
    if collector is None or not (collector.entries or collector.records):
        return []
    with call.hub.store.view() as view:
        return _take(view, call, collector, operator)


def _take(view: View, call: Call, collector: Collector, operator: bool) -> list[ChangeNotice]:
    entries = [*manual_changes.find_notices(view, collector.records), *collector.entries]
    collector.entries, collector.records = [], []
    found = change_notices.resolve(view, entries)
    return [each for each in found if operator or _may_read(view, call, each)]


def _may_read(view: View, call: Call, notice: ChangeNotice) -> bool:
    user, scope = call.actor.user, notice.administrators_of
    # A hub administrator's ordinary key does not have that authority.
    if scope is None or (call.session is not None and user is not None and user.admin):
        return True
    return bool(scope) and permissions.has_role(view, call.actor, scope, "admin")


def limit(
    notices: Sequence[ChangeNotice], size: int, measure: Callable[[str], int] = len
) -> list[ChangeNotice]:
    """Return the notices that fit, and count the others. A truncated command could do harm."""
    for at, notice in enumerate(notices):
        size -= measure(notice.message)
        if size < 0:
            text = f"Further notices that are not shown: {len(notices) - at}."
            step = "A hub administrator can list the remaining access with: hexhub doctor"
            is_access = notice.kind in (NoticeKind.REMAINING_GRANT, NoticeKind.REMAINING_OWNERSHIP)
            rest = ChangeNotice(NoticeKind.OMITTED, text, step if is_access else "", notice.level)
            return [*notices[:at], rest]
    return list(notices)


def add_to_body(body: dict[str, object], notices: Sequence[ChangeNotice]) -> None:
    """Append to the lists `warnings` and `notes` of a JSON object."""
    for notice in limit(notices, BODY_SIZE_MAX):
        listed = body.setdefault(f"{notice.level}s", [])
        assert isinstance(listed, list)
        listed.append(notice.message)


def add_to_header(call: Call, notices: Sequence[ChangeNotice], *, labeled: bool = False) -> None:
    """Add to `x-hex-message`. Hex prints its own label, and the CLI none."""
    # The header omits some characters, after which a command would name another item.
    safe = [
        each
        if each.next_step in responses.quoted_message(each.next_step)
        else replace(each, next_step="")
        for each in notices
    ]
    # `hexhub publish` recognizes a staged upload by the start of the header.
    for notice in limit(safe, HEADER_SIZE_MAX):
        label = f"{notice.level}: " if labeled else ""
        responses.append_message(call, label + notice.message.removesuffix("."))
