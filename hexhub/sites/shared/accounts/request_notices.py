"""Adds to a response the warnings and notes that its caller may read."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from hexhub.actions.catalog import typed_packages
from hexhub.derived import table_scans
from hexhub.domain.accounts import permissions
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog.typed_packages import Intent
from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import ChangeNotice, Collector, Lookup
from hexhub.domain.hub_config import manual_changes, table_exports
from hexhub.http import responses
from hexhub.http.call import Call

if TYPE_CHECKING:
    from cluster import View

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


def add_to_body(body: dict[str, object], notices: Sequence[ChangeNotice]) -> None:
    """Append to the lists `warnings` and `notes` of a JSON object."""
    for notice in change_notices.limit_report(notices):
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
    for notice in change_notices.limit(safe, HEADER_SIZE_MAX):
        label = f"{notice.level}: " if labeled else ""
        responses.append_message(call, label + notice.message.removesuffix("."))


async def suggest_in_header(call: Call, viewer: Viewer, repository: str | None, name: str) -> None:
    """Name the likely targets of an unknown package, for a response that has no room for them."""
    match = await typed_packages.check(call.hub, viewer, repository, name, "", Intent.EXACT)
    if match.suggestions:
        responses.prepend_message(call, f"warning: {match.warnings[0]}")


async def warn_of_exclusions(call: Call) -> None:
    """Name the security-relevant data that an export omits. In a header, so the body is a file."""
    labels = await table_scans.read_in_thread(call.hub.store, table_exports.list_used_exclusions)
    responses.prepend_message(
        call,
        f"note: the export omits this hub's {', '.join(labels)}. "
        "To copy them to another hub, restore a backup",
    )
