"""Trusted publishers as items of hub.yaml. An apply never restarts one as a side effect.

An entry matches a publisher whatever its `owner` and `grantors` say, because an outdated export
would otherwise undo a reassignment or a revocation. They apply only when a publisher is created.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts import grants, publisher_authority, stopped_publishers
from hexhub.domain.accounts.publisher_authority import CheckTime, SsoBlocks
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.domain.core.managed_items import get_managed
from hexhub.domain.trusted_publishing import ci_claims, issuers, publishers, removed_publishers
from hexhub.domain.trusted_publishing.config_values import export_value, name_of, value_of
from hexhub.domain.trusted_publishing.removed_publishers import Kind, Tombstone
from hexhub.schema import PUBLIC, Account, Publisher
from hexhub.schema.trusted_publishing import NO_GRANTOR

PUBLISHER = "publisher"

Name = tuple[str, ...]


def list_current(view: View, *prefix: str) -> Iterator[tuple[Name, Any]]:
    """Yield one entry for each distinct publisher."""
    by_name: dict[Name, list[Publisher]] = {}
    for row in view.scan(Publisher, *prefix):
        by_name.setdefault(name_of(row), []).append(row)
    return ((n, export_value(_best(view, rows, SsoBlocks.IGNORE))) for n, rows in by_name.items())


def _best(view: View, twins: list[Publisher], now: CheckTime) -> Publisher:
    """Of the publishers that one entry matches, return the newest with the fewest problems."""
    return min(
        reversed(twins), key=lambda row: len([*publisher_authority.find_problems(view, row, now)])
    )


def _matching(view: View, name: Name) -> list[Publisher]:
    return [row for row in publishers.of_package(view, *name[:2]) if name_of(row) == name]


def _same_source(view: View, name: Name, value: Any) -> Iterator[Publisher]:
    """Yield the package's publishers with the issuer and source repository of `value`."""
    for row in publishers.of_package(view, name[0], name[1]):
        if row.issuer != value.get("issuer", ci_claims.GITHUB):
            continue
        old, new = row.claims.items(), value["claims"].items()
        if row.about:
            if row.about == ci_claims.identity(row.kind, value["claims"]):
                yield row
        elif old <= new or new <= old:  # A generic issuer has no claim for the repository.
            yield row


def find_edited(view: View, name: Name, wanted: Mapping[Name, Any]) -> Name | None:
    """Return the publisher that the entry `name` is an edit of, if it is managed."""
    value = wanted[name]
    rows = sorted(
        _same_source(view, name, value), key=lambda row: row.workflow != value.get("workflow")
    )
    names = (name_of(row) for row in rows)
    return next((n for n in names if n not in wanted and get_managed(view, PUBLISHER, n)), None)


def skip_reason(view: View, name: Name, value: Any, now: datetime) -> str | None:
    """Why an entry without a publisher is not applied; None if it is new, or can be restored."""
    tombstone = _find_tombstone(view, name, value)
    if tombstone and tombstone.was_edited and _is_edit_settled(view, name, value, now):
        tombstone = None
    if tombstone is None and get_managed(view, PUBLISHER, name) is None:
        return None
    repository, package = name[:2]
    fetches = value.get("repositories") or ([] if repository == PUBLIC else [repository])
    grantors = value.get("grantors", {})
    if "owner" not in value or not grantors.keys() >= set(fetches):
        return "its entry does not name its `owner` and all `grantors`"
    owner = publishers.parse_owner(view, repository, value["owner"])
    if repository == PUBLIC and (
        problem := publisher_authority.account_problem(view, package, owner, now)
    ):
        return f"its owner {Account(owner).name} {problem}"
    for each, grantor in grantors.items():
        problem = publisher_authority.grantor_problem(view, grantor, each, now)
        if problem and grantor != NO_GRANTOR:
            return f"it cannot fetch from {each}, because {problem}"
    creator = tombstone and tombstone.creator
    if creator and removed_publishers.has_left(view, repository, package, creator, now):
        return f"its creator {Account(creator).name} no longer has access"
    return None


def _is_edit_settled(view: View, name: Name, value: Any, now: datetime) -> bool:
    """Whether the publisher that an entry was once edited into works, or worked until a prune."""
    rows = _same_source(view, name, value)
    works = any(not any(publisher_authority.find_problems(view, row, now)) for row in rows)
    source = _source_of(view, name, value)
    return works or removed_publishers.find(view, Kind.PRUNED_SOURCE, source) is not None


def _find_tombstone(view: View, name: Name, value: Any) -> Tombstone | None:
    """While a source has a publisher, another entry for it is an addition and no restoration."""
    of_entry = removed_publishers.find(view, Kind.ENTRY, name)
    if of_entry or any(_same_source(view, name, value)):
        return of_entry
    return removed_publishers.find(view, Kind.STOPPED_SOURCE, _source_of(view, name, value))


def _source_of(view: View, name: Name, value: Any) -> tuple[str, str, str]:
    issuer = value.get("issuer", ci_claims.GITHUB)
    kind = next((row.kind for row in issuers.list_all(view) if row.name == issuer), None)
    about = kind and ci_claims.identity(kind, value["claims"])
    return removed_publishers.to_source(name[0], name[1], issuer, about or "")


def put(
    tx: Transaction,
    origin: Origin,
    name: Name,
    value: Any,
    now: datetime,
    edited: Name | None = None,
) -> None:
    """Create an entry's publisher. An edit retains the authority of the `edited` one."""
    default = publishers.build(
        tx,
        origin,
        name[0],
        name[1],
        value.get("issuer", ci_claims.GITHUB),
        value["claims"],
        value.get("workflow"),
        value.get("environment"),
        value.get("repositories"),
        now,
        from_hub_config=True,
    )
    row = _with_named_authority(tx, default, value, now)
    if edited and (former := _matching(tx, edited)):
        row = _with_former_authority(tx, row, _best(tx, former, now), value)
        removed_publishers.record_edit(tx, former[0], now)
    publishers.insert(tx, origin, row)


def _with_named_authority(view: View, row: Publisher, value: Any, now: datetime) -> Publisher:
    """The accounts need not have access yet, because an export also configures a new hub."""
    if "owner" in value:
        owner = publishers.parse_owner(view, row.repository, value["owner"])
        row = publisher_authority.with_owner(view, row, owner, now)
        row = replace(row, ignores_sso_block=value.get("ignore_sso_block", False))
    return replace(row, grantors=row.grantors | value.get("grantors", {}))


def _with_former_authority(view: View, row: Publisher, former: Publisher, value: Any) -> Publisher:
    # Repositories that reappear with a moved, removed or stopped publisher's entry were not added by an edit.
    tombstone = removed_publishers.find(view, Kind.ENTRY, name_of(row))
    named = value.get("grantors", {})
    added = row.grantors
    if tombstone and tombstone.creator:
        added = {name: named.get(name, NO_GRANTOR) for name in row.fetches}
    # An entry cannot state that a private package's publisher fetches nothing.
    is_unchanged = value.get("repositories") == value_of(former).get("repositories")
    fetches = former.fetches if is_unchanged else row.fetches
    return replace(
        row,
        acts_for=former.acts_for,
        ignores_sso_block=former.ignores_sso_block,
        fetches=fetches,
        grantors={name: former.grantors.get(name, added[name]) for name in fetches},
    )


def remove(tx: Transaction, origin: Origin, name: Name, now: datetime) -> None:
    """Delete the publishers that an entry matches."""
    for row in _matching(tx, name):
        removed_publishers.record_if_stopped(tx, row, now)
        publishers.delete(tx, origin, row, now)


def list_notices(view: View, wanted: Mapping[Name, Any], now: datetime) -> list[ChangeNotice]:
    """Warn about the entries that are stopped or skipped, or name other accounts. Use a thread."""
    return list(_find_notices(view, wanted, now))


def _find_notices(view: View, wanted: Mapping[Name, Any], now: datetime) -> Iterator[ChangeNotice]:
    for name, value in sorted(wanted.items()):
        edited = None if (rows := _matching(view, name)) else find_edited(view, name, wanted)
        if rows := rows or (_matching(view, edited) if edited else []):
            row = _best(view, rows, now)
            notice = stopped_publishers.describe(view, row, now)
            yield from filter(None, [notice or _describe_difference(view, row, value)])
        elif reason := skip_reason(view, name, value, now):
            source = ", ".join(value["claims"].values())
            yield ChangeNotice(
                NoticeKind.STOPPED_PUBLISHER,
                f"Skipped the removed publisher {source} for {name[0]}/{name[1]}: {reason}.",
                "Delete the entry, or add the publisher again with: hexhub publisher add",
            )


def _describe_difference(view: View, row: Publisher, value: Any) -> ChangeNotice | None:
    owner = value.get("owner", row.acts_for).lower()
    is_same_owner = owner in (row.acts_for, Account(row.acts_for).name)
    named = value.get("grantors", {})
    if is_same_owner and all(row.grantors.get(n, each) == each for n, each in named.items()):
        return None
    stored = "".join(f", and fetches from {n} through {each}" for n, each in row.grantors.items())
    return ChangeNotice(
        NoticeKind.STOPPED_PUBLISHER,
        f"The publisher {grants.from_publisher(view, row).name} differs from its entry: "
        f"it acts for {row.acts_for or 'the first owner'}{stored}. An apply changes neither.",
        "Update the entry, or run this with --owner or --fetch: "
        f"{publisher_authority.reassign_command(view, row, SsoBlocks.IGNORE)}",
    )
