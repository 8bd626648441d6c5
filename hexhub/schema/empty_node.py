"""The five decisions that depend on whether a hub is empty.

A replacement node gains an administrator, the items of HEXHUB_APPLY and cached files before anyone
uses it. A hub that only mirrors never has a release. No single definition fits both.
"""

from __future__ import annotations

from typing import NamedTuple

from cluster import Record, View
from hexhub.schema import (
    AppliedFile,
    AppliedPart,
    AuditRecord,
    CachedFile,
    Key,
    Organization,
    Package,
    Release,
    Rule,
    SourceFile,
    User,
)


def may_be_replacement(view: View) -> bool:
    """Whether the hub may have formed on a lost volume, so that it rejoins and claims nothing."""
    return not has_releases(view)


def may_stop_serving(view: View) -> bool:
    """Whether no client depends on the hub. No setting or hub.yaml creates a package or key."""
    return not _has_rows(view, Package, Key)


def may_join_unconfirmed(view: View) -> bool:
    """Whether a join would discard no user, key, organization or package."""
    return may_stop_serving(view) and not _has_rows(view, User, Organization)


def may_join_automatically(view: View) -> bool:
    """Whether the hub has also mirrored nothing, and was never changed by an operator.

    A hub that only mirrors needs no account. Its rules and membership changes are audited.
    """
    return may_join_unconfirmed(view) and not _has_rows(view, AuditRecord, CachedFile, SourceFile)


def may_discard_backups(contents: Contents) -> bool:
    """Whether a new hub with the same settings can serve in this one's place."""
    return not (contents.has_releases or contents.has_keys or contents.has_manual_rules)


class Contents(NamedTuple):
    """The data that only a backup restores. A backup's header records it."""

    has_releases: bool
    has_keys: bool
    has_manual_rules: bool


def read_contents(view: View) -> Contents:
    """Return which kinds of such data the hub has."""
    return Contents(has_releases(view), _has_rows(view, Key), _has_manual_rules(view))


def has_releases(view: View) -> bool:
    """Whether the hub hosts a release."""
    return _has_rows(view, Release)


def _has_manual_rules(view: View) -> bool:
    """Only HEXHUB_APPLY records its file, and only that file is applied to a new hub."""
    parts = view.scan(AppliedPart) if _has_rows(view, AppliedFile) else ()
    applied = {each.name for each in parts if each.kind == "rule"}
    return any((row.repository, row.id) not in applied for row in view.scan(Rule))


def _has_rows(view: View, *tables: type[Record]) -> bool:
    return any(next(view.scan(table), None) is not None for table in tables)
