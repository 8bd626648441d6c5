"""Finds the members and publishers that hub.yaml omits, and that no prune would remove."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from hexhub.domain.accounts import grants, managed_members, memberships
from hexhub.domain.core import governance
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.domain.core.managed_items import get_managed
from hexhub.domain.hub_config.config_items import Parts
from hexhub.domain.trusted_publishing import config_values
from hexhub.formats.configuration.hub_config_file import HubFile
from hexhub.formats.text.shell import format_command
from hexhub.schema import PUBLIC, AppliedPart, Membership, Publisher

if TYPE_CHECKING:
    from cluster import View

MEMBERS_SHOWN = 100


def find_notices(
    view: View, files: Iterable[HubFile], wanted: dict[str, Parts], pruned: set[tuple[str, ...]]
) -> Iterator[ChangeNotice]:
    """List them for the files' organizations and packages, and the `pruned` ones. Use a thread."""
    yield from _members(view, wanted)
    names = (name for each in files for name in (*(each.publishers or ()), *(each.packages or ())))
    yield from _publishers(view, wanted, pruned | {(PUBLIC, name) for name in names})


def _members(view: View, wanted: dict[str, Parts]) -> Iterator[ChangeNotice]:
    rows = [row for row in view.scan(AppliedPart) if row.kind == managed_members.KIND]
    # Before 0.9.0, a username entry could be bound to another account, which no prune finds.
    unbound = [row for row in rows if not (row.account and "@" in row.name[1])]
    managed = set(managed_members.resolve_managed(view, unbound).values())
    managed.update((row.name[0], row.account) for row in rows if row.account and "@" in row.name[1])
    added = wanted[managed_members.KIND].keys() - {row.name for row in rows}
    managed.update(managed_members.resolve(view, name) for name in added)
    for (where,) in sorted(wanted["organization"]):
        names = [
            row.username
            for row in view.scan(Membership, where)
            if (where, row.username) not in managed
            and memberships.manual_role(view, where, row.username)
        ]
        if names:
            more = len(names) - MEMBERS_SHOWN
            listed = ", ".join(names[:MEMBERS_SHOWN]) + (f" and {more} more" if more > 0 else "")
            who = "USERNAME" if names[1:] else names[0]
            command = format_command("hexhub org member remove", where, who)
            yield _note(f"Unmanaged members of {where}: {listed}.", command)


def _publishers(
    view: View, wanted: dict[str, Parts], packages: set[tuple[str, ...]]
) -> Iterator[ChangeNotice]:
    governed = (
        prefix
        for (name,) in wanted["organization"]
        for prefix in governance.key_prefixes(view, name)
    )
    for prefix in sorted({*governed, *packages}):
        for row in view.scan(Publisher, *prefix):
            name = config_values.name_of(row)
            if name not in wanted["publisher"] and not get_managed(view, "publisher", name):
                grant = grants.from_publisher(view, row)
                limits = (
                    ("workflow", row.workflow),
                    ("environment", row.environment),
                    ("issuer", row.issuer),
                    *sorted(row.claims.items()),
                )
                details = "".join(f", {key} {value}" for key, value in limits if value)
                yield _note(f"Unmanaged publisher: {grant.name}{details}.", grant.command)


def _note(text: str, command: str) -> ChangeNotice:
    """Not a warning, because a file may be partial."""
    step = f"A prune does not remove this access. List it in the file, or run: {command}"
    return ChangeNotice(NoticeKind.UNMANAGED_ITEM, text, step, "note", memberships.HUB)
